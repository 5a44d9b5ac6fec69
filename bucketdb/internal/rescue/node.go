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

// view is the tree of one revision of either side, without what the bucket has purged.
type view struct {
	db     *stardust.DB
	at     int64
	tree   stardust.Tree
	common int64
	hidden *tree.Purge
}

// node is what a view has at a path. The zero value stands for nothing.
type node struct {
	*view
	stardust.Record
}

func (n node) exists() bool      { return n.Kind != "" }
func (n node) isDirectory() bool { return n.Kind == stardust.KindDirectory }

// rootOf returns the root of a revision.
func (r *rescuer) rootOf(ctx context.Context, db *stardust.DB, then *stardust.Snapshot) node {
	v := &view{db: db, at: then.Revision(), tree: then.Tree().WithContext(ctx), common: r.common, hidden: new(tree.Purge)}
	if db == r.lost {
		v.hidden = r.ofBucket.Purge
	}
	return node{v, stardust.Record{Kind: stardust.KindDirectory}}
}

// present returns the root of the bucket's replica as it is now.
func (r *rescuer) present(ctx context.Context) (node, error) {
	now, err := r.bucket.Snapshot()
	if err != nil {
		return node{}, err
	}
	return r.rootOf(ctx, r.bucket, now), nil
}

// rootsAround returns the roots before a state's run, and after the state.
func (r *rescuer) rootsAround(ctx context.Context, s *state) (before, after node, _ error) {
	first, errFirst := s.db.KeptBefore(s.first)
	last, errLast := s.db.KeptFrom(s.shown)
	if err := cmp.Or(errFirst, errLast); err != nil {
		return before, after, err
	}
	return r.rootOf(ctx, s.db, first), r.rootOf(ctx, s.db, last), nil
}

// nodeOf returns the node of a record, or nothing if that was not found or is purged.
func (v *view) nodeOf(record stardust.Record, err error) (node, error) {
	if err != nil || v.hidden.Takes(record.Entity, record.Revision) {
		return node{}, unlessAbsent(err)
	}
	return node{v, record}, nil
}

func unlessAbsent(err error) error {
	if errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument) { // or it lies beneath a file
		return nil
	}
	return err
}

// find returns what a view has at a path.
func (v *view) find(at string) (node, error) { return v.nodeOf(v.tree.Resolve(at)) }

// children returns those of a node by name: all, or only some. Only a directory has any.
func (n node) children(only []string) (all map[string]node, err error) {
	all = make(map[string]node)
	if !n.isDirectory() {
		return all, nil
	}
	for i := 0; i < len(only) && err == nil; i++ {
		all[only[i]], err = n.nodeOf(n.tree.Lookup(n.Entity, only[i]))
	}
	if only != nil {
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

// attributes returns those that were written to a node.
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

// alike reports whether two nodes have the same kind, content and attributes.
func alike(a, b node) (bool, error) {
	if a.Kind != b.Kind || a.Digest != b.Digest {
		return false, nil
	}
	// After the common revision, the two sides give the same numbers to different things.
	if !a.exists() || a.Record == b.Record && (a.db == b.db || a.Revision <= a.common) {
		return true, nil
	}
	one, errOne := a.attributes()
	other, errOther := b.attributes()
	same := maps.EqualFunc(one, other, func(x, y json.RawMessage) bool { return string(x) == string(y) })
	return same, cmp.Or(errOne, errOther)
}

// namesOf returns the keys of two maps, sorted.
func namesOf[A, B any](a map[string]A, b map[string]B) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}
