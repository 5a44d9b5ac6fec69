package importer

import (
	"context"
	"iter"

	"github.com/stardustdb/stardust/internal/base/localname"
)

// Transfers work with local names throughout. The two types here convert them on their way
// into the database and out of it.

// localTarget is a Target that takes and yields local names.
type localTarget struct{ Target }

func (t localTarget) CheckName(name string) error { return t.Target.CheckName(localname.Escape(name)) }

func (t localTarget) Children(ctx context.Context, directory int64) iter.Seq2[Child, error] {
	return func(yield func(Child, error) bool) {
		for child, err := range t.Target.Children(ctx, directory) {
			if child.Name = localname.Unescape(child.Name); !yield(child, err) {
				return
			}
		}
	}
}

func (t localTarget) Child(ctx context.Context, directory int64, name string) (Child, bool, error) {
	child, found, err := t.Target.Child(ctx, directory, localname.Escape(name))
	child.Name = name
	return child, found, err
}

func (t localTarget) Commit(ctx context.Context, items []*Item, gone func(string) bool, nodes []Gone) error {
	convertNames(items, nodes, localname.Escape)
	defer convertNames(items, nodes, localname.Unescape)
	if gone == nil {
		return t.Target.Commit(ctx, items, nil, nodes)
	}
	return t.Target.Commit(ctx, items, func(path string) bool { return gone(localname.Unescape(path)) }, nodes)
}

func (t localTarget) Remove(ctx context.Context, nodes []Gone) error {
	convertNames(nil, nodes, localname.Escape)
	defer convertNames(nil, nodes, localname.Unescape)
	return t.Target.Remove(ctx, nodes)
}

func convertNames(items []*Item, nodes []Gone, convert func(string) string) {
	for _, item := range items {
		item.Name, item.MovedFrom = convert(item.Name), convert(item.MovedFrom)
	}
	for i := range nodes {
		nodes[i].Name = convert(nodes[i].Name)
	}
}
