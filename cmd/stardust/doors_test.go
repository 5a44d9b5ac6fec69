package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/serve"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/logtest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// The model test across the doors. A seed mixes commands, the API, S3, WebDAV, the mount and a
// stored policy on one database, under a clock that the test moves.
//
//   - This file has the database, its server, the ways to reach them, and what a seed may do.
//   - doors_oracle_test.go knows what must stay, and checks it after each step.

const doorSteps = 40

func TestHistoryHoldsAcrossTheDoors(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.NotOnWindows(t, need.NoGuests)
	kit.EachSeed(t, need.Seeds(t, 12, 2000), func(t *testing.T, seed uint64) {
		m := newModel(newWorld(t, fmt.Sprint("seed ", seed)), rand.New(rand.NewPCG(seed, 33)))
		for range doorSteps {
			m.step()
		}
		m.end()
	})
}

// Each bug breaks one of the rules of docs/retention.md.
func TestTheDoorsCatchPlantedBugs(t *testing.T) {
	need.Long(t)
	const root = "../../"
	for name, bug := range map[string]plant.Bug{
		"deleting a version erases it": {
			File:  root + "gateway/dbstore/delete.go",
			Right: "marks = append(marks, s.deletedVersionMark(path, record))",
			Wrong: "_, _ = s.db.Purge(ctx, []string{record.Name}, nil)",
		},
		"a key sees what its directory held elsewhere": {
			File: root + "gateway/dbstore/versions.go", Right: "if !grant.From(ctx).Bounded() {", Wrong: "if true {",
		},
		"a version is listed wherever it was": {
			File: root + "history/scope.go", Right: "	if !within {", Wrong: "	if !within && false {",
		},
		"settings travel with a copy": {
			File: root + "internal/db/tree/attributes.go", Right: "return attributes.IsBucketSetting(m.Name)", Wrong: "return false",
		},
		"hosts share a series": {
			File: root + "internal/db/tree/run.go", Right: "Host: m.Host, ", Wrong: "",
		},
		"puts are no series": {
			File: root + "internal/db/tree/run.go", Right: ", Files: m.Files", Wrong: "",
		},
		"each commit of a command is a run": {
			File: root + "internal/db/retain/decide.go", Right: "ended[run.ID] = true", Wrong: "",
		},
		"age counts from a state's beginning": {
			File: root + "internal/db/retain/window.go", Right: "order[i+1].time.Sub(start)", Wrong: "state.time.Sub(start)",
		},
		"runs are ordered by their commits": {
			File: root + "internal/db/retain/count.go", Right: "cmp.Or(a.time.Compare(b.time), cmp.Compare(a.index, b.index))", Wrong: "cmp.Compare(a.index, b.index)",
		},
		"a server leaves no day": {
			File: root + "internal/db/retain/policy.go", Right: "p.Within == 0 && unattended", Wrong: "false",
		},
		"readers in other processes are not seen": {
			File: root + "internal/storage/container/pins.go", Right: "_ = c.locks.Set(at, false)", Wrong: "",
		},
		"a link keeps nothing": {
			File: root + "internal/gateway/server/link.go", Right: "link.At != 0 && !state.gone", Wrong: "false && !state.gone",
		},
		"the state shared with a replica goes": {
			File: root + "internal/db/engine/pins.go", Right: "!isUpstream && !detached.includes(b)", Wrong: "!isUpstream && false",
		},
		"a purge leaves upload parts": {
			File: root + "internal/db/engine/forget.go", Right: "			rows = append(rows, p.ID)\n", Wrong: "			_ = p\n",
		},
		"a purge leaves names in runs": {
			File: root + "internal/db/engine/forget.go", Right: "f.extraRemovals = r.Purge.Also()", Wrong: "f.extraRemovals = r.Purge.Also(); clear(f.extraRemovals.Notes)",
		},
		"expiry is silent": {
			File: root + "internal/db/engine/maintain.go", Right: "	m.logExpireResult(&x)\n", Wrong: "",
		},
		"new content keeps the old metadata": {
			File: root + "internal/db/commit/put.go", Right: "if attributes.WrittenOverS3(etag) {", Wrong: "if len(etag) < 0 {",
		},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestHistoryHoldsAcrossTheDoors") })
	}
}

// world is a database that a server holds, under a clock that the test moves. Commands run in
// this process, as guests of that server.
type world struct {
	*testing.T
	name  string   // begins each failure
	trace []string // of what was done
	dir   string
	file  string
	clock atomic.Int64 // seconds since 1970

	people   *accounts.File
	accounts []account // the owner first
	db       *stardust.DB
	address  string
	client   *http.Client
	requests logtest.Log
	stop     func()
}

// account is a token that is also an S3 key.
type account struct{ name, secret, root string }

func newWorld(t *testing.T, name string) *world {
	need.NotOnWindows(t, need.NoGuests)
	w := &world{T: t, name: name, dir: need.FastDir(t)}
	w.file = filepath.Join(w.dir, "db")
	w.clock.Store(time.Date(2030, 1, 10, 12, 0, 0, 0, time.Local).Unix())
	w.succeeds("create", w.file, "--compression", "none")
	var err error
	w.people, err = accounts.Open(filepath.Join(w.dir, "accounts"), true)
	w.must(err)
	for _, a := range []account{{name: "owner"}, {name: "inbox", root: "/inbox"}, {name: "ann", root: "/team/ann"}} {
		a.secret, err = w.people.AddToken(accounts.Token{Name: a.name, Write: true, Root: a.root}, true)
		w.must(err)
		w.accounts = append(w.accounts, a)
	}
	w.start()
	t.Cleanup(func() {
		w.stop()
		w.db, w.stop, w.trace = nil, nil, nil // a parallel seed stays in memory until the last has ended
	})
	return w
}

func (w *world) now() time.Time { return time.Unix(w.clock.Load(), 0) }

func (w *world) pass(d time.Duration) { w.clock.Add(int64(d / time.Second)) }

func (w *world) failf(format string, args ...any) {
	w.Helper()
	w.Fatalf("%s: %s\nafter\n%s", w.name, fmt.Sprintf(format, args...), strings.Join(w.trace, "\n"))
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.failf("%v", err)
	}
}

func (w *world) addTrace(format string, args ...any) {
	w.trace = append(w.trace, w.now().Format(time.DateTime)+" "+fmt.Sprintf(format, args...))
}

func (w *world) env() *cli.Env {
	e := cli.NewEnv()
	e.Now, e.Err, e.IndexDir = w.now, io.Discard, ""
	return e
}

// start serves the database as serve does, except that the policy is applied only by expire.
func (w *world) start() {
	e := w.env()
	db, err := stardust.Open(w.file, e.Options(false))
	w.must(err)
	dismiss, err := (*core.DB)(db).AcceptGuests()
	w.must(err)
	endpoint, err := serve.S3Handler(e, map[string]*stardust.DB{"": db}, &serve.Flags{S3: true}, w.people)
	w.must(err)
	site := server.NewSite(db, &server.Options{Accounts: w.people, S3: endpoint, Now: w.now})
	stopKeeping := site.KeepLinked()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	w.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	options := &server.ServerOptions{Logger: w.requests.Logger(slog.LevelInfo)}
	go func() { ended <- server.NewServer([]*server.Site{site}, options).Serve(ctx, listener) }()
	w.db, w.address, w.client = db, "http://"+listener.Addr().String(), &http.Client{Transport: &http.Transport{}}
	w.stop = func() {
		w.client.CloseIdleConnections()
		cancel()
		err := <-ended
		stopKeeping()
		dismiss(ctx)
		w.must(errors.Join(err, endpoint.Close(context.Background()), db.Close()))
	}
}

// kill restarts the server from what a kill would leave of its files.
func (w *world) kill() {
	left := make(map[string][]byte)
	for _, name := range []string{w.file, w.file + "-wal"} {
		if data, err := os.ReadFile(name); err == nil {
			left[name] = data
		}
	}
	w.stop()
	for name, data := range left {
		w.must(os.WriteFile(name, data, 0o600))
	}
	w.start()
}

// expire applies the stored policy as a running server does, and returns what it logged.
func (w *world) expire() string {
	log := new(logtest.Log)
	w.must((*core.DB)(w.db).Expire(w.Context(), &core.MaintainOptions{Zone: time.Local, Logger: log.Logger(slog.LevelInfo)}))
	return log.String()
}

// command runs a command line, and returns its exit code and all that it printed.
func (w *world) command(args ...string) (code int, stdout, stderr string) {
	var out, said bytes.Buffer
	e := w.env()
	e.Out, e.Err = bufio.NewWriter(&out), &said
	code = run(w.Context(), e, args)
	return code, out.String(), said.String()
}

func (w *world) succeeds(args ...string) string {
	w.Helper()
	code, stdout, stderr := w.command(args...)
	if code != 0 {
		w.failf("%q: exit code %d, %s", args, code, stderr)
	}
	return stdout
}

// local writes files into a new local directory, and returns its path.
func (w *world) local(files map[string]string) string {
	dir, err := os.MkdirTemp(w.dir, "local")
	w.must(err)
	for name, content := range files {
		w.must(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	return dir
}

// answer is what the server said.
type answer struct {
	status int
	header http.Header
	body   string
}

func (a answer) ok() bool { return a.status/100 == 2 }

func (w *world) request(method, path, body string, headers ...string) *http.Request {
	r, err := http.NewRequestWithContext(w.Context(), method, w.address+path, strings.NewReader(body))
	w.must(err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return r
}

func (w *world) send(r *http.Request) answer {
	response, err := w.client.Do(r)
	w.must(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	w.must(err)
	if response.StatusCode == http.StatusInternalServerError {
		w.failf("%s %s: %s", r.Method, r.URL, body)
	}
	return answer{response.StatusCode, response.Header, string(body)}
}

// web sends a request to the API or to WebDAV. Headers come in pairs of name and value.
func (w *world) web(a account, method, path, body string, headers ...string) answer {
	return w.send(w.request(method, path, body, append(headers, "Authorization", "Bearer "+a.secret)...))
}

// post sends a document to the API.
func (w *world) post(a account, path string, document map[string]any) answer {
	text, err := json.Marshal(document)
	w.must(err)
	return w.web(a, http.MethodPost, path, string(text), "Content-Type", "application/json")
}

// s3 sends a signed request. Its path is that of the whole tree.
func (w *world) s3(a account, method, path, body string, headers ...string) answer {
	sha, sum := sha256.Sum256([]byte(body)), md5.Sum([]byte(body))
	hash := hex.EncodeToString(sha[:])
	r := w.request(method, path, body, append(headers, "X-Amz-Content-Sha256", hash, "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))...)
	keys := aws.Credentials{AccessKeyID: a.name, SecretAccessKey: a.secret}
	w.must(v4.NewSigner().SignHTTP(w.Context(), keys, r, hash, "s3", "us-east-1", w.now()))
	return w.send(r)
}

// contents is the content of a tree's files, by their paths with a slash in front.
type contents map[string]string

// read returns the files of a revision, or nil if that is forgotten.
func (w *world) read(revision int64) contents {
	snapshot, err := w.db.AsOf(revision)
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeForgotten {
		return nil
	}
	w.must(err)
	return w.readAll(snapshot.Tree().FS())
}

func (w *world) readAll(tree fs.FS) contents {
	all := make(contents)
	w.must(fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(tree, path)
		all["/"+path] = string(content)
		return err
	}))
	return all
}

func (w *world) latest() int64 {
	snapshot, err := w.db.Snapshot()
	w.must(err)
	return snapshot.Revision()
}

// step lets some time pass, does one thing, and checks the world.
func (m *model) step() {
	m.pass(pick(m, 5*time.Second, 5*time.Second, time.Hour, 9*time.Hour, 30*time.Hour))
	pick(m,
		m.importFiles, m.importFiles, m.importFiles, m.putFile, m.putFile, m.removeFiles, m.killImport,
		m.writeOverHTTP, m.writeOverHTTP, m.writeOverS3, m.writeOverS3, m.writeOnMount, m.deleteFile, m.deleteVersions, m.deleteVersions,
		m.moveDirectory, m.moveDirectory, m.copyBucket, m.restore,
		m.share, m.tag, m.push, m.pin, m.restart,
		m.forget, m.forget, m.savePolicy, m.applyPolicy, m.applyPolicy, m.applyPolicy, m.purge,
	)()
	m.checkDoors()
	m.checkConfined(pick(m, m.accounts[1:]...))
}

func pick[T any](m *model, choices ...T) T { return choices[m.random.IntN(len(choices))] }

func (m *model) content() string {
	m.contents++
	return fmt.Sprintf("<content %d>", m.contents)
}

// pathIn returns a path in an account's root, in the tree and as the account names it.
func (m *model) pathIn(a account) (path, own string) {
	root := cmp.Or(a.root, pick(m, "/inbox", "/team/ann", "/private"))
	path = root + pick(m, "/a", "/b", "/d/a", "/d/b")
	return path, strings.TrimPrefix(path, a.root)
}

// anyFile returns the path of a present file, or one that may be free.
func (m *model) anyFile() string {
	path, _ := m.pathIn(m.accounts[0])
	return pick(m, append(slices.Sorted(maps.Keys(m.present())), path)...)
}

// write runs a step that erases nothing, and may change only some paths.
func (m *model) write(j job, paths []string, do func()) {
	m.Helper()
	before := m.present()
	do()
	m.record(j)
	m.checkPast(nil)
	m.checkChanges(before, paths...)
}

// wrote checks that a write that succeeded has taken effect.
func (m *model) wrote(succeeded bool, path, content string) {
	m.Helper()
	if got := m.present()[path]; succeeded && got != content {
		m.failf("%s is %q, want %q", path, got, content)
	}
}

func (m *model) importFiles() {
	host, into := pick(m, "one", "two"), pick(m, "/backups/home", "/backups/home", "/backups/secret-etc")
	content := m.content()
	args := []string{"import", m.file, m.sourceOf(into, contents{pick(m, "a", "b"): content}), into, "--delete", "--host", host}
	if m.random.IntN(5) == 0 {
		m.imports++
		args = append(args, "--time", fmt.Sprintf("2029-12-01T00:%02d:00Z", m.imports))
	}
	m.addTrace("import %s %q", content, args[3:])
	m.write(job{oneRun: true, series: host + " into " + into}, []string{into}, func() { m.succeeds(args...) })
}

func (m *model) killImport() {
	m.addTrace("an import is killed")
	killed := errors.New("killed")
	options := &core.RunOptions{Host: "one", Destinations: []string{"/backups/home"}}
	m.write(job{oneRun: true, unfinished: true}, options.Destinations, func() {
		err := (*core.DB)(m.db).Run(m.Context(), options, func(ctx context.Context) error {
			_, err := m.db.Tree().WithContext(ctx).Put("/backups/home/a", strings.NewReader(m.content()), &stardust.PutOptions{Parents: true})
			return cmp.Or(err, killed)
		})
		if !errors.Is(err, killed) {
			m.failf("%v", err)
		}
	})
}

func (m *model) putFile() {
	to, content := pick(m, "/private/dump", "/private/dump", fmt.Sprint("/private/dump", m.contents)), m.content()
	m.addTrace("put %s %s", content, to)
	m.write(job{oneRun: true, series: "puts to " + to, putPath: to}, []string{to}, func() {
		m.succeeds("put", m.file, filepath.Join(m.local(contents{"f": content}), "f"), to, "-p", "--host", "one")
	})
	m.puts[to]++
	m.wrote(true, to, content)
}

func (m *model) removeFiles() {
	paths := []string{m.anyFile(), m.anyFile(), m.anyFile()}
	m.addTrace("rm %q", paths)
	m.write(job{oneRun: true}, paths, func() { m.succeeds(append([]string{"rm", "-f", m.file}, paths...)...) })
}

func (m *model) writeOverHTTP() {
	a, door, content := pick(m, m.accounts...), pick(m, "/v1/files", "/dav", "a rename"), m.content()
	to, own := m.pathIn(a)
	m.addTrace("%s writes %s to %s by %s", a.name, content, to, door)
	var got answer
	m.write(job{}, []string{to, to + "~"}, func() {
		if !m.web(a, http.MethodPut, "/v1/directories"+path.Dir(own), "").ok() && path.Dir(own) != "/" {
			return
		}
		if door != "a rename" {
			got = m.web(a, http.MethodPut, door+own, content)
		} else if m.web(a, http.MethodPut, "/dav"+own+"~", content).ok() {
			got = m.web(a, "MOVE", "/dav"+own+"~", "", "Destination", "/dav"+own)
		}
	})
	m.wrote(got.ok(), to, content)
}

func (m *model) writeOverS3() {
	a, content, inParts := pick(m, m.accounts...), m.content(), m.random.IntN(3) == 0
	to, _ := m.pathIn(a)
	m.addTrace("%s writes %s to %s over S3; in parts: %v", a.name, content, to, inParts)
	var got answer
	m.write(job{}, []string{to}, func() {
		if !inParts {
			got = m.s3(a, http.MethodPut, to, content, "X-Amz-Meta-Saved", content)
			return
		}
		id := regexp.MustCompile(`<UploadId>(.*)</UploadId>`).FindStringSubmatch(m.s3(a, http.MethodPost, to+"?uploads=", "").body)
		if id == nil {
			return
		}
		m.s3(a, http.MethodPut, to+"?partNumber=2&uploadId="+id[1], m.content()) // a part that is left over
		part := m.s3(a, http.MethodPut, to+"?partNumber=1&uploadId="+id[1], content)
		list := "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + part.header.Get("ETag") + "</ETag></Part></CompleteMultipartUpload>"
		got = m.s3(a, http.MethodPost, to+"?uploadId="+id[1], list)
	})
	m.wrote(got.ok(), to, content)
}

func (m *model) writeOnMount() {
	to, _ := m.pathIn(m.accounts[0])
	content, suffix := m.content(), pick(m, "", "~")
	m.addTrace("the mount writes %s to %s", content, to+suffix)
	mounted := false
	m.write(job{}, []string{to, to + "~"}, func() {
		m.mounted(func(dir string) {
			mounted = true
			if got := m.readAll(os.DirFS(dir)); !maps.Equal(got, m.present()) {
				m.failf("the mount has %v, want %v", got, m.present())
			}
			m.must(os.MkdirAll(dir+path.Dir(to), 0o755))
			m.must(os.WriteFile(dir+to+suffix, []byte(content), 0o644))
			m.must(os.Rename(dir+to+suffix, dir+to))
		})
	})
	m.wrote(mounted, to, content)
}

func (m *model) deleteFile() {
	a, door := pick(m, m.accounts...), pick(m, "/v1/files", "/dav", "S3")
	to, own := m.pathIn(a)
	m.addTrace("%s deletes %s by %s", a.name, to, door)
	m.write(job{}, []string{to}, func() {
		if door == "S3" {
			m.s3(a, http.MethodDelete, to, "")
		} else {
			m.web(a, http.MethodDelete, door+own, "")
		}
	})
}

func (m *model) deleteVersions() {
	a := pick(m, m.accounts...)
	versions, markers := m.versions(a)
	going := slices.DeleteFunc(slices.Concat(versions, markers), func(v objectVersion) bool {
		return strings.HasSuffix(v.Key, "/") || m.random.IntN(2) == 0
	})
	m.addTrace("%s deletes the versions %v", a.name, going)
	for _, v := range going {
		var got answer
		m.write(job{}, []string{v.Key}, func() { got = m.s3(a, http.MethodDelete, v.Key+"?versionId="+v.ID, "") })
		left, _ := m.versions(a)
		if got.ok() && (slices.Contains(left, v) || m.s3(a, http.MethodGet, v.Key+"?versionId="+v.ID, "").ok()) {
			m.failf("the deleted version %v is still there", v)
		}
	}
}

// moveDirectory moves one across roots and buckets, or in place of a root.
func (m *model) moveDirectory() {
	places := []string{"/inbox/d", "/private/d", "/team/ann/d", "/team/ann"}
	from, to := pick(m, places...), pick(m, places...)
	if within(from, to) || within(to, from) {
		return
	}
	m.addTrace("move %s to %s", from, to)
	owner := m.accounts[0]
	m.write(job{}, []string{from, to}, func() {
		m.web(owner, http.MethodDelete, "/v1/files"+to+"?recursive=true", "")
		m.post(owner, "/v1/move", map[string]any{"from": from, "to": to})
		m.web(owner, http.MethodPut, "/v1/directories/team/ann", "")
	})
}

func (m *model) copyBucket() {
	owner, to := m.accounts[0], "/archive"
	m.addTrace("copy /inbox, which has a lifecycle rule")
	const rule = "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status><Expiration><Days>9999</Days></Expiration></Rule></LifecycleConfiguration>"
	m.write(job{}, []string{to}, func() {
		m.s3(m.accounts[1], http.MethodPut, "/inbox?lifecycle=", rule)
		m.post(owner, "/v1/copy", map[string]any{"from": "/inbox", "to": to, "replace": true})
	})
	if m.s3(owner, http.MethodGet, to+"?lifecycle=", "").ok() {
		m.failf("the copy has the rule")
	}
}

func (m *model) restore() {
	a, from := pick(m, m.accounts...), pick(m, m.states...)
	to, own := m.pathIn(a)
	m.addTrace("%s restores %s from %d", a.name, to, from.revision)
	known := maps.Clone(m.everIn[a.name])
	var got answer
	m.write(job{}, []string{to}, func() { got = m.post(a, "/v1/restore", map[string]any{"paths": []string{own}, "at": from.revision}) })
	m.wrote(got.ok(), to, from.files[to])
	if got.ok() && !known[from.files[to]] {
		m.failf("%s has restored %s, which was never in its root", a.name, from.files[to])
	}
}

func (m *model) share() {
	at := pick(m, m.states...)
	if len(at.files) == 0 {
		return
	}
	target := pick(m, slices.Sorted(maps.Keys(at.files))...)
	m.addTrace("share %s at %d", target, at.revision)
	var made struct{ Path string }
	got := m.post(m.accounts[0], "/v1/shares", map[string]any{"path": target, "at": at.revision})
	m.must(json.Unmarshal([]byte(got.body), &made))
	l := link{made.Path + "v1/files/", at.files[target], at.revision}
	if got := m.send(m.request(http.MethodGet, l.address, "")); got.body != l.content {
		m.failf("the link shows %q, want %q", got.body, l.content)
	}
	m.links = append(m.links, l)
}

func (m *model) tag() {
	m.tagged = pick(m, m.states...).revision
	m.addTrace("tag %d", m.tagged)
	m.write(job{}, nil, func() { m.succeeds("tag", m.file, "kept", "--force", "--at", fmt.Sprint(m.tagged)) })
}

func (m *model) push() {
	m.addTrace("push")
	m.write(job{}, nil, func() { m.succeeds("push", m.file, "file://"+m.dir+"/bucket?sync=false") })
	m.pushed = m.latest()
}

// pin begins a long read, as another process would.
func (m *model) pin() {
	m.unpin()
	m.pinned = pick(m, m.states...).revision
	m.addTrace("read %d", m.pinned)
	db, err := stardust.Open(m.file, m.env().Options(true))
	m.must(err)
	m.unpin = func() { _ = db.Close() } // which ends the pin, and may be called again
	snapshot, err := db.AsOf(m.pinned)
	m.must(err)
	_, err = snapshot.Pin(m.Context())
	m.must(err)
}

func (m *model) restart() {
	m.addTrace("the server is killed")
	m.unpin()
	m.pinned = 0
	m.write(job{}, nil, m.kill)
}

func (m *model) anyRules() rules {
	return rules{last: 1 + m.random.IntN(3), daily: m.random.IntN(3), within: pick(m, 0, 0, 2*time.Hour, 40*time.Hour)}
}

func (m *model) forget() {
	r := m.anyRules()
	m.addTrace("forget %+v", r)
	stay := m.mustStay(r, r.within)
	m.succeeds(append([]string{"forget", m.file}, r.flags()...)...)
	m.checkPast(stay)
}

func (m *model) savePolicy() {
	m.policy = m.anyRules()
	m.addTrace("save %+v", m.policy)
	policy := &stardust.ForgetOptions{KeepLast: m.policy.last, KeepDaily: m.policy.daily, KeepWithin: m.policy.within}
	m.write(job{}, nil, func() { m.must(m.db.SetRetention(m.Context(), policy)) })
}

func (m *model) applyPolicy() {
	if m.policy == (rules{}) {
		m.savePolicy()
	}
	m.addTrace("the server applies its policy")
	stay := m.mustStay(m.policy, cmp.Or(m.policy.within, 24*time.Hour))
	log := m.expire()
	if m.checkPast(stay) && !strings.Contains(log, "forgot") {
		m.failf("revisions went, but the log has %q", log)
	}
}

func (m *model) purge() {
	target := pick(m, m.anyFile(), "/backups/secret-etc")
	m.addTrace("purge %s", target)
	code, stdout, _ := m.command("forget", m.file, "--path", target, "--json")
	var report struct {
		Paths []string
		Stays []stardust.Stay
	}
	if stdout != "" {
		m.must(json.Unmarshal([]byte(stdout), &report))
		if code != min(len(report.Stays), 1) {
			m.failf("the purge exits with %d, and says %s", code, stdout)
		}
		code = 0
	}
	for _, s := range m.states {
		now := m.read(s.revision)
		maps.DeleteFunc(s.files, func(path, _ string) bool {
			_, stays := now[path]
			return code == 0 && within(path, target) || !stays && slices.Contains(report.Paths, path)
		})
		if slices.Contains(report.Paths, s.putPath) || strings.HasSuffix(s.series, target) && code == 0 {
			s.series, s.putPath = "", ""
		}
	}
	for _, path := range report.Paths {
		delete(m.puts, path)
	}
	m.record(job{})
	m.checkPast(nil)
	if code != 0 {
		return
	}
	var names []string
	if strings.Contains(target, "secret-etc") && path.Base(target) == "secret-etc" {
		names = []string{"secret-etc"}
	}
	m.checkErased(names...)
}
