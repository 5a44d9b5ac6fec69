package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

// bucketLog clones a bucket that is 50 ms away and has a long log, with the snapshots that
// its writer made and without them. With one caller, each commit is a batch of its own.
func (b *bench) bucketLog(callers int) error {
	inner := memstore.New(nil)
	if err := b.writeLog(inner, callers); err != nil {
		return err
	}
	batches, err := pathsIn(b.ctx, inner, "log/")
	if err != nil {
		return err
	}
	snapshots, err := pathsIn(b.ctx, inner, "snapshots/")
	if err != nil {
		return err
	}
	if len(snapshots) == 0 {
		return fmt.Errorf("%d commits make no snapshot: raise -objects", b.objects)
	}
	store := newFar(inner)
	clone := func(name string) (cost, error) {
		defer os.Remove(filepath.Join(b.dir, name))
		return timed(func() error { _, err := bucketdb.Clone(b.ctx, store, filepath.Join(b.dir, name), nil); return err })
	}
	with, err := clone("by-snapshot")
	if err != nil {
		return err
	}
	single := store.batches.Load()
	writes, reads := store.taken()
	for _, snapshot := range snapshots {
		if err := inner.Delete(b.ctx, snapshot); err != nil {
			return err
		}
	}
	without, err := clone("by-log")
	if err != nil {
		return err
	}
	b.add(row{
		what: "bucket: clone of a long log, time of replaying all of it", ratio: with.wall.Seconds() / without.wall.Seconds(), bar: 1, atMost: true,
		details: fmt.Sprintf("%d commits in %d batches; %.1f and %.1f s; %d requests", b.objects, len(batches), with.wall.Seconds(), without.wall.Seconds(), writes+reads),
	})
	last, err := strconv.Atoi(path.Base(snapshots[len(snapshots)-1].String()))
	b.add(row{
		what: "bucket: batches that such a clone reads one by one", ratio: float64(single), bar: 1024, atMost: true,
		details: fmt.Sprintf("%d follow the snapshot; bundles have the rest", len(batches)-last),
	})
	return err
}

// writeLog has the callers of a live database make directories, one a commit.
func (b *bench) writeLog(store objectstore.Store, callers int) error {
	if callers > 1 {
		store = newFar(store) // the latency makes them share batches
	}
	db, err := b.openLive(store, fmt.Sprint("long-log-", callers))
	if err != nil {
		return err
	}
	var group errgroup.Group
	for caller := range callers {
		group.Go(func() error {
			for i := caller; i < b.objects; i += callers {
				if _, err := db.Tree().WithContext(b.ctx).Create(stardust.NewNode{Name: strconv.Itoa(i)}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return errors.Join(group.Wait(), db.Close())
}

// pathsIn returns the paths that begin with a prefix, in order.
func pathsIn(ctx context.Context, store objectstore.Store, prefix string) (paths []objectstore.Path, err error) {
	for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
		if err != nil {
			return nil, err
		}
		paths = append(paths, meta.Path)
	}
	return paths, nil
}
