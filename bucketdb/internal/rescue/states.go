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

// commitInfo describes a readable commit of either replica, or what a forget has left of an import's commit.
type commitInfo struct {
	db              *stardust.DB
	revision        int64
	runStart        int64 // revision of the first commit of the same run
	visibleRevision int64 // the revision that shows this commit's result: its own, unless that is forgotten
	time            time.Time
	runInfo         tree.RunInfo
	// destinations lists the paths that a backup wrote to. It is empty for other commits.
	destinations []string
	// isMinor is true if the commit is not worth restoring as a revision: it changes no node, ends a repair, or is
	// superseded by a later commit of its backup.
	isMinor bool
	// isRescued is true if a repair restored the commit. It may then be older than the commits before it.
	isRescued bool

	// isInBucket is true if the bucket has already received this lost commit. bucketRevision is its revision there,
	// or zero if unknown.
	isInBucket     bool
	bucketRevision int64
}

// isEdit reports whether the commit is an ordinary change of nodes, as opposed to a backup.
func (s *commitInfo) isEdit() bool      { return !s.isMinor && len(s.destinations) == 0 }
func (s *commitInfo) isPut() bool       { return len(s.runInfo.Destinations) == 0 }
func (s *commitInfo) isForgotten() bool { return s.visibleRevision != s.revision }

// isFullMirror reports whether the backup finished, and left nothing in its destination but what its sources had.
func (s *commitInfo) isFullMirror() bool { return s.runInfo.Finished && !s.runInfo.Adds }

// supersedes reports whether this backup replaces earlier, a backup that was committed before it. It is true if
// earlier is nil.
func (s *commitInfo) supersedes(earlier *commitInfo) bool {
	inOrder := !s.isRescued && !s.isForgotten()
	return earlier == nil || inOrder || s.time.After(earlier.time)
}

// runProgress records how many commits of a run the bucket has received.
type runProgress struct {
	ID      string `json:"id"`
	Commits int64  `json:"commits"`
}

// maxRememberedRuns limits the runs in annotationRescued, which remembers restored runs after their commits are
// forgotten.
const maxRememberedRuns = 4096

// commitInfoOf describes transaction t of db. A commit that is not part of a run gets a run of its own, with an id
// that every replica derives identically.
func commitInfoOf(db *stardust.DB, t *stardust.Transaction) (*commitInfo, error) {
	s := &commitInfo{db: db, revision: t.ID, runStart: t.ID, visibleRevision: t.ID, time: t.Time}
	var adds, edits, endsRepair bool
	for _, f := range t.Facts {
		value, set := f.Value.(*stardust.Document)
		switch {
		case f.Entity != 0:
			edits = true
		case !set:
		case f.Attribute == annotationRescuing:
			s.isRescued = true
		case f.Attribute == annotationRescued:
			endsRepair = true
		case tree.IsRunAttribute(f.Attribute):
			if err := decode(value, &s.runInfo); err != nil {
				return nil, err
			}
			adds = adds || s.runInfo.Adds // true if true for any destination; each has its own annotation
		}
	}
	if s.runInfo.ID == "" || endsRepair {
		sum := sha256.Sum256(fmt.Appendf(nil, "%d %d", t.ID, t.Time.UnixNano()))
		s.runInfo = tree.RunInfo{ID: fmt.Sprintf("%.8x", sum), Finished: true, Stepwise: true, RunCounts: tree.RunCounts{Commits: 1}}
		s.isMinor = endsRepair || !edits
		return s, nil
	}
	s.runInfo.Adds, s.destinations = adds, s.runInfo.Destinations
	if s.isPut() && s.runInfo.Command == "put" && !t.Forgotten {
		s.destinations = s.runInfo.Files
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

// listCommits returns the commits of db in order, without the forgotten and intermediate commits that are not
// backups. It calls onCommit, if not nil, with every commit.
func listCommits(ctx context.Context, db *stardust.DB, onCommit func(*commitInfo)) (all []*commitInfo, _ error) {
	runs := make(map[string]*commitInfo)
	var unshown []*commitInfo
	for t, err := range db.Transactions(0) {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		s, err := commitInfoOf(db, &t)
		if err != nil {
			return nil, err
		}
		if onCommit != nil {
			onCommit(s)
		}
		// An intermediate commit of a repair, leading up to the next restored commit.
		isPart := s.isRescued && !s.runInfo.Finished
		passed := t.Forgotten || isPart
		if passed && len(s.destinations) == 0 {
			continue
		}
		earlier := runs[s.runInfo.ID]
		if earlier != nil {
			s.runStart, earlier.isMinor = earlier.runStart, len(earlier.destinations) > 0 && len(s.destinations) > 0
		}
		all, runs[s.runInfo.ID] = append(all, s), s
		if t.Forgotten {
			unshown = append(unshown, s)
		} else if !s.isRescued {
			for _, forgotten := range unshown {
				forgotten.visibleRevision = s.revision
			}
			unshown = nil
		}
	}
	return all, nil
}

// commitAt returns the last commit at or before revision, or nil.
func commitAt(states []*commitInfo, revision int64) *commitInfo {
	next, _ := slices.BinarySearchFunc(states, revision+1, func(s *commitInfo, revision int64) int { return cmp.Compare(s.revision, revision) })
	if next == 0 {
		return nil
	}
	return states[next-1]
}

// findLostCommits fills r.lostCommits. A forgotten import is worth restoring only if it is the newest of a
// destination, or is tagged.
func (r *rescuer) findLostCommits(ctx context.Context) error {
	all, err := listCommits(ctx, r.lostDB, nil)
	newest := make(map[string]*commitInfo)
	for _, s := range all {
		if s.revision > r.commonRevision {
			r.lostCommits = append(r.lostCommits, s)
		}
		for _, at := range s.destinations {
			if !s.isMinor && s.supersedes(newest[at]) {
				newest[at] = s
			}
		}
		s.isMinor = s.isMinor || s.isForgotten()
	}
	for _, s := range newest {
		s.isMinor = false
	}
	tags, errTags := r.lostDB.Tags()
	for _, tag := range tags {
		s := commitAt(r.lostCommits, tag.Revision)
		if s != nil && len(s.destinations) > 0 {
			s.isMinor = false
		}
	}
	return cmp.Or(err, errTags)
}

// findAlreadyRestored lists the bucket's commits, and flags the lost commits that the bucket has already received
// from another replica or an earlier attempt.
func (r *rescuer) findAlreadyRestored(ctx context.Context) error {
	annotation, err := r.bucketDB.Replica().Annotation(ctx, annotationRescued, r.latestRoot.revision)
	if err == nil && annotation.Value != nil {
		err = json.Unmarshal(annotation.Value, &r.rescuedRuns)
	}
	if err != nil {
		return err
	}
	for _, run := range r.rescuedRuns {
		r.commitsInBucket[run.ID] = max(r.commitsInBucket[run.ID], run.Commits)
	}
	copies := make(map[runProgress]int64)
	r.bucketCommits, err = listCommits(ctx, r.bucketDB, func(s *commitInfo) {
		copies[runProgress{s.runInfo.ID, s.runInfo.Commits}] = s.revision
		r.commitsInBucket[s.runInfo.ID] = max(r.commitsInBucket[s.runInfo.ID], s.runInfo.Commits)
	})
	for _, s := range r.bucketCommits {
		r.addBackup(s)
	}
	for _, s := range r.lostCommits {
		s.isInBucket, s.bucketRevision = r.bucketHasRun(s, ""), copies[runProgress{s.runInfo.ID, s.runInfo.Commits}]
	}
	return err
}

func (r *rescuer) addBackup(s *commitInfo) {
	for _, at := range s.destinations {
		if !s.isMinor {
			r.backups[at] = append(r.backups[at], s)
		}
	}
}

// bucketHasRun reports whether, before this rescue, the bucket had received the run of s up to commit s. suffix is
// appended to the run's id.
func (r *rescuer) bucketHasRun(s *commitInfo, suffix string) bool {
	return r.commitsInBucket[s.runInfo.ID+suffix] >= max(s.runInfo.Commits, 1)
}

// recordProgress records that the bucket has the run of s up to commit s, so that bucketHasRun reports it in later
// rescues. suffix is appended to the run's id.
func (r *rescuer) recordProgress(s *commitInfo, suffix string) {
	r.rescuedRuns = append(r.rescuedRuns, runProgress{s.runInfo.ID + suffix, s.runInfo.Commits})
}

// recordRestored records that the lost commit s is now the given revision of the bucket.
func (r *rescuer) recordRestored(s *commitInfo, revision int64) {
	s.bucketRevision, r.restoredRuns[s.runInfo.ID] = revision, true
	r.report.RestoredRuns = int64(len(r.restoredRuns))
	r.recordProgress(s, "")
	r.addBackup(s)
}

// stamp returns the time and annotations for the commit that restores s. It strips from runInfo the paths that the
// bucket has purged, and references to revisions and forgets that the bucket does not have.
func (r *rescuer) stamp(s *commitInfo, t *stardust.Transaction, runInfo tree.RunInfo) *commit.ReplayMetadata {
	runInfo.Owed, runInfo.Ended, runInfo.PutBefore = nil, nil, nil
	if slices.ContainsFunc(slices.Concat(runInfo.Files, runInfo.Destinations), r.bucketPurges.Covers) {
		runInfo.Sources = nil
		runInfo.Files = slices.DeleteFunc(slices.Clone(runInfo.Files), r.bucketPurges.Covers)
		runInfo.Destinations = slices.DeleteFunc(slices.Clone(runInfo.Destinations), r.bucketPurges.Covers)
	}
	annotations := r.annotationsOf(runInfo)
	for name, text := range map[string]string{tree.AttributeMessage: t.Message(), tree.AttributeAuthor: t.Author()} {
		if text != "" {
			annotations[name], _ = json.Marshal(text) // never fails for a string
		}
	}
	return &commit.ReplayMetadata{Time: s.time, Annotations: annotations}
}

// intermediateStamp returns the time and annotations for the commits that lead up to the one that restores s.
func (r *rescuer) intermediateStamp(s *commitInfo) *commit.ReplayMetadata {
	runInfo := tree.RunInfo{ID: s.runInfo.ID, Command: s.runInfo.Command, Host: s.runInfo.Host, Stepwise: s.runInfo.Stepwise}
	return &commit.ReplayMetadata{Time: s.time, Annotations: r.annotationsOf(runInfo)}
}

// annotationsOf returns the root attributes that a rescue's commit stores for runInfo.
func (r *rescuer) annotationsOf(runInfo tree.RunInfo) map[string][]byte {
	annotations := map[string][]byte{annotationRescuing: strconv.AppendInt(nil, r.latestRoot.revision, 10)}
	for _, name := range runInfo.Attributes() {
		annotations[name], _ = json.Marshal(runInfo) // a RunInfo cannot fail to marshal
	}
	return annotations
}
