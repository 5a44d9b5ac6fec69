package backups

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/ignore"
)

// pathChange is what a restored backup has changed at one path within its destinations. It keeps the first error of its reads.
type pathChange struct {
	*backupRestore
	rank *precedence
	at   string
	// old and now are the target's nodes before and after the backup was restored, and latest the one before any commit
	// was brought.
	old, now, latest Node
	err              error
}

// isKept reports whether the latest tree should keep the restored backup's change at this path. It
// adds any conflict to the report.
func (c *pathChange) isKept() bool {
	isDirectory := cmp.Or(c.old.Kind, c.now.Kind) == stardust.KindDirectory
	coverage := c.commit.coverageOf(c.at, isDirectory)
	hasNewer, byNewerMirror := c.rank.newerBackupAt(c.at, isDirectory)
	isOldPut := c.commit.isPut() && c.IsInNewerMirror(c.at, c.latest, c.commit)
	switch {
	case coverage == ignore.Excluded:
		return c.isKeptAtExcludedPath()
	case c.rank.isIgnored, isOldPut, byNewerMirror == ignore.Covered:
		c.conflictIf(c.commit.isPut())
		return false
	case byNewerMirror == ignore.Unknown:
		return c.isKeptDespiteNewerBackup()
	}
	isChanged := c.checkedNode(c.rootAfter.Find(c.at)).Revision > c.Common || !c.matchesNodeIn(c.now, c.rootBefore)
	switch {
	case c.isEdited():
	case c.commit.IsFullMirror() && !hasNewer:
		return coverage == ignore.Covered || c.isKeptAsNewestBackup()
	case !isChanged || !c.now.Exists(): // the backup only adds files, or a newer backup does
		return false
	case c.isUntouched(c.matchesNodeIn) || !hasNewer:
		return true
	}
	c.conflictIf(isChanged)
	return false
}

// isKeptAtExcludedPath reports whether the latest tree keeps the source's change at a path that the import
// has excluded. Any change there comes from a forgotten commit of the source.
func (c *pathChange) isKeptAtExcludedPath() bool {
	if c.matchesNodeIn(c.now, c.sourceBase()) {
		return false
	}
	isUntouched := c.isUnchangedFunc()(c.old, c.sourceBase())
	c.conflictIf(!isUntouched)
	return isUntouched
}

// isKeptAsNewestBackup reports whether the latest tree keeps a change by the newest backup, if that
// backup's exclusions are unknown. A file of the target stays where the source has changed nothing.
func (c *pathChange) isKeptAsNewestBackup() bool {
	switch {
	case !c.old.Exists(), c.old.Digest == c.now.Digest, c.hasMoved(), !c.matchesNodeIn(c.now, c.sourceBase()):
		return true
	case c.now.Exists():
		c.conflictIf(true)
	default:
		c.reportOnce(c.at, c.OnMaybeExcluded)
	}
	return false
}

// isKeptDespiteNewerBackup reports whether the latest tree keeps a restored backup's change, if the
// target has a newer backup whose exclusions are unknown. Only a new file of the source is kept.
func (c *pathChange) isKeptDespiteNewerBackup() bool {
	switch {
	case !c.now.Exists(), c.old.Digest == c.now.Digest, c.matchesNodeIn(c.now, c.sourceBase()):
	case c.old.Exists():
		c.conflictIf(c.commit.isPut() || c.isUntouched(c.matchesNodeIn))
	case !c.checkedNode(c.targetBefore.get(c.now.Entity)).Exists():
		c.reportOnce(c.at, c.OnMaybeExcluded)
		return true
	}
	return false
}

// isEdited reports whether the target's node at the path was last changed by a commit that is no
// import.
func (c *pathChange) isEdited() bool {
	isIn, written := c.isUnchangedFunc(), c.latest
	if c.commit.IsRescued { // a backup from an earlier repair was made without the commits that now precede it
		return !isIn(c.old, c.rank.newestRoot)
	}
	if c.isUntouched(isIn) || !c.matchesNodeIn(c.old, c.Latest) {
		return false
	}
	if !c.removesFile() {
		written = c.beforeAttributeEdits(written)
	}
	writer := c.lastNonImportWriter(written)
	wasPut := writer != nil && writer.Revision > c.Common && !writer.IsRescued
	return wasPut && !c.isBackedUpAgain(writer) || !isIn(c.latest, c.rank.newestRoot)
}

// isBackedUpAgain reports whether a complete import of the target has looked at the path after the commit writer, and
// so stands for the node there. The writer may only seem to be an edit: a forget moves the facts of an earlier import
// to a commit that labels the file. A removal never counts, since the labels would be lost with the file.
func (c *pathChange) isBackedUpAgain(writer *Commit) bool {
	newest := c.rank.newest
	if newest == nil || newest.isPut() || !newest.IsFullMirror() || c.removesFile() {
		return false
	}
	return newest.runStart > writer.Revision && newest.coverageOf(c.at, c.latest.isDirectory()) == ignore.Covered
}

// beforeAttributeEdits returns a node of the target as it was before its latest changes of only such
// attributes as no import writes.
func (c *pathChange) beforeAttributeEdits(n Node) Node {
	for n.Revision > c.Common && c.lastNonImportWriter(n) != nil {
		then, err := c.Target.KeptBefore(n.Revision)
		if err != nil {
			return c.checkedNode(n, err)
		}
		root := c.RootOf(context.Background(), c.Target, then)
		if !c.matchesNodeIn(n, root) {
			break
		}
		n = c.checkedNode(root.Find(c.at))
	}
	return n
}

func (c *pathChange) isUntouched(isIn func(n, root Node) bool) bool {
	return isIn(c.old, c.rootBefore) || isIn(c.old, c.Base)
}

func (c *pathChange) hasMoved() bool {
	return !c.now.Exists() && c.checkedNode(c.targetAfter.get(c.old.Entity)).Exists()
}

func (c *pathChange) removesFile() bool { return c.old.Kind != c.now.Kind && !c.hasMoved() }

// isUnchangedFunc returns the function that tests whether the target has left its node unchanged.
// Attributes that no import writes count only if the backup removes the file, since they would be
// lost with it.
func (c *pathChange) isUnchangedFunc() func(n, root Node) bool {
	if !c.removesFile() {
		return c.matchesNodeIn
	}
	return func(n, root Node) bool { return c.checkedBool(equalNodes(n, c.checkedNode(root.Find(c.at)))) }
}

// matchesNodeIn reports whether the tree of root has a node like n at the path, in all that an import writes.
func (c *pathChange) matchesNodeIn(n, root Node) bool {
	return c.checkedBool(equalAsImported(n, c.checkedNode(root.Find(c.at))))
}

// conflictIf reports a conflict, unless only the metadata of a directory differs.
func (c *pathChange) conflictIf(isConflict bool) {
	c.reportConflictIf(c.at, isConflict && !(c.old.isDirectory() && c.now.isDirectory()))
}

// checkedNode returns n, and keeps err if it is the first error.
func (c *pathChange) checkedNode(n Node, err error) Node {
	c.err = cmp.Or(c.err, err)
	return n
}

// checkedBool returns result, and keeps err if it is the first error.
func (c *pathChange) checkedBool(result bool, err error) bool {
	c.err = cmp.Or(c.err, err)
	return result
}
