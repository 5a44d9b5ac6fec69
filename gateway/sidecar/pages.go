package sidecar

import (
	"cmp"
	"crypto/rand"
	_ "embed" // status.html
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/slatedb"
)

//go:embed status.html
var statusPage string

// pageNames are the paths of the sidecar's own pages.
func pageNames() []string {
	return []string{"healthz", "readyz", "metrics", "status", "status.json"}
}

func (s *Sidecar) newPages(m *metrics) map[string]http.Handler {
	return map[string]http.Handler{
		"healthz":     readOnly(func(w http.ResponseWriter, _ *http.Request) { writePlainText(w, http.StatusOK, "ok\n") }),
		"readyz":      readOnly(s.askingForKeys(s.serveReady)),
		"metrics":     readOnly(promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{}).ServeHTTP),
		"status":      readOnly(s.askingForKeys(s.serveStatus)),
		"status.json": readOnly(s.askingForKeys(s.serveStatusJSON)),
	}
}

func (s *Sidecar) serveStatus(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	nonce := rand.Text()
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; script-src 'nonce-"+nonce+"'; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if _, err := io.WriteString(w, renderStatus(s.statusFor(r), nonce)); err != nil {
		s.options.Logger.Debug("cannot send status page", "error", err)
	}
}

func (s *Sidecar) serveStatusJSON(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(s.statusFor(r)); err != nil {
		s.options.Logger.Debug("cannot send status", "error", err)
	}
}

// serveReady answers 503 while the sidecar warms, and 200 from then on: what is not local
// is read through. The first line is the state, and further ones say what is wrong.
func (s *Sidecar) serveReady(w http.ResponseWriter, r *http.Request) {
	h := s.health()
	failure, notice := errorText(h.err), h.notice
	if !s.maySeeNames(r) {
		failure, notice = hide(failure), hide(notice)
	}
	status, text := http.StatusOK, string(h.state)+"\n"
	if h.state == warming {
		status = http.StatusServiceUnavailable
	}
	if h.missing > 0 {
		text += "objects that are not local: " + strconv.Itoa(h.missing) + "\n"
	}
	if failure != "" {
		text += "failed and will be retried: " + failure + "\n"
	}
	if notice != "" {
		text += "notice: " + notice + "\n"
	}
	writePlainText(w, status, text)
}

func writePlainText(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // fails only if the client is gone
}

func readOnly(serve http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains([]string{http.MethodGet, http.MethodHead}, r.Method) {
			w.Header().Set("Allow", "GET, HEAD")
			writePlainText(w, http.StatusMethodNotAllowed, "this page can only be read\n")
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		serve(w, r)
	})
}

// warmState says how much of what the policy keeps is local.
type warmState string

const (
	warming    warmState = "warming"         // the sidecar is not ready yet
	warmed     warmState = "warm"            // all is local now
	idle       warmState = "no database yet" // there is nothing to keep
	catchingUp warmState = "catching up"     // what is missing is being downloaded
	degraded   warmState = "degraded"        // something cannot be made local, and is tried again
)

// health is a sidecar's condition, as its status and readiness pages show it.
type health struct {
	state   warmState
	missing int
	notice  string // for the operator, though nothing fails
	err     error  // why something is not local, or else of the latest call to the upstream
}

// health returns how the sidecar is doing now.
func (s *Sidecar) health() health {
	start, warmth := s.start.Load(), s.mirror.Handle().Warmth()
	notice, manifestErr := s.databaseHealth()
	h := health{missing: warmth.Missing, notice: notice, err: cmp.Or(start.err, s.mirror.Handle().DiskErr(), manifestErr, warmth.Err)}
	if warmth.Unmirrorable > 0 {
		h.notice = fmt.Sprintf("objects that cannot be mirrored: %d; the last: %v", warmth.Unmirrorable, warmth.Refusal)
	}
	switch {
	case !start.ready && !s.admitted.Load():
		h.state = warming
	case h.err != nil:
		h.state = degraded
	case h.missing > 0 || !warmth.Listed:
		h.state = catchingUp
	case s.database != nil && !s.database.hasDatabase(s.mirror.Handle()):
		h.state = idle
	default:
		h.state = warmed
	}
	h.err = cmp.Or(h.err, s.calls.Failure())
	return h
}

// databaseHealth returns what the operator should know of the databases, and why a newest manifest is not mirrored.
// Lack of room is only a notice, because the operator has chosen the limit.
func (s *Sidecar) databaseHealth() (notice string, manifestErr error) {
	if s.database == nil {
		return "", nil
	}
	err := s.database.Err()
	if errors.Is(err, slatedb.ErrNoRoom) {
		return cmp.Or(s.database.Notice(), err.Error()), nil
	}
	return s.database.Notice(), err
}

// renderStatus fills in status.html. nonce is that of the page's own script, as
// in the policy. It does without html/template, whose reflection would keep
// every exported method of the whole program: a quarter of its size.
func renderStatus(s Status, nonce string) string {
	c := &s.Counters
	busy, unhealed, failed := "", "", ""
	if s.State != string(warmed) && s.State != string(idle) {
		busy = " busy"
	}
	if c.HealFailures > 0 {
		unhealed = ` class="bad"`
	}
	if s.Error != "" {
		failed = `<p class="bad" id="error">Failed and will be retried: ` + html.EscapeString(s.Error) + `</p>`
	}
	if s.Notice != "" {
		failed += `<p id="notice">Notice: ` + html.EscapeString(s.Notice) + `</p>`
	}
	if s.LastImmutableOverwrite != "" {
		failed += `<p class="bad" id="overwritten">An immutable name was overwritten: ` + html.EscapeString(s.LastImmutableOverwrite) + `</p>`
	}
	title, source := html.EscapeString(s.Bucket), `mirrors <span class="path" id="upstream">`+html.EscapeString(s.Upstream)+`</span>`
	if s.NamesHidden {
		title, source = "Mirror", `<a href="status?names">Show names and errors</a>, with the sidecar's keys`
	}
	scan := "none yet"
	if !s.LastScan.IsZero() {
		scan = s.LastScan.UTC().Format("2006-01-02 15:04:05Z")
	}
	now := tableRow("Objects that are not local", `class="n"`, humanize.Comma(int64(s.Missing))) +
		warningRow("Of those, failing", int64(s.Failing)) +
		warningRow("Objects that cannot be mirrored", int64(s.Unmirrorable)) +
		tableRow("Copies of immutable names", `class="n" id="immutable"`, humanize.Comma(s.ImmutableObjects)) +
		tableRow("Queued downloads", `class="n" id="queued"`, humanize.Comma(int64(s.QueuedDownloads))) +
		tableRow("Pending evictions", `class="n"`, humanize.Comma(int64(s.PendingEvictions))) +
		tableRow("Paths with an operation in line", `class="n"`, humanize.Comma(int64(s.BusyPaths))) +
		tableRow("Open files", `class="n"`, humanize.Comma(int64(s.OpenFiles))) +
		tableRow("Latest upstream scan", `class="n"`, scan)
	counters := tableRow("Reads that read through", `class="n"`, humanize.Comma(c.ReadThroughs)) +
		tableRow("Reads that were not local", `class="n"`, humanize.Comma(c.NotLocal)) +
		tableRow("Reads from upstream, by rule", `class="n"`, humanize.Comma(c.RemoteReads)) +
		tableRow("Mirrored writes", `class="n"`, humanize.Comma(c.MirrorWrites)) +
		tableRow("Downloads", `class="n" id="downloaded"`, humanize.Comma(c.Downloads)+" ("+formatSize(c.DownloadedBytes)+")") +
		tableRow("Evictions", `class="n"`, humanize.Comma(c.Evictions)) +
		tableRow("Removed by upstream scans", `class="n"`, humanize.Comma(c.ScanRemoved)) +
		warningRow("Immutable names that were overwritten", c.ImmutableOverwrites) +
		warningRow("Failed downloads", c.DownloadFailures) +
		warningRow("Failed upstream scans", c.ScanFailures) +
		warningRow("Reads of damaged copies that failed", c.HealFailures) +
		warningRow("Failures of the local disk", c.LocalErrors)
	// One pass: what is filled in is not looked at again.
	return strings.NewReplacer(
		"{{state}}", html.EscapeString(s.State), "{{busy}}", busy, "{{error}}", failed,
		"{{bucket}}", title, "{{upstream}}", source,
		"{{bytes}}", formatSize(s.Bytes), "{{objects}}", humanize.Comma(s.Objects),
		"{{share}}", localReadPercent(*c), "{{hits}}", humanize.Comma(c.Hits), "{{misses}}", humanize.Comma(countMisses(*c)),
		"{{unhealed}}", unhealed, "{{heals}}", humanize.Comma(c.Heals),
		"{{database}}", renderDatabase(s.Database, s.NamesHidden)+renderDatabases(s.Databases, s.NamesHidden), "{{downloads}}", renderDownloads(s.Downloads),
		"{{now}}", now, "{{counters}}", counters, "{{nonce}}", nonce,
	).Replace(statusPage)
}

func renderDatabase(d *DatabaseStatus, namesHidden bool) string {
	switch {
	case d == nil:
		return ""
	case !d.RootKnown:
		return `<p id="database">No SlateDB has been seen yet.</p>`
	}
	return fmt.Sprintf(`<p id="database">SlateDB at <span class="path">%s</span>, manifest %d, %d SSTs retained, %d checkpoints.</p>`,
		renderRoot(d.Root, namesHidden), d.ManifestID, d.Retained, d.Checkpoints)
}

// hiddenName stands on the page for a name that the client may not see.
const hiddenName = "(hidden)"

func renderRoot(root string, namesHidden bool) string {
	if namesHidden {
		return hiddenName
	}
	return "/" + html.EscapeString(root)
}

func renderDownloads(downloads []Download) string {
	if len(downloads) == 0 {
		return `<span class="soft">None under way.</span>`
	}
	var b strings.Builder
	b.WriteString(`<table id="downloads">
  <tr><th scope="col">Object</th><th scope="col" class="n">Size</th><th scope="col">Progress</th><th scope="col" class="n">Retries</th></tr>
`)
	for _, d := range downloads {
		path, of, done := html.EscapeString(cmp.Or(d.Path, hiddenName)), "…", percent(d.Done, d.Size)
		if d.Size >= 0 {
			of = formatSize(d.Size)
		}
		fmt.Fprintf(&b, `  <tr><td class="path">%s</td><td class="n">%s</td><td class="progress"><progress max="100" value="%d" aria-label="%s"></progress> %d %%</td><td class="n">%d</td></tr>
`, path, of, done, path, done, d.Retries)
	}
	b.WriteString("</table>")
	return b.String()
}

// tableRow is a row of one of the page's tables. Its texts are the page's own.
func tableRow(what, attributes, value string) string {
	return `  <tr><th scope="row">` + what + "</th><td " + attributes + ">" + value + "</td></tr>\n"
}

// warningRow is a row for something that should stay zero, and stands out when it
// doesn't.
func warningRow(what string, n int64) string {
	class := `class="n"`
	if n > 0 {
		class = `class="n bad"`
	}
	return tableRow(what, class, humanize.Comma(n))
}

func formatSize(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

func percent(done, size int64) int64 {
	if size <= 0 {
		return 0
	}
	return min(100, done*100/size)
}

// countMisses counts the mirrored reads that found no local copy.
func countMisses(c mirror.Counters) int64 { return c.ReadThroughs + c.NotLocal }

// localReadPercent says how many of the mirrored reads were local. It rounds down, so
// that 100 % means all.
func localReadPercent(c mirror.Counters) string {
	reads := c.Hits + countMisses(c)
	if reads == 0 {
		return "–"
	}
	return strconv.FormatInt(percent(c.Hits, reads), 10) + " %"
}
