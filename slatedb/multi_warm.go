package slatedb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// maxWarmingDatabases is how many databases are warmed at a time.
const maxWarmingDatabases = 16

// Warm runs [Policy.Warm] for each selected database, and joins the errors. One database's failure does not stop
// the others. To find the databases that match a pattern, it lists all objects under [Selection.Prefixes]. It
// returns [ErrNoDatabase] if a named database is missing, or if there is no database at all. With
// Selection.Limit it leaves out the SSTs that do not fit, which [MultiPolicy.Err] then reports.
func (m *MultiPolicy) Warm(ctx context.Context, handle mirror.Handle) error {
	found, err := m.listRoots(ctx, handle)
	if err != nil {
		return err
	}
	roots := append(m.namedRoots(), found...)
	if len(roots) == 0 {
		return fmt.Errorf("%w under a root that matches %q", ErrNoDatabase, m.selection.Roots)
	}
	return m.warm(ctx, handle, roots)
}

// WarmNamed is like [MultiPolicy.Warm], but leaves out the databases that only match a pattern.
func (m *MultiPolicy) WarmNamed(ctx context.Context, handle mirror.Handle) error {
	return m.warm(ctx, handle, m.namedRoots())
}

func (m *MultiPolicy) namedRoots() (roots []objectstore.Path) {
	for _, d := range m.all() {
		if d.isNamed {
			roots = append(roots, d.policy.state.view().root)
		}
	}
	return roots
}

// listRoots returns the sorted roots of the databases in the store that match a pattern, and are not named.
func (m *MultiPolicy) listRoots(ctx context.Context, handle mirror.Handle) ([]objectstore.Path, error) {
	patterns := Selection{Roots: slices.DeleteFunc(slices.Clone(m.selection.Roots), func(root string) bool { return !IsPattern(root) })}
	roots := map[objectstore.Path]bool{}
	for _, prefix := range patterns.Prefixes() {
		for meta, err := range handle.ListRemote(ctx, &objectstore.ListOptions{Prefix: prefix}) {
			if err != nil {
				return nil, err
			}
			name, ok := slateformat.ParseName(meta.Path)
			if ok && name.Kind == slateformat.KindManifest {
				roots[name.Root] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(roots)), func(root objectstore.Path) bool {
		d := m.at(root)
		return !patterns.matches(root) || d != nil && d.isNamed
	}), nil
}

func (m *MultiPolicy) warm(ctx context.Context, handle mirror.Handle, roots []objectstore.Path) error {
	errs := make([]error, len(roots))
	releases := make(chan func(), len(roots)) // put off, so that no database loses its room to a later one
	var group errgroup.Group
	group.SetLimit(maxWarmingDatabases)
	for i, root := range roots {
		group.Go(func() error {
			if ctx.Err() == nil {
				d, release := m.hold(root)
				if d.isLimited {
					releases <- release
				} else {
					defer release()
				}
				errs[i] = m.warmOne(ctx, handle, d)
			}
			return nil
		})
	}
	_ = group.Wait() // errs has the errors
	close(releases)
	for release := range releases {
		release()
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errors.Join(errs...)
}

func (m *MultiPolicy) warmOne(ctx context.Context, handle mirror.Handle, d *database) error {
	m.recordUse(d)
	err := d.policy.Warm(ctx, handle)
	if err != nil || !d.isLimited {
		return err
	}
	err = handle.Fetch(slices.DeleteFunc(slices.Sorted(maps.Keys(*d.needs.Load())), m.lacksRoom)...).Wait(ctx)
	_, hasNoRoom := errors.AsType[*mirror.NotLocal](err)
	if hasNoRoom {
		return nil
	}
	return err
}
