package backups

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// Commit describes a readable commit of either replica, or what a forget has left of an import's commit.
type Commit struct {
	DB              *stardust.DB
	Revision        int64
	runStart        int64 // revision of the first commit of the same run
	visibleRevision int64 // the revision that shows this commit's result: its own, unless that is forgotten
	Time            time.Time
	RunInfo         tree.RunInfo
	matchExcluded   func(string, bool) ignore.Coverage // built by the first call of coverageOf
	// Destinations lists the paths that a backup wrote to. It is empty for other commits.
	Destinations []string
	// IsMinor is true if the commit is not worth restoring as a revision: it changes no node, ends a repair,
	// reinstates what is newer than a replayed backup, or is superseded by a later commit of its backup.
	IsMinor bool
	// IsRescued is true if a repair restored the commit. It may then be older than the commits before it.
	IsRescued bool

	// IsInTarget is true if the target has already received this commit of the source. TargetRevision is its
	// revision there, or zero if unknown.
	IsInTarget     bool
	TargetRevision int64
}

// CommandReplay is the command of the run by which a replay reinstates what is newer than a backup.
const CommandReplay = "replay"

// IsEdit reports whether the commit is an ordinary change of nodes, as opposed to a backup.
func (s *Commit) IsEdit() bool { return !s.IsMinor && len(s.Destinations) == 0 }

func (s *Commit) isPut() bool { return len(s.RunInfo.Destinations) == 0 }

// IsForgotten reports whether only a later revision shows the commit's result.
func (s *Commit) IsForgotten() bool { return s.visibleRevision != s.Revision }

// IsFullMirror reports whether the backup finished, and left nothing in its destination but what its sources had.
func (s *Commit) IsFullMirror() bool { return s.RunInfo.Finished && !s.RunInfo.Adds }

// coverageOf tells whether the backup could have changed a path. A backup that is no full mirror removes nothing, so
// there a doubt does not matter.
func (s *Commit) coverageOf(at string, isDirectory bool) ignore.Coverage {
	if s.matchExcluded == nil {
		s.matchExcluded = s.RunInfo.Excluded.Matcher()
	}
	coverage := s.matchExcluded(at, isDirectory)
	if coverage == ignore.Unknown && (isDirectory || s.isPut() || !s.IsFullMirror()) { // a directory stays with its files
		return ignore.Covered
	}
	return coverage
}

// Covers reports whether the backup is known to have looked for a file at a path.
func (s *Commit) Covers(at string) bool {
	return IsWithin(at, s.Destinations) && s.coverageOf(at, false) == ignore.Covered
}

// Supersedes reports whether this backup replaces earlier, a backup that was committed before it. It is true if
// earlier is nil.
func (s *Commit) Supersedes(earlier *Commit) bool {
	inOrder := !s.IsRescued && !s.RunInfo.Late && !s.IsForgotten()
	return earlier == nil || inOrder || s.Time.After(earlier.Time)
}

// commitOf describes transaction t of db. A commit that is not part of a run gets a run of its own, with an id
// that every replica derives identically.
func commitOf(db *stardust.DB, t *stardust.Commit) (*Commit, error) {
	s := &Commit{DB: db, Revision: t.ID, runStart: t.ID, visibleRevision: t.ID, Time: t.Time}
	var adds, edits, endsRepair bool
	for _, f := range t.Facts {
		value, set := f.Value.(*stardust.Document)
		switch {
		case f.Entity != 0:
			edits = true
		case !set:
		case f.Attribute == tree.AttributeRescuing:
			s.IsRescued = true
		case f.Attribute == tree.AttributeRescued:
			endsRepair = true
		case tree.IsRunAttribute(f.Attribute):
			if err := decode(value, &s.RunInfo); err != nil {
				return nil, err
			}
			adds = adds || s.RunInfo.Adds // true if true for any destination; each has its own annotation
		}
	}
	if s.RunInfo.ID == "" || endsRepair {
		sum := sha256.Sum256(fmt.Appendf(nil, "%d %d", t.ID, t.Time.UnixNano()))
		s.RunInfo = tree.RunInfo{ID: fmt.Sprintf("%.8x", sum), Finished: true, Stepwise: true, Commits: 1}
		s.IsMinor = endsRepair || !edits
		return s, nil
	}
	s.RunInfo.Adds, s.Destinations = adds, s.RunInfo.Destinations
	s.IsMinor = s.RunInfo.Command == CommandReplay
	if s.isPut() && s.RunInfo.Command == "put" && !t.Forgotten {
		s.Destinations = s.RunInfo.Files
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

// ListCommits returns the commits of db after a revision, without the forgotten and intermediate commits that are not
// backups. It calls onCommit, if not nil, with every commit.
func ListCommits(ctx context.Context, db *stardust.DB, after int64, onCommit func(*Commit)) (all []*Commit, _ error) {
	runs := make(map[string]*Commit)
	var unshown []*Commit
	for t, err := range db.Tree().Commits(after + 1) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		s, err := commitOf(db, &t)
		if err != nil {
			return nil, err
		}
		if onCommit != nil {
			onCommit(s)
		}
		// An intermediate commit of a repair, leading up to the next restored commit.
		isPart := s.IsRescued && !s.RunInfo.Finished
		passed := t.Forgotten || isPart
		if passed && len(s.Destinations) == 0 {
			continue
		}
		earlier := runs[s.RunInfo.ID]
		if earlier != nil {
			s.runStart, earlier.IsMinor = earlier.runStart, len(earlier.Destinations) > 0 && len(s.Destinations) > 0
		}
		all, runs[s.RunInfo.ID] = append(all, s), s
		if t.Forgotten {
			unshown = append(unshown, s)
		} else if !s.IsRescued {
			for _, forgotten := range unshown {
				forgotten.visibleRevision = s.Revision
			}
			unshown = nil
		}
	}
	return all, nil
}

// CommitAt returns the last commit at or before revision, or nil.
func CommitAt(states []*Commit, revision int64) *Commit {
	next, _ := slices.BinarySearchFunc(states, revision+1, func(s *Commit, revision int64) int { return cmp.Compare(s.Revision, revision) })
	if next == 0 {
		return nil
	}
	return states[next-1]
}
