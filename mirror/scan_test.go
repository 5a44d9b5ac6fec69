package mirror_test

import (
	"context"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// directoryOrder is a store that lists "a/b" before "a.b", or denies lists.
type directoryOrder struct {
	objectstore.Store
	denied bool
}

func (d directoryOrder) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		if d.denied {
			yield(objectstore.ObjectMeta{}, objectstore.ErrPermissionDenied)
			return
		}
		var all []objectstore.ObjectMeta
		for object := range d.Store.List(ctx, options) {
			all = append(all, object)
		}
		slices.SortFunc(all, func(a, b objectstore.ObjectMeta) int {
			return slices.Compare(strings.Split(string(a.Path), "/"), strings.Split(string(b.Path), "/"))
		})
		for _, object := range all {
			if !yield(object, nil) {
				return
			}
		}
	}
}

func TestAScanNeedsNeitherAnOrderOfListsNorTheRightToThem(t *testing.T) {
	for _, denied := range []bool{false, true} {
		e := newEnv(t, nil)
		var err error
		e.m, err = mirror.Open(t.Context(), dir, directoryOrder{e.remote, denied}, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{VFS: e.disk, WithoutRemoteScan: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []objectstore.Path{"a.txt", "data.csv", "data/x", "z.txt"} {
			e.put(path, "bytes")
		}
		e.unstore("a.txt")
		if result, err := e.m.Scan(t.Context()); err != nil || result.Removed != 1 || e.m.Handle().Contains("a.txt") {
			t.Errorf("denied %v: %+v, %v", denied, result, err)
		}
		e.close()
	}
}
