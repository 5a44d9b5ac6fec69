package backups

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/transfer/ignore"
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

// stays reports whether the latest tree should keep the change. It adds any conflict to the report.
func (c *pathChange) stays() bool {
	isDirectory := cmp.Or(c.old.Kind, c.now.Kind) == stardust.KindDirectory
	coverage := c.commit.coverageOf(c.at, isDirectory)
	hasNewer, byNewerMirror := c.rank.newerAt(c.at, isDirectory)
	isOldPut := c.commit.isPut() && c.IsInNewerMirror(c.at, c.latest, c.commit)
	switch {
	case coverage == ignore.Excluded:
		return c.staysAsEdit()
	case c.rank.isIgnored, isOldPut, byNewerMirror == ignore.Covered:
		c.conflictIf(c.commit.isPut())
		return false
	case byNewerMirror == ignore.Unknown:
		return c.staysBesideNewerMirror()
	}
	isChanged := c.node(c.rootAfter.Find(c.at)).Revision > c.Common || !c.isIn(c.now, c.rootBefore)
	switch {
	case c.isEdited():
	case c.commit.IsFullMirror() && !hasNewer:
		return coverage == ignore.Covered || c.staysAsNewestMirror()
	case !isChanged || !c.now.Exists(): // the backup only adds files, or a newer backup does
		return false
	case c.isUntouched(c.isIn) || !hasNewer:
		return true
	}
	c.conflictIf(isChanged)
	return false
}

// staysAsEdit decides at a path that the import has excluded. Any change of the source's there is that of a forgotten commit.
func (c *pathChange) staysAsEdit() bool {
	if c.isIn(c.now, c.sourceBase()) {
		return false
	}
	isUntouched := c.comparison()(c.old, c.sourceBase())
	c.conflictIf(!isUntouched)
	return isUntouched
}

// staysAsNewestMirror decides for the newest backup if its exclusions are unknown. A file of the target's stays where the
// source has changed nothing.
func (c *pathChange) staysAsNewestMirror() bool {
	switch {
	case !c.old.Exists(), c.old.Digest == c.now.Digest, c.hasMoved(), !c.isIn(c.now, c.sourceBase()):
		return true
	case c.now.Exists():
		c.conflictIf(true)
	default:
		c.reportOnce(c.at, c.OnMaybeExcluded)
	}
	return false
}

// staysBesideNewerMirror decides if the exclusions of the target's newer backup are unknown. A new file of the source's stays.
func (c *pathChange) staysBesideNewerMirror() bool {
	switch {
	case !c.now.Exists(), c.old.Digest == c.now.Digest, c.isIn(c.now, c.sourceBase()):
	case c.old.Exists():
		c.conflictIf(c.commit.isPut() || c.isUntouched(c.isIn))
	case !c.node(c.targetBefore.get(c.now.Entity)).Exists():
		c.reportOnce(c.at, c.OnMaybeExcluded)
		return true
	}
	return false
}

// isEdited reports whether a commit of the target that is no import has made the old node what it is.
func (c *pathChange) isEdited() bool {
	isIn, written := c.comparison(), c.latest
	if c.commit.IsRescued { // a backup from an earlier repair was made without the commits that now precede it
		return !isIn(c.old, c.rank.newestRoot)
	}
	if c.isUntouched(isIn) || !c.isIn(c.old, c.Latest) {
		return false
	}
	if !c.removesFile() {
		written = c.beforeLabels(written)
	}
	writer := c.lastNonImportWriter(written)
	wasPut := writer != nil && writer.Revision > c.Common && !writer.IsRescued
	return wasPut || !isIn(c.latest, c.rank.newestRoot)
}

// beforeLabels goes back from a node of the target over the versions that have changed only lasting attributes.
func (c *pathChange) beforeLabels(n Node) Node {
	for n.Revision > c.Common && c.lastNonImportWriter(n) != nil {
		then, err := c.Target.KeptBefore(n.Revision)
		if err != nil {
			return c.node(n, err)
		}
		root := c.RootOf(context.Background(), c.Target, then)
		if !c.isIn(n, root) {
			break
		}
		n = c.node(root.Find(c.at))
	}
	return n
}

func (c *pathChange) isUntouched(isIn func(n, root Node) bool) bool {
	return isIn(c.old, c.rootBefore) || isIn(c.old, c.Base)
}

func (c *pathChange) hasMoved() bool {
	return !c.now.Exists() && c.node(c.targetAfter.get(c.old.Entity)).Exists()
}

func (c *pathChange) removesFile() bool { return c.old.Kind != c.now.Kind && !c.hasMoved() }

// comparison returns how to tell whether the target has changed the old node. Its lasting attributes count only if they
// would go with it.
func (c *pathChange) comparison() func(n, root Node) bool {
	if !c.removesFile() {
		return c.isIn
	}
	return func(n, root Node) bool { return c.holds(equalNodes(n, c.node(root.Find(c.at)))) }
}

// isIn reports whether the tree of root has a node like n at the path, in all that an import writes.
func (c *pathChange) isIn(n, root Node) bool {
	return c.holds(equalAsImported(n, c.node(root.Find(c.at))))
}

// conflictIf reports a conflict, unless only the metadata of a directory differs.
func (c *pathChange) conflictIf(isConflict bool) {
	c.reportConflictIf(c.at, isConflict && !(c.old.isDirectory() && c.now.isDirectory()))
}

func (c *pathChange) node(n Node, err error) Node {
	c.err = cmp.Or(c.err, err)
	return n
}

func (c *pathChange) holds(result bool, err error) bool {
	c.err = cmp.Or(c.err, err)
	return result
}
