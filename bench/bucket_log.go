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
		b.add(row{what: "clone of a long log", absent: "not measured", details: fmt.Sprintf("%d commits make no snapshot: raise -objects", b.objects)})
		return nil
	}
	bare := memstore.New(nil) // the same without snapshots
	if err := copyDatabase(b.ctx, inner, "", bare, ""); err != nil {
		return err
	}
	for _, snapshot := range snapshots {
		if err := bare.Delete(b.ctx, snapshot); err != nil {
			return err
		}
	}
	store, file := newFar(inner), filepath.Join(b.dir, "clone")
	cloning := func(from objectstore.Store) step {
		return step{
			work:  func() error { _, err := bucketdb.Clone(b.ctx, from, file, nil); return err },
			after: func() error { return dropFile(file) },
		}
	}
	took, err := turns(b.ctx, b.rounds, cloning(store), cloning(newFar(bare)))
	if err != nil {
		return err
	}
	with, without := took[0].wall, took[1].wall
	single := store.batches.Load() / int64(b.rounds)
	writes, reads := store.taken()
	b.add(row{
		what: "clone of a long log, time of replaying all of it", ratio: median(ratios(with, without)), bar: 1, atMost: true,
		details: fmt.Sprintf("%d commits in %d batches; %.1f and %.1f s; %d requests", b.objects, len(batches), median(with), median(without), (writes+reads)/b.rounds),
	})
	last, err := strconv.Atoi(path.Base(snapshots[len(snapshots)-1].String()))
	b.add(row{
		what: "batches that such a clone reads one by one", ratio: float64(single), bar: 1024, atMost: true,
		details: fmt.Sprintf("%d follow the snapshot; bundles have the rest", len(batches)-last),
	})
	return err
}

// writeLog has the callers of a live database make directories, one a commit.
func (b *bench) writeLog(store objectstore.Store, callers int) error {
	if callers > 1 {
		store = newFar(store) // the latency makes them share batches
	}
	// The writer is not measured, so where it can, it spares the disk a flush for each commit.
	dir, err := os.MkdirTemp("/dev/shm", "stardust-bench-")
	if err != nil {
		dir = b.dir
	} else {
		defer os.RemoveAll(dir)
	}
	db, err := b.openLive(store, filepath.Join(dir, "writer"))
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
