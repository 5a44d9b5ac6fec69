package commit

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// testQueue is a queue over real tables. Its tests run in a synctest bubble.
type testQueue struct {
	*Queue
	t *testing.T

	syncs   int   // of chunks
	syncErr error // what they return
}

func withQueue(t *testing.T, test func(*testing.T, *testQueue)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c, err := catalog.Open("file:"+filepath.Join(t.TempDir(), "c.db"),
			catalog.Options{Terms: tree.Terms, Pragmas: []string{"PRAGMA journal_mode=wal", "PRAGMA synchronous=off", "PRAGMA mmap_size=0"}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		q := &testQueue{t: t}
		q.Queue = Start(c, func() error { q.syncs++; return q.syncErr }, time.Now, 0)
		defer q.Close()
		test(t, q)
	})
}

// mkdir is a write that creates a directory in the root.
func mkdir(name string) Write {
	return Write{Plan: func(p *Plan) error {
		_, err := p.planEdit(&Edit{Verb: Mkdir, At: Target{Names: []string{name}}, New: true})
		return err
	}}
}

// pause keeps the queue's goroutine busy until resume is called.
func (q *testQueue) pause() (resume func()) {
	gate := make(chan struct{})
	go func() { _ = q.runStandalone(q.t.Context(), func() error { <-gate; return nil }) }()
	synctest.Wait()
	return func() { close(gate) }
}

// together queues writes in order, so that they wait at the same time, and returns their
// revisions and errors.
func (q *testQueue) together(writes ...Write) ([]int64, []error) {
	revisions, errs := make([]int64, len(writes)), make([]error, len(writes))
	resume := q.pause()
	var callers sync.WaitGroup
	for i, w := range writes {
		callers.Go(func() { revisions[i], errs[i] = q.Commit(q.t.Context(), w) })
		synctest.Wait()
	}
	resume()
	callers.Wait()
	return revisions, errs
}

// mustHave checks the names in the root, given in order and with spaces between them.
func (q *testQueue) mustHave(want string) {
	q.t.Helper()
	var names []string
	err := q.catalog.Read(q.t.Context(), catalog.LatestRevision, func(v *catalog.View) error {
		return v.Children(0, "", func(n *catalog.Node) bool { names = append(names, n.Name); return true })
	})
	if got := strings.Join(names, " "); err != nil || got != want {
		q.t.Errorf("the root has %q, want %q: %v", got, want, err)
	}
}

func TestAWriteWhoseCallerGaveUpIsNotMade(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		resume := q.pause()
		ctx, cancel := context.WithCancel(t.Context())
		go func() { synctest.Wait(); cancel(); resume() }()
		if _, err := q.Commit(ctx, mkdir("a")); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		q.mustHave("")
	})
}

func TestWritesAreRefusedWhileHeld(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		release, err := q.Hold(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := q.Commit(t.Context(), mkdir("a")); !errors.Is(err, ErrHeld) {
			t.Errorf("while held: %v", err)
		}
		release()
		if _, err := q.Commit(t.Context(), mkdir("b")); err != nil {
			t.Errorf("afterwards: %v", err)
		}
		q.mustHave("b")
	})
}

var errDisk = errors.New("the disk failed")

func publishing(w Write) Write {
	w.PublishesChunks = true
	return w
}

func TestWaitingWritesShareOneCommitAndSeeEachOther(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		revisions, errs := q.together(publishing(mkdir("a")), mkdir("a"), publishing(mkdir("b")))
		if errs[0] != nil || !tree.Refused(errs[1]) || errs[2] != nil || !slices.Equal(revisions, []int64{2, 0, 4}) {
			t.Errorf("revisions %v, errors %v", revisions, errs)
		}
		if q.syncs != 1 {
			t.Errorf("chunks were flushed %d times", q.syncs)
		}
		u.mustHaveSeen("turn, append 0-4")
		q.mustHave("a b")
	})
}

func TestAGroupThatFailsIsCommittedWriteByWrite(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		u := q.attach()
		revisions, errs := q.together(mkdir("a"), Write{Plan: func(*Plan) error { return errDisk }}, mkdir("b"))
		if errs[0] != nil || !errors.Is(errs[1], errDisk) || errs[2] != nil || !slices.Equal(revisions, []int64{2, 0, 4}) {
			t.Errorf("revisions %v, errors %v", revisions, errs)
		}
		u.mustHaveSeen("turn, append 0-2, append 2-4")
		q.mustHave("a b")
	})
}

func TestAFailedFlushFailsOnlyTheWritesThatPublishChunks(t *testing.T) {
	withQueue(t, func(t *testing.T, q *testQueue) {
		q.syncErr = errDisk
		if _, errs := q.together(publishing(mkdir("a")), mkdir("b")); !errors.Is(errs[0], errDisk) || errs[1] != nil {
			t.Errorf("errors %v", errs)
		}
		q.mustHave("b")
	})
}

func TestAWriteCanBeCanceledUntilItHasTheConnection(t *testing.T) {
	for _, isInGroup := range []bool{false, true} {
		withQueue(t, func(t *testing.T, q *testQueue) {
			var callers sync.WaitGroup
			callers.Go(func() {
				_, _ = q.catalog.WithEmptyWAL(t.Context(), func() error { return clock.Sleep(t.Context(), time.Minute) })
			})
			synctest.Wait()
			if q.IsIdle() {
				t.Error("the queue is idle during upkeep")
			}
			if isInGroup {
				time.AfterFunc(time.Millisecond, q.pause())
				callers.Go(func() {
					if _, err := q.Commit(t.Context(), mkdir("patient")); err != nil {
						t.Errorf("the write without a deadline: %v", err)
					}
				})
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			_, err := q.Commit(ctx, mkdir("hurried"))
			if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
				t.Errorf("in a group %v: %v after %v", isInGroup, err, time.Since(began))
			}
			callers.Wait()
			if _, err := q.Commit(t.Context(), mkdir("hurried")); err != nil {
				t.Errorf("in a group %v: the canceled write has taken its name: %v", isInGroup, err)
			}
		})
	}
}
