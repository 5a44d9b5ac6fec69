package care

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/metrics/bucketmetrics"
)

// replicationOutcome is a report of push, pull or clone as --json prints it.
type replicationOutcome struct {
	Revision     int64  `json:"revision"`
	Transactions int64  `json:"transactions"`
	Payloads     int64  `json:"payloads"`
	Chunks       int64  `json:"chunks"`
	Bytes        int64  `json:"bytes"`
	Stored       int64  `json:"stored"`
	Identity     string `json:"identity,omitempty"`
	Unpushed     bool   `json:"unpushed,omitempty"`
	Forgot       bool   `json:"forgot,omitempty"`
	Created      bool   `json:"created,omitempty"`
}

func newReplicationOutcome(r *bucketdb.Report) replicationOutcome {
	return replicationOutcome{r.Revision, r.Transactions, r.Payloads, r.Chunks, r.Bytes, r.Stored, r.Identity, r.Unpushed, r.Forgot, r.Created}
}

// runReplication runs a push, pull or clone with a bar, and says what it did.
func runReplication(e *cli.Env, label, did string, other open.Remote, asJSON bool, run func(func(bucketdb.Progress)) (*bucketdb.Report, error)) error {
	b := e.NewBar(label, 0)
	report, err := run(showProgress(b))
	b.Done(report.Bytes)
	noticeCreated(e, other, report)
	if err != nil {
		return err
	}
	if report.ForgottenSince {
		e.Notice("the bucket has forgotten some of this since, and a pull would erase it here too; to keep it, export it, or push the file to a new remote")
	}
	if asJSON {
		return e.PrintJSON(newReplicationOutcome(report))
	}
	e.Println(replicationSummary(label, did, e.Name(open.Redacted(other.Text)), report))
	return nil
}

// noticeCreated says so if a push has created the database, since its URL may be mistyped.
func noticeCreated(e *cli.Env, to open.Remote, report *bucketdb.Report) {
	if report.Created {
		e.Notice("created the database %s", e.Name(open.Redacted(to.Text)))
	}
}

func showProgress(b *ui.Bar) func(bucketdb.Progress) {
	return func(p bucketdb.Progress) {
		if p.Chunks > 0 {
			b.SetTotal(p.Bytes / p.Chunks * max(p.Chunks, p.TotalChunks)) // an estimate, from the average chunk so far
		}
		b.Set(p.Bytes)
	}
}

func replicationSummary(label, did, other string, r *bucketdb.Report) string {
	switch {
	case r.Batches == 0 && label == "clone" && r.Revision == 0:
		return fmt.Sprintf("Cloned %s, which has no commits so far: the new file is empty.", other)
	case r.Batches == 0 && label == "clone": // an interrupted clone had fetched everything already
		return fmt.Sprintf("Cloned %s, up to revision %d.", other, r.Revision)
	case r.Batches == 0 && r.Chunks > 0 && label == "pull": // a partial file has got its content
		return fmt.Sprintf("Pulled %s (%s) of revisions that the file had already, from %s.", ui.Plural(r.Chunks, "chunk", "chunks"), ui.Size(r.Bytes), other)
	case r.Unpushed:
		return fmt.Sprintf("Nothing to pull: %s ends at revision %d, and lacks the file's later ones; stardust push sends them.", other, r.Revision)
	case r.Batches == 0:
		return fmt.Sprintf("Nothing to %s: it is the same as %s, at revision %d.", label, other, r.Revision)
	}
	preposition := map[string]string{"push": "to", "pull": "from", "clone": "of"}[label]
	text := fmt.Sprintf("%s %s with %s (%s", did, ui.Plural(r.Transactions, "transaction", "transactions"),
		ui.Plural(r.Chunks, "chunk", "chunks"), ui.Size(r.Bytes))
	if r.Bytes > 1<<20 && r.Stored < r.Bytes {
		text += ", " + ui.Size(r.Stored) + " in packs"
	}
	text += fmt.Sprintf(") %s %s, up to revision %d", preposition, other, r.Revision)
	if r.Forgot && label != "clone" {
		text += ", and what was forgotten"
	}
	return text + "."
}

// defaultStopTimeout is the default time for the last push at shutdown. It is less than the 30
// seconds after which Kubernetes kills a container.
const defaultStopTimeout = 20 * time.Second

// followFlags holds the flags that push --follow and replicate share.
type followFlags struct {
	every, stopTimeout time.Duration
	metrics            string
	collector          *bucketmetrics.Collector // set by watch
}

// addFlags adds the flags, whose help begins with scope.
func (f *followFlags) addFlags(cmd *cobra.Command, scope string) {
	cmd.Flags().DurationVar(&f.every, "every", time.Second, scope+"how often to check for new commits")
	cmd.Flags().DurationVar(&f.stopTimeout, "stop-timeout", defaultStopTimeout, scope+"how long the last push may take")
	cmd.Flags().StringVar(&f.metrics, "metrics", "", scope+"serve Prometheus metrics at /metrics on this address")
}

func (f *followFlags) check() error {
	if f.stopTimeout <= 0 {
		return ui.Usagef("--stop-timeout %v: it must be more than 0", f.stopTimeout)
	}
	return nil
}

// monitorLag returns options whose Status callback reports when the bucket falls behind the file.
// It reports in the metrics and through say, until end is called.
func (f *followFlags) monitorLag(ctx context.Context, e *cli.Env, to open.Remote, say func(string, ...any)) (_ bucketdb.FollowOptions, end func(), _ error) {
	f.collector = bucketmetrics.NewCollector(e.Now)
	stopServing, err := f.serveMetrics(ctx, e, f.collector)
	if err != nil {
		return bucketdb.FollowOptions{}, nil, err
	}
	log := &lagLog{url: to.Text, name: e.Name(open.Redacted(to.Text)), now: e.Now, say: say}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var work sync.WaitGroup
	work.Go(func() {
		for clock.Sleep(ctx, time.Second) == nil {
			log.tick()
		}
	})
	options := bucketdb.FollowOptions{
		Now: e.Now, Problem: e.Problem,
		Every:       f.every,
		StopTimeout: f.stopTimeout,
		Status: func(s bucketdb.Status) {
			f.collector.Listen(s)
			log.onStatus(s)
		},
	}
	return options, func() {
		cancel()
		work.Wait()
		stopServing()
	}, nil
}

// serveMetrics serves the metrics until stop is called, if that is asked for.
func (f *followFlags) serveMetrics(ctx context.Context, e *cli.Env, collector prometheus.Collector) (stop func(), err error) {
	if f.metrics == "" {
		return func() {}, nil
	}
	registry := prometheus.NewRegistry()
	if err := registry.Register(collector); err != nil {
		return nil, err
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", f.metrics)
	if err != nil {
		return nil, ui.About("--metrics "+f.metrics, err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener) // returns when the server is closed
	}()
	e.Notice("metrics at http://%s/metrics", listener.Addr())
	return func() {
		_ = server.Close() // closing the metrics server loses nothing
		<-done
	}, nil
}

// A bucket that is behind without a failure is logged after slowLag, and again after each slowLagEvery.
const slowLag, slowLagEvery = 10 * time.Second, time.Minute

// lagLog says when a bucket falls behind, and when it has caught up. It may be used concurrently.
type lagLog struct {
	url, name string
	now       func() time.Time
	say       func(format string, args ...any)

	mu    sync.Mutex
	since time.Time // since when the bucket is behind; see bucketdb.Status
	told  time.Time // when the lag was last logged; zero once the bucket has caught up
}

func (l *lagLog) onStatus(s bucketdb.Status) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since = s.Since
	switch {
	case s.Report == nil:
	case s.Err != nil && !s.Again: // the command itself returns this error
	case s.Err != nil:
		l.logLag(ui.Explain(open.AboutStore(l.url, s.Err)) + "; trying again")
	case !l.told.IsZero() && !l.isSlow():
		l.told = time.Time{}
		l.say("%s has caught up, to revision %d", l.name, s.Pushed)
	}
}

// tick reports a push that neither fails nor ends, as on a slow line or at a server that hangs.
func (l *lagLog) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isSlow() && l.now().Sub(l.told) >= slowLagEvery {
		l.logLag("still pushing")
	}
}

func (l *lagLog) isSlow() bool { return !l.since.IsZero() && l.now().Sub(l.since) >= slowLag }

func (l *lagLog) logLag(why string) {
	l.told = l.now()
	l.say("%s has been behind since %s: %s", l.name, l.since.UTC().Format(time.RFC3339), why)
}

// adviseOnUnpushed says what to do after a last push that failed. It returns other errors as they are.
func adviseOnUnpushed(err error, file string, to open.Remote) error {
	if !errors.Is(err, bucketdb.ErrNotPushed) {
		return err
	}
	url := open.Redacted(to.Text)
	advice := ui.Command("push", file, url)
	switch {
	case errors.Is(err, bucketdb.ErrLeftOut), errors.Is(err, bucketdb.ErrOtherDatabase):
		return ui.Exit(ui.ExitFailed, err)
	case errors.Is(err, bucketdb.ErrDamaged):
		advice = ui.Command("check", "--repair", url, file) + " and then " + advice
	case errors.Is(err, bucketdb.ErrDiverged):
		advice = ui.Command("pull", "--replay", file, url) + " and then " + advice
	}
	return ui.Exit(ui.ExitFailed, fmt.Errorf("stopped while the bucket is behind; keep the file until %s has succeeded: %w", advice, err))
}
