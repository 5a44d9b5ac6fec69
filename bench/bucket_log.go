package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

// bucketLog clones a bucket that is 50 ms away and has a long log. With one caller, each commit
// is a batch of its own.
func (b *bench) bucketLog(callers int) error {
	inner := memstore.New(nil)
	if err := b.writeLog(inner, callers); err != nil {
		return err
	}
	batches, err := pathsIn(b.ctx, inner, "log/")
	if err != nil {
		return err
	}
	store, file := newFar(inner), filepath.Join(b.dir, "clone")
	took, err := turns(b.ctx, b.rounds, step{
		work:  func() error { _, err := bucketdb.Clone(b.ctx, store, file, nil); return err },
		after: func() error { return dropFile(file) },
	})
	if err != nil {
		return err
	}
	single := store.batches.Load() / int64(b.rounds)
	writes, reads := store.taken()
	b.add(row{
		what: "batches that a clone of a long log reads one by one", ratio: float64(single), bar: 1024, atMost: true,
		details: fmt.Sprintf("%d commits in %d batches; %.1f s; %d requests", b.objects, len(batches), median(took[0].wall), (writes+reads)/b.rounds),
	})
	return nil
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
