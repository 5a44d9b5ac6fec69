package rescue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
)

// view is the tree of one revision of either side, without what was purged.
type view struct {
	db     *stardust.DB
	at     int64
	tree   stardust.Tree
	common int64
	hidden []*purges
}

// node is what a view has at a path. The zero value stands for nothing.
type node struct {
	*view
	stardust.Record
}

func (n node) exists() bool      { return n.Kind != "" }
func (n node) isDirectory() bool { return n.Kind == stardust.KindDirectory }

// rootOf returns the root of a revision.
func (r *rescuer) rootOf(ctx context.Context, db *stardust.DB, revision int64, hidden ...*purges) (node, error) {
	then, err := db.AsOf(revision)
	if err != nil {
		return node{}, err
	}
	v := &view{db: db, at: revision, tree: then.Tree().WithContext(ctx), common: r.common, hidden: hidden}
	return node{v, stardust.Record{Kind: stardust.KindDirectory}}, nil
}

// nodeOf returns the node of a record at a path, or nothing if it is nil or was purged.
func (v *view) nodeOf(at string, record *stardust.Record) (node, error) {
	if record == nil {
		return node{}, nil
	}
	for _, p := range v.hidden {
		purged, err := p.took(v.tree, at, *record)
		if err != nil || purged {
			return node{}, err
		}
	}
	return node{v, *record}, nil
}

// find returns what a root has at a path.
func (n node) find(at string) (node, error) {
	if at == "/" {
		return n, nil
	}
	record, err := n.tree.Resolve(at)
	if errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument) { // or it lies beneath a file
		return node{}, nil
	}
	if err != nil {
		return node{}, err
	}
	return n.nodeOf(at, &record)
}

// children returns those of a node at a path, by name. Only a directory has any.
func (n node) children(at string) (map[string]node, error) {
	all := make(map[string]node)
	if !n.isDirectory() {
		return all, nil
	}
	for record, err := range n.tree.Children(n.Entity) {
		if err != nil {
			return nil, err
		}
		child, err := n.nodeOf(path.Join(at, record.Name), &record)
		if err != nil {
			return nil, err
		}
		if child.exists() {
			all[record.Name] = child
		}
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

// alikeThroughout is alike for two nodes at a path, and for all that is in them.
func alikeThroughout(at string, a, b node) (bool, error) {
	same, err := alike(a, b)
	if err != nil || !same || !a.isDirectory() {
		return same, err
	}
	ones, errOnes := a.children(at)
	others, errOthers := b.children(at)
	if err := cmp.Or(errOnes, errOthers); err != nil {
		return false, err
	}
	for _, name := range namesOf(ones, others) {
		same, err := alikeThroughout(path.Join(at, name), ones[name], others[name])
		if err != nil || !same {
			return false, err
		}
	}
	return true, nil
}

// namesOf returns the keys of two maps, sorted.
func namesOf[A, B any](a map[string]A, b map[string]B) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}

func isAtOrBeneath(at, top string) bool {
	return top == "/" || at == top || strings.HasPrefix(at, top+"/")
}
