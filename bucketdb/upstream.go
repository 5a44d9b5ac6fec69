package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/internal/silence"
	"github.com/stardustdb/stardust/objectstore"
)

// busyAfter is how many races for a batch a writer runs before it can count as busy. A short command thus
// confirms first, and leaves nothing in a bucket that has gone back.
//
// Lost races count too, and waiting for others' batches is no pause. A writer that confirms first is slower
// than a busy one, so it would otherwise lose every race, and never become busy itself.
const busyAfter = 3

// Append implements commit.Upstream: it is a push of what the transaction has added,
// read from within it.
func (l *live) Append(tx *catalog.Tx, before catalog.Position) error {
	// Every caller of the group waits, each with a context of its own.
	ctx := silence.WithLimit(context.Background(), l.options.Timeout)
	defer ctx.Stop()
	if lost := l.witness.lost.Load(); lost != nil {
		return notWritten(*lost)
	}
	if before != l.writer.End() {
		return commit.ErrUpstreamAhead // a commit failed here that the bucket has
	}
	p := newPusher(l.file.within(tx), l.push)
	writer := *l.writer // which stays as it is unless all batches are written
	p.log = &writer
	p.witness, p.spare = &l.witness, &l.race.packs
	var err error
	if p.goal, err = p.db.Position(ctx); err != nil {
		return err
	}
	if p.goal == before {
		return outcome(l.race.settle(l.number(), l.confirmLatest(ctx)))
	}
	began := time.Now() //nolint:forbidigo // how long it takes, whatever the time is
	p.wrote = func(b *batchlog.Batch) {
		l.content.Pushed(tx, b)
		ctx.Reset()
	}
	p.busy = l.races >= busyAfter && began.Sub(l.active) <= l.slot()
	err = l.race.settle(l.number(), p.send(ctx, before, p.beginBatch))
	l.doubtful, _ = errors.AsType[*doubtError](err)
	if l.doubtful != nil {
		return commit.ErrUpstreamAhead // so that Follow is called, outside of the transaction
	}
	if err == nil || errors.Is(err, bucket.ErrTaken) {
		l.races++
		l.sawLogGrow()
	}
	if err != nil {
		return outcome(err)
	}
	l.trip = (3*l.trip + min(time.Since(began), longestTrip)) / 4
	l.reached(writer.Last)
	l.wrote.Store(true)
	return nil
}

// sawLogGrow ends a pause.
func (l *live) sawLogGrow() {
	l.active = time.Now() //nolint:forbidigo // how long it takes, whatever the time is
}

// number returns the number of the last batch that the file has, to any goroutine.
func (l *live) number() int64 {
	if latest := l.witness.latest.Load(); latest != nil {
		return latest.number
	}
	return 0
}

func (l *live) reached(last *batchlog.Batch) {
	if last != nil {
		last.Data, last.Pack = nil, nil // nobody needs them any more
		l.writer.Last = last
		l.witness.latest.Store(&mark{last.Number, last.Sum})
		l.shared.Store(last)
		l.turns.wrote(last.Writer)
	}
}

// confirmLatest returns bucket.ErrTaken when there is a batch after the last one that the file has.
func (l *live) confirmLatest(ctx context.Context) error {
	// A group that has nothing to write ends its claim. If that fails, others wait it out.
	if l.holdsClaim() && l.appendEmpty(ctx, l.writer.Next()) == nil {
		return nil
	}
	for attempt := 0; ; attempt++ {
		more, err := l.bucket.Log.GoesOn(ctx, l.writer.Last)
		switch {
		case more:
			return bucket.ErrTaken
		case err == nil:
			return l.witness.confirm(ctx, l.bucket, l.writer.Last)
		case !objectstore.IsTransient(err) || !l.bucket.Again(ctx, attempt):
			return err
		}
	}
}

// outcome says what became of a group that was not appended.
func outcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bucket.ErrTaken):
		return commit.ErrUpstreamAhead
	case errors.Is(err, ErrUnknown):
		return &stardust.Error{
			Status: stardust.StatusIO, Code: CodeUnknownOutcome, Op: "commit",
			Message: "the bucket left a request unanswered, so the write may or may not have succeeded; check once it responds", Err: err,
		}
	}
	return notWritten(err)
}

func notWritten(err error) error {
	return &stardust.Error{
		Status: stardust.StatusIO, Code: CodeNotWritten, Op: "commit", Message: "the bucket did not accept the write", Err: advise(err, pushRights),
	}
}

// NotTaken implements commit.Upstream.
func (l *live) NotTaken(err error) error {
	l.race = race{}
	_, doubtful := errors.AsType[*doubtError](err)
	if doubtful {
		return &stardust.Error{
			Status: stardust.StatusIO, Code: CodeUnknownOutcome, Op: "commit", Err: advise(err, pushRights),
			Message: "the bucket took the write, but did not confirm the commits before it; if it has lost those, check --repair brings them back with this one",
		}
	}
	return notWritten(err)
}

// NotHere implements commit.Upstream.
func (l *live) NotHere(err error) error {
	return &stardust.Error{
		Status: stardust.StatusIO, Code: CodeNotHere, Op: "commit",
		Message: "the write is in the bucket, but could not be applied to this file yet; check for free space, and do not repeat the write",
		Err:     advise(err, pullRights),
	}
}

// Follow implements commit.Upstream: it is a pull of the batches after the last.
func (l *live) Follow(apply commit.ApplyFunc) error {
	ctx := silence.WithLimit(context.Background(), l.options.Timeout)
	defer ctx.Stop()
	f, err := l.follower(ctx, apply)
	doubt := l.doubtful
	if doubt != nil {
		l.doubtful = nil
		if err == nil {
			err = f.applyOne(ctx, doubt.batch)
		}
		return errors.Join(doubt, err) // which keeps the group from running again
	}
	for came := true; came && err == nil; {
		came, err = f.next(ctx)
		ctx.Reset()
	}
	if f != nil {
		f.announce()
	}
	return err
}

// livePuller applies batches to a live database, one by one.
type livePuller struct {
	*puller
	live  *live
	began replica.Position
}

func (l *live) follower(ctx context.Context, apply commit.ApplyFunc) (*livePuller, error) {
	at, err := l.file.Position(ctx)
	if err != nil {
		return nil, err
	}
	f := &livePuller{newPuller(l.file.behind(apply), l.pull), l, at}
	f.bucket, f.local, f.partial = l.bucket, at, l.content.IsPartial()
	if at != l.writer.End() {
		err = f.locate(ctx, false)
	}
	return f, err
}

// locate finds the file's place in the log again. It takes the log's state if no batch continues
// the file, or if reload says so.
func (f *livePuller) locate(ctx context.Context, reload bool) error {
	l := f.live
	err := l.bucket.BesideGC(func() error {
		r, err := relate(ctx, l.file, l.bucket)
		if err != nil {
			return err
		}
		f.local = r.Local
		if r.Order == lineage.Ahead || !r.Reload && !reload {
			return l.place(r)
		}
		if err := f.reload(ctx, r.log); err != nil {
			return err
		}
		l.reached(r.log.Head())
		return nil
	})
	return advise(err, pullRights)
}

// next applies the next batch, when there is one.
func (f *livePuller) next(ctx context.Context) (came bool, err error) {
	l := f.live
	for attempt := 0; ; attempt++ {
		next, err := f.bucket.Log.Get(ctx, l.number()+1)
		if errors.Is(err, objectstore.ErrNotFound) {
			var trimmed bool
			trimmed, err = f.bucket.Log.IsTrimmed(ctx, l.number()+1, l.writer.Last)
			if err == nil && !trimmed {
				return false, nil
			}
			err = cmp.Or(err, errReload)
		}
		if err == nil {
			err = f.applyOne(ctx, next)
		}
		if needsReload(err) {
			err = f.locate(ctx, true)
		}
		if err == nil {
			return true, nil
		}
		if !objectstore.IsTransient(err) || !f.bucket.Again(ctx, attempt) {
			return false, advise(err, pullRights)
		}
		if f.local != l.writer.End() { // a reload has begun
			if err := f.locate(ctx, true); err != nil {
				return false, err
			}
		}
	}
}

func (f *livePuller) applyOne(ctx context.Context, next *batchlog.Batch) error {
	f.last = f.live.writer.Last
	g := f.newGroup()
	if err := f.gather(g, next); err != nil {
		return err
	}
	if err := f.applyGroup(ctx, g); err != nil {
		return err
	}
	f.live.reached(next)
	f.live.sawLogGrow()
	f.live.followed = f.live.active
	return nil
}

// announce reports that something came.
func (f *livePuller) announce() {
	if f.report.Forgot {
		f.live.freed.Store(true)
	}
	if changed := f.live.options.Changed; changed != nil && f.local != f.began {
		changed(f.local.Transaction)
	}
}

// errBetween says that the file does not end where a batch does.
var errBetween = errors.New("the file has changes that are in no batch")

// locate looks up which batch is the last that the file has. The bucket may
// have one that was not committed here, or a commit that was reported as failed
// may have taken place.
func (l *live) locate(ctx context.Context) error {
	err := l.bucket.BesideGC(func() error {
		r, err := relate(ctx, l.file, l.bucket)
		if err != nil {
			return err
		}
		return l.place(r)
	})
	return advise(err, pullRights)
}

// place takes note of the last batch that the file has.
func (l *live) place(r *relation) error {
	l.writer.Last = r.Previous
	if r.Order == lineage.Ahead {
		l.writer.Last = r.log.Head()
	}
	if l.writer.End() != r.Local {
		return &stardust.Error{
			Status: stardust.StatusConflict, Op: "commit", Err: errBetween,
			Message: "a write bypassed the bucket; close the database and reopen it",
		}
	}
	if l.writer.Last == nil {
		l.witness.latest.Store(nil)
	}
	l.reached(l.writer.Last)
	return nil
}

func (f fileRows) within(tx *catalog.Tx) database { return rowsWithin{fileRows{f.Within(tx)}} }

func (f fileRows) behind(apply commit.ApplyFunc) database {
	return rowsBehind{f, apply}
}

// rowsWithin is a file as a transaction under way sees it. It uses no memory from the
// database's budget, since the callers waiting for the commit may hold all of it.
type rowsWithin struct{ fileRows }

func (r rowsWithin) read(ctx context.Context, c replica.Chunk, use func(data []byte) error) error {
	data := make([]byte, c.Size)
	if err := r.ReadChunk(ctx, c.Row, data); err != nil {
		return err
	}
	return use(data)
}

// rowsBehind is a file that follows the bucket.
type rowsBehind struct {
	fileRows
	apply commit.ApplyFunc
}

func (r rowsBehind) draft() draft { return r.NewUpstreamDraft(r.apply) }
