package main

import (
	"bufio"
	"bytes"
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
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/logtest"
	"github.com/stardustdb/stardust/internal/testing/need"
)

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

func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, w.now().Format(time.DateTime)+" "+fmt.Sprintf(format, args...))
}

func (w *world) env() *env {
	e := newEnv()
	e.Now, e.Err, e.indexes = w.now, io.Discard, ""
	return e
}

// start serves the database as serve does, except that the policy is applied only by expire.
func (w *world) start() {
	e := w.env()
	db, err := stardust.Open(w.file, e.Options(false))
	w.must(err)
	dismiss, err := db.AcceptGuests()
	w.must(err)
	endpoint, err := s3Handler(e, map[string]*stardust.DB{"": db}, &databaseServeFlags{s3: true}, w.people)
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
	w.must(w.db.Expire(w.Context(), &stardust.MaintainOptions{Zone: time.Local, Logger: log.Logger(slog.LevelInfo)}))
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

// files is the content of a tree's files, by their paths with a slash in front.
type files map[string]string

// read returns the files of a revision, or nil if that is forgotten.
func (w *world) read(revision int64) files {
	snapshot, err := w.db.AsOf(revision)
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeForgotten {
		return nil
	}
	w.must(err)
	return w.readAll(snapshot.Tree().FS())
}

func (w *world) readAll(tree fs.FS) files {
	all := make(files)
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
