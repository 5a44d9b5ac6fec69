package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// RepairReport says what a [Repair] found and did.
type RepairReport struct {
	// Found is the check before the repair, Left the one after it. Without damage they are the same.
	Found, Left *CheckReport
	// Chunks is how many were sent again, and Bytes is their size.
	Chunks, Bytes int64
	// Base says that a snapshot of the file now stands for the damaged log.
	Base bool
	// Forgot says that the file had forgotten more than the bucket, which has now forgotten that too. Only
	// a log with a hole is repaired from such a file.
	Forgot bool
	// Unread counts the batches at the log's end that could not be read, and that no snapshot stands for.
	// A replica that has their commits can still push them.
	Unread int64
}

// Repair mends the database in a store from a file that replicates it. It checks as [Check] does,
// and sends lost chunks again. If the log is damaged, it pushes the file, which must have all that
// the log has, and lets a snapshot of it stand for the log so far; that needs permission to
// overwrite under log/. The file may be open read-only. Afterward the database is of format 3.
//
// If db is nil, lacks commits or has forgotten more than the log, the newest snapshot that verifies and the
// batches after it take the file's place, unless rows are missing between them.
//
// Damage that is left is no error: see the report. It returns ErrNoDatabase, ErrOtherDatabase, and
// the errors of [Push]. It can be interrupted and run again. The report is never nil.
func Repair(ctx context.Context, db *stardust.DB, store objectstore.Store, options *CheckOptions) (*RepairReport, error) {
	report := &RepairReport{Found: new(CheckReport), Left: new(CheckReport)}
	options = cmp.Or(options, new(CheckOptions))
	r := &repairer{pusher: newPusher(nil, (*PushOptions)(nil).normalize()), done: report}
	var err error
	if db != nil {
		r.db = rowsOfFile(db)
		store, err = withKeysOf(ctx, store, db, true)
	}
	if err == nil {
		err = r.run(ctx, store, options)
	}
	if db != nil && errors.Is(err, ErrNoDatabase) {
		origin := asOriginOf(ctx, db, store)
		if origin != nil {
			store = origin
			err = r.run(ctx, store, options)
		}
	}
	if err == nil && report.Left.Damaged > 0 {
		if err = mendKeys(ctx, db, store); err == nil {
			report.Left, err = Check(ctx, store, &CheckOptions{Read: options.Read})
		}
	}
	if err == nil {
		err = report.Left.addLost(ctx, store, options)
	}
	if errors.Is(err, ErrDamaged) {
		return report, err
	}
	return report, advise(err, gcRights)
}

// repairer is one Repair under way.
type repairer struct {
	*pusher
	check *check.Result
	done  *RepairReport
}

func (r *repairer) run(ctx context.Context, store objectstore.Store, options *CheckOptions) error {
	return untilAlone(func() int64 { return r.check.LastNumber }, func() (err error) {
		if r.check, err = runCheck(ctx, store, options); err != nil {
			return err
		}
		r.done.Left = reportOf(r.check)
		if r.done.Found.Damaged == 0 {
			r.done.Found = r.done.Left
		}
		if r.check.Damaged == 0 || r.check.Bucket == nil {
			return nil
		}
		r.log = r.check.Bucket.NewWriter(r.options.Now, r.options.random)
		r.log.Last = r.check.Head
		if r.db != nil {
			err = r.log.CheckOrigin(ctx, r.db)
		}
		if err == nil {
			err = r.mend(ctx)
		}
		return err
	})
}

func (r *repairer) mend(ctx context.Context) error {
	c, b := r.check, r.check.Bucket
	if err := r.mendGenesis(ctx); err != nil {
		return err
	}
	if err := b.CheckCreateOnly(ctx); err != nil {
		return err
	}
	var err error
	switch {
	case !c.Whole && r.db == nil && !c.Gapless:
		return nil // the report has the damage
	case !c.Whole:
		err = r.mendLog(ctx)
	case r.db != nil:
		err = r.resend(ctx, c.State.State, r.db)
	}
	if err != nil {
		return err
	}
	for _, n := range c.Broken {
		if err := b.Log.Expire(ctx, n); err != nil {
			return err
		}
	}
	if c.BadTrim { // the numbers that it had freed are taken again
		err := b.Store.Delete(ctx, batchlog.TrimPath)
		if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
	}
	for _, spare := range c.BadSpares { // the next GC writes a new one
		if err := b.Store.Delete(ctx, spare.Path()); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
	}
	return nil
}

// mendGenesis writes the copies of the first object again that are missing or wrong.
func (r *repairer) mendGenesis(ctx context.Context) error {
	b := r.check.Bucket
	for _, path := range r.check.BadGenesis {
		err := bucket.Create(ctx, b.Store, path, b.Genesis())
		if errors.Is(err, objectstore.ErrAlreadyExists) {
			_, err = b.Store.Put(ctx, path, b.Genesis(), nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resend sends the chunks of a state that are lost, or have no place, as far as a file has them.
// It notes their new places in the state.
func (r *repairer) resend(ctx context.Context, s *bucketformat.State, from database) error {
	compressor, err := bucketformat.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	var pack bucketformat.Pack
	var moves []bucketformat.Move
	for c := range s.AllChunks() {
		if c.Forgotten || c.Pack != (bucketformat.Name{}) && !r.check.Spoiled[c.Pack] {
			continue
		}
		own, err := from.Chunks(ctx, c.Row-1, c.Row, 1)
		if err != nil {
			return err
		}
		if len(own) == 0 || own[0] != c.Chunk {
			continue
		}
		err = readKept(ctx, from, c.Chunk, func(data []byte) error {
			moves = append(moves, bucketformat.Move{Row: c.Row, Location: pack.Add(c.Digest, data, compressor)})
			return nil
		})
		switch {
		case errors.Is(err, stardust.StatusUnavailable), errors.Is(err, stardust.StatusEvaluationFailed):
			continue // the file lacks it too
		case err != nil:
			return err
		}
		r.done.Chunks++
		r.done.Bytes += c.Size
		if pack.Len() >= r.options.packSize {
			if err := r.move(ctx, s, &pack, moves); err != nil {
				return err
			}
			pack, moves = bucketformat.Pack{}, nil
		}
	}
	return r.move(ctx, s, &pack, moves)
}

// move writes a pack and the batch that moves chunks there, which retires the packs that are left
// with nothing that is kept.
func (r *repairer) move(ctx context.Context, s *bucketformat.State, pack *bucketformat.Pack, moves []bucketformat.Move) error {
	if len(moves) == 0 {
		return nil
	}
	b, data := r.log.Next(), pack.Finish()
	name, err := r.log.NewPackName(b.Horizon)
	if err == nil {
		err = r.log.PutPack(ctx, name, data)
	}
	if err != nil {
		return err
	}
	emptied := make(map[bucketformat.Name]bool)
	for _, m := range moves {
		c, _ := s.Chunk(m.Row)
		emptied[c.Pack] = true
	}
	delete(emptied, bucketformat.Name{})
	b.Packs, b.Moves = []bucketformat.PackRef{{Name: name, Size: int64(len(data))}}, moves
	if err := s.ApplyMoves(b); err != nil {
		return err
	}
	for c := range s.AllChunks() {
		if !c.Forgotten {
			delete(emptied, c.Pack)
		}
	}
	b.Retired = slices.SortedFunc(maps.Keys(emptied), bucketformat.Name.Compare)
	if !r.check.Whole {
		return r.append(ctx, b)
	}
	return r.appendMoves(ctx, b)
}

// appendMoves writes the moves of a batch after whatever others add meanwhile. It returns bucket.ErrTaken if
// a GC comes in between, which calls for a new check.
func (r *repairer) appendMoves(ctx context.Context, with *bucketformat.Batch) error {
	job := lease.NewJob(r.log, func(_ context.Context, l *batchlog.Batch) error {
		collects := l.Base != with.Base || l.Horizon != with.Horizon || len(l.Moves)+len(l.Retired) > 0
		outdatesCheck := collects || l.Abandons
		if l.Writer != r.log.ID && outdatesCheck {
			return bucket.ErrTaken
		}
		return nil
	})
	for {
		err := job.Await(ctx)
		if batchlog.IsExpired(err) {
			return bucket.ErrTaken
		}
		if err != nil {
			return err
		}
		b := r.log.Next()
		b.Packs, b.Moves, b.Retired = with.Packs, with.Moves, with.Retired
		if err := job.Commit(ctx, b); !errors.Is(err, bucket.ErrTaken) {
			return err
		}
	}
}

// rebase lets the file's state stand for a log that cannot be replayed. Lost content comes from the other
// files first, of which any may be nil.
func (r *repairer) rebase(ctx context.Context, others ...database) error {
	s, err := r.pushFile(ctx)
	if err != nil {
		return err
	}
	for _, from := range append(others, r.db) {
		if from == nil {
			continue
		}
		if err := r.resend(ctx, s, from); err != nil {
			return err
		}
	}
	for c := range s.AllChunks() {
		if c.Pack == (bucketformat.Name{}) {
			return damage.Errorf("chunk %v is neither in %s nor in the file", c.Digest, r.log.Store)
		}
	}
	s.DropForgotten()
	if r.log.Last == nil {
		return nil // the database is empty
	}
	foreign, err := r.foreignBatches(ctx)
	if err != nil {
		return err
	}
	snapshot, err := putState(ctx, r.log.Bucket, s, r.log.Last.Number)
	if err != nil {
		return err
	}
	b := r.log.Next()
	b.Base = bucketformat.Base{Number: snapshot.Number, Snapshot: snapshot.Sum, Packs: int64(len(s.Packs)), Swept: b.Base.Swept}
	if err := r.append(ctx, b); err != nil {
		return err
	}
	r.done.Base = true
	for _, n := range foreign {
		if err := r.log.Log.Disown(ctx, n); err != nil {
			return err
		}
	}
	return r.log.Log.Expire(ctx, b.Base.Number) // no GC could compare it with the log
}

// pushFile pushes the file, and returns its state with the places that are sound and will stay.
func (r *repairer) pushFile(ctx context.Context) (s *bucketformat.State, err error) {
	if r.goal, err = r.db.Position(ctx); err != nil {
		return nil, err
	}
	hasAll := r.goal.Reaches(r.check.Beyond.WithoutChunks())
	if hasAll && r.log.Last != nil {
		if hasAll, err = lineage.HadTip(ctx, r.db, r.goal, r.log.Last); err != nil {
			return nil, err
		}
	}
	if !hasAll {
		return nil, fmt.Errorf("%w; only a file that has all up to revision %d, and nothing else in its place, can stand for the damaged log",
			ErrBehind, max(r.log.End().Transaction, r.check.Beyond.Transaction))
	}
	if err := r.passBrokenEnd(ctx); err != nil {
		return nil, err
	}
	known := r.check.State.State
	r.wrote = func(l *batchlog.Batch) { _ = known.ApplyLocations(l.Batch) } // they are our own
	err = r.send(ctx, r.log.End(), r.beginBatch)
	r.wrote = nil
	if err != nil {
		return nil, err
	}
	err = r.db.view(ctx, func(db database) (err error) {
		if err = checkForgets(ctx, db, r.log.End()); err == nil {
			s, err = stateOf(ctx, db, r.log.End())
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for own := range s.AllChunks() {
		c, _ := known.Chunk(own.Row)
		if c.Chunk == own.Chunk && known.Packs[c.Pack] > 0 && !c.Pack.InLog() && !r.check.LostChunks[c.Row] && !c.Forgotten {
			s.SetChunk(c)
			s.Packs[c.Pack] = known.Packs[c.Pack]
		}
	}
	return s, nil
}

// mendLog lets a state stand for a log that cannot be replayed: the file's if that has all commits,
// or else the best that the check has found. That one is also preferred to a file that has forgotten
// more than the log, since a repair is to repeat no forget.
func (r *repairer) mendLog(ctx context.Context) error {
	c := r.check
	// Only the check's own state says how a log ends whose last readable batch lies before a snapshot.
	afterHead := c.Head == nil && c.LastNumber > 0 || c.Head != nil && c.Head.Number < min(c.LastNumber, c.State.Number())
	fromFile := r.db != nil
	if fromFile {
		at, err := r.db.Position(ctx)
		if err != nil {
			return err
		}
		fromFile = !c.Gapless || at.Forgets <= c.State.Position.Forgets
		r.done.Forgot = !c.Gapless && c.Head != nil && at.Forgets > c.Head.After.Forgets
	}
	if fromFile && !(afterHead && c.Gapless) {
		err := r.rebase(ctx)
		if !errors.Is(err, ErrBehind) || !c.Gapless {
			return err
		}
	}
	return r.withBestState(ctx, func(best database) error {
		if afterHead {
			if err := r.endWith(ctx, best); err != nil {
				return err
			}
		}
		if afterHead && fromFile {
			if err := r.rebase(ctx); !errors.Is(err, ErrBehind) {
				return err
			}
		}
		given := r.db
		defer func() { r.db = given }()
		r.db = best
		return r.rebase(ctx, given)
	})
}

// withBestState calls fn with a temporary partial file that has the state of the check.
func (r *repairer) withBestState(ctx context.Context, fn func(database) error) error {
	dir, err := os.MkdirTemp("", "stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	p := newPuller(nil, (*PullOptions)(nil).normalize())
	p.keep, p.partial = KeepRead, true
	err = p.makeFile(replicaIn(dir), p.keysOf(r.log.Store), func(string) error {
		if err := p.setKeep(ctx); err != nil || r.check.State.Position == p.local {
			return err
		}
		return p.takeState(ctx, r.check.State.State, nil)
	})
	if err != nil {
		return err
	}
	return withContent(ctx, r.log.Store, replicaIn(dir), func(db *stardust.DB) error { return fn(rowsOfFile(db)) })
}

// endWith has the next batch go on from the state of a file.
func (r *repairer) endWith(ctx context.Context, file database) error {
	log, err := lineage.AsLog(ctx, file)
	if err != nil {
		return err
	}
	end := r.log.Next()
	end.Number-- // it stands for the last batch that can be read
	end.After, end.Tip = log.Head().After, log.Head().Tip
	r.log.Last = &batchlog.Batch{Batch: end}
	return nil
}

// passBrokenEnd appends an empty batch after the last objects of the log, if those are damaged or
// tombstones. Their numbers stay taken, and the base that follows stands for them.
func (r *repairer) passBrokenEnd(ctx context.Context) error {
	c, next := r.check, r.log.Next()
	if next.Number > c.LastNumber {
		return nil
	}
	last, err := r.log.Log.Get(ctx, c.LastNumber)
	switch {
	case errors.Is(err, ErrDamaged), errors.Is(err, bucketformat.ErrNewer):
		next.Previous = digest.Of(nil) // no reader compares it with the tombstone of a lost batch
	case err != nil:
		return err
	case !next.Before.Reaches(last.After.WithoutChunks()):
		return damage.Errorf("%s had revision %d, and no snapshot of that is left; push a complete file to another place", r.log.Store, last.After.Transaction)
	default:
		next.Previous = last.Sum
	}
	next.Number, next.Expiring = c.LastNumber+1, true
	// A lost batch may have moved the horizon, and its GC may still be deleting what lies before that.
	next.Horizon = max(next.Horizon, next.Time.UnixMilli())
	r.done.Unread = max(0, c.LastNumber-c.State.Number())
	return r.append(ctx, next)
}

// foreignBatches returns the batches before the head that the file is known not to have had, ascending. One
// writer can refill a log that went back, while another's batch lands beyond. If the file's state stood for
// those batches, their writer would take it, and drop its own commits.
func (r *repairer) foreignBatches(ctx context.Context) (foreign []int64, _ error) {
	head := r.check.Head
	if head == nil {
		return nil, nil
	}
	for l, err := range r.log.Log.Scan(ctx, head.Base.Number+1, head.Number-1) {
		if errors.Is(err, ErrDamaged) || batchlog.IsExpired(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if l.After.Forgets != r.goal.Forgets {
			continue // the file may have forgotten the proof
		}
		had, err := lineage.HadTip(ctx, r.db, r.goal, l)
		if err != nil {
			return nil, err
		}
		if !had {
			foreign = append(foreign, l.Number)
		}
	}
	return foreign, nil
}
