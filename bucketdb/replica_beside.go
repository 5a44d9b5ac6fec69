package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// Only the process that has a replica open for writing can pull into it, and its polls may be ten seconds apart. So a reader
// beside it finds the head of the log by itself. If the file lacks that, the reader signals the writer, and waits.

const (
	// signalPollInterval is how often the writer looks for that signal, and the reader for the commits.
	signalPollInterval = 50 * time.Millisecond
	// writerSilenceLimit is how long the reader waits for a writer that fetches nothing.
	writerSilenceLimit = 10 * time.Second
)

var (
	errCannotPull = &stardust.Error{
		Status: stardust.StatusUnavailable, Code: stardust.CodeNotLocal, Op: "pull",
		Message: "the file lacks the bucket's latest commits, and cannot be written",
	}
	errWriterSilent = &stardust.Error{
		Status: stardust.StatusUnavailable, Code: stardust.CodeNotLocal, Op: "pull",
		Message: "the replica lacks the bucket's latest commits, and the process that is writing it does not fetch them; it may be suspended",
	}
)

// openBesideWriter opens the file read-only, and returns once it has all that the bucket has now. It returns errCannotPull
// if it lacks some of that, and no process is writing it.
func (r *Replica) openBesideWriter(ctx context.Context) error {
	if err := r.openAsReader(); err != nil || r.options.StaleReads {
		return err
	}
	store, err := r.openStore(ctx, r.DB)
	if err != nil {
		return err
	}
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return withReadErrorHint(err)
	}
	file := newFileDatabase(r.DB)
	b.RaiseHeadHint(lineage.BookmarkOf(file, remoteIDOf(b)).Batch)
	head, err := b.Head(ctx)
	if err != nil {
		return withReadErrorHint(err)
	}
	return awaitPosition(ctx, file.DB, r.Path, batchEndPosition(head))
}

// awaitPosition waits until the process that is writing the file at path has brought it to a position.
func awaitPosition(ctx context.Context, file *replica.DB, path string, wanted replica.Position) error {
	limited := silence.WithLimit(ctx, writerSilenceLimit)
	defer limited.Stop()
	var before replica.Position
	for isFirst := true; ; isFirst = false {
		hasWriter := container.HasWriter(path)
		at, err := file.Position(ctx)
		switch {
		case err != nil, at.IsAtLeast(wanted.WithoutChunks()):
			return err
		case !hasWriter:
			return errCannotPull
		case isFirst:
			defer file.WantCatchUp()()
		case at != before:
			limited.Reset()
		}
		before = at
		if clock.Sleep(limited, signalPollInterval) != nil {
			return cmp.Or[error](ctx.Err(), errWriterSilent)
		}
	}
}

// wakingSleep returns a sleep for the polls of the replica's writer, which ends early if a reader waits for new commits.
func (r *Replica) wakingSleep(sleep func(context.Context, time.Duration) error) func(context.Context, time.Duration) error {
	file := (*core.DB)(r.DB).Replica()
	return func(ctx context.Context, d time.Duration) error {
		waking, wake := context.WithCancel(ctx)
		defer wake()
		go func() {
			for clock.Sleep(waking, signalPollInterval) == nil {
				if file.IsCatchUpWanted() {
					wake()
				}
			}
		}()
		if err := sleep(waking, d); !errors.Is(err, context.Canceled) {
			return err
		}
		return ctx.Err()
	}
}
