package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A forget must not block a service, however long the history is. Package catalog divides the forget into short
// commits, called steps, and retains the content that comes into use meanwhile. The code below protects the
// revisions that come into use.
//
// Invariants:
//
//   - A forget deletes the revisions that the rules did not retain at one moment. Revisions after that moment are
//     retained.
//   - No step deletes a revision that is tagged or pinned when the step is committed.
//   - No step is committed once the stored policy differs from the one that the decision used.
//
// Steps:
//
//  1. The caller's process decides on a snapshot, by its own clock and time zone.
//  2. The file's holder finds the rows to delete on another snapshot, and deletes them step by step.
//  3. If a reader pins a revision that is to be deleted, the next step waits for the pin to end: for one second, or
//     for 30 with ForgetOptions.Patient.
//  4. If the pin remains, or there is a new tag, policy or forget, the caller decides again.
//  5. After the third decision, a background pass leaves the rest to the next pass. Any other forget then plans and
//     deletes in a single commit.

const (
	stepRows     = 400                  // rows per step; a step takes about as long as twenty small writes
	stepPause    = 5 * time.Millisecond // between two steps, if others are writing
	pinPolls     = 100                  // how many times a step waits forgetPoll for a reader's pin to end
	maxDecisions = 3
)

// Pace controls how a forget is divided into commits.
type Pace struct {
	// StepRows is about how many rows one commit of a forget deletes.
	StepRows int
	// BeforeStep, if not nil, is called before each try of a step, outside of any transaction.
	BeforeStep func()
}

// decision describes what a forget deletes from the history, as decided on one snapshot. A guest sends it to the
// holder.
type decision struct {
	// Keep lists the revisions to retain. All revisions after the last of these are retained too.
	Keep []int64
	// Joined lists the revisions to forget that have the same tree as their predecessor. They must be forgotten in
	// the same step as the predecessor, since without it they would count as runs of their own.
	Joined  []int64
	Also    catalog.ExtraRemovals
	Unnamed bool
	Patient bool // see ForgetOptions.Patient
	// Mark is the forget generation of the snapshot. Another forget changes the generation, and so outdates the
	// decision.
	Mark   catalog.ForgetGeneration
	Policy int64 // the revision that stored the retention policy, or zero
	// Rules and Skim determine which rows were read for the decision, so that the holder can read the same rows
	// again.
	Rules retain.Rules
	Skim  catalog.Skim

	cutsVersions bool // see forgetJob.cutsVersions; not sent
}

// decisionResult describes how much of a forget decision was committed.
type decisionResult struct {
	Freed    Freed
	Outdated bool // the decision became invalid, or stayed blocked by a pin, before its last step
}

// runInSteps decides and commits a forget in short steps, and decides again if the decision becomes outdated. A
// background pass returns catalog.ErrOutdated if it leaves work to the next pass.
func (f *forgetJob) runInSteps(ctx context.Context) error {
	e := f.engine
	_ = e.BeforeDecision(ctx) // if the bucket is unreachable, the commit reports that
	var earlier ForgetReport
	made := 0
	for ; made < maxDecisions; made++ {
		d, err := f.newDecision(ctx)
		if err != nil {
			f.report = earlier
			return err
		}
		result, err := e.executeDecision(ctx, d)
		if errors.Is(err, errOldHolder) {
			break
		}
		f.report.Freed = result.Freed
		f.report.mergeEarlier(&earlier)
		switch {
		case err != nil:
			return err
		case !result.Outdated:
			return e.Catalog.Read(context.WithoutCancel(ctx), catalog.Live, f.countRemaining)
		}
		earlier = f.report
	}
	if f.options.unattended && made == maxDecisions {
		return catalog.ErrOutdated
	}
	err := f.runInOneCommit(ctx)
	if err != nil {
		f.report = earlier
		return err
	}
	f.report.mergeEarlier(&earlier)
	return nil
}

func (f *forgetJob) newDecision(ctx context.Context) (d *decision, err error) {
	f.engine.awaitPushesAndBackups(ctx, &f.options)
	err = f.engine.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		err = f.decide(v)
		if err != nil {
			return err
		}
		d = &decision{Keep: f.keep, Also: f.also, Unnamed: f.deletesUnnamed, Patient: f.options.Patient, Rules: f.report.Rules, Skim: f.report.skim, cutsVersions: f.cutsVersions}
		for i, commit := range f.report.Commits {
			if commit.Same && f.report.Reasons[i] == nil {
				d.Joined = append(d.Joined, commit.ID)
			}
		}
		d.Mark, err = v.ForgetGeneration()
		if err != nil {
			return err
		}
		d.Policy, err = policyRevision(v)
		return err
	})
	return d, err
}

// policyRevision returns the revision that stored the current retention policy, or zero.
func policyRevision(v *catalog.View) (int64, error) {
	annotation, err := v.Annotation(tree.AttributePolicy)
	return annotation.Revision, err
}

func (f *forgetJob) countRemaining(v *catalog.View) error {
	if f.options.unattended {
		return nil
	}
	totals, err := v.Totals()
	f.report.LeftChunks, f.report.LeftBytes = totals.Chunks, totals.Stored
	return err
}

// mergeEarlier adds to report r what an earlier decision of the same forget has already deleted.
func (r *ForgetReport) mergeEarlier(earlier *ForgetReport) {
	if earlier.Choice == nil {
		return
	}
	r.Freed = earlier.plus(r.Freed)
	r.LostPuts = slices.Compact(slices.Sorted(slices.Values(slices.Concat(earlier.LostPuts, r.LostPuts))))
	var commits []retain.Commit
	var reasons [][]string
	now := 0
	for _, commit := range earlier.Commits {
		for ; now < len(r.Commits) && r.Commits[now].ID <= commit.ID; now++ {
			commits, reasons = append(commits, r.Commits[now]), append(reasons, r.Reasons[now])
		}
		if now == 0 || r.Commits[now-1].ID != commit.ID {
			commits, reasons = append(commits, commit), append(reasons, nil)
		}
	}
	r.Commits, r.Reasons = append(commits, r.Commits[now:]...), append(reasons, r.Reasons[now:]...)
}

// executeDecision commits a forget decision step by step, in whichever process holds the file.
func (e *Engine) executeDecision(ctx context.Context, d *decision) (decisionResult, error) {
	if e.guest != nil {
		return e.guest.executeDecision(ctx, d)
	}
	s := steppedForget{engine: e, decision: d}
	err := s.run(ctx)
	if errors.Is(err, catalog.ErrOutdated) || errors.Is(err, errPinned) {
		return decisionResult{s.freed, true}, nil
	}
	if err != nil && s.hasCommitted {
		err = fmt.Errorf("a part is forgotten, and the next forget takes the rest: %w", err)
	}
	return decisionResult{Freed: s.freed}, err
}

// errPinned means that a reader is using a revision or chunk that a step of a forget would delete.
var errPinned = errors.New("a reader uses what is to be forgotten")

// steppedForget holds the holder's state while it commits one forget decision step by step.
type steppedForget struct {
	engine             *Engine
	decision           *decision
	steps              *catalog.Steps
	deletesLooseChunks bool // also delete the chunks that belong to no payload
	// released has the temporary payloads that no Scratch held when the steps were planned. The value is true if
	// the payload is to be deleted.
	released     map[digest.Digest]bool
	hasCommitted bool
	freed        Freed
}

func (s *steppedForget) run(ctx context.Context) error {
	e := s.engine
	err := e.Catalog.Read(ctx, catalog.Live, s.plan)
	if err != nil {
		return err
	}
	patience := pinPolls
	if s.decision.Patient {
		patience = forgetPolls
	}
	for polls := 0; s.steps.Remaining() > 0; {
		err := s.step(ctx)
		if errors.Is(err, errPinned) && polls < patience {
			polls++
			err = clock.Sleep(ctx, forgetPoll)
		} else {
			polls = 0
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// plan finds the rows to delete, and divides them into steps. It exempts no payload, since each step checks what is
// in use at that time.
func (s *steppedForget) plan(v *catalog.View) error {
	e, d := s.engine, s.decision
	generation, err := v.ForgetGeneration()
	if err != nil {
		return err
	}
	if generation != d.Mark {
		return catalog.ErrOutdated
	}
	_, copying, err := e.lastPinnedPayload()
	if err != nil {
		return err
	}
	s.deletesLooseChunks = d.Unnamed && !copying
	f := forgetJob{engine: e}
	release, err := f.releaseTemporaries(v)
	if err != nil {
		return err
	}
	gone, err := v.PlanForget(d.Keep, catalog.Exceptions{Unnamed: d.Unnamed, LooseChunks: s.deletesLooseChunks, Release: release}, d.Also)
	if err != nil {
		return err
	}
	s.released = f.temporaryFlags
	for i := range gone.Payloads {
		_, released := s.released[gone.Payloads[i].Digest]
		if released {
			s.released[gone.Payloads[i].Digest] = true
		}
	}
	partial, err := v.IsPartial()
	if err != nil {
		return err
	}
	rows := e.Pace.StepRows
	// Use a single step. With a bucket, one batch can be undone as a whole. In a file that has only part of its
	// content, each commit rewrites all chunk locations.
	if e.Queue.HasUpstream() || partial {
		rows = math.MaxInt
	}
	s.steps, err = v.PlanSteps(gone, rows, func(revision int64) bool {
		_, joined := slices.BinarySearch(d.Joined, revision)
		return joined
	})
	return err
}

// step commits the next step.
func (s *steppedForget) step(ctx context.Context) error {
	e := s.engine
	err := s.prepare(ctx)
	if err != nil {
		return err
	}
	announce, end := e.forgetAnnouncer(s.steps.FirstUnaffectedRevision())
	defer end()
	f := forgetJob{engine: e}
	var generation catalog.ForgetGeneration
	var refusal error // kept apart from err, so that it does not fail the other writes in the same group commit
	_, err = e.Queue.Commit(ctx, commit.Write{Frees: true, Plan: func(p *commit.Plan) (err error) {
		announce()
		refusal = nil
		err = s.selectDeletableRows(p.Tx(), &f)
		if errors.Is(err, catalog.ErrOutdated) || errors.Is(err, errPinned) {
			refusal = err
			return nil
		}
		if err == nil {
			err = f.remove(p.Tx())
		}
		if err == nil {
			generation, err = p.Tx().ForgetGeneration()
		}
		return err
	}})
	if err != nil || refusal != nil {
		return errors.Join(err, refusal)
	}
	s.steps.Done(f.toDelete, generation)
	s.hasCommitted, s.freed = true, s.freed.plus(countFreed(f.toDelete))
	return nil
}

// prepare does the part of a step's work that needs no write transaction, so that others can write meanwhile.
func (s *steppedForget) prepare(ctx context.Context) error {
	e := s.engine
	if len(s.steps.NextPayloads()) > 0 {
		err := e.dropInheritedRowsInSteps(ctx)
		if err != nil {
			return err
		}
	}
	busy := false
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		busy, err = s.steps.CatchUp(v)
		return err
	})
	if err == nil && busy && s.hasCommitted {
		err = clock.Sleep(ctx, stepPause)
	}
	if err != nil {
		return err
	}
	if e.Pace.BeforeStep != nil {
		e.Pace.BeforeStep()
	}
	return e.UpdateNeeds(ctx)
}

// selectDeletableRows checks, within the step's transaction, which of the step's rows can still be deleted, and records them in
// f. It writes nothing.
func (s *steppedForget) selectDeletableRows(tx *catalog.Tx, f *forgetJob) error {
	v := &tx.View
	err := s.checkRevisions(v)
	if err != nil {
		return err
	}
	f.temporaryFlags = make(map[digest.Digest]bool)
	among := make(map[digest.Digest]bool)
	adopted := make(map[int64]bool) // temporary payloads that have since been published as permanent
	for _, p := range s.steps.NextPayloads() {
		among[p.Digest] = true
		if !s.released[p.Digest] {
			continue
		}
		temporary, err := v.IsTemporary(p.Digest)
		if err != nil {
			return err
		}
		f.temporaryFlags[p.Digest], adopted[p.ID] = false, !temporary
	}
	for d, goes := range s.released {
		if !goes && !s.hasCommitted {
			f.temporaryFlags[d] = false
		}
	}
	protected, err := s.engine.findProtected(v, among)
	if err != nil {
		return err
	}
	if s.deletesLooseChunks && protected.isCopying {
		return errPinned
	}
	f.toDelete, err = s.steps.Confirm(tx, func(row int64) bool { return adopted[row] || protected.has(row) })
	if err != nil {
		return err
	}
	f.toDelete.Exempt = slices.DeleteFunc(f.toDelete.Exempt, func(row int64) bool { return adopted[row] })
	return f.markProtectedTemporary(v, f.toDelete.Exempt, protected)
}

// checkRevisions returns nil if the rest of the decision is still valid: the policy is unchanged, and no tag or pin
// needs a revision that is yet to be deleted.
func (s *steppedForget) checkRevisions(v *catalog.View) error {
	policy, err := policyRevision(v)
	if err != nil {
		return err
	}
	if policy != s.decision.Policy {
		return catalog.ErrOutdated
	}
	pins, err := s.engine.collectPins(v, s.engine.options.Now(), new(detachedRemotes))
	if err != nil {
		return err
	}
	for _, pin := range pins {
		switch {
		case !s.steps.Drops(pin.First, pin.Last):
		case pin.Reason == reasonRead:
			return errPinned
		default:
			return catalog.ErrOutdated
		}
	}
	if len(s.decision.Also.Versions) == 0 {
		return nil
	}
	return tree.CheckDrop(v, s.decision.Also.Versions)
}
