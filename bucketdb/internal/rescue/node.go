package rescue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// view is the tree at one revision of either replica, without the nodes that the bucket has purged.
type view struct {
	db             *stardust.DB
	revision       int64
	tree           stardust.Tree
	commonRevision int64
	purged         *tree.Purge
}

// node is a file or directory in a view. The zero value means that the path does not exist.
type node struct {
	*view
	stardust.Record
}

func (n node) exists() bool      { return n.Kind != "" }
func (n node) isDirectory() bool { return n.Kind == stardust.KindDirectory }

// rootOf returns the root directory of db at the revision of snapshot then.
func (r *rescuer) rootOf(ctx context.Context, db *stardust.DB, then *stardust.Snapshot) node {
	v := &view{db: db, revision: then.Revision(), tree: then.Tree().WithContext(ctx), commonRevision: r.commonRevision, purged: new(tree.Purge)}
	if db == r.lostDB {
		v.purged = r.bucketPurges.Purge
	}
	return node{v, stardust.Record{Kind: stardust.KindDirectory}}
}

// currentRoot returns the root directory of the bucket's replica at its latest revision.
func (r *rescuer) currentRoot(ctx context.Context) (node, error) {
	now, err := r.bucketDB.Snapshot()
	if err != nil {
		return node{}, err
	}
	return r.rootOf(ctx, r.bucketDB, now), nil
}

// rootsAround returns the root directories before the run of commit s, and after s.
func (r *rescuer) rootsAround(ctx context.Context, s *commitInfo) (before, after node, _ error) {
	first, errFirst := s.db.KeptBefore(s.runStart)
	last, errLast := s.db.KeptFrom(s.visibleRevision)
	if err := cmp.Or(errFirst, errLast); err != nil {
		return before, after, err
	}
	return r.rootOf(ctx, s.db, first), r.rootOf(ctx, s.db, last), nil
}

// nodeOf wraps the result of a lookup as a node. It returns the zero node if the record was not found or is purged.
func (v *view) nodeOf(record stardust.Record, err error) (node, error) {
	if err != nil || v.purged.Takes(record.Entity, record.Revision) {
		return node{}, ignoreAbsent(err)
	}
	return node{v, record}, nil
}

func ignoreAbsent(err error) error {
	// An invalid argument means that the path lies beneath a file.
	if errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument) {
		return nil
	}
	return err
}

// find returns the node at path at, or the zero node.
func (v *view) find(at string) (node, error) { return v.nodeOf(v.tree.Resolve(at)) }

// children returns the node's children by name: all of them, or those in onlyNames if that is not nil. A file has
// no children.
func (n node) children(onlyNames []string) (all map[string]node, err error) {
	all = make(map[string]node)
	if !n.isDirectory() {
		return all, nil
	}
	for i := 0; i < len(onlyNames) && err == nil; i++ {
		all[onlyNames[i]], err = n.nodeOf(n.tree.Lookup(n.Entity, onlyNames[i]))
	}
	if onlyNames != nil {
		return all, err
	}
	for record, err := range n.tree.Children(n.Entity) {
		if err != nil {
			return nil, err
		}
		all[record.Name], _ = n.nodeOf(record, nil)
	}
	return all, nil
}

// attributes returns the node's user-written attributes, without the derived ones under stardust/object/.
func (n node) attributes() (map[string]json.RawMessage, error) {
	written := make(map[string]json.RawMessage)
	if n.Entity == 0 {
		return written, nil
	}
	all, err := n.tree.Attributes(n.Entity)
	if err == nil {
		err = decode(all, &written)
	}
	maps.DeleteFunc(written, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "stardust/object/") })
	return written, err
}

// equalNodes reports whether two nodes have the same kind, content and attributes.
func equalNodes(a, b node) (bool, error) {
	if a.Kind != b.Kind || a.Digest != b.Digest {
		return false, nil
	}
	// After the common revision, the two replicas use the same ids for different things.
	if !a.exists() || a.Record == b.Record && (a.db == b.db || a.Revision <= a.commonRevision) {
		return true, nil
	}
	one, errOne := a.attributes()
	other, errOther := b.attributes()
	same := maps.EqualFunc(one, other, func(x, y json.RawMessage) bool { return string(x) == string(y) })
	return same, cmp.Or(errOne, errOther)
}

// sortedKeys returns the union of the keys of two maps, sorted.
func sortedKeys[A, B any](a map[string]A, b map[string]B) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}
