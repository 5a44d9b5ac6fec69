package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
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
}

// Repair mends the database in a store from a file that replicates it. It checks as [Check] does,
// and sends lost chunks again. If the log is damaged, it pushes the file, which must have all that
// the log has, and lets a snapshot of it stand for the log so far; that needs permission to
// overwrite under log/. The file may be open read-only. Afterward the database is of format 3.
//
// Damage that is left is no error: see the report. It returns ErrNoDatabase, ErrOtherDatabase, and
// the errors of [Push]. It can be interrupted and run again. The report is never nil.
func Repair(ctx context.Context, db *stardust.DB, store objectstore.Store, options *CheckOptions) (*RepairReport, error) {
	report := &RepairReport{Found: new(CheckReport), Left: new(CheckReport)}
	store, err := withKeysOf(ctx, store, db, true)
	if err == nil {
		r := &repairer{pusher: pusher{db: rowsOfFile(db), options: (*PushOptions)(nil).normalize(), report: new(Report)}, done: report}
		err = r.run(ctx, store, options)
	}
	if err == nil && report.Left.Damaged > 0 {
		if err = syncKeys(ctx, db, store, nil); err == nil {
			report.Left, err = Check(ctx, store, &CheckOptions{Read: options != nil && options.Read})
		}
	}
	if errors.Is(err, ErrDamaged) {
		return report, err
	}
	return report, advise(err, gcRights)
}

// repairer is one Repair under way.
type repairer struct {
	pusher
	check *check
	done  *RepairReport
}

func (r *repairer) run(ctx context.Context, store objectstore.Store, options *CheckOptions) (err error) {
	_, _ = io.ReadFull(r.options.random, r.writer[:]) // it never fails
	if err := restoreGenesis(ctx, store); err != nil {
		return err
	}
	for err = errTaken; errors.Is(err, errTaken) || errors.Is(err, errOvertaken); {
		if r.check, err = runCheck(ctx, store, options); err != nil {
			return err
		}
		if r.done.Left = r.check.report; r.done.Found.Damaged == 0 {
			r.done.Found = r.check.report
		}
		if r.check.report.Damaged == 0 || r.check.bucket == nil {
			return nil
		}
		r.bucket, r.last = r.check.bucket, r.check.head
		if err = checkOrigin(ctx, r.db, r.bucket); err == nil {
			err = r.mend(ctx)
		}
	}
	return err
}

// restoreGenesis writes the first object again if it is missing. The batches have the identity,
// unless they are encrypted.
func restoreGenesis(ctx context.Context, store objectstore.Store) error {
	if _, err := readGenesis(ctx, store); !errors.Is(err, ErrNoDatabase) {
		return nil // the check reports it
	}
	for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
		if err != nil {
			return err
		}
		if _, ok := batchlog.Number(meta.Path); !ok || meta.Size <= batch.TombstoneSize || meta.Size > batch.MaxSize {
			continue
		}
		data, _, err := objectstore.ReadAll(ctx, store, meta.Path)
		if err != nil {
			return nil // the check finds no database
		}
		if b, err := batch.Decode(data); err == nil {
			_, err = store.Put(ctx, genesisPath, objectstore.Bytes(batch.Genesis{Identity: b.Identity}.Encode()), &objectstore.PutOptions{Mode: objectstore.Create})
			return err
		}
	}
	return nil
}

func (r *repairer) mend(ctx context.Context) error {
	c := r.check
	if last := c.lastNumber(); last > 0 && (c.head == nil || c.head.Number != last) {
		return damage.Errorf("no batch can follow %q in %s, the last one; delete it and push, or push to another place", batchlog.Path(last), r.bucket.store)
	}
	if err := r.bucket.recreate(ctx); err != nil {
		return err
	}
	s := c.state.State
	r.wrote = func(l *batchlog.Batch) { _ = s.ApplyMoves(l.Batch) } // they are our own
	if c.whole {
		if err := r.resend(ctx, s); err != nil {
			return err
		}
	} else if err := r.rebase(ctx); err != nil {
		return err
	}
	for _, n := range c.broken {
		if err := r.bucket.log.Expire(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// resend sends the chunks of a state that are lost, or have no place, as far as the file has them.
func (r *repairer) resend(ctx context.Context, s *batch.State) error {
	compressor, err := batch.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	var pack batch.Pack
	var moves []batch.Move
	chunks := slices.DeleteFunc(s.SortedChunks(), func(c *batch.Chunk) bool {
		return c.Forgotten || c.Pack != batch.Name{} && !r.check.lost[c.Row] && !r.check.spoiled[c.Pack]
	})
	for _, c := range chunks {
		own, err := r.db.Chunks(ctx, c.Row-1, c.Row, 1)
		if err != nil {
			return err
		}
		if len(own) == 0 || own[0] != c.Chunk {
			continue
		}
		err = readKept(ctx, r.db, c.Chunk, func(data []byte) error {
			moves = append(moves, batch.Move{Row: c.Row, Place: pack.Add(c.Digest, data, compressor)})
			return nil
		})
		switch {
		case errors.Is(err, stardust.StatusUnavailable), errors.Is(err, stardust.StatusEvaluationFailed):
			continue // the file lacks it too
		case err != nil:
			return err
		}
		r.done.Chunks, r.done.Bytes = r.done.Chunks+1, r.done.Bytes+c.Size
		if pack.Len() >= r.options.packSize {
			if err := r.move(ctx, s, &pack, moves); err != nil {
				return err
			}
			pack, moves = batch.Pack{}, nil
		}
	}
	return r.move(ctx, s, &pack, moves)
}

// move writes a pack and the batch that moves chunks there, which retires the packs that are left
// with nothing that is kept.
func (r *repairer) move(ctx context.Context, s *batch.State, pack *batch.Pack, moves []batch.Move) error {
	if len(moves) == 0 {
		return nil
	}
	b, data := r.next(r.last.After), pack.Finish()
	name, err := newPackName(&r.options, b.Horizon)
	if err == nil {
		err = r.bucket.putPack(ctx, name, data)
	}
	if err != nil {
		return err
	}
	emptied, moved := make(map[batch.Name]bool), make(map[int64]bool)
	for _, m := range moves {
		emptied[s.Chunks[m.Row].Pack], moved[m.Row] = true, true
	}
	delete(emptied, batch.Name{})
	for _, c := range s.Chunks {
		if !c.Forgotten && !moved[c.Row] {
			delete(emptied, c.Pack)
		}
	}
	b.Expiring, b.Packs, b.Moves = true, []batch.PackRef{{Name: name, Size: int64(len(data))}}, moves
	b.Retired = slices.SortedFunc(maps.Keys(emptied), batch.Name.Compare)
	return r.write(ctx, b)
}

// rebase lets the file's state stand for a log that cannot be replayed.
func (r *repairer) rebase(ctx context.Context) error {
	s, err := r.level(ctx)
	if err != nil {
		return err
	}
	r.wrote = func(l *batchlog.Batch) { _ = s.ApplyMoves(l.Batch) } // they are our own
	if err := r.resend(ctx, s); err != nil {
		return err
	}
	for _, c := range s.SortedChunks() {
		if c.Pack == (batch.Name{}) {
			return damage.Errorf("chunk %v is neither in %s nor in the file", c.Digest, r.bucket.store)
		}
	}
	s.DropForgotten()
	b := r.next(r.last.After)
	object, sum, err := s.Snapshot(r.bucket.identity, r.last.Number)
	if err == nil {
		err = r.bucket.putState(ctx, r.last.Number, sum, object)
	}
	if err != nil {
		return err
	}
	b.Expiring, b.Base = true, batch.Base{Number: r.last.Number, Snapshot: sum, Packs: int64(len(s.Packs)), Swept: b.Base.Swept}
	if err := r.write(ctx, b); err != nil {
		return err
	}
	r.done.Base = true
	return r.bucket.log.Expire(ctx, b.Base.Number) // no GC could compare it with the log
}

// level pushes the file, and returns its state with the places that are sound and will stay.
func (r *repairer) level(ctx context.Context) (s *batch.State, err error) {
	local, err := r.db.Position(ctx)
	if err != nil {
		return nil, err
	}
	if has, err := wasAt(ctx, r.db, local, r.last.After, r.last.Summary().Fingerprint); err != nil || !has {
		return nil, cmp.Or(err, fmt.Errorf("%w; only a file that has all up to revision %d, and nothing else in its place, can stand for the damaged log", ErrBehind, r.last.After.Transaction))
	}
	known := r.check.state.State
	r.goal, r.wrote = local, func(l *batchlog.Batch) {
		rows := *l.Batch
		rows.Rows.Removal = nil // only the places are needed
		_ = known.Apply(&rows)
	}
	if err := r.send(ctx, r.last.After); err != nil {
		return nil, err
	}
	err = r.db.view(ctx, func(db database) (err error) {
		if err = checkForgets(ctx, db, r.last.After); err == nil {
			s, err = stateOf(ctx, db, r.last.After)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for row, own := range s.Chunks {
		if c := known.Chunks[row]; c != nil && c.Chunk == own.Chunk && known.Packs[c.Pack] > 0 && !c.Pack.InLog() && !r.check.lost[row] && !c.Forgotten {
			s.Chunks[row], s.Packs[c.Pack] = c, known.Packs[c.Pack]
		}
	}
	return s, nil
}
