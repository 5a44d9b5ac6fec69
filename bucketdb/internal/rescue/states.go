package rescue

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/tree"
)

// state is a lost revision that is worth bringing back: the last of a run, one that stands alone
// and changes the tree, or one with a tag.
type state struct {
	revision int64
	time     time.Time
	mark     tree.RunMark
	// detour says that an earlier rescue brought it back. It was then never meant to be the latest.
	detour bool

	// present says that the bucket has had it, and settled that it had before this rescue.
	present, settled bool
	// copy is the bucket's revision for it, or zero if that is not known.
	copy int64
}

// hadRun says how far a run has come in the bucket.
type hadRun struct {
	ID      string `json:"id"`
	Commits int64  `json:"commits"`
}

// maxHad bounds the runs in noteRescued, which remembers them after their commits are forgotten.
const maxHad = 4096

// markOf returns the mark of a commit's run. One that stands alone gets a run of its own, whose id every
// replica derives alike. It reports false for a commit that is no state, such as that of a tag.
func markOf(t *stardust.Transaction) (mark tree.RunMark, isState bool, _ error) {
	adds := false // in any of its destinations, each of which has a note
	for _, f := range t.Facts {
		value, set := f.Value.(*stardust.Document)
		if !set || f.Entity != 0 || !tree.IsRunAttribute(f.Attribute) {
			continue
		}
		err := decode(value, &mark)
		if err != nil {
			return mark, true, err
		}
		adds = adds || mark.Adds
	}
	if mark.ID != "" {
		mark.Adds = adds
		return mark, true, nil
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d", t.ID, t.Time.UnixNano()))
	mark = tree.RunMark{ID: fmt.Sprintf("%.8x", sum), Finished: true, Stepwise: true, RunCounts: tree.RunCounts{Commits: 1}}
	// The last commit of a rescue makes the tree the latest, even if it changes nothing.
	return mark, slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool { return f.Entity != 0 || f.Attribute == noteRescued }), nil
}

func decode(value *stardust.Document, into any) error {
	text, err := value.JSON()
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// statesOf returns the commits after a revision that have a run or change the tree.
func statesOf(ctx context.Context, db *stardust.DB, after int64, withForgotten bool) (all []state, _ error) {
	for t, err := range db.Transactions(after + 1) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		mark, isState, err := markOf(&t)
		if err != nil {
			return nil, err
		}
		if isState && (withForgotten || !t.Forgotten) {
			detour := slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool {
				_, set := f.Value.(*stardust.Document)
				return set && f.Entity == 0 && f.Attribute == noteRescuing
			})
			all = append(all, state{revision: t.ID, time: t.Time, mark: mark, detour: detour})
		}
	}
	return all, nil
}

// stateAt returns the index of the last state up to a revision, or -1.
func stateAt(states []state, revision int64) int {
	next, _ := slices.BinarySearchFunc(states, revision+1, func(s state, revision int64) int { return cmp.Compare(s.revision, revision) })
	return next - 1
}

func (r *rescuer) findStates(ctx context.Context) error {
	all, errStates := statesOf(ctx, r.lost, r.common, false)
	tags, errTags := r.lost.Tags()
	tagged := make(map[int]bool)
	for _, tag := range tags {
		tagged[stateAt(all, tag.Revision)] = true
	}
	last := make(map[string]int)
	for i := range all {
		last[all[i].mark.ID] = i
	}
	for i := range all {
		if tagged[i] || last[all[i].mark.ID] == i {
			r.states = append(r.states, all[i])
		}
		for _, at := range all[i].mark.Destinations {
			r.lostDestinations[at] = true
		}
	}
	return cmp.Or(errStates, errTags)
}

// findHad finds the states that the bucket has, or has had, from another replica or an earlier attempt.
func (r *rescuer) findHad(ctx context.Context) error {
	note, err := r.bucket.Replica().Note(ctx, noteRescued, r.latest)
	if err == nil && note.Value != nil {
		err = json.Unmarshal(note.Value, &r.had)
	}
	if err != nil {
		return err
	}
	remembered := make(map[string]int64)
	for _, run := range r.had {
		remembered[run.ID] = max(remembered[run.ID], run.Commits)
	}
	theirs, err := statesOf(ctx, r.bucket, r.common, true)
	byRun := make(map[string][]state)
	for _, s := range theirs {
		byRun[s.mark.ID] = append(byRun[s.mark.ID], s)
	}
	for i := range r.states {
		s := &r.states[i]
		commits, known := remembered[s.mark.ID]
		s.settled = known && commits >= s.mark.Commits
		for _, other := range byRun[s.mark.ID] {
			if other.mark.Commits == s.mark.Commits {
				s.copy = other.revision
			}
			s.settled = s.settled || other.mark.Commits >= s.mark.Commits
		}
		s.present = s.settled
	}
	return err
}

// hadNote returns the next value of noteRescued.
func (r *rescuer) hadNote() ([]byte, error) {
	had := r.had
	for _, s := range r.states {
		if s.present && !s.settled {
			had = append(had, hadRun{s.mark.ID, s.mark.Commits})
		}
	}
	return json.Marshal(had[max(0, len(had)-maxHad):])
}

// stampsOf returns the stamp of a state's commit, and that of the commits before it if one is not enough.
func (r *rescuer) stampsOf(s *state) (last, part *commit.Stamp, _ error) {
	last = &commit.Stamp{Time: s.time, Notes: make(map[string][]byte)}
	part = &commit.Stamp{Time: s.time, Notes: make(map[string][]byte)}
	for t, err := range r.lost.Transactions(s.revision) {
		if err != nil {
			return nil, nil, err
		}
		for name, text := range map[string]string{tree.AttributeMessage: t.Message(), tree.AttributeAuthor: t.Author()} {
			if text != "" {
				last.Notes[name], _ = json.Marshal(text) // never fails for a string
			}
		}
		break
	}
	mark := r.withoutPurged(s.mark)
	if !mark.Finished {
		mark.Destinations = nil // returnToLatest decides whether they still lack its files
	}
	unfinished := tree.RunMark{ID: mark.ID, Command: mark.Command, Host: mark.Host}
	return last, part, cmp.Or(noteMark(last, mark), noteMark(part, unfinished))
}

// withoutPurged returns a lost mark without the names that the bucket has purged, and without
// what refers to revisions and forgets that it does not have.
func (r *rescuer) withoutPurged(mark tree.RunMark) tree.RunMark {
	mark.Owed = nil
	mark.Ended = nil
	mark.PutBefore = nil
	if slices.ContainsFunc(slices.Concat(mark.Files, mark.Destinations), r.ofBucket.hasPath) {
		mark.Sources = nil
		mark.Files = slices.DeleteFunc(slices.Clone(mark.Files), r.ofBucket.hasPath)
		mark.Destinations = slices.DeleteFunc(slices.Clone(mark.Destinations), r.ofBucket.hasPath)
	}
	return mark
}

func noteMark(stamp *commit.Stamp, mark tree.RunMark) error {
	text, err := json.Marshal(mark)
	for _, name := range mark.Attributes() {
		stamp.Notes[name] = text
	}
	return err
}
