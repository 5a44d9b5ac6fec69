package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// Copy is [Push] from one file to another without a bucket in between. It applies
// everything that the source has when the call begins and the destination lacks. Chunks
// and payloads are verified on the way. The source may be open read-only.
//
// It returns [DivergedError] when the two have diverged, ErrBehind when the destination has
// data that the source lacks, and ErrEncrypted when the source is encrypted and the
// destination is not, unless the options allow it. Changes applied before an error are
// kept, and the next Copy resumes from there.
//
// The report is never nil.
func Copy(ctx context.Context, from, to *stardust.DB, options *PullOptions) (*Report, error) {
	c := &copier{from: rowsOfFile(from), puller: newPuller(rowsOfFile(to), options.normalize()), path: to.Replica().Path()}
	if from.Encrypted() && !to.Encrypted() && !c.options.Plain {
		return c.report, ErrEncrypted
	}
	return c.report, c.runPinned(ctx)
}

// CloneFile is [Clone] of a file rather than a bucket's database.
func CloneFile(ctx context.Context, from *stardust.DB, path string, options *PullOptions) (*Report, error) {
	c := &copier{from: rowsOfFile(from), puller: newPuller(nil, options.normalize()), path: path}
	if c.options.Encryption == nil && !c.options.Plain {
		c.options.Encryption = &stardust.Encryption{Like: from}
	}
	return c.report, c.makeFile(path, from.Sealing(), func(partial string) error {
		if err := c.checkPartial(ctx, partial); err != nil {
			return err
		}
		return c.runPinned(ctx)
	})
}

// copier is one Copy under way. Its puller has the target.
type copier struct {
	*puller
	from fileRows
	path string // that the target has, or will have
}

// runPinned is run while no process forgets what the source has now.
func (c *copier) runPinned(ctx context.Context) error {
	unpin, err := c.from.Pin(ctx)
	if err != nil {
		return err
	}
	defer unpin()
	return c.run(ctx)
}

func (c *copier) run(ctx context.Context) error {
	return untilAlone(func() int64 { return c.tally.report.Chunks }, func() error {
		began, err := c.from.Position(ctx)
		if err != nil {
			return err
		}
		err = c.attempt(ctx, began)
		if errors.Is(err, ErrDiverged) { // the source may have forgotten what was being compared
			err = cmp.Or(checkForgets(ctx, c.from, began), err)
		}
		if err == nil {
			c.bookmark(ctx)
		}
		return err
	})
}

// attempt copies the source up to its position, unless it forgets in between.
func (c *copier) attempt(ctx context.Context, source replica.Position) (err error) {
	if c.local, err = c.db.Position(ctx); err != nil {
		return err
	}
	c.report.Revision = c.local.Transaction
	reload, err := c.relate(ctx, source)
	if err != nil {
		return err
	}
	s := &sender{db: c.from, revision: c.options.At, differenceBytes: maxDifference, tally: c.tally}
	if err := s.setGoal(ctx, "copy", source, c.local, "the other file"); err != nil {
		return err
	}
	if err := c.noteSource(ctx); err != nil {
		return err
	}
	if !reload {
		return s.send(ctx, c.local, c.beginCommit)
	}
	var state *bucketformat.State
	err = c.from.view(ctx, func(from database) (err error) {
		state, err = c.stateToTake(ctx, from)
		return err
	})
	if err != nil {
		return err
	}
	return c.takeState(ctx, state, c.bring)
}

// stateToTake returns the rows of a view of the source, up to the revision of the options. They
// reach the target's last payload even if that has no name, or the target would lose it.
func (c *copier) stateToTake(ctx context.Context, from database) (*bucketformat.State, error) {
	goal, errGoal := goalOf(ctx, from, c.options.At, replica.Position{})
	end, errEnd := from.Position(ctx)
	payload, errPayload := lastPayload(ctx, c.db, c.local)
	err := cmp.Or(errGoal, errEnd, errPayload)
	if err != nil {
		return nil, err
	}
	named := goal.Payload
	goal.Payload = max(named, min(payload, end.Payload))
	goal, err = withChunks(ctx, from, named, goal)
	if err != nil {
		return nil, err
	}
	return stateOf(ctx, from, goal)
}

// relate returns an error unless the source has had all that the target has. It reports whether the
// target must take the source's whole state, since the source has not been in exactly the target's.
func (c *copier) relate(ctx context.Context, at replica.Position) (reload bool, err error) {
	target, errTarget := lineage.AsLog(ctx, c.db)
	source, errSource := lineage.AsLog(ctx, c.from)
	if err := cmp.Or(errTarget, errSource); err != nil {
		return false, err
	}
	pushed, err := lineage.Relate(ctx, c.from, target, replica.RemoteIDOfFile(c.path))
	if err != nil || pushed.Order == lineage.Ahead && !pushed.Unfinished {
		return false, err
	}
	pulled, err := lineage.Relate(ctx, c.db, source, replica.RemoteIDOfFile(c.from.Path()))
	switch {
	case err != nil:
		return false, err
	case pulled.Order == lineage.Behind:
		return true, nil
	case pulled.Order == lineage.Ahead, pushed.Order == lineage.Behind:
		return false, behind("the other file", at, c.local)
	}
	err = lineage.BaseOfFiles(ctx, pulled, c.db, c.from, lineage.BookmarkOf(c.db, replica.RemoteIDOfFile(c.from.Path())), lineage.BookmarkOf(c.from, replica.RemoteIDOfFile(c.path)))
	return false, cmp.Or(err, divergence(pulled))
}

// noteSource records the source as the target's origin, unless the target is partial:
// that needs its origin for the content that it lacks.
func (c *copier) noteSource(ctx context.Context) error {
	if keep, err := lazy.KeepOf(ctx, c.db.file()); err != nil || keep != lazy.All {
		return err
	}
	return c.noteOrigin(ctx, [16]byte{})
}

// bring implements bringFunc.
func (c *copier) bring(ctx context.Context, chunks []bucketformat.Chunk, to draft) error {
	for _, chunk := range chunks {
		err := readKept(ctx, c.from, chunk.Chunk, func(data []byte) error { return to.Add(ctx, chunk.Chunk, data) })
		if err != nil {
			return err
		}
		c.tally.chunk(chunk.Size, chunk.Size)
	}
	return nil
}

// fileCommit is the step of a copy: one commit of the target.
type fileCommit struct {
	*copier
	draft  draft
	chunks int
	bytes  int64
}

// beginCommit implements beginStep.
func (c *copier) beginCommit(context.Context, replica.Position) (step, error) {
	return &fileCommit{copier: c, draft: c.db.draft()}, nil
}

func (f *fileCommit) add(ctx context.Context, c replica.Chunk, data []byte) error {
	f.chunks++
	f.bytes += c.Size
	f.report.Stored += c.Size
	return f.draft.Add(ctx, c, data)
}

func (*fileCommit) reuse(replica.Chunk) bool { return false }

func (f *fileCommit) full() bool { return f.bytes >= f.options.stepBytes || f.chunks >= stepChunks }

func (f *fileCommit) commit(ctx context.Context, u *update) error {
	if u.state == nil {
		return f.apply(ctx, f.draft, u.to, u.rows.Pages())
	}
	if n := len(u.rows.Chunks); n > 0 {
		to := f.local
		to.Chunk = u.rows.Chunks[n-1].Row
		if err := f.apply(ctx, f.draft, to, u.rows.Pages()); err != nil {
			return err
		}
	}
	return f.replaceRows(ctx, u.state, f.bring)
}

func (f *fileCommit) close() error {
	f.draft.Close()
	return nil
}

// bookmark notes in the target what it shares with the source. It notes that in the source too, if
// that is pushed there: a file that is only read from stays as it is. See setBookmark for errors.
func (c *copier) bookmark(ctx context.Context) {
	target, err := lineage.AsLog(ctx, c.db)
	if err != nil {
		return
	}
	of := func(path string) replica.Bookmark {
		head := target.Head()
		return replica.Bookmark{Remote: replica.RemoteIDOfFile(path), State: head.Summary().Fingerprint, Revision: head.After.Transaction}
	}
	_ = c.db.SetBookmark(of(c.from.Path()))
	places, _ := c.from.Pushes().Pushes()
	if slices.ContainsFunc(places, func(place string) bool { return replica.RemoteIDOfFile(place) == replica.RemoteIDOfFile(c.path) }) {
		_ = c.from.SetBookmark(of(c.path))
	}
}
