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
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// RepairReport says what a [Repair] found and did.
type RepairReport struct {
	// Found is the check before the repair, and Left the check after it. Without damage they are the same.
	Found, Left *CheckReport
	// Chunks is the number of chunks that were sent again, and Bytes is their total size.
	Chunks, Bytes int64
	// Base is true if a snapshot of the file has replaced the damaged log.
	Base bool
	// Forgot is true if the file had forgotten more than the bucket, so that the repair applied those forgets to
	// the bucket too. Such a file is used only if the log has a gap.
	Forgot bool
	// Unread counts the batches at the log's end that could not be read, and that no snapshot covers. A replica
	// that has their commits can still push them.
	Unread int64
}

// Repair repairs the database in a store from a file that replicates it. It checks as [Check] does, and sends lost
// chunks again. If the log is damaged, it pushes the file, which must have all that the log has, and replaces the
// log so far with a snapshot of the file; that needs permission to overwrite under log/. The file may be open
// read-only. Afterward the database is of format 3. For lost chunks alone, any file without an origin will do.
//
// If db is nil, lacks commits or has forgotten more than the log, Repair uses the newest valid snapshot and the
// batches after it instead of the file, unless rows are missing between them.
//
// Remaining damage is not an error, and is listed in the report. Repair returns ErrNoDatabase, ErrOtherDatabase,
// and the errors of [Push]. It can be interrupted and run again. The report is never nil.
func Repair(ctx context.Context, db *stardust.DB, store objectstore.Store, options *CheckOptions) (*RepairReport, error) {
	report := &RepairReport{Found: new(CheckReport), Left: new(CheckReport)}
	options = cmp.Or(options, new(CheckOptions))
	r := &repairer{pusher: newPusher(nil, (*PushOptions)(nil).normalize()), repairReport: report}
	var err error
	if db != nil {
		r.db = newFileDatabase(db)
		store, err = encryptWithKeysOf(ctx, store, db, true)
	}
	if err == nil {
		err = r.run(ctx, store, options)
	}
	if db != nil && errors.Is(err, ErrNoDatabase) {
		origin := encryptedStoreFromOrigin(ctx, db, store)
		if origin != nil {
			store = origin
			err = r.run(ctx, store, options)
		}
	}
	if err == nil && report.Left.Damaged > 0 {
		if err = repairKeys(ctx, db, store); err == nil {
			report.Left, err = Check(ctx, store, &CheckOptions{Read: options.Read})
		}
	}
	if err == nil {
		err = report.Left.addLostCommits(ctx, store, options)
	}
	if errors.Is(err, ErrDamaged) {
		return report, err
	}
	return report, withErrorHint(err, gcPermissionsHint)
}

// repairer holds the state of one call of Repair.
type repairer struct {
	*pusher
	check        *check.Result
	repairReport *RepairReport
}

func (r *repairer) run(ctx context.Context, store objectstore.Store, options *CheckOptions) error {
	return retryOnRace(func() int64 { return r.check.LastNumber }, func() (err error) {
		if r.check, err = runCheck(ctx, store, options); err != nil {
			return err
		}
		if err := checkImages(ctx, r.check, options); err != nil {
			return err
		}
		r.repairReport.Left = reportOf(r.check)
		if r.repairReport.Found.Damaged == 0 {
			r.repairReport.Found = r.repairReport.Left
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
			err = r.repair(ctx)
		}
		return err
	})
}

func (r *repairer) repair(ctx context.Context) error {
	c, b := r.check, r.check.Bucket
	if err := r.repairGenesis(ctx); err != nil {
		return err
	}
	if err := b.CheckCreateOnly(ctx); err != nil {
		return err
	}
	var err error
	switch {
	case !c.IsLogIntact && r.db == nil && !c.IsGapless:
		return nil // nothing can be repaired, and the report lists the damage
	case !c.IsLogIntact:
		err = r.repairLog(ctx)
	case r.db != nil:
		err = r.resendChunks(ctx, c.State.State, r.db)
	}
	if err != nil {
		return err
	}
	for _, n := range c.BrokenBatches {
		if err := b.Log.Expire(ctx, n); err != nil {
			return err
		}
	}
	if c.HasBadTrim { // the numbers that the trim had freed now have tombstones again
		err := b.Store.Delete(ctx, batchlog.TrimPath)
		if err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
	}
	for _, spare := range c.BadSpareSnapshots { // the next GC writes a new spare snapshot
		if err := b.Store.Delete(ctx, spare.Path()); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
	}
	return nil
}

// repairGenesis rewrites the copies of the genesis object that are missing or wrong.
func (r *repairer) repairGenesis(ctx context.Context) error {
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

// resendChunks uploads again, from the database from, the chunks of state s that are in a damaged pack or have no
// location. It skips chunks that from lacks, and records the new locations in s.
func (r *repairer) resendChunks(ctx context.Context, s *bucketformat.State, from database) error {
	compressor, err := r.log.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	var pack bucketformat.PackBuilder
	var moves []bucketformat.Move
	for c := range s.AllChunks() {
		if c.IsForgotten || c.Pack != (bucketformat.PackName{}) && !r.check.DamagedPacks[c.Pack] {
			continue
		}
		own, found, err := from.ChunkByDigest(ctx, c.Digest) // a file that is no replica has other rows
		if err != nil {
			return err
		}
		if !found {
			continue
		}
		err = readUnlessForgotten(ctx, from, own, func(data []byte) error {
			moves = append(moves, bucketformat.Move{Row: c.Row, Location: pack.Add(c.Digest, data, compressor)})
			return nil
		})
		switch {
		case errors.Is(err, stardust.StatusUnavailable), errors.Is(err, stardust.StatusEvaluationFailed):
			continue // the file lacks this chunk too
		case err != nil:
			return err
		}
		r.repairReport.Chunks++
		r.repairReport.Bytes += c.Size
		if pack.Len() >= r.options.packSize {
			if err := r.commitMoves(ctx, s, &pack, moves); err != nil {
				return err
			}
			pack, moves = bucketformat.PackBuilder{}, nil
		}
	}
	return r.commitMoves(ctx, s, &pack, moves)
}

// commitMoves uploads pack, and appends a batch that moves chunks into it. The batch also retires the old packs
// that are left with only forgotten chunks.
func (r *repairer) commitMoves(ctx context.Context, s *bucketformat.State, pack *bucketformat.PackBuilder, moves []bucketformat.Move) error {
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
	emptied := make(map[bucketformat.PackName]bool)
	for _, m := range moves {
		c, _ := s.Chunk(m.Row)
		emptied[c.Pack] = true
	}
	delete(emptied, bucketformat.PackName{})
	b.Packs, b.Moves = []bucketformat.PackRef{{Name: name, Size: int64(len(data))}}, moves
	if err := s.ApplyMoves(b); err != nil {
		return err
	}
	for c := range s.AllChunks() {
		if !c.IsForgotten {
			delete(emptied, c.Pack)
		}
	}
	b.RetiredPacks = slices.SortedFunc(maps.Keys(emptied), bucketformat.PackName.Compare)
	if !r.check.IsLogIntact {
		return r.append(ctx, b)
	}
	return r.appendMoves(ctx, b)
}

// appendMoves appends a batch with the packs, moves and retired packs of with, and retries if other writers append
// first. It returns bucket.ErrNumberTaken if a GC has interfered, since the check must then be repeated.
func (r *repairer) appendMoves(ctx context.Context, with *bucketformat.Batch) error {
	job := lease.NewJob(r.log, func(_ context.Context, l *batchlog.Batch) error {
		collects := l.Base != with.Base || l.Horizon != with.Horizon || len(l.Moves)+len(l.RetiredPacks) > 0
		outdatesCheck := collects || l.AbandonsChunks
		if l.Writer != r.log.ID && outdatesCheck {
			return bucket.ErrNumberTaken
		}
		return nil
	})
	for {
		err := job.Await(ctx)
		if batchlog.IsExpired(err) {
			return bucket.ErrNumberTaken
		}
		if err != nil {
			return err
		}
		b := r.log.Next()
		b.Packs, b.Moves, b.RetiredPacks = with.Packs, with.Moves, with.RetiredPacks
		if err := job.Commit(ctx, b); !errors.Is(err, bucket.ErrNumberTaken) {
			return err
		}
	}
}

// replaceLogWithSnapshot replaces a log that cannot be replayed with a snapshot of r.db, which becomes the new base.
// Lost content is taken from others first, and then from r.db. Elements of others may be nil.
func (r *repairer) replaceLogWithSnapshot(ctx context.Context, others ...database) error {
	s, err := r.pushFile(ctx)
	if err != nil {
		return err
	}
	for _, from := range append(others, r.db) {
		if from == nil {
			continue
		}
		if err := r.resendChunks(ctx, s, from); err != nil {
			return err
		}
	}
	for c := range s.AllChunks() {
		if c.Pack == (bucketformat.PackName{}) {
			return damage.Errorf("chunk %v is neither in %s nor in the file", c.Digest, r.log.Store)
		}
	}
	s.DropForgotten()
	if r.log.Last == nil {
		return nil // the database is empty
	}
	foreign, err := r.batchesNeverApplied(ctx)
	if err != nil {
		return err
	}
	snapshot, err := putSnapshot(ctx, r.log.Bucket, s, r.log.Last.Number)
	if err != nil {
		return err
	}
	b := r.log.Next()
	b.Base = bucketformat.Base{Number: snapshot.Number, Snapshot: snapshot.Sum, PackCount: int64(len(s.Packs)), TombstonedUpTo: b.Base.TombstonedUpTo}
	if err := r.append(ctx, b); err != nil {
		return err
	}
	r.repairReport.Base = true
	for _, n := range foreign {
		if err := r.log.Log.PutLostTombstone(ctx, n); err != nil {
			return err
		}
	}
	return r.log.Log.Expire(ctx, b.Base.Number) // mark the base as trusted, since no GC could verify it against the damaged log
}

// pushFile pushes r.db and returns its state. The state has locations only for chunks that are intact and not
// embedded in a batch.
func (r *repairer) pushFile(ctx context.Context) (s *bucketformat.State, err error) {
	if r.targetPosition, err = r.db.Position(ctx); err != nil {
		return nil, err
	}
	hasAll := r.targetPosition.IsAtLeast(r.check.LostEnd.WithoutChunks())
	if hasAll && r.log.Last != nil {
		if hasAll, err = lineage.HadTip(ctx, r.db, r.targetPosition, r.log.Last); err != nil {
			return nil, err
		}
	}
	if !hasAll {
		return nil, fmt.Errorf("%w; only a file that has all up to revision %d, and nothing else in its place, can stand for the damaged log",
			ErrBehind, max(r.log.End().Transaction, r.check.LostEnd.Transaction))
	}
	if err := r.appendAfterDamagedTail(ctx); err != nil {
		return nil, err
	}
	known := r.check.State.State
	r.onWritten = func(l *batchlog.Batch) { _ = known.ApplyLocations(l.Batch) } // our own batches are valid
	err = r.send(ctx, r.log.End(), r.beginBatch)
	r.onWritten = nil
	if err != nil {
		return nil, err
	}
	err = r.db.view(ctx, func(db database) (err error) {
		if err = checkNoForgetSince(ctx, db, r.log.End()); err == nil {
			s, err = readFileState(ctx, db, r.log.End())
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for own := range s.AllChunks() {
		c, _ := known.Chunk(own.Row)
		if c.Chunk == own.Chunk && known.Packs[c.Pack] > 0 && !c.Pack.IsEmbedded() && !r.check.LostChunks[c.Row] && !c.IsForgotten {
			s.SetChunk(c)
			s.Packs[c.Pack] = known.Packs[c.Pack]
		}
	}
	return s, nil
}

// repairLog replaces a log that cannot be replayed with a snapshot. It uses the file's state if the file has all
// commits, and otherwise the best state that the check has found. It also prefers the check's state to a file that
// has forgotten more than the log, since a repair should repeat no forget.
func (r *repairer) repairLog(ctx context.Context) error {
	c := r.check
	// If the last readable batch lies before a snapshot, only the check's state shows where the log really ended.
	afterHead := c.Head == nil && c.LastNumber > 0 || c.Head != nil && c.Head.Number < min(c.LastNumber, c.State.Number())
	fromFile := r.db != nil
	if fromFile {
		at, err := r.db.Position(ctx)
		if err != nil {
			return err
		}
		fromFile = !c.IsGapless || at.Forgets <= c.State.Position.Forgets
		r.repairReport.Forgot = !c.IsGapless && c.Head != nil && at.Forgets > c.Head.After.Forgets
	}
	if fromFile && !(afterHead && c.IsGapless) {
		err := r.replaceLogWithSnapshot(ctx)
		if !errors.Is(err, ErrBehind) || !c.IsGapless {
			return err
		}
	}
	return r.withSalvagedState(ctx, func(best database) error {
		if afterHead {
			if err := r.continueFromState(ctx, best); err != nil {
				return err
			}
		}
		if afterHead && fromFile {
			if err := r.replaceLogWithSnapshot(ctx); !errors.Is(err, ErrBehind) {
				return err
			}
		}
		given := r.db
		defer func() { r.db = given }()
		r.db = best
		return r.replaceLogWithSnapshot(ctx, given)
	})
}

// withSalvagedState calls fn with a temporary partial file that holds the state which the check has found.
func (r *repairer) withSalvagedState(ctx context.Context, fn func(database) error) error {
	dir, err := system.MkdirTemp("stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	p := newPuller(nil, (*PullOptions)(nil).normalize())
	p.wantedKeepSetting, p.isPartialReplica = KeepRead, true
	err = p.makeFile(replicaPathIn(dir), p.adoptStoreKeys(r.log.Store), func(string) error {
		if err := p.storeKeepSetting(ctx); err != nil || r.check.State.Position == p.localPosition {
			return err
		}
		return p.adoptState(ctx, r.check.State.State, nil)
	})
	if err != nil {
		return err
	}
	return withPartialReplica(ctx, r.log.Store, replicaPathIn(dir), func(db *stardust.DB) error { return fn(newFileDatabase(db)) })
}

// continueFromState makes the next batch start at the position of file, by replacing r.log.Last with a synthetic
// batch.
func (r *repairer) continueFromState(ctx context.Context, file database) error {
	log, err := lineage.AsLog(ctx, file)
	if err != nil {
		return err
	}
	end := r.log.Next()
	end.Number-- // the synthetic batch takes the number of the last readable one
	end.After, end.Tip = log.Head().After, log.Head().Tip
	r.log.Last = &batchlog.Batch{Batch: end}
	return nil
}

// appendAfterDamagedTail appends an empty batch after the log's last objects, if those are damaged or tombstones.
// Their numbers remain taken, and the base that follows covers them.
func (r *repairer) appendAfterDamagedTail(ctx context.Context) error {
	c, next := r.check, r.log.Next()
	if next.Number > c.LastNumber {
		return nil
	}
	last, err := r.log.Log.Get(ctx, c.LastNumber)
	switch {
	case errors.Is(err, ErrDamaged), errors.Is(err, bucketformat.ErrNewer):
		next.Previous = digest.Of(nil) // a dummy: no reader compares Previous with the tombstone of a lost batch
	case err != nil:
		return err
	case !next.Before.IsAtLeast(last.After.WithoutChunks()):
		return damage.Errorf("%s had revision %d, and no snapshot of that is left; push a complete file to another place", r.log.Store, last.After.Transaction)
	default:
		next.Previous = last.Sum
	}
	next.Number, next.IsFormat3 = c.LastNumber+1, true
	// A lost batch may have moved the horizon, and its GC may still be deleting the packs before that horizon.
	next.Horizon = max(next.Horizon, next.Time.UnixMilli())
	r.repairReport.Unread = max(0, c.LastNumber-c.State.Number())
	return r.append(ctx, next)
}

// batchesNeverApplied returns, ascending, the numbers of the batches in the bucket's log that the local file has
// provably never applied, although they come before the log's head.
//
// Such batches arise when a bucket loses its latest batches, and one writer reuses the lost numbers while another
// writer continues after them. A repair's new base must not claim to contain a foreign batch: that batch's writer
// would adopt the base, and drop its own commits.
func (r *repairer) batchesNeverApplied(ctx context.Context) (foreign []int64, _ error) {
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
		if l.After.Forgets != r.targetPosition.Forgets {
			continue // a forget may have removed the file's proof that it had this batch
		}
		had, err := lineage.HadTip(ctx, r.db, r.targetPosition, l)
		if err != nil {
			return nil, err
		}
		if !had {
			foreign = append(foreign, l.Number)
		}
	}
	return foreign, nil
}
