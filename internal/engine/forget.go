package engine

import (
	"context"
	"maps"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// Grace is how long a revision stays after the next one while the engine has clients: a call
// may take several looks at the revision that was the latest when it began.
const Grace = time.Second

// ForgetOptions are the options of [Engine.Forget].
type ForgetOptions struct {
	// Policy says what to keep. If it is empty, all revisions stay, unless Stored is set.
	Policy retain.Policy
	// Stored applies the stored rules in place of an empty Policy.
	Stored bool
	// In, if not empty, is the path at and beneath which runs may go.
	In string
	// Zone says when a day begins; nil means UTC.
	Zone    *time.Location
	Unnamed bool // payloads that no file ever named go, too
	DryRun  bool
	// Revisions go whatever the policy says.
	Revisions []int64
	// Purge, if not nil, selects the paths that go from every revision.
	Purge func(path string, directory bool) bool
	// Spared are nodes that Purge leaves.
	Spared []int64
	// PurgeAll lets Purge take every node.
	PurgeAll bool
	// Versions go from every revision.
	Versions map[catalog.VersionID]bool
	// Grace keeps the revisions that were the latest within this time.
	Grace time.Duration
	// Detach also makes the file forget its replicas, and so keeps nothing for them.
	Detach bool
	// DetachFrom, if not empty, is Detach for the one place with this name.
	DetachFrom string
	// EndSeries has the ids of series that end.
	EndSeries []string

	unattended bool         // see Expire
	pins       []retain.Pin // besides those that the file tells of
}

// ForgetReport says what a forget did, or would do.
type ForgetReport struct {
	// Choice has all revisions that were readable before.
	*Choice
	// Gone is the data removed along with the forgotten revisions.
	Gone *catalog.Forgetting
	// Purge is nil unless paths were purged. Remnants is what then stays of their content.
	Purge    *tree.Purge
	Remnants []Remnant
	// Deleted has what findDeleted returns for the Series. Expire leaves it nil.
	Deleted []string
	// LeftChunks and LeftBytes count the chunks still stored. Expire leaves them zero.
	LeftChunks, LeftBytes int64
}

// Forget drops, in one commit, the revisions that package retain does not keep. A dry run only
// reports them.
func (e *Engine) Forget(ctx context.Context, o ForgetOptions) (*ForgetReport, error) {
	f := forgetting{engine: e, options: o}
	if o.DryRun {
		return &f.report, e.Catalog.Read(ctx, catalog.Live, f.look)
	}
	err := f.run(ctx)
	if err == nil {
		err = f.report.detaching.clear(e.Container)
	}
	return &f.report, err
}

// forgetting is one forget under way.
type forgetting struct {
	engine  *Engine
	options ForgetOptions
	report  ForgetReport
	keep    []int64 // the revisions that stay
	also    catalog.Also
	unnamed bool
	origin  bool // the file forgets its origin
	// spared has the rows of payloads that the clients of a guest's holder need.
	spared map[int64]digest.Digest
	// temporary has the payloads whose mark changes.
	temporary map[digest.Digest]bool
}

func (f *forgetting) run(ctx context.Context) error {
	e := f.engine
	// With one page out of date, a tag could seem absent, and content in use could pass for free.
	if err := e.Catalog.Sound(ctx); err != nil {
		return err
	}
	if err := e.UpdateNeeds(ctx); err != nil {
		return err
	}
	if err := f.awaitGrace(ctx); err != nil {
		return err
	}
	defer e.Container.Pin(container.PinForget, 0)()
	if e.guest != nil {
		return f.runAsGuest(ctx)
	}
	_, err := e.Queue.Commit(ctx, commit.Write{Frees: true, Plan: func(p *commit.Plan) error {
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
		p.Note(tree.AttributePurged, purge.Record)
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
	if err := f.engine.endLeases(tx); err != nil {
		return err
	}
	if f.origin {
		if err := tx.RemoveOrigin(); err != nil {
			return err
		}
	}
	return tx.Forget(gone)
}

// look determines what to remove, and reports it.
func (f *forgetting) look(v *catalog.View) (err error) {
	f.report = ForgetReport{}
	r := &f.report
	if r.Choice, err = f.engine.choose(v, &f.options); err != nil {
		return err
	}
	f.keep, f.unnamed = r.kept(), f.options.Unnamed
	f.origin = r.detaching.takesOrigin()
	f.also = catalog.Also{Versions: f.options.Versions, Notes: make(map[catalog.NoteID][]byte)}
	if f.options.Purge != nil {
		r.Purge, err = tree.FindPurge(v, f.options.Purge, f.options.Spared, f.options.PurgeAll)
		if err != nil {
			return err
		}
		f.also.Entities, f.also.Notes = r.Purge.Entities, r.Purge.Notes
	}
	if err := r.remark(v, f.also.Notes); err != nil {
		return err
	}
	if len(f.also.Versions) > 0 {
		if err := tree.CheckDrop(v, f.also.Versions); err != nil {
			return err
		}
	}
	if err := f.findGone(v); err != nil || f.options.unattended {
		return err
	}
	if r.Remnants, err = findRemnants(v, r.Gone, f.keep); err != nil {
		return err
	}
	r.Deleted, err = r.findDeleted(v, f.also.Entities)
	if err != nil {
		return err
	}
	totals, err := v.Totals()
	r.LeftChunks, r.LeftBytes = totals.Chunks-int64(len(r.Gone.Chunks)), totals.Stored-r.Gone.ChunkBytes
	return err
}

// findGone finds what goes when only some revisions are kept. That includes the temporary payloads
// that no scratch holds. Payloads in use are spared.
func (f *forgetting) findGone(v *catalog.View) error {
	held, waiting, err := f.engine.awaited(v)
	if err != nil {
		return err
	}
	maps.Copy(waiting, f.spared)
	lastCopied, copying, err := f.engine.lastPinnedPayload()
	if err != nil {
		return err
	}
	except := catalog.Exceptions{Unnamed: f.unnamed, Loose: f.unnamed && !copying, Spare: func(row int64) bool {
		_, isHeld := held[row]
		_, waits := waiting[row]
		return isHeld || waits || row <= lastCopied
	}}
	if except.Release, err = f.release(v); err != nil {
		return err
	}
	if f.report.Gone, err = v.Forgetting(f.keep, except, f.also); err != nil {
		return err
	}
	for _, row := range f.report.Gone.Spared {
		if _, waits := waiting[row]; waits {
			continue
		}
		p, _, err := v.FindPayload(row)
		if err != nil {
			return err
		}
		f.temporary[p.Digest] = true // it goes once its scratch or its reader has ended
	}
	return nil
}

// release returns the rows of the temporary payloads that no scratch holds, and ends their marks.
func (f *forgetting) release(v *catalog.View) (rows []int64, err error) {
	f.temporary = make(map[digest.Digest]bool)
	released, err := f.engine.released(v)
	if err != nil {
		return nil, err
	}
	for _, d := range released {
		p, found, err := v.Payload(d)
		if err != nil {
			return nil, err
		}
		if found {
			rows = append(rows, p.ID)
		}
		f.temporary[d] = false
	}
	return rows, nil
}
