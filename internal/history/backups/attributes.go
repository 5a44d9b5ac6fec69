package backups

import (
	"bytes"
	"cmp"
	"encoding/json"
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
	merged, isConflict := mergeAttributeSets(lasting(base), lasting(restored), lasting(theirs))
	b.reportConflictIf(at, isConflict)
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

// mergeAttributeSets applies to theirs the changes from base to ours. Objects merge member by member. Where both have changed a
// value, that of theirs stays.
func mergeAttributeSets(base, ours, theirs attributes.Set) (merged attributes.Set, isConflict bool) {
	merged = make(attributes.Set)
	for _, name := range SortedKeys(ours, theirs) {
		value, clashes := mergeValues(base[name], ours[name], theirs[name])
		if value != nil {
			merged[name] = value
		}
		isConflict = isConflict || clashes
	}
	return merged, isConflict
}

func mergeValues(base, ours, theirs json.RawMessage) (merged json.RawMessage, isConflict bool) {
	switch {
	case bytes.Equal(ours, base), bytes.Equal(ours, theirs):
		return theirs, false
	case bytes.Equal(theirs, base):
		return ours, false
	}
	var baseMembers, ourMembers, theirMembers attributes.Set
	if json.Unmarshal(ours, &ourMembers) != nil || json.Unmarshal(theirs, &theirMembers) != nil {
		return theirs, true
	}
	_ = json.Unmarshal(base, &baseMembers) // any other value has no members
	members, isConflict := mergeAttributeSets(baseMembers, ourMembers, theirMembers)
	return members.JSON(), isConflict
}
