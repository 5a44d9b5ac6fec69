package programs

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

var exclusive = &stardust.BatchOptions{Exclusive: true}

// briefly returns a tree whose calls soon give up.
func briefly(t *testing.T, tree stardust.Tree) stardust.Tree {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	t.Cleanup(cancel)
	return tree.WithContext(ctx)
}

func TestOnlyWritersWaitForAnExclusiveBatch(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree := db.Tree()
		write(t, tree, "count", "0")
		b := tree.NewBatch(exclusive)
		defer b.Close()
		ok(t, increment(b))

		var others errgroup.Group
		others.Go(func() error { return errorOf(tree.Exclusively(increment)) })
		others.Go(func() error { return errorOf(tree.Atomically(increment)) })
		for name, err := range map[string]error{
			"a put":   errorOf(briefly(t, tree).WriteFile("count", []byte("100"), nil)),
			"a batch": tree.NewBatch(&stardust.BatchOptions{Exclusive: true, Timeout: time.Millisecond}).Err(),
			"a function": errorOf(briefly(t, tree).Exclusively(func(*stardust.Batch) error {
				return errors.New("it was called")
			})),
		} {
			if !errors.Is(err, context.DeadlineExceeded) && codeOf(err) != stardust.CodeUnknownOutcome { // a holder may be slow to say so
				t.Errorf("%s: %v", name, err)
			}
		}
		wantContent(t, tree, "count", "0")
		published, err := tree.Publish(strings.NewReader("an upload"))
		ok(t, cmp.Or(err, b.PutPublished("upload", published.Digest, nil)))
		ok(t, errorOf(b.Commit()))
		ok(t, others.Wait())
		wantContent(t, tree, "count", "3")
		wantContent(t, tree, "upload", "an upload")
	})
}

func TestAnExclusiveBatchFreesItsTurnHoweverItEnds(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		for name, end := range map[string]func(*stardust.Batch, context.CancelFunc){
			"closed":          func(b *stardust.Batch, _ context.CancelFunc) { _ = b.Close() },
			"empty":           func(b *stardust.Batch, _ context.CancelFunc) { ok(t, errorOf(b.Commit())) },
			"with a bad edit": func(b *stardust.Batch, _ context.CancelFunc) { _ = b.Mkdir("..", nil) },
			"canceled":        func(_ *stardust.Batch, cancel context.CancelFunc) { cancel() },
			"refused": func(b *stardust.Batch, _ context.CancelFunc) {
				wantCode(t, cmp.Or(b.Delete("missing", nil), errorOf(b.Commit())), "not_found")
			},
		} {
			ctx, cancel := context.WithCancel(t.Context())
			b := db.Tree().WithContext(ctx).NewBatch(exclusive)
			ok(t, b.Err())
			end(b, cancel)
			write(t, db.Tree(), "after", name)
			cancel()
		}
	})
}

func TestAnExclusiveBatchCommitsWithinARun(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		write(t, db.Tree(), "count", "0")
		ok(t, (*core.DB)(db).Run(t.Context(), &core.RunOptions{Command: "count"}, func(ctx context.Context) error {
			return errorOf(db.Tree().WithContext(ctx).Exclusively(increment))
		}))
		wantContent(t, db.Tree(), "count", "1")
	})
}

func TestCloseEndsAnExclusiveBatchAndTheWaitsForIt(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	b := tree.NewBatch(exclusive)
	waiting := make(chan error)
	go func() { waiting <- errorOf(tree.Exclusively(increment)) }()
	ok(t, db.Close())
	wantCode(t, <-waiting, "closed")
	wantCode(t, errorOf(b.Commit()), "closed")
}

func TestAHolderClosesWithoutWaitingForATurnThatOutlivesIt(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path := newPath(t)
	holder, _ := openAt(t, path, &stardust.Options{Shared: true})
	_, tree := openAt(t, path, &stardust.Options{Shared: true})
	write(t, tree, "count", "0")
	b := tree.NewBatch(exclusive)
	ok(t, increment(b))
	closed := make(chan error)
	go func() { closed <- holder.Close() }()
	select {
	case err := <-closed:
		ok(t, err)
	case <-time.After(commit.MaxWait - 5*time.Second):
		t.Fatal("Close waits for the turn")
	}
	ok(t, errorOf(b.Commit()))
	wantContent(t, tree, "count", "1")
}

func TestATurnThatLastsSecondsIsLogged(t *testing.T) {
	path := newPath(t)
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		db, tree := openAt(t, path, &stardust.Options{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		for _, lasts := range []time.Duration{time.Second, 5 * time.Second} {
			ok(t, errorOf(tree.Exclusively(func(*stardust.Batch) error { return clock.Sleep(t.Context(), lasts) })))
		}
		ok(t, db.Close())
		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "duration=5s") {
			t.Errorf("the log has:\n%s", &log)
		}
	})
}

func TestAHolderThatClosesLetsAGuestsExclusiveBatchFinish(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	const programs, runs = 4, 15
	path := newPath(t)
	db, tree := openAt(t, path, nil)
	write(t, tree, "count", "0")
	ok(t, db.Close())
	var all errgroup.Group
	for range programs {
		all.Go(func() (err error) {
			for i := 0; i < runs && err == nil; i++ {
				err = countOnce(path)
			}
			return err
		})
	}
	ok(t, all.Wait())
	_, tree = openAt(t, path, nil)
	wantContent(t, tree, "count", strconv.Itoa(programs*runs))
}

// countOnce is a short program, which may be the holder or a guest.
func countOnce(path string) error {
	db, tree, err := stardust.OpenTree(path, &stardust.Options{Shared: true, LockTimeout: time.Minute})
	if err != nil {
		return err
	}
	_, err = tree.Exclusively(func(b *stardust.Batch) error {
		defer time.Sleep(time.Millisecond) //nolint:forbidigo // stands for work, during which the holder may close
		return increment(b)
	})
	return errors.Join(err, db.Close())
}

func TestNoReaderWaitsForAForgetThatIsInTheLine(t *testing.T) {
	db, tree := openAt(t, newPath(t), nil)
	old := write(t, tree, "f", "old").Revision
	write(t, tree, "f", "new")
	b := tree.NewBatch(exclusive)
	forgot := make(chan error)
	go func() { forgot <- errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})) }()
	wantCode(t, errorOf(briefly(t, tree).Mkdir("d", nil)), "canceled") // time for the forget to line up
	past, err := db.AsOf(old)
	ok(t, err)
	unpin, err := past.Pin(t.Context())
	ok(t, err)
	wantContent(t, past.Tree(), "f", "old")
	unpin()
	ok(t, cmp.Or(b.Close(), <-forgot))
}

func TestASlowFunctionCommitsAtItsSecondTryBesideASteadyWriter(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree, calls := db.Tree(), 0
		write(t, tree, "count", "0")
		ok(t, errorOf(nodes.RetryBatch(tree, func(b *stardust.Batch) error {
			calls++
			err := increment(b)
			if calls == 1 {
				write(t, tree, "count", "10")
			} else {
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(50*time.Millisecond, cancel)
				_, _ = tree.WithContext(ctx).WriteFile("count", []byte("20"), nil) // it waits in vain
			}
			return err
		})))
		wantContent(t, tree, "count", "11")
	})
}

// slowReader takes some seconds for each read.
type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	_ = clock.Sleep(context.Background(), 7*time.Second)
	return iotest.OneByteReader(r.Reader).Read(p)
}

func TestABatchKeepsItsTurnWhileItMakesCallsOrMovesBytes(t *testing.T) {
	const text = "twelve bytes"
	repeat := func(call func() error) (err error) {
		for range len(text) {
			err = cmp.Or(err, clock.Sleep(context.Background(), 7*time.Second), call())
		}
		return err
	}
	for name, work := range map[string]func(*stardust.Batch) error{
		"reads":   func(b *stardust.Batch) error { return repeat(func() error { return errorOf(b.Stat("text")) }) },
		"edits":   func(b *stardust.Batch) error { return repeat(func() error { return b.Require("text", 0) }) },
		"uploads": func(b *stardust.Batch) error { return b.Put("upload", slowReader{strings.NewReader(text)}, nil) },
		"downloads": func(b *stardust.Batch) error {
			file, err := b.OpenFile("text")
			return cmp.Or(err, errorOf(io.ReadAll(slowReader{file})), file.Close())
		},
		"stalls": func(b *stardust.Batch) error {
			from, to := io.Pipe()
			time.AfterFunc(time.Minute, func() { _ = to.Close() })
			return b.Put("upload", from, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, tree := openAt(t, newPath(t), nil)
				write(t, tree, "count", "0")
				write(t, tree, "text", text)
				b := tree.NewBatch(exclusive)
				var other errgroup.Group
				other.Go(func() error { return errorOf(tree.Exclusively(increment)) })
				own := cmp.Or(increment(b), work(b), errorOf(b.Commit()))
				if name == "stalls" {
					ok(t, other.Wait())
					wantCode(t, own, stardust.CodeStaleRevision)
				} else {
					ok(t, own)
					wantCode(t, other.Wait(), stardust.CodeWritesHeld)
				}
				wantContent(t, tree, "count", "1")
			})
		})
	}
}

func TestAServiceStartsBesideAnExclusiveBatch(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path, policy := newPath(t), &stardust.ForgetOptions{KeepLast: 3}
	db, _ := openAt(t, path, &stardust.Options{Shared: true})
	ok(t, db.SetRetention(t.Context(), policy))
	_, tree := openAt(t, path, &stardust.Options{Shared: true})
	b := tree.NewBatch(exclusive)
	var closing errgroup.Group
	closing.Go(db.Close) // which waits for the batch
	for range 2 {
		started, _ := openAt(t, path, &stardust.Options{Shared: true})
		ok(t, started.SetRetention(t.Context(), policy))
		if errorOf(briefly(t, tree).Mkdir("d", nil)) == nil {
			t.Error("the turn has ended")
		}
	}
	ok(t, b.Close(), closing.Wait())
}
