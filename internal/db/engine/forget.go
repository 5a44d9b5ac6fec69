package engine

import (
	"context"
	"maps"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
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
	Purge *tree.Selection
	// Versions go from every revision.
	Versions map[catalog.VersionID]bool
	// Grace keeps the revisions that were the latest within this time.
	Grace time.Duration
	// Detach also makes the file forget its replicas, and so keeps nothing for them.
	Detach bool
	// DetachFrom, if not empty, is Detach for the one place with this name.
	DetachFrom string
	// Patient waits a while for a moment without a push or backup, which would keep all earlier revisions.
	Patient bool
	// EndSeries has the ids of series that end.
	EndSeries []string

	unattended bool         // see Expire
	pins       []retain.Pin // besides those that the file tells of
}

// ForgetReport says what a forget did, or would do.
type ForgetReport struct {
	// Choice has all revisions that were readable before.
	*Choice
	Freed
	// Purge is nil unless paths were purged. Remnants is what then stays of their content.
	Purge    *tree.Purge
	Remnants []Remnant
	// Deleted has what findDeleted returns for the Series, and LostPuts what findLostPuts does. Expire leaves Deleted nil.
	Deleted, LostPuts []string
	// LeftChunks and LeftBytes count the chunks still stored. Expire leaves them zero.
	LeftChunks, LeftBytes int64
}

// Freed counts what was removed along with the forgotten revisions; see [catalog.Forgetting].
type Freed struct {
	Versions, Payloads, PayloadBytes, Chunks, ChunkBytes int64
	Shared, Spared                                       int64
	ContentBytes                                         int64 // of the Chunks, before compression
}

func freedBy(f *catalog.Forgetting) Freed {
	content := int64(0)
	for i := range f.Chunks {
		content += f.Chunks[i].Size
	}
	return Freed{f.Versions, int64(len(f.Payloads)), f.PayloadBytes, int64(len(f.Chunks)), f.ChunkBytes, f.Shared, int64(len(f.Exempt)), content}
}

func (f Freed) plus(more Freed) Freed {
	return Freed{
		Versions: f.Versions + more.Versions, Payloads: f.Payloads + more.Payloads, PayloadBytes: f.PayloadBytes + more.PayloadBytes,
		Chunks: f.Chunks + more.Chunks, ChunkBytes: f.ChunkBytes + more.ChunkBytes, Shared: f.Shared + more.Shared, Spared: f.Spared + more.Spared,
		ContentBytes: f.ContentBytes + more.ContentBytes,
	}
}

// Forget drops the revisions that package retain does not keep. A dry run only reports them.
// It may take several commits (forget_steps.go), so after an error some may be gone. The report's
// Freed then counts at least a part of what went.
func (e *Engine) Forget(ctx context.Context, o ForgetOptions) (*ForgetReport, error) {
	f := forgetting{engine: e, options: o}
	err := f.run(ctx)
	if err == nil && !o.DryRun {
		err = f.report.detaching.clear(e.Container)
	}
	return &f.report, err
}

// mayTakeSteps reports whether others may commit between the plan and its end. A purge must see the
// latest state to take all of a path. A series that has ended cannot be named in a second
// try. The others override pins, which the steps respect.
func (o *ForgetOptions) mayTakeSteps() bool {
	return o.Purge == nil && o.EndSeries == nil && o.Revisions == nil && !o.Detach && o.DetachFrom == ""
}

// forgetting is one forget under way.
type forgetting struct {
	engine  *Engine
	options ForgetOptions
	report  ForgetReport
	// keepsAll says that no revision goes, and the report needs no list of them.
	keepsAll bool
	// planned, if not nil, is called when a purge has its plan in the report.
	planned func()
	purge   *tree.Purge // that plan
	gone    *catalog.Forgetting
	keep    []int64 // the revisions that stay, with all after the last of them
	also    catalog.Also
	unnamed bool
	origin  bool // the file forgets its origin
	cuts    bool // it cuts versions out of a history, or may meet one with an interruption
	// spared has the rows of payloads that the clients of a guest's holder need.
	spared map[int64]digest.Digest
	// temporary has the payloads whose mark changes.
	temporary map[digest.Digest]bool
}

func (f *forgetting) run(ctx context.Context) error {
	e := f.engine
	if f.options.DryRun {
		return e.Catalog.Read(ctx, catalog.Live, f.look)
	}
	if e.guest == nil {
		if err := e.needSound(ctx); err != nil {
			return err
		}
	}
	if err := e.UpdateNeeds(ctx); err != nil {
		return err
	}
	if err := f.awaitGrace(ctx); err != nil {
		return err
	}
	if e.guest != nil {
		f.options.Grace = max(f.options.Grace, Grace)
	}
	if f.options.mayTakeSteps() {
		return f.runInSteps(ctx)
	}
	err := f.runAtOnce(ctx)
	if err == nil && f.report.Purge != nil && f.report.Purge.Rules != nil {
		e.options.Logger.Warn("a file had moved into the purged directory and out again; from now on, forgets, purges and policies of this database need release 0.8 or later")
	}
	return err
}

// runAtOnce plans within the one commit, while all other writes wait. A purge has a plan by then, from which it
// finds its nodes again.
func (f *forgetting) runAtOnce(ctx context.Context) error {
	e := f.engine
	if err := e.needSound(ctx); err != nil {
		return err
	}
	if f.options.Purge != nil {
		if err := f.planPurge(ctx); err != nil {
			return err
		}
	}
	keepsFrom := int64(0)
	if f.options.Policy.Empty() && !f.options.Stored && f.options.Revisions == nil {
		keepsFrom = 1 // without rules every revision stays, so no reader of one has to wait
	}
	announce, end := e.forgetAnnouncer(keepsFrom)
	defer end()
	if e.guest != nil {
		return f.runAsGuest(ctx, announce)
	}
	_, err := e.Queue.Commit(ctx, commit.Write{Frees: true, Plan: func(p *commit.Plan) error {
		announce()
		if err := f.plan(p); err != nil {
			return err
		}
		return f.remove(p.Tx())
	}})
	return err
}

// planPurge looks at a snapshot, which makes no write wait.
func (f *forgetting) planPurge(ctx context.Context) error {
	e := f.engine
	err := e.Catalog.Read(ctx, catalog.Live, f.look)
	if err == nil {
		f.purge = f.report.Purge
		if f.planned != nil {
			f.planned()
		}
	}
	if tree.Refused(err) && (e.Queue.HasUpstream() || e.Catalog.IsLive()) {
		return nil // the bucket may be ahead, so only the commit can refuse
	}
	return err
}

// plan determines what to remove, and plans the revision of a purge.
func (f *forgetting) plan(p *commit.Plan) error {
	err := f.look(&p.Tx().View)
	purge := f.report.Purge
	if err != nil || purge == nil {
		return err
	}
	p.Annotate(catalog.AttributePurge, strconv.AppendInt(nil, purge.Nodes, 10))
	p.Annotate(catalog.AttributePurged, purge.Record)
	if purge.Rules != nil {
		p.Annotate(tree.AttributePolicy, purge.Rules)
	}
	return nil
}

// remove removes the rows of what is gone.
func (f *forgetting) remove(tx *catalog.Tx) error {
	gone := f.gone
	if err := tx.ExpectRows(int(gone.Versions) + len(gone.Payloads) + len(gone.Chunks)); err != nil {
		return err
	}
	if err := f.engine.Depart(tx, gone.Payloads, gone.Chunks); err != nil {
		return err
	}
	tx.OnCommit(func() {
		if !gone.Empty() {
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
func (f *forgetting) look(v *catalog.View) error {
	r := &f.report
	err := f.decide(v)
	if err == nil {
		err = f.findGone(v)
	}
	if err != nil {
		return err
	}
	r.Freed = freedBy(f.gone)
	if f.options.unattended {
		return nil
	}
	r.Remnants, err = findRemnants(v, f.gone, r.Purge)
	if err != nil {
		return err
	}
	totals, err := v.Totals()
	r.LeftChunks, r.LeftBytes = totals.Chunks-r.Chunks, totals.Stored-r.ChunkBytes
	return err
}

// decide determines what to take from the history.
func (f *forgetting) decide(v *catalog.View) (err error) {
	f.report = ForgetReport{}
	r := &f.report
	if f.keepsAll {
		r.Choice = new(Choice)
	} else if r.Choice, err = f.engine.choose(v, &f.options); err != nil {
		return err
	}
	f.keep, f.unnamed = r.kept(), f.options.Unnamed
	f.origin = r.detaching.takesOrigin()
	f.also = catalog.Also{Versions: f.options.Versions, Notes: make(map[catalog.AnnotationID][]byte)}
	if f.options.Purge != nil {
		r.Purge, err = tree.FindPurge(v, f.options.Purge, f.purge)
		if err != nil {
			return err
		}
		f.also = r.Purge.Also()
	}
	stored, _ := tree.StoredRules(v) // a forget without rules does not need them
	f.cuts = stored.Interrupted || len(f.also.Cut) > 0
	if err := r.remark(v, f.also.Notes); err != nil {
		return err
	}
	if len(f.also.Versions) > 0 {
		if err := tree.CheckDrop(v, f.also.Versions); err != nil {
			return err
		}
	}
	r.LostPuts, err = r.findLostPuts(v, &f.also)
	if err == nil && !f.options.unattended {
		r.Deleted, err = r.findDeleted(v, &f.also)
	}
	return err
}

// findGone finds what goes when only some revisions are kept. That includes the temporary payloads
// that no scratch holds. Payloads in use are spared.
func (f *forgetting) findGone(v *catalog.View) error {
	spared, err := f.engine.findSpared(v, nil)
	if err != nil {
		return err
	}
	maps.Copy(spared.waiting, f.spared)
	except := catalog.Exceptions{Unnamed: f.unnamed, Loose: f.unnamed && !spared.copying, Keep: spared.has}
	if except.Release, err = f.release(v); err != nil {
		return err
	}
	f.gone, err = v.Forgetting(f.keep, except, f.also)
	if err != nil {
		return err
	}
	return f.markSpared(v, f.gone.Exempt, spared)
}

// sparedPayloads are those that must stay although nothing names them.
type sparedPayloads struct {
	held, waiting map[int64]digest.Digest // by row; see awaited
	copying       bool
	lastCopied    int64
}

// findSpared finds them. If among is not nil, it may leave out those that are not in it.
func (e *Engine) findSpared(v *catalog.View, among map[digest.Digest]bool) (s sparedPayloads, err error) {
	s.held, s.waiting, err = e.awaited(v, among)
	if err != nil {
		return s, err
	}
	s.lastCopied, s.copying, err = e.lastPinnedPayload()
	return s, err
}

func (s sparedPayloads) has(row int64) bool {
	_, isHeld := s.held[row]
	_, waits := s.waiting[row]
	return isHeld || waits || row <= s.lastCopied
}

// markSpared has spared payloads go once their scratch or their reader has ended.
func (f *forgetting) markSpared(v *catalog.View, rows []int64, spared sparedPayloads) error {
	for _, row := range rows {
		_, waits := spared.waiting[row]
		if waits {
			continue
		}
		p, _, err := v.FindPayload(row)
		if err != nil {
			return err
		}
		f.temporary[p.Digest] = true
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
