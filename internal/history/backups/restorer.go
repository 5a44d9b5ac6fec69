// Package backups brings a backup from one replica, the source, to another, the target. A replay and a repair both
// use it.
//
// A backup is a run that imports into a directory, or puts a file. A backup is a complete state and not a list of
// edits: merging two backups would give a tree that matches neither.
//
// The invariants are:
//
//   - The revision of a restored backup has in its destinations exactly what the source had, except for what the
//     target has purged.
//   - In the latest tree, each destination has its newest complete backup, plus what other commits have changed
//     there.
//   - A backup decides only what its import could have changed. Lasting attributes (attributes.go) and excluded paths
//     get the changes of both replicas.
//
// So a backup replaces its destinations, and one more commit reinstates what was newer there (restore.go).
package backups

import (
	"context"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// Restorer restores backups of Source in Target. Only one goroutine may use it, and nothing else may write to either
// replica. Its methods return the errors of reads and commits.
type Restorer struct {
	Source, Target *stardust.DB
	Common         int64 // the last revision that both replicas have
	// Latest is the target's root directory before any commit was brought. Base is the root at the common revision
	// or, if that is forgotten, at an earlier one.
	Latest, Base Node
	// TargetCommits lists all of the target's own commits.
	TargetCommits []*Commit
	// TargetPurges is what the target has purged of the source, and SourcePurges the reverse.
	TargetPurges, SourcePurges Purges
	// OnConflict is called once with each path at which the latest tree lacks a change of a restored backup.
	OnConflict func(at string)
	// OnMaybeExcluded is called instead for a file that stays because the newest backup does not record its exclusions.
	OnMaybeExcluded func(at string)
	// Counterparts maps entities of the source to those of the target, where they differ and are known. It may be nil.
	Counterparts map[int64]int64

	// Edited has paths that the caller brings as edits. A restore leaves them alone, with all beneath them. It may be nil.
	Edited map[string]bool

	// Backups lists the target's own backups and the restored ones, by destination path.
	Backups map[string][]*Commit
	// Older has, for each destination that both have backed up, the last backup that is not the latest state.
	Older map[string]OlderBackup
	// Uncertain lists the destinations that an import into an ancestor directory was assumed to have excluded.
	Uncertain []string

	conflictPaths map[string]bool
}

// OlderBackup is a revision of the target that shows a backup of either replica.
type OlderBackup struct {
	Revision   int64
	IsOfSource bool
}

// Purges holds the paths that one replica has purged since the common revision, and the nodes of the other replica
// that those purges would remove.
type Purges struct {
	*tree.PurgedPaths
	*tree.Purge
}

// Removed reports whether the purges would remove record r. r may be nil.
func (p Purges) Removed(r *stardust.Record) bool { return r != nil && p.Takes(r.Entity, r.Revision) }

// NewRestorer returns a Restorer that knows of no purge and no backup. The caller sets the roots, the commits
// and OnMaybeExcluded.
func NewRestorer(source, target *stardust.DB, common int64, onConflict func(at string)) *Restorer {
	none := Purges{new(tree.PurgedPaths), new(tree.Purge)}
	return &Restorer{
		Source: source, Target: target, Common: common, TargetPurges: none, SourcePurges: none, OnConflict: onConflict,
		Backups: make(map[string][]*Commit), Older: make(map[string]OlderBackup), conflictPaths: make(map[string]bool),
	}
}

// AddBackup notes that the target has the commit s, if that is a backup.
func (r *Restorer) AddBackup(s *Commit) {
	for _, at := range s.Destinations {
		if !s.IsMinor {
			r.Backups[at] = append(r.Backups[at], s)
		}
	}
}

// IsEdited reports whether an absolute path is at or beneath one of Edited.
func (r *Restorer) IsEdited(at string) bool {
	for len(r.Edited) > 0 && len(at) > 1 && !r.Edited[at] {
		at = path.Dir(at)
	}
	return r.Edited[at]
}

// HasRival reports whether the target has made a backup of its own, since the common revision, that overlaps s.
func (r *Restorer) HasRival(s *Commit) bool {
	return r.hasOverlappingBackup(s, func(other *Commit) bool { return other.DB == r.Target && other.Revision > r.Common && !other.isPut() })
}

func (r *Restorer) hasOverlappingBackup(s *Commit, counts func(*Commit) bool) bool {
	for at, others := range r.Backups {
		overlaps := slices.ContainsFunc(s.Destinations, func(own string) bool { return treepath.Within(at, own) || treepath.Within(own, at) })
		if overlaps && slices.ContainsFunc(others, counts) {
			return true
		}
	}
	return false
}

// IsContested reports whether the edits that led the source from the root before to its backup s would fail to
// give that backup in the target, or would replace a newer one.
func (r *Restorer) IsContested(ctx context.Context, s *Commit, before Node) (bool, error) {
	if r.hasOverlappingBackup(s, func(other *Commit) bool { return r.isNewer(other, s) }) {
		return true, nil
	}
	e, _, err := r.plan(ctx, s.Destinations, subtreeGoal(before))
	return err == nil && len(e.edits) > 0, err
}

// CopyContent gives the target the content that it needs for the backup s. It returns CodeForgotten if some is missing.
func (r *Restorer) CopyContent(ctx context.Context, s *Commit) error {
	_, after, err := r.rootsBeforeAndAfter(ctx, s)
	if err != nil {
		return err
	}
	e, _, err := r.plan(ctx, s.Destinations, subtreeGoal(after))
	if err != nil {
		return err
	}
	return e.copyContent(ctx)
}

// IsWithin reports whether path at is one of tops, or lies beneath one.
func IsWithin(at string, tops []string) bool {
	return slices.ContainsFunc(tops, func(top string) bool { return treepath.Within(at, top) })
}
