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

// A forget must not stop a service, however long its history is. Package catalog divides it into
// short commits, and keeps the content that is used meanwhile. This file keeps the revisions.
//
// Invariants:
//
//   - A forget takes what the rules did not keep at one moment. Revisions after that moment stay.
//   - No step takes a revision that is tagged or pinned when the step is committed.
//   - No step is made under another policy than that of the decision.
//
// Steps:
//
//  1. The caller's process decides on a snapshot, by its own clock and time zone.
//  2. The file's holder finds the rows on another snapshot, and commits them step by step.
//  3. If a reader pins a revision that is to go, the next step waits for that to end: a second, or 30 if it is patient.
//  4. If it does not, or there is a new tag, policy or forget, the caller decides again.
//  5. After the third decision, a pass leaves the rest to the next. Any other forget plans within its commit.

const (
	stepRows  = 400                  // about twenty puts' time
	stepRest  = 5 * time.Millisecond // between two steps, if others are writing
	pinPolls  = 100                  // of forgetPoll each
	decisions = 3
)

// Pace says how a forget is divided.
type Pace struct {
	// StepRows is about how many rows one commit removes.
	StepRows int
	// BeforeStep, if not nil, is called before each try of a step, outside of any transaction.
	BeforeStep func()
}

// decision is what a forget takes from the history that a snapshot showed.
type decision struct {
	Keep []int64
	// Joined has the revisions that show the same tree as the one before. Without that one, they would count as runs.
	Joined  []int64
	Also    catalog.Also
	Unnamed bool
	Patient bool // see ForgetOptions
	Mark    catalog.ForgetGeneration
	Policy  int64 // the revision that stored it, or zero
	// Rules and Skim say what was read for it.
	Rules retain.Rules
	Skim  catalog.Skim

	cuts bool // as in forgetting; it is not sent
}

// carriedOut says how far a decision was carried out.
type carriedOut struct {
	Freed    Freed
	Outdated bool // steps are left
}

// runInSteps returns catalog.ErrOutdated if it leaves the rest of a pass to the next.
func (f *forgetting) runInSteps(ctx context.Context) error {
	e := f.engine
	_ = e.BeforeDecision(ctx) // the commit reports a failure
	var earlier ForgetReport
	made := 0
	for ; made < decisions; made++ {
		d, err := f.newDecision(ctx)
		if err != nil {
			f.report = earlier
			return err
		}
		result, err := e.carryOut(ctx, d)
		if errors.Is(err, errOldHolder) {
			break
		}
		f.report.Freed = result.Freed
		f.report.include(&earlier)
		switch {
		case err != nil:
			return err
		case !result.Outdated:
			return e.Catalog.Read(context.WithoutCancel(ctx), catalog.Live, f.countLeft)
		}
		earlier = f.report
	}
	if f.options.unattended && made == decisions {
		return catalog.ErrOutdated
	}
	err := f.runAtOnce(ctx)
	if err != nil {
		f.report = earlier
		return err
	}
	f.report.include(&earlier)
	return nil
}

func (f *forgetting) newDecision(ctx context.Context) (d *decision, err error) {
	f.engine.awaitCopies(ctx, &f.options)
	err = f.engine.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		err = f.decide(v)
		if err != nil {
			return err
		}
		d = &decision{Keep: f.keep, Also: f.also, Unnamed: f.unnamed, Patient: f.options.Patient, Rules: f.report.Rules, Skim: f.report.skim, cuts: f.cuts}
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

func policyRevision(v *catalog.View) (int64, error) {
	note, err := v.Annotation(tree.AttributePolicy)
	return note.Revision, err
}

func (f *forgetting) countLeft(v *catalog.View) error {
	if f.options.unattended {
		return nil
	}
	totals, err := v.Totals()
	f.report.LeftChunks, f.report.LeftBytes = totals.Chunks, totals.Stored
	return err
}

// include adds to a report what went after an earlier decision of the same forget.
func (r *ForgetReport) include(earlier *ForgetReport) {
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

// carryOut has the file's holder commit a decision step by step.
func (e *Engine) carryOut(ctx context.Context, d *decision) (carriedOut, error) {
	if e.guest != nil {
		return e.guest.carryOut(ctx, d)
	}
	s := stepper{engine: e, decision: d}
	err := s.run(ctx)
	if errors.Is(err, catalog.ErrOutdated) || errors.Is(err, errPinned) {
		return carriedOut{s.freed, true}, nil
	}
	if err != nil && s.begun {
		err = fmt.Errorf("a part is forgotten, and the next forget takes the rest: %w", err)
	}
	return carriedOut{Freed: s.freed}, err
}

// errPinned says that a reader is using what a step is to remove.
var errPinned = errors.New("a reader uses what is to be forgotten")

// stepper is the holder's side of a decision.
type stepper struct {
	engine   *Engine
	decision *decision
	steps    *catalog.Steps
	loose    bool // chunks of no payload go
	// released has the temporary payloads that no scratch held when the steps were planned, and whether each is to go.
	released map[digest.Digest]bool
	begun    bool
	freed    Freed
}

func (s *stepper) run(ctx context.Context) error {
	e := s.engine
	err := e.Catalog.Read(ctx, catalog.Live, s.plan)
	if err != nil {
		return err
	}
	patience := pinPolls
	if s.decision.Patient {
		patience = forgetPolls
	}
	for polls := 0; s.steps.Left() > 0; {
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

// plan finds the rows. It spares no payload, since each step asks what is in use by then.
func (s *stepper) plan(v *catalog.View) error {
	e, d := s.engine, s.decision
	mark, err := v.ForgetGeneration()
	if err != nil {
		return err
	}
	if mark != d.Mark {
		return catalog.ErrOutdated
	}
	_, copying, err := e.lastPinnedPayload()
	if err != nil {
		return err
	}
	s.loose = d.Unnamed && !copying
	f := forgetting{engine: e}
	release, err := f.release(v)
	if err != nil {
		return err
	}
	gone, err := v.Forgetting(d.Keep, catalog.Exceptions{Unnamed: d.Unnamed, Loose: s.loose, Release: release}, d.Also)
	if err != nil {
		return err
	}
	s.released = f.temporary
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
	// In a bucket, one batch can be undone as one. In a partial file, each commit writes all places anew.
	if e.Queue.HasUpstream() || partial {
		rows = math.MaxInt
	}
	s.steps, err = v.Plan(gone, rows, func(revision int64) bool {
		_, joined := slices.BinarySearch(d.Joined, revision)
		return joined
	})
	return err
}

// step commits the next step.
func (s *stepper) step(ctx context.Context) error {
	e := s.engine
	err := s.prepare(ctx)
	if err != nil {
		return err
	}
	announce, end := e.forgetAnnouncer(s.steps.KeepsFrom())
	defer end()
	f := forgetting{engine: e}
	var mark catalog.ForgetGeneration
	var refusal error // which costs the other writes of its group nothing
	_, err = e.Queue.Commit(ctx, commit.Write{Frees: true, Plan: func(p *commit.Plan) (err error) {
		announce()
		refusal = nil
		err = s.confirm(p.Tx(), &f)
		if errors.Is(err, catalog.ErrOutdated) || errors.Is(err, errPinned) {
			refusal = err
			return nil
		}
		if err == nil {
			err = f.remove(p.Tx())
		}
		if err == nil {
			mark, err = p.Tx().ForgetGeneration()
		}
		return err
	}})
	if err != nil || refusal != nil {
		return errors.Join(err, refusal)
	}
	s.steps.Done(f.gone, mark)
	s.begun, s.freed = true, s.freed.plus(freedBy(f.gone))
	return nil
}

// prepare does what a step can do while others write.
func (s *stepper) prepare(ctx context.Context) error {
	e := s.engine
	if len(s.steps.Next()) > 0 {
		err := e.dropInheritedAhead(ctx)
		if err != nil {
			return err
		}
	}
	busy := false
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		busy, err = s.steps.CatchUp(v)
		return err
	})
	if err == nil && busy && s.begun {
		err = clock.Sleep(ctx, stepRest)
	}
	if err != nil {
		return err
	}
	if e.Pace.BeforeStep != nil {
		e.Pace.BeforeStep()
	}
	return e.UpdateNeeds(ctx)
}

// confirm sets what f is to remove in a transaction. It writes nothing.
func (s *stepper) confirm(tx *catalog.Tx, f *forgetting) error {
	v := &tx.View
	err := s.checkRevisions(v)
	if err != nil {
		return err
	}
	f.temporary = make(map[digest.Digest]bool)
	among := make(map[digest.Digest]bool)
	adopted := make(map[int64]bool) // temporary payloads that somebody has published for good since
	for _, p := range s.steps.Next() {
		among[p.Digest] = true
		if !s.released[p.Digest] {
			continue
		}
		temporary, err := v.IsTemporary(p.Digest)
		if err != nil {
			return err
		}
		f.temporary[p.Digest], adopted[p.ID] = false, !temporary
	}
	for d, goes := range s.released {
		if !goes && !s.begun {
			f.temporary[d] = false
		}
	}
	spared, err := s.engine.findSpared(v, among)
	if err != nil {
		return err
	}
	if s.loose && spared.copying {
		return errPinned
	}
	f.gone, err = s.steps.Confirm(tx, func(row int64) bool { return adopted[row] || spared.has(row) })
	if err != nil {
		return err
	}
	f.gone.Exempt = slices.DeleteFunc(f.gone.Exempt, func(row int64) bool { return adopted[row] })
	return f.markSpared(v, f.gone.Exempt, spared)
}

// checkRevisions returns nil if all that is left of the decision still holds.
func (s *stepper) checkRevisions(v *catalog.View) error {
	policy, err := policyRevision(v)
	if err != nil {
		return err
	}
	if policy != s.decision.Policy {
		return catalog.ErrOutdated
	}
	pins, err := s.engine.pins(v, s.engine.options.Now(), new(detaching))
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
