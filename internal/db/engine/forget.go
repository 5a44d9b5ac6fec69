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

// Grace is how long a revision is retained after the next revision is committed, while the engine has clients. A
// call may read several times from the revision that was the latest when the call began.
const Grace = time.Second

// ForgetOptions are the options of [Engine.Forget].
type ForgetOptions struct {
	// Policy selects the revisions to retain. If it is empty, all revisions are retained, unless Stored is set.
	Policy retain.Policy
	// Stored applies the retention rules that are stored in the database, if Policy is empty.
	Stored bool
	// In, if not empty, limits the policy to the runs at or beneath this path.
	In string
	// Zone is the time zone in which days begin; nil means UTC.
	Zone    *time.Location
	Unnamed bool // also delete the payloads that no file has ever referenced
	DryRun  bool
	// Revisions are forgotten regardless of the policy.
	Revisions []int64
	// Purge, if not nil, selects the paths to delete from every revision.
	Purge *tree.Selection
	// Versions are file versions to delete from every revision.
	Versions map[catalog.VersionID]bool
	// Grace retains the revisions that were the latest at any time within this duration before now.
	Grace time.Duration
	// Detach also removes all remotes from the database, so that no revision is retained for them.
	Detach bool
	// DetachFrom, if not empty, removes only the remote with this name.
	DetachFrom string
	// Patient makes the forget wait a while until no push or backup is running, since either would retain all
	// earlier revisions.
	Patient bool
	// EndSeries has the ids of the series to end. An ended series no longer retains its runs.
	EndSeries []string

	unattended bool         // the forget is a background pass; see Engine.Expire
	pins       []retain.Pin // pins to honor in addition to those found in the database file
}

// ForgetReport describes what a forget did, or would do in a dry run.
type ForgetReport struct {
	// Choice lists all revisions that were readable before the forget, with the reasons to retain each.
	*Choice
	Freed
	// Purge is nil unless paths were purged. Remnants lists the content of the purged files that other payloads
	// still have.
	Purge    *tree.Purge
	Remnants []Remnant
	// Deleted has, for each of Choice.Series, the path of a deleted file that only the series retains, or ""; see
	// Choice.findDeleted. Expire leaves it nil. LostPuts has the paths of deleted files that were put only once,
	// and whose last version was forgotten.
	Deleted, LostPuts []string
	// LeftChunks and LeftBytes count the chunks that are still stored after the forget. Expire leaves them zero.
	LeftChunks, LeftBytes int64
}

// Freed counts the rows and bytes that were deleted along with the forgotten revisions; see [catalog.Forgetting].
// Spared counts the payloads that were retained only because they are in use.
type Freed struct {
	Versions, Payloads, PayloadBytes, Chunks, ChunkBytes int64
	Shared, Spared                                       int64
	ContentBytes                                         int64 // the size of the deleted chunks before compression
}

func countFreed(f *catalog.Forgetting) Freed {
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

// Forget deletes the revisions that package retain does not keep. A dry run only reports them. Forget may take
// several commits (see runInSteps), so after an error some revisions may already be deleted. The report's Freed
// then counts at least a part of what was deleted.
func (e *Engine) Forget(ctx context.Context, o ForgetOptions) (*ForgetReport, error) {
	f := forgetJob{engine: e, options: o}
	err := f.run(ctx)
	if err == nil && !o.DryRun {
		err = f.report.detached.clear(e.Container)
	}
	return &f.report, err
}

// mayTakeSteps reports whether the forget may be divided into steps, between which others commit. A purge may not,
// since it must see the latest state to delete all versions of a path. Neither may EndSeries, since a second
// decision could not name a series that has ended. Revisions and the detach options override pins, which the steps
// respect.
func (o *ForgetOptions) mayTakeSteps() bool {
	return o.Purge == nil && o.EndSeries == nil && o.Revisions == nil && !o.Detach && o.DetachFrom == ""
}

// forgetJob holds the state of one forget.
type forgetJob struct {
	engine  *Engine
	options ForgetOptions
	report  ForgetReport
	// keepsAll is true if no revision is forgotten, and the report needs no list of the revisions.
	keepsAll bool
	// onPurgePlanned, if not nil, is called once the report has the plan of a purge.
	onPurgePlanned func()
	purge          *tree.Purge // the plan that planPurge has made on a snapshot
	toDelete       *catalog.Forgetting
	keep           []int64 // the revisions to retain; all revisions after the last of these are retained too
	// also has the versions and annotations to delete or rewrite even though retained revisions show them.
	also           catalog.ExtraRemovals
	deletesUnnamed bool
	removesOrigin  bool // the forget also removes the database's origin remote
	// cutsVersions is true if the forget deletes only some versions of a file, or may meet a file whose history
	// already has such a gap. Holders before release 0.8 cannot do that.
	cutsVersions bool
	// holderPayloads is set in a guest. It has the payloads that the holder's clients still need, by row id.
	holderPayloads map[int64]digest.Digest
	// temporaryFlags has the new value of the temporary flag, for each payload whose flag the forget changes.
	temporaryFlags map[digest.Digest]bool
}

func (f *forgetJob) run(ctx context.Context) error {
	e := f.engine
	if f.options.DryRun {
		return e.Catalog.Read(ctx, catalog.Live, f.evaluate)
	}
	if e.guest == nil {
		if err := e.requireSoundTables(ctx); err != nil {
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
	err := f.runInOneCommit(ctx)
	if err == nil && f.report.Purge != nil && f.report.Purge.Rules != nil {
		e.options.Logger.Warn("a file had moved into the purged directory and out again; from now on, forgets, purges and policies of this database need release 0.8 or later")
	}
	return err
}

// runInOneCommit plans and deletes within a single commit, while all other writes wait. A purge is first planned on
// a snapshot; the commit uses that plan to find the nodes again.
func (f *forgetJob) runInOneCommit(ctx context.Context) error {
	e := f.engine
	if err := e.requireSoundTables(ctx); err != nil {
		return err
	}
	if f.options.Purge != nil {
		if err := f.planPurge(ctx); err != nil {
			return err
		}
	}
	keepsFrom := int64(0)
	if f.options.Policy.Empty() && !f.options.Stored && f.options.Revisions == nil {
		keepsFrom = 1 // without rules every revision is retained, so no reader has to wait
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

// planPurge plans a purge on a snapshot, so that no write has to wait for the planning.
func (f *forgetJob) planPurge(ctx context.Context) error {
	e := f.engine
	err := e.Catalog.Read(ctx, catalog.Live, f.evaluate)
	if err == nil {
		f.purge = f.report.Purge
		if f.onPurgePlanned != nil {
			f.onPurgePlanned()
		}
	}
	if tree.Refused(err) && (e.Queue.HasUpstream() || e.Catalog.IsLive()) {
		return nil // the bucket may have newer commits, so only the commit itself can refuse the purge
	}
	return err
}

// plan determines, within the commit, what to delete. For a purge it also adds the annotations that record the
// purge.
func (f *forgetJob) plan(p *commit.Plan) error {
	err := f.evaluate(&p.Tx().View)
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

// remove deletes the rows in f.toDelete, and makes the forget's other changes, in transaction tx.
func (f *forgetJob) remove(tx *catalog.Tx) error {
	gone := f.toDelete
	if err := tx.ExpectRows(int(gone.Versions) + len(gone.Payloads) + len(gone.Chunks)); err != nil {
		return err
	}
	if err := f.engine.Depart(tx, gone.Payloads, gone.Chunks); err != nil {
		return err
	}
	tx.OnCommit(func() {
		if !gone.Empty() {
			f.engine.isCompacted.Store(false)
		}
	})
	for d, temporary := range f.temporaryFlags {
		if err := tx.SetTemporary(d, temporary); err != nil {
			return err
		}
	}
	if err := f.engine.deleteExpiredLeases(tx); err != nil {
		return err
	}
	if f.removesOrigin {
		if err := tx.RemoveOrigin(); err != nil {
			return err
		}
	}
	return tx.Forget(gone)
}

// evaluate determines what the forget would delete in view v, and fills in the report. It writes nothing.
func (f *forgetJob) evaluate(v *catalog.View) error {
	r := &f.report
	err := f.decide(v)
	if err == nil {
		err = f.findDeletions(v)
	}
	if err != nil {
		return err
	}
	r.Freed = countFreed(f.toDelete)
	if f.options.unattended {
		return nil
	}
	r.Remnants, err = findRemnants(v, f.toDelete, r.Purge)
	if err != nil {
		return err
	}
	totals, err := v.Totals()
	r.LeftChunks, r.LeftBytes = totals.Chunks-r.Chunks, totals.Stored-r.ChunkBytes
	return err
}

// decide determines which revisions to retain, and which other versions and annotations to delete or rewrite.
func (f *forgetJob) decide(v *catalog.View) (err error) {
	f.report = ForgetReport{}
	r := &f.report
	if f.keepsAll {
		r.Choice = new(Choice)
	} else if r.Choice, err = f.engine.choose(v, &f.options); err != nil {
		return err
	}
	f.keep, f.deletesUnnamed = r.kept(), f.options.Unnamed
	f.removesOrigin = r.detached.includesOrigin()
	f.also = catalog.ExtraRemovals{Versions: f.options.Versions, Notes: make(map[catalog.AnnotationID][]byte)}
	if f.options.Purge != nil {
		r.Purge, err = tree.FindPurge(v, f.options.Purge, f.purge)
		if err != nil {
			return err
		}
		f.also = r.Purge.Also()
	}
	stored, _ := tree.StoredRules(v) // ignore the error: a forget that applies no rules must not fail on unreadable rules
	f.cutsVersions = stored.Interrupted || len(f.also.Cut) > 0
	if err := r.updateRunInfos(v, f.also.Notes); err != nil {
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

// findDeletions sets f.toDelete to the rows that are deleted if only the revisions in f.keep are retained. That
// includes the temporary payloads that no Scratch holds. Payloads in use are retained.
func (f *forgetJob) findDeletions(v *catalog.View) error {
	protected, err := f.engine.findProtected(v, nil)
	if err != nil {
		return err
	}
	maps.Copy(protected.awaitingName, f.holderPayloads)
	except := catalog.Exceptions{Unnamed: f.deletesUnnamed, LooseChunks: f.deletesUnnamed && !protected.isCopying, Keep: protected.has}
	if except.Release, err = f.releaseTemporaries(v); err != nil {
		return err
	}
	f.toDelete, err = v.PlanForget(f.keep, except, f.also)
	if err != nil {
		return err
	}
	return f.markProtectedTemporary(v, f.toDelete.Exempt, protected)
}

// protectedPayloads are the payloads that a forget must retain even if no file references them. While a backup or
// push is copying, that includes all rows up to lastCopied.
type protectedPayloads struct {
	inScratch, awaitingName map[int64]digest.Digest // by row id; see Engine.pendingPayloads
	isCopying               bool
	lastCopied              int64
}

// findProtected returns the payloads that a forget must retain because they are in use. If among is not nil, the
// result may omit payloads that are not in among.
func (e *Engine) findProtected(v *catalog.View, among map[digest.Digest]bool) (s protectedPayloads, err error) {
	s.inScratch, s.awaitingName, err = e.pendingPayloads(v, among)
	if err != nil {
		return s, err
	}
	s.lastCopied, s.isCopying, err = e.lastPinnedPayload()
	return s, err
}

func (s protectedPayloads) has(row int64) bool {
	_, isHeld := s.inScratch[row]
	_, waits := s.awaitingName[row]
	return isHeld || waits || row <= s.lastCopied
}

// markProtectedTemporary flags the payloads in rows, which were retained only because they are in use, as
// temporary. A later forget then deletes them once their Scratch or reader has ended. Payloads that await a name
// are not flagged.
func (f *forgetJob) markProtectedTemporary(v *catalog.View, rows []int64, protected protectedPayloads) error {
	for _, row := range rows {
		_, waits := protected.awaitingName[row]
		if waits {
			continue
		}
		p, _, err := v.FindPayload(row)
		if err != nil {
			return err
		}
		f.temporaryFlags[p.Digest] = true
	}
	return nil
}

// releaseTemporaries returns the row ids of the temporary payloads that no Scratch holds. It records in
// f.temporaryFlags that their flags are to be cleared.
func (f *forgetJob) releaseTemporaries(v *catalog.View) (rows []int64, err error) {
	f.temporaryFlags = make(map[digest.Digest]bool)
	released, err := f.engine.releasedTemporaries(v)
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
		f.temporaryFlags[d] = false
	}
	return rows, nil
}
