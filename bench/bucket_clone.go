package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

// bucketClone clones a database of small files from a bucket that is 50 ms away, against
// restic, which restores them from a repository on the disk, and a plain download of one
// object for each file. Then it pushes the unchanged tree.
func bucketClone(b *bench) error {
	files := b.objects
	source := filepath.Join(b.dir, "small")
	if err := makeSmallFiles(source, files); err != nil {
		return err
	}
	path := filepath.Join(b.dir, "small.stardust")
	db, err := openDB(path)
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.Tree().Import(b.ctx, os.DirFS(source), 0, nil); err != nil {
		return err
	}
	store := newFar(memstore.New(nil))
	if _, err := bucketdb.Push(b.ctx, db, store, nil); err != nil {
		return err
	}
	store.taken()
	clone := filepath.Join(b.dir, "clone.stardust")
	cloned, err := timed(func() error { _, err := bucketdb.Clone(b.ctx, store, clone, nil); return err })
	if err != nil {
		return err
	}
	writes, reads := store.taken()
	exported, err := timed(func() error { return export(b, clone) })
	if err != nil {
		return err
	}
	details := fmt.Sprintf("%d files; %.1f s (%.1f of CPU, %d requests); an export to a directory takes another %.1f s (%.1f)",
		files, cloned.wall.Seconds(), cloned.cpu.Seconds(), writes+reads, exported.wall.Seconds(), exported.cpu.Seconds())
	if err := b.againstRestic(source, cloned, details); err != nil {
		return err
	}
	if err := b.againstDownload(source, files, cloned); err != nil {
		return err
	}
	store.taken()
	pushed, err := timed(func() error { _, err := bucketdb.Push(b.ctx, db, store, nil); return err })
	if err != nil {
		return err
	}
	writes, reads = store.taken()
	b.add(row{
		what: "bucket: push of the unchanged tree, seconds", ratio: pushed.wall.Seconds(), bar: 2, atMost: true,
		details: fmt.Sprintf("%d files; %d requests, %.0f ms of CPU", files, writes+reads, float64(pushed.cpu.Microseconds())/1000),
	})
	return nil
}

// makeSmallFiles makes files of some hundred bytes, a thousand in a directory.
func makeSmallFiles(root string, files int) error {
	for i := range files {
		dir := filepath.Join(root, fmt.Sprint(i/1000))
		if i%1000 == 0 {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				return err
			}
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), bytes.Repeat(fmt.Appendf(nil, "line %d\n", i), 1+i%60), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func export(b *bench, path string) error {
	db, err := openDB(path)
	if err != nil {
		return err
	}
	defer db.Close()
	to := filepath.Join(b.dir, "exported")
	defer os.RemoveAll(to)
	_, err = db.Tree().Export(b.ctx, 0, to, nil)
	return err
}

func (b *bench) againstRestic(source string, cloned cost, details string) error {
	s, err := restic.store(b, source)
	if err != nil || s == nil {
		return err
	}
	defer s.remove()
	to := filepath.Join(b.dir, "restored")
	defer os.RemoveAll(to)
	took, err := timedCommand(s.command(b, []string{"-q", "-r", s.repository, "restore", "latest", "--target", to}))
	if err != nil {
		return err
	}
	b.add(row{
		what: "bucket: clone of small files, CPU of restic restore", ratio: cloned.cpu.Seconds() / took.cpu.Seconds(), bar: 1, atMost: true,
		details: fmt.Sprintf("%s; restic %.1f s (%.1f of CPU) from the disk", details, took.wall.Seconds(), took.cpu.Seconds()),
	})
	return nil
}

// againstDownload fetches one object for each file, 64 at a time. That is bound by the
// latency, so a part of the files tells the time of each.
func (b *bench) againstDownload(source string, all int, cloned cost) error {
	files := min(all, 20_000)
	inner := memstore.New(nil)
	name := func(i int) objectstore.Path { return objectstore.Path(fmt.Sprintf("%d/%d", i/1000, i)) }
	for i := range files {
		data, err := os.ReadFile(filepath.Join(source, filepath.FromSlash(string(name(i)))))
		if err != nil {
			return err
		}
		if _, err := inner.Put(b.ctx, name(i), objectstore.Bytes(data), nil); err != nil {
			return err
		}
	}
	store := newFar(inner)
	to := filepath.Join(b.dir, "downloaded")
	defer os.RemoveAll(to)
	start := time.Now()
	var group errgroup.Group
	group.SetLimit(64)
	for i := range files {
		group.Go(func() error {
			data, _, err := objectstore.ReadAll(b.ctx, store, name(i))
			if err != nil {
				return err
			}
			path := filepath.Join(to, filepath.FromSlash(string(name(i))))
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
			return os.WriteFile(path, data, 0o600)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	ours, theirs := cloned.wall.Seconds()/float64(all), time.Since(start).Seconds()/float64(files)
	b.add(row{
		what: "bucket: clone of small files, time a file of a download of 64 objects at a time", ratio: ours / theirs, bar: 1, atMost: true,
		details: fmt.Sprintf("%.0f and %.0f µs; the download is of %d files", ours*1e6, theirs*1e6, files),
	})
	return nil
}
