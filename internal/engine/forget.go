package engine

import (
	"context"
	"maps"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// ForgetOptions are the options of [Engine.Forget].
type ForgetOptions struct {
	Policy  retain.Policy // an empty one keeps all revisions
	Unnamed bool          // payloads that no file ever named go, too
	DryRun  bool
	// Revisions go whatever the policy says.
	Revisions []int64
	// Purge, if not nil, selects the paths that go from every revision.
	Purge func(path string, directory bool) bool
	// Versions go from every revision.
	Versions map[catalog.VersionID]bool
	// Grace keeps the revisions that were the latest within this time.
	Grace time.Duration

	unattended bool           // see Expire
	pinned     func() []int64 // returns revisions that stay; may be nil
}

// ForgetReport says what a forget did, or would do.
type ForgetReport struct {
	// Revisions lists all revisions that were readable before, oldest first.
	Revisions []RetainedRevision
	// Gone is the data removed along with the forgotten revisions.
	Gone *catalog.Forgetting
	// Purge is nil unless paths were purged.
	Purge *tree.Purge
	// LeftChunks and LeftBytes count the chunks still stored.
	LeftChunks, LeftBytes int64
}

// RetainedRevision is a revision and the rules that keep it, none if it is forgotten.
type RetainedRevision struct {
	ID      int64
	Time    time.Time
	Reasons []string
}

// Forget drops, in one commit, the revisions that neither the policy nor a tag keeps. A
// dry run only reports them.
func (e *Engine) Forget(ctx context.Context, o ForgetOptions) (*ForgetReport, error) {
	f := forgetting{engine: e, options: o}
	if o.DryRun {
		return &f.report, e.Catalog.Read(ctx, catalog.Live, f.look)
	}
	return &f.report, f.run(ctx)
}

// forgetting is one forget under way.
type forgetting struct {
	engine  *Engine
	options ForgetOptions
	report  ForgetReport
	keep    []int64 // the revisions that stay
	also    catalog.Also
	// spared has the rows of payloads that the clients of a guest's holder need.
	spared map[int64]digest.Digest
	// temporary has the payloads whose mark changes.
	temporary map[digest.Digest]bool
}

func (f *forgetting) run(ctx context.Context) error {
	// With one page out of date, content in use could pass for unused.
	if err := f.engine.Catalog.Sound(ctx); err != nil {
		return err
	}
	if f.engine.guest != nil {
		return f.runAsGuest(ctx)
	}
	// Determine the free space first, so that nothing freed now is reused before the
	// next open: file copies and other processes may still read it.
	if err := f.engine.Heap.Learn(); err != nil {
		return err
	}
	_, err := f.engine.Queue.Commit(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		if err := f.plan(p); err != nil {
			return err
		}
		return f.remove(p.Tx())
	}})
	return err
}

// plan determines what to remove, and plans the revision of a purge.
func (f *forgetting) plan(p *commit.Plan) error {
	err := f.look(&p.Tx().View)
	if purge := f.report.Purge; err == nil && purge != nil {
		p.Note(catalog.AttributePurge, strconv.AppendInt(nil, int64(len(purge.Entities)), 10))
	}
	return err
}

// remove removes the rows of what is gone.
func (f *forgetting) remove(tx *catalog.Tx) error {
	gone := f.report.Gone
	if err := f.engine.Depart(tx, gone.Payloads, gone.Chunks); err != nil {
		return err
	}
	tx.OnCommit(func() {
		if gone.Transactions+gone.Versions > 0 {
			f.engine.compacted.Store(false)
		}
	})
	for d, temporary := range f.temporary {
		if err := tx.SetTemporary(d, temporary); err != nil {
			return err
		}
	}
	return tx.Forget(gone)
}

// Depart prepares the removal of payloads and chunks by a transaction: their open readers go on,
// and their records are given up once it is committed. The heap must have learned its free space.
func (e *Engine) Depart(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	var gone []heap.Location
	for i := range chunks {
		if c := &chunks[i]; c.Local() {
			gone = append(gone, payload.Place(c))
		}
	}
	tx.OnCommit(func() {
		if e.Heap.Retire(gone); len(payloads)+len(gone) > 0 {
			e.compacted.Store(false)
		}
	})
	return e.Payloads.Depart(&tx.View, payloads)
}

// look determines what to remove, and reports it.
func (f *forgetting) look(v *catalog.View) (err error) {
	f.report, f.keep = ForgetReport{}, nil
	r := &f.report
	if r.Revisions, err = choose(v, &f.options, f.engine.options.Now()); err != nil {
		return err
	}
	for _, revision := range r.Revisions {
		if revision.Reasons != nil {
			f.keep = append(f.keep, revision.ID)
		}
	}
	if f.options.Purge != nil {
		if r.Purge, err = tree.FindPurge(v, f.options.Purge); err != nil {
			return err
		}
		f.also.Entities = r.Purge.Entities
	}
	if f.also.Versions = f.options.Versions; len(f.also.Versions) > 0 {
		if err := tree.CheckDrop(v, f.also.Versions); err != nil {
			return err
		}
	}
	if err = f.findGone(v); err != nil {
		return err
	}
	totals, err := v.ChunkTotals()
	r.LeftChunks, r.LeftBytes = totals.Chunks-int64(len(r.Gone.Chunks)), totals.Stored-r.Gone.ChunkBytes
	return err
}

// findGone finds what goes when only some revisions are kept, sparing the payloads in use.
func (f *forgetting) findGone(v *catalog.View) error {
	held, waiting, err := f.engine.awaited(v)
	if err != nil {
		return err
	}
	maps.Copy(waiting, f.spared)
	except := catalog.Exceptions{Unnamed: f.options.Unnamed, Spare: func(row int64) bool {
		_, isHeld := held[row]
		_, waits := waiting[row]
		return isHeld || waits
	}}
	f.temporary = make(map[digest.Digest]bool)
	marked, err := f.engine.released(v)
	if err != nil {
		return err
	}
	rows := make(map[int64]digest.Digest)
	for _, d := range marked {
		p, found, err := v.Payload(d)
		if err != nil {
			return err
		}
		if found {
			rows[p.ID] = d
		}
		if found && f.options.unattended {
			except.Release = append(except.Release, p.ID)
		}
		if !found || f.options.unattended {
			f.temporary[d] = false
		}
	}
	if f.report.Gone, err = v.Forgetting(f.keep, except, f.also); err != nil {
		return err
	}
	for i := range f.report.Gone.Payloads {
		if d, ok := rows[f.report.Gone.Payloads[i].ID]; ok {
			f.temporary[d] = false // the digest must go with its content
		}
	}
	for _, row := range f.report.Gone.Spared {
		if _, waits := waiting[row]; !waits {
			f.temporary[held[row]] = true // only a scratch keeps it from now on
		}
	}
	return nil
}
