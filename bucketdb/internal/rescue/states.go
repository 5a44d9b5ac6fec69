package rescue

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// state is a readable commit of either side, or what a forget has left of an import's.
type state struct {
	db       *stardust.DB
	revision int64
	first    int64 // the first commit of its run
	shown    int64 // the revision that shows what it left: its own, unless it is forgotten
	time     time.Time
	mark     tree.RunInfo
	// places are the destinations of a backup.
	places []string
	// minor says that it is not worth a revision: it changes no node, ends a repair, or is superseded within its backup.
	minor bool
	// detour says that a repair brought it back. It may then be older than the commits before it.
	detour bool

	// had says that the bucket has had this lost state, and copy is its revision there, if that is known.
	had  bool
	copy int64
}

func (s *state) isEdit() bool      { return !s.minor && len(s.places) == 0 }
func (s *state) isPut() bool       { return len(s.mark.Destinations) == 0 }
func (s *state) isForgotten() bool { return s.shown != s.revision }

// mirrors reports whether a backup has left nothing in its destination but what its sources had.
func (s *state) mirrors() bool { return s.mark.Finished && !s.mark.Adds }

// replaces reports whether a backup took the place of one that was committed earlier, or of nil.
func (s *state) replaces(earlier *state) bool {
	inOrder := !s.detour && !s.isForgotten()
	return earlier == nil || inOrder || s.time.After(earlier.time)
}

// hadRun says how far a run has come in the bucket.
type hadRun struct {
	ID      string `json:"id"`
	Commits int64  `json:"commits"`
}

// maxHad bounds the runs in noteRescued, which remembers them after their commits are forgotten.
const maxHad = 4096

// stateOf returns the state of a commit. One that stands alone gets a run of its own, whose id every replica derives alike.
func stateOf(db *stardust.DB, t *stardust.Transaction) (*state, error) {
	s := &state{db: db, revision: t.ID, first: t.ID, shown: t.ID, time: t.Time}
	var adds, edits, endsRepair bool
	for _, f := range t.Facts {
		value, set := f.Value.(*stardust.Document)
		switch {
		case f.Entity != 0:
			edits = true
		case !set:
		case f.Attribute == noteRescuing:
			s.detour = true
		case f.Attribute == noteRescued:
			endsRepair = true
		case tree.IsRunAttribute(f.Attribute):
			if err := decode(value, &s.mark); err != nil {
				return nil, err
			}
			adds = adds || s.mark.Adds // in any of its destinations, each of which has a note
		}
	}
	if s.mark.ID == "" || endsRepair {
		sum := sha256.Sum256(fmt.Appendf(nil, "%d %d", t.ID, t.Time.UnixNano()))
		s.mark = tree.RunInfo{ID: fmt.Sprintf("%.8x", sum), Finished: true, Stepwise: true, RunCounts: tree.RunCounts{Commits: 1}}
		s.minor = endsRepair || !edits
		return s, nil
	}
	s.mark.Adds, s.places = adds, s.mark.Destinations
	if s.isPut() && s.mark.Command == "put" && !t.Forgotten {
		s.places = s.mark.Files
	}
	return s, nil
}

func decode(value *stardust.Document, into any) error {
	text, err := value.JSON()
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// statesOf returns the states of a database, in order. It calls seen, if that is not nil, with every commit.
func statesOf(ctx context.Context, db *stardust.DB, seen func(*state)) (all []*state, _ error) {
	runs := make(map[string]*state)
	var unshown []*state
	for t, err := range db.Transactions(0) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		s, err := stateOf(db, &t)
		if err != nil {
			return nil, err
		}
		if seen != nil {
			seen(s)
		}
		isPart := s.detour && !s.mark.Finished // of a repair's work on the next state
		passed := t.Forgotten || isPart
		if passed && len(s.places) == 0 {
			continue
		}
		earlier := runs[s.mark.ID]
		if earlier != nil {
			s.first, earlier.minor = earlier.first, len(earlier.places) > 0 && len(s.places) > 0
		}
		all, runs[s.mark.ID] = append(all, s), s
		if t.Forgotten {
			unshown = append(unshown, s)
		} else if !s.detour {
			for _, forgotten := range unshown {
				forgotten.shown = s.revision
			}
			unshown = nil
		}
	}
	return all, nil
}

// stateAt returns the last state up to a revision, or nil.
func stateAt(states []*state, revision int64) *state {
	next, _ := slices.BinarySearchFunc(states, revision+1, func(s *state, revision int64) int { return cmp.Compare(s.revision, revision) })
	if next == 0 {
		return nil
	}
	return states[next-1]
}

// findStates lists the lost states. A forgotten import is worth a revision only if it is the newest of a destination.
func (r *rescuer) findStates(ctx context.Context) error {
	all, err := statesOf(ctx, r.lost, nil)
	newest := make(map[string]*state)
	for _, s := range all {
		if s.revision > r.common {
			r.states = append(r.states, s)
		}
		for _, at := range s.places {
			if !s.minor && s.replaces(newest[at]) {
				newest[at] = s
			}
		}
		s.minor = s.minor || s.isForgotten()
	}
	for _, s := range newest {
		s.minor = false
	}
	tags, errTags := r.lost.Tags()
	for _, tag := range tags {
		s := stateAt(r.states, tag.Revision)
		if s != nil && len(s.places) > 0 {
			s.minor = false
		}
	}
	return cmp.Or(err, errTags)
}

// findHad lists the bucket's states, and finds the lost ones that it has had from another replica or an earlier attempt.
func (r *rescuer) findHad(ctx context.Context) error {
	note, err := r.bucket.Replica().Annotation(ctx, noteRescued, r.latest.at)
	if err == nil && note.Value != nil {
		err = json.Unmarshal(note.Value, &r.had)
	}
	if err != nil {
		return err
	}
	for _, run := range r.had {
		r.reached[run.ID] = max(r.reached[run.ID], run.Commits)
	}
	copies := make(map[hadRun]int64)
	r.theirs, err = statesOf(ctx, r.bucket, func(s *state) {
		copies[hadRun{s.mark.ID, s.mark.Commits}] = s.revision
		r.reached[s.mark.ID] = max(r.reached[s.mark.ID], s.mark.Commits)
	})
	for _, s := range r.theirs {
		r.addBackup(s)
	}
	for _, s := range r.states {
		s.had, s.copy = r.hasHad(s, ""), copies[hadRun{s.mark.ID, s.mark.Commits}]
	}
	return err
}

func (r *rescuer) addBackup(s *state) {
	for _, at := range s.places {
		if !s.minor {
			r.backups[at] = append(r.backups[at], s)
		}
	}
}

// hasHad reports whether a state's run, with an ending, had come that far before this rescue.
func (r *rescuer) hasHad(s *state, ending string) bool {
	return r.reached[s.mark.ID+ending] >= max(s.mark.Commits, 1)
}

// remember is the counterpart of hasHad, for later rescues.
func (r *rescuer) remember(s *state, ending string) {
	r.had = append(r.had, hadRun{s.mark.ID + ending, s.mark.Commits})
}

// cameBack notes that a lost state is a revision of the bucket.
func (r *rescuer) cameBack(s *state, revision int64) {
	s.copy, r.brought[s.mark.ID] = revision, true
	r.report.States = int64(len(r.brought))
	r.remember(s, "")
	r.addBackup(s)
}

// stamp returns that of a state's commit. The mark loses the names that the bucket has purged, and
// what refers to revisions and forgets that it does not have.
func (r *rescuer) stamp(s *state, t *stardust.Transaction, mark tree.RunInfo) *commit.Stamp {
	mark.Owed, mark.Ended, mark.PutBefore = nil, nil, nil
	if slices.ContainsFunc(slices.Concat(mark.Files, mark.Destinations), r.ofBucket.Covers) {
		mark.Sources = nil
		mark.Files = slices.DeleteFunc(slices.Clone(mark.Files), r.ofBucket.Covers)
		mark.Destinations = slices.DeleteFunc(slices.Clone(mark.Destinations), r.ofBucket.Covers)
	}
	notes := r.notesOf(mark)
	for name, text := range map[string]string{tree.AttributeMessage: t.Message(), tree.AttributeAuthor: t.Author()} {
		if text != "" {
			notes[name], _ = json.Marshal(text) // never fails for a string
		}
	}
	return &commit.Stamp{Time: s.time, Annotations: notes}
}

// partStamp returns that of the commits which lead up to a state's.
func (r *rescuer) partStamp(s *state) *commit.Stamp {
	mark := tree.RunInfo{ID: s.mark.ID, Command: s.mark.Command, Host: s.mark.Host, Stepwise: s.mark.Stepwise}
	return &commit.Stamp{Time: s.time, Annotations: r.notesOf(mark)}
}

// notesOf returns the notes of a rescue's commit with a mark.
func (r *rescuer) notesOf(mark tree.RunInfo) map[string][]byte {
	notes := map[string][]byte{noteRescuing: strconv.AppendInt(nil, r.latest.at, 10)}
	for _, name := range mark.Attributes() {
		notes[name], _ = json.Marshal(mark) // never fails
	}
	return notes
}
