package programs

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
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
		ok(t, db.Run(t.Context(), &stardust.RunOptions{Command: "count"}, func(ctx context.Context) error {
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
		ok(t, errorOf(tree.Atomically(func(b *stardust.Batch) error {
			calls++
			err := increment(b)
			if calls == 1 {
				write(t, tree, "count", "10")
			} else {
				_, _ = briefly(t, tree).WriteFile("count", []byte("20"), nil) // it waits in vain
			}
			return err
		})))
		wantContent(t, tree, "count", "11")
	})
}
