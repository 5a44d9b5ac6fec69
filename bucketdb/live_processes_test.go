package bucketdb

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func s3Store(t *testing.T, endpoint, bucket string) objectstore.Store {
	t.Helper()
	store, err := s3.New(t.Context(), s3.Options{Bucket: bucket, Endpoint: endpoint, AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey})
	if err != nil {
		t.Fatal(err)
	}
	return retry.New(store, &retry.Options{MaxRetries: 5})
}

// TestLiveProcess is a helper process that keeps a live database open until its input ends.
// It either writes and prints the outcomes, or only reads.
func TestLiveProcess(t *testing.T) {
	role := kit.ChildArgs(t)
	end := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // until it ends
		close(end)
	}()
	last := int64(0)
	db, err := Open(t.Context(), s3Store(t, role[1], role[2]), role[3], &LiveOptions{
		Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
		Every:    50 * time.Millisecond,
		Changed: func(revision int64) {
			if revision < last {
				t.Errorf("went from revision %d back to %d", last, revision)
			}
			last = revision
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	var work sync.WaitGroup
	var out sync.Mutex
	for w := range 2 {
		if role[0] != "write" {
			break
		}
		work.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-end:
					return
				default:
				}
				name := fmt.Sprintf("%d-%d-%d", os.Getpid(), w, n)
				what, err := tellWrite(db, name, n%3 == 0)
				if err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
				out.Lock()
				fmt.Println("told", name, what)
				out.Unlock()
			}
		})
	}
	<-end
	work.Wait()
	if err := errors.Join(db.Sync(t.Context()), db.Close()); err != nil {
		t.Error(err)
	}
}

// tellWrite creates a file or directory and returns its revision, or the error code that
// gives the write's outcome.
func tellWrite(db *DB, name string, file bool) (string, error) {
	var revision int64
	var err error
	if file {
		var r stardust.Record
		r, err = db.Tree().Put(name, strings.NewReader("content of "+name), nil)
		revision = r.Revision
	} else {
		var made []stardust.Record
		if made, err = db.Tree().Create(stardust.NewNode{Name: name}); err == nil {
			revision = made[0].Revision
		}
	}
	if e, ok := errors.AsType[*stardust.Error](err); ok && (e.Code == CodeUnknownOutcome || e.Code == CodeNotWritten || e.Code == CodeNotHere) {
		return e.Code, nil
	}
	return strconv.FormatInt(revision, 10), err
}

// wire forwards requests to a server, and delays, drops, truncates or duplicates some.
type wire struct {
	server *url.URL
	client http.Client
}

func (p *wire) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	fate := rand.IntN(100)
	if fate < 30 {
		wait(time.Duration(fate) * time.Millisecond)
	}
	if fate >= 97 {
		panic(http.ErrAbortHandler) // the request is lost
	}
	if fate >= 93 {
		if first, err := p.pass(r, body); err == nil {
			_ = first.Body.Close() // drop the response and repeat the request
		}
	}
	answer, err := p.pass(r, body)
	if err != nil || fate >= 90 && fate < 93 {
		panic(http.ErrAbortHandler) // the answer is lost
	}
	defer answer.Body.Close()
	maps.Copy(w.Header(), answer.Header)
	w.WriteHeader(answer.StatusCode)
	if fate == 89 {
		_, _ = io.CopyN(w, answer.Body, 100)
		panic(http.ErrAbortHandler) // the response is truncated
	}
	_, _ = io.Copy(w, answer.Body) // the client may have gone
}

func (p *wire) pass(r *http.Request, body []byte) (*http.Response, error) {
	out := r.Clone(r.Context())
	out.RequestURI, out.URL.Scheme, out.URL.Host = "", p.server.Scheme, p.server.Host
	out.Body, out.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return p.client.Do(out)
}

// processes are several live databases, each in a process of its own.
type processes struct {
	t        *testing.T
	endpoint string
	bucket   string

	mu   sync.Mutex
	told map[string]string // outcomes of writes, by name
}

// run runs a process, killing it after it reports killAfter writes or stopping it when the
// channel is closed.
func (p *processes) run(role, path string, killAfter int, end <-chan struct{}) {
	command := kit.Child(p.t, "TestLiveProcess", role, p.endpoint, p.bucket, path)
	in, errIn := command.StdinPipe()
	out, errOut := command.StdoutPipe()
	if err := errors.Join(errIn, errOut, command.Start()); err != nil {
		p.t.Error(err)
		return
	}
	gone := make(chan struct{})
	go func() {
		select {
		case <-end:
			_ = in.Close()
		case <-gone:
		}
	}()
	var other []string
	count := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var name, what string
		if n, _ := fmt.Sscanf(lines.Text(), "told %s %s", &name, &what); n != 2 {
			other = append(other, lines.Text())
			continue
		}
		p.mu.Lock()
		p.told[name] = what
		p.mu.Unlock()
		if count++; count == killAfter {
			_ = command.Process.Kill() // it may have ended
		}
	}
	err := command.Wait()
	close(gone)
	if err != nil && (killAfter == 0 || count < killAfter) {
		p.t.Errorf("%s: %v\n%s", role, err, strings.Join(other, "\n"))
	}
}

// TestKilledWritersLoseAndDoubleNothing runs three writer and three reader processes on one
// database, against a real server over a faulty network. Writers are killed repeatedly and
// restart with the same file or none. With STARDUST_LONG=1 it takes ten minutes.
func TestKilledWritersLoseAndDoubleNothing(t *testing.T) {
	need.Long(t)
	server := s3test.Start(t, nil)
	address, err := url.Parse(server.Endpoint)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(&wire{server: address})
	defer proxy.Close()
	p := &processes{t: t, endpoint: proxy.URL, bucket: server.Bucket(t, "live"), told: make(map[string]string)}
	// The first push probes for create-only writes; a faulty network would upset the probe.
	first := newDB(t)
	put(t, first, "first", nil)
	mustPush(t, first, s3Store(t, server.Endpoint, p.bucket))
	rounds, period := 1, time.Duration(0)
	if os.Getenv("STARDUST_LONG") != "" {
		rounds, period = 1<<30, 10*time.Minute
	}
	began := time.Now()
	dir, kills := need.FastDir(t), make([]int, 3)
	stop := make(chan struct{})
	var writers, readers sync.WaitGroup
	for i := range 3 {
		readers.Go(func() { p.run("read", filepath.Join(dir, fmt.Sprint("reader", i)), 0, stop) })
		writers.Go(func() {
			own := filepath.Join(dir, fmt.Sprint("writer", i))
			path := filepath.Join(own, "db")
			for round := 0; round < rounds && !t.Failed() && (period == 0 || time.Since(began) < period); round++ {
				if (round+i)%3 == 0 {
					_ = os.RemoveAll(own)
				}
				if err := os.MkdirAll(own, 0o700); err != nil {
					t.Error(err)
				}
				p.run("write", path, 3+(7*round+5*i)%20, nil)
				kills[i]++
			}
			ended := make(chan struct{})
			close(ended)
			p.run("write", path, 0, ended) // resolve anything that was in flight
		})
	}
	writers.Wait()
	close(stop)
	readers.Wait()
	p.check(s3Store(t, server.Endpoint, p.bucket), dir)
	t.Logf("%d writes, %v kills, %v", len(p.told), kills, time.Since(began).Round(time.Second))
}

// check compares all replicas with each other and with the reported outcomes.
func (p *processes) check(store objectstore.Store, dir string) {
	whole := mustClone(p.t, store)
	for i := range 3 {
		for _, path := range []string{filepath.Join(dir, fmt.Sprint("reader", i)), filepath.Join(dir, fmt.Sprint("writer", i), "db")} {
			db := openDB(p.t, path)
			if _, err := Pull(p.t.Context(), db, store, nil); err != nil {
				p.t.Errorf("%s: %v", path, err)
				continue
			}
			mustEqual(p.t, whole, db)
		}
	}
	revisions := make(map[string][]string)
	_, rows := rowsOf(p.t, whole)
	for _, r := range rows.Records {
		transaction, err := catalog.DecodeRecord(r.Bytes)
		if err != nil {
			p.t.Fatal(err)
		}
		for i := range transaction.Facts {
			if f := &transaction.Facts[i]; f.Attribute == catalog.AttributeName {
				revisions[string(f.Value.Bytes)] = append(revisions[string(f.Value.Bytes)], strconv.FormatInt(r.ID, 10))
			}
		}
	}
	for name, what := range p.told {
		there := revisions[name]
		switch {
		case what == CodeUnknownOutcome && len(there) <= 1, what == CodeNotWritten && len(there) == 0, what == CodeNotHere && len(there) == 1:
		case len(there) != 1 || there[0] != what:
			p.t.Errorf("%s: told %s, and it is at revisions %v", name, what, there)
		}
	}
}
