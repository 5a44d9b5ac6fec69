package backups

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
)

// No import writes a lasting attribute, so whichever backup is newer says nothing about those. A node of the latest tree
// keeps the target's, with what the source has changed in the forgotten commits before its backup.

// withMergedAttributes returns chosen with both replicas' lasting attributes, those that no import
// writes. chosen is old or now, which are the target's nodes at a path before and after the backup
// was restored.
func (b *backupRestore) withMergedAttributes(at string, chosen, old, now Node) (Node, error) {
	if !chosen.Exists() || !IsWithin(at, b.commit.Destinations) || isSameVersion(old, now) {
		return chosen, nil
	}
	theirs, errTheirs := counterpartIn(chosen, old, b.targetBefore)
	restored, errRestored := counterpartIn(chosen, now, b.targetAfter)
	if err := cmp.Or(errTheirs, errRestored); err != nil || !theirs.Exists() || !restored.Exists() {
		return chosen, err
	}
	base, err := b.nodeBeforeBackup(restored)
	lasting := func(n Node) attributes.Set {
		all, errRead := n.attributes()
		err = cmp.Or(err, errRead)
		return all.Lasting()
	}
	merge := attributes.Merge{Base: lasting(base), Wanted: lasting(restored), Present: lasting(theirs), Descends: true}
	merged, conflicts := merge.Result(attributes.CommonContent)
	b.reportConflictIf(at, len(conflicts) > 0)
	own, errOwn := chosen.attributes()
	ownLasting := own.Lasting()
	for _, name := range SortedKeys(ownLasting, merged) {
		switch {
		case merged[name] == nil:
			delete(own, name)
		case !bytes.Equal(merged[name], ownLasting[name]):
			own[name] = merged[name]
		}
	}
	chosen.merged = own
	return chosen, cmp.Or(err, errOwn)
}

// counterpartIn returns the counterpart of n in the tree of root: atPath, the node at the same path, if
// that is of the same kind, or else the node with n's entity.
func counterpartIn(n, atPath, root Node) (Node, error) {
	if atPath.Kind == n.Kind {
		return atPath, nil
	}
	return root.get(n.Entity)
}

// nodeBeforeBackup returns what a restored node was in the source before the backup, or the zero node.
func (b *backupRestore) nodeBeforeBackup(restored Node) (Node, error) {
	names, errPath := restored.tree.Path(restored.Entity)
	at := "/" + strings.Join(names, "/")
	ours, errOurs := b.rootAfter.Find(at)
	atPath, errAtPath := b.sourceBase().Find(at)
	base, err := counterpartIn(ours, atPath, b.sourceBase())
	return base, cmp.Or(errPath, errOurs, errAtPath, err)
}

// sourceBase returns the root of the source's last state whose changes the target has already got.
func (b *backupRestore) sourceBase() Node {
	if b.rootBefore.revision < b.Base.revision {
		return b.Base
	}
	return b.rootBefore
}
