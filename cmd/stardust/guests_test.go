package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/transfer"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// succeeds runs a command line of plain words, and returns its output.
func succeeds(t *testing.T, dir, line string) string {
	t.Helper()
	code, stdout, stderr := stardustCommand(t, dir, strings.Fields(line)...)
	if code != 0 {
		t.Fatalf("%s: exit code %d, %s", line, code, stderr)
	}
	return stdout
}

func startServer(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	p := start(t, dir, append([]string{"serve", "db", "--listen", "127.0.0.1:0"}, args...)...)
	p.expect(t, "serving db at")
	t.Cleanup(func() { kill(p) })
	return p
}

func kill(p *process) {
	_ = p.Process.Kill() // it may have ended
	_ = p.Wait()
}

func saveFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCommandsSayTheSameBesideAServer(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	alone, beside := t.TempDir(), filepath.Join(t.TempDir(), strings.Repeat("long", 50))
	for _, dir := range []string{alone, beside} {
		saveFiles(t, dir, map[string]string{"in/a": "first", "in/d/secret": "hidden words", "new": "second"})
	}
	server := serveSocket(t, filepath.Join(beside, "db"))
	for _, line := range []string{
		"import db in /in", "tag db one", "put db new /in/a", "mkdir db /x", "mv db /in/d /x/d", "rm db /missing", "rm -r db /x",
		"restore db /in/d --at one", "tag db -d one", "forget db --pattern secret --pattern d", "forget db --keep-last 1", "find db", "cat db /in/a",
	} {
		code, want, _ := stardustCommand(t, alone, strings.Fields(line)...)
		if got, stdout, stderr := stardustCommand(t, beside, strings.Fields(line)...); got != code || withoutRates(stdout) != withoutRates(want) {
			t.Errorf("%s: exit code %d, %q %q; alone %d, %q", line, got, stdout, stderr, code, want)
		}
	}
	if code, text := fetch(t, server, http.MethodGet, "/dav/in/a", ""); code != http.StatusOK || text != "second" {
		t.Errorf("the server has %d %q", code, text)
	}
	succeeds(t, beside, "compact db")
	succeeds(t, beside, "check db")
	if data, err := os.ReadFile(filepath.Join(beside, "db")); err != nil || bytes.Contains(data, []byte("hidden words")) {
		t.Errorf("the purged content is in the file, or %v", err)
	}
}

// withoutRates drops the line of an import that says how long it took.
func withoutRates(output string) string {
	if strings.HasPrefix(output, "Imported") {
		_, output, _ = strings.Cut(output, "\n")
	}
	output, _, _ = strings.Cut(output, "the newest at") // the clock goes on between the two
	return output
}

func TestAServerAppliesThePolicyThatACommandSaves(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	server := serveSocket(t, filepath.Join(dir, "db"))
	succeeds(t, dir, "forget db --keep-within 1s --save")
	for i := range 3 {
		fetch(t, server, http.MethodPut, "/dav/f", fmt.Sprint("version ", i))
	}
	waitForOnePayload(t, dir, 9)
}

func TestAGuestNeedsItsOwnKey(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"right": "one passphrase", "wrong": "another"})
	succeeds(t, dir, "create db --encrypt --passphrase-file right")
	startServer(t, dir, "--passphrase-file", "right")
	succeeds(t, dir, "put db right /f --passphrase-file right")
	if code, _, stderr := stardustCommand(t, dir, "rm", "db", "/f", "--passphrase-file", "wrong"); code != 1 || !strings.Contains(stderr, "passphrase") {
		t.Errorf("with a wrong key: exit code %d, %q", code, stderr)
	}
}

func TestKillsOfAHolderAndItsGuest(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"small": "acknowledged"})
	data := make([]byte, 24<<20) // more than an upload buffers
	_, _ = rand.Read(data)
	upload := func() *process {
		p := start(t, dir, "put", "db", "-", "/unfinished")
		if _, err := p.stdin.Write(data); err != nil {
			t.Fatal(err)
		}
		return p
	}
	holder := startServer(t, dir)
	kill(upload())
	succeeds(t, dir, "put db small /1")

	p := upload()
	_ = p.Process.Signal(syscall.SIGINT) // the exit code shows it
	if code, stderr := p.end(t); code != 130 {
		t.Errorf("an interrupted guest: exit code %d, %q", code, stderr)
	}

	p = upload()
	succeeds(t, dir, "put db small /2")
	kill(holder)
	holder = startServer(t, dir)
	_ = p.stdin.Close() // the exit code shows it
	if code, stderr := p.end(t); code != 1 || !strings.Contains(stderr, "has ended") {
		t.Errorf("a guest without its holder: exit code %d, %q", code, stderr)
	}
	succeeds(t, dir, "put db small /3")
	kill(holder)

	succeeds(t, dir, "put db small /4")
	succeeds(t, dir, "check db")
	if names := succeeds(t, dir, "ls db"); names != "1\n2\n3\n4\n" {
		t.Errorf("the database has %q", names)
	}
}

func TestWatchAppliesThePolicy(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"in/f": "first"})
	succeeds(t, dir, "create db")
	succeeds(t, dir, "forget db --keep-last 1 --save")
	succeeds(t, dir, "import db in --time 2020-01-01")
	saveFiles(t, dir, map[string]string{"in/f": "the second"})
	succeeds(t, dir, "import db in --time "+time.Now().AddDate(0, 0, -2).Format(time.DateOnly))
	p := start(t, dir, "watch", "db", "in")
	defer kill(p)
	waitForOnePayload(t, dir, 10)
}

// waitForOnePayload waits until the database has nothing but one payload of a size.
func waitForOnePayload(t *testing.T, dir string, size int) {
	t.Helper()
	want := fmt.Sprintf(`"payloads":1,"payloadBytes":%d,`, size)
	kit.Eventually(t, "the old versions are gone", func() bool { return strings.Contains(succeeds(t, dir, "info db --json"), want) })
}

func TestWatchGoesOnBesideAGuestThatWaits(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "db")
	dismissing, dismiss := context.WithCancel(t.Context())
	e := cli.NewEnv()
	e.Err = io.Discard
	session := transfer.WatchSession{Env: e, File: file, Dismissing: dismissing}
	var guest *stardust.DB
	err := session.Run(t.Context(), true, func(*open.Session) (err error) {
		options := e.Options(false)
		options.Guest = true
		guest, err = stardust.Open(file, options)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer guest.Close()
	err = session.Run(t.Context(), false, func(s *open.Session) error {
		_, _, err := nodes.MakeDirectories(s.Tree, "by watch")
		return err
	})
	_, _, byGuest := nodes.MakeDirectories(guest.Tree(), "by watch/by the guest")
	dismiss()
	if err := errors.Join(err, byGuest, session.Wait()); err != nil {
		t.Error(err)
	}
}

func TestS3RequestsAreLoggedWithTheirKey(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	w := newWorld(t, "log")
	w.s3(w.accounts[1], http.MethodGet, "/team/f", "") // refused, but signed
	w.stop()
	w.stop = func() {}
	if log := w.requests.String(); !strings.Contains(log, "service=s3 user=inbox") {
		t.Errorf("the log has %q", log)
	}
}

// holdingServer is an S3 endpoint over a memory store that never finishes the requests
// it is told to hold: it sends part of a GET, and reads all of a PUT without
// responding. They end when the client disconnects.
type holdingServer struct {
	store   *memory.Store
	reached chan struct{} // gets a value when a request is held
	url     string
	handler http.Handler
	hold    func(*http.Request) bool
}

// sentBeforeHold is how much of a held GET is sent.
const sentBeforeHold = 64 << 10

func newHoldingServer(t *testing.T, hold func(*http.Request) bool) *holdingServer {
	t.Helper()
	h := &holdingServer{store: memory.New(nil), reached: make(chan struct{}, 64), hold: hold}
	handler, err := s3.NewHandler(h.store, s3.Options{Bucket: "bucket", Anonymous: true})
	if err != nil {
		t.Fatal(err)
	}
	h.handler = handler
	server := httptest.NewServer(h)
	t.Cleanup(func() {
		server.Close()
		if err := handler.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	h.url = server.URL
	return h
}

// ServeHTTP implements http.Handler.
func (h *holdingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case !h.hold(r):
		h.handler.ServeHTTP(w, r)
	case r.Method == http.MethodGet:
		h.handler.ServeHTTP(&heldWriter{ResponseWriter: w, held: h, left: sentBeforeHold, end: r.Context().Done()}, r)
	default:
		_, _ = io.Copy(io.Discard, r.Body) // unread data doesn't matter
		h.reached <- struct{}{}
		<-r.Context().Done()
	}
}

// at returns the URL of an object of the server.
func (h *holdingServer) at(key string) string {
	return "s3://bucket/" + key + "?endpoint=" + h.url + "&path-style=true&anonymous=true"
}

// put stores an object without any request.
func (h *holdingServer) put(t *testing.T, key string, size int) {
	t.Helper()
	data := strings.Repeat("0123456789abcdef", (size+15)/16)[:size]
	if _, err := h.store.Put(t.Context(), objectstore.Path(key), objectstore.Bytes([]byte(data)), nil); err != nil {
		t.Fatal(err)
	}
}

// remains returns the objects and the uploads that the store holds.
func (h *holdingServer) remains(t *testing.T) (names []string) {
	t.Helper()
	for meta, err := range h.store.List(t.Context(), nil) {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, meta.Path.String())
	}
	for upload, err := range h.store.ListMultiparts(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, "upload of "+upload.Path.String())
	}
	return names
}

// heldWriter passes a few bytes through and then waits for the client to disconnect.
type heldWriter struct {
	http.ResponseWriter
	held *holdingServer
	left int
	end  <-chan struct{}
}

func (w *heldWriter) Write(p []byte) (int, error) {
	if len(p) <= w.left {
		w.left -= len(p)
		return w.ResponseWriter.Write(p)
	}
	n, err := w.ResponseWriter.Write(p[:w.left])
	w.left -= n
	if err != nil {
		return n, err
	}
	if err := http.NewResponseController(w.ResponseWriter).Flush(); err != nil {
		return n, err
	}
	w.held.reached <- struct{}{}
	<-w.end
	return n, io.ErrClosedPipe
}

// localFiles returns the files under a directory, except locks.
func localFiles(t *testing.T, dir string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(name string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.Contains(name, "/locks/") {
			return err
		}
		names = append(names, filepath.Base(name))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// waitForFile waits until another process has created a file.
func waitForFile(t *testing.T, name string) {
	t.Helper()
	kit.Eventually(t, name+" exists", func() bool {
		_, err := os.Stat(name)
		return err == nil
	})
}

// startWith starts a command and, if wanted is set, feeds file to its standard input.
func startWith(t *testing.T, dir, file string, wanted bool, args ...string) *process {
	t.Helper()
	p := start(t, dir, args...)
	if !wanted {
		return p
	}
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := io.Copy(p.stdin, f); err != nil {
		t.Fatal(err)
	}
	if err := p.stdin.Close(); err != nil {
		t.Fatal(err)
	}
	return p
}

func openShared(t *testing.T, dir string) stardust.Tree {
	t.Helper()
	need.NotOnWindows(t, "it needs guests")
	db, tree, err := stardust.OpenTree(filepath.Join(dir, "db"), &stardust.Options{Shared: true, LockTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return tree
}

func TestASharedProgramStartsBesideACommandAndOthersWait(t *testing.T) {
	dir := need.FastDir(t)
	succeeds(t, dir, "create db")
	put := start(t, dir, "put", "db", "-", "/dump")
	_, fed := put.stdin.Write(bytes.Repeat([]byte("x"), 1<<20)) // more than a pipe holds, so the command has the file
	tree := openShared(t, dir)
	_, beside := tree.WriteFile("/beside", nil, nil)
	_, err := stardust.Open(filepath.Join(dir, "db"), &stardust.Options{Guest: true})
	if !status.HasCode(err, stardust.CodeInUse) {
		t.Errorf("a program without the option: %v", err)
	}
	ended := errors.Join(put.stdin.Close(), put.Wait())
	_, after := tree.WriteFile("/after", nil, nil)
	_, dump := tree.Stat("/dump")
	if err := errors.Join(fed, beside, ended, after, dump); err != nil {
		t.Error(err)
	}
}

func TestWatchStartsBesideASharedProgram(t *testing.T) {
	dir := need.FastDir(t)
	tree := openShared(t, dir)
	saveFiles(t, dir, map[string]string{"source/f": "text"})
	watch := start(t, dir, "watch", "db", "source", "/watched")
	defer kill(watch)
	kit.Eventually(t, "the file is imported", func() bool {
		_, err := tree.Stat("/watched/f")
		return err == nil
	})
	if err := errors.Join(watch.Process.Signal(os.Interrupt), watch.Wait()); err != nil {
		t.Error(err)
	}
}
