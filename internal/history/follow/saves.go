package follow

import (
	"errors"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/history/saves"
	"github.com/stardustdb/stardust/internal/nodes"
)

// Stay is the versions of one node from its arrival at a path until it left. It is not empty.
type Stay []nodes.PathVersion

// SplitIntoStays divides the versions of a path among the nodes that came and went.
func SplitIntoStays(versions []nodes.PathVersion) []Stay {
	var all []Stay
	start := 0
	for i, v := range versions {
		next := i + 1
		if next == len(versions) || versions[next].Record.Entity != v.Record.Entity || versions[next].Since != v.Until {
			all = append(all, versions[start:next])
			start = next
		}
	}
	return all
}

// SaveCheck decides whether one node replaced another because an editor saved the file. It keeps its first error.
type SaveCheck struct {
	reads.Keeper
	db   *stardust.DB
	tree stardust.Tree
}

// NewSaveCheck returns a SaveCheck for the nodes whose versions a tree has.
func NewSaveCheck(db *stardust.DB, tree stardust.Tree) SaveCheck {
	return SaveCheck{db: db, tree: tree}
}

// CommitTime returns when a revision was committed; zero if the log has forgotten that.
func (c *SaveCheck) CommitTime(revision int64) time.Time {
	at, err := reads.CommitTime(c.db, revision)
	c.Fail(err)
	return at
}

func (c *SaveCheck) versions(of nodes.PathVersion) []stardust.Version {
	own, err := nodes.History(c.tree, of.Record.Entity)
	c.Fail(err)
	return own
}

// areCloseInTime reports whether two revisions are close enough in time to be steps of one save by
// an editor.
func (c *SaveCheck) areCloseInTime(a, b int64) bool {
	at := c.CommitTime(a)
	return !at.IsZero() && c.CommitTime(b).Sub(at).Abs() < saves.MaxPause
}

// WasRenamedInDirectory reports whether a node left its path for another name in the same directory.
func (c *SaveCheck) WasRenamedInDirectory(left nodes.PathVersion) bool {
	return slices.ContainsFunc(c.versions(left), func(v stardust.Version) bool {
		return v.Revision == left.Until && v.Parent == left.Record.Parent
	})
}

// IsSave reports whether a node that came to a path is a save of the one that left it. The new node must have been made
// after a revision.
func (c *SaveCheck) IsSave(left, came nodes.PathVersion, after int64) bool {
	// Entities and revisions come from one sequence.
	isYounger := came.Record.Entity > max(after, left.Record.Entity)
	if !isYounger || isDirectory(came) || came.Record.Parent != left.Record.Parent || !c.isJustWritten(came) {
		return false
	}
	if left.Removed {
		return left.Until == came.Since
	}
	own := c.versions(left)
	if len(own) == 0 || !c.areCloseInTime(left.Until, came.Since) {
		return false
	}
	end := own[len(own)-1]
	isDiscarded := end.Removed && end.Until >= came.Since && c.areCloseInTime(left.Until, end.Until)
	return isDiscarded || saves.IsBackupName(end.Name, left.Record.Name)
}

// isJustWritten reports whether a node looks like an editor's temporary file: it got its only content
// shortly before it came to a path.
func (c *SaveCheck) isJustWritten(came nodes.PathVersion) bool {
	_, err := c.db.AsOf(came.Since - 1)
	if errors.Is(err, stardust.StatusNotFound) { // the node's earlier path is forgotten
		return false
	}
	c.Fail(err)
	earlier := slices.DeleteFunc(c.versions(came), func(v stardust.Version) bool { return v.Revision >= came.Since })
	isRecent := func(revision int64) bool { return c.areCloseInTime(revision, came.Since) }
	return saves.IsJustWritten(earlier, came.Record.Digest, isRecent) && c.Err == nil
}

// IsSameFile reports whether the node that came to a path continues the file that had left it: it is the same node, a
// save, or that file as it was restored by the revision until.
func (c *SaveCheck) IsSameFile(left, came nodes.PathVersion, until int64) bool {
	if isDirectory(left) || isDirectory(came) {
		return false
	}
	isRestored := came.Since <= until && left.Record.Size > 0 && left.Record.Digest == came.Record.Digest
	return left.Record.Entity == came.Record.Entity || isRestored || c.IsSave(left, came, 0)
}

func isDirectory(v nodes.PathVersion) bool { return v.Record.Kind == stardust.KindDirectory }
