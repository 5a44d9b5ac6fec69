package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

// bucketClone gets small files from a bucket that is 50 ms away into a directory, by a
// clone and an export. It compares that with restic, which restores them from a repository on
// the disk, and with a download of one object for each file. Then it pushes the unchanged tree.
func bucketClone(b *bench) error {
	source, target := filepath.Join(b.dir, "source"), filepath.Join(b.dir, "target")
	if err := makeSmallFiles(source, b.files); err != nil {
		return err
	}
	db, err := stardust.Open(filepath.Join(b.dir, "source.stardust"), encryptedOptions())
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
	objects, err := b.oneObjectEach(source)
	if err != nil {
		return err
	}
	clone := filepath.Join(b.dir, "clone.stardust")
	clean := func() error { return errors.Join(dropFile(clone), os.RemoveAll(target)) }
	var cloned []float64
	steps := []step{
		{after: clean, work: func() error {
			took, err := timed(func() error { return b.clone(store, clone) })
			if cloned = append(cloned, took.wall.Seconds()); err != nil {
				return err
			}
			return b.export(clone, target)
		}},
		{after: clean, work: func() error { return b.download(objects, target) }},
	}
	if b.installed(restic) {
		r, err := b.store(restic, source)
		if err != nil {
			return err
		}
		steps = append(steps, step{after: clean, work: func() error {
			return r.run([]string{"-q", "-r", r.path, "restore", "latest", "--target", target})
		}})
	}
	store.taken()
	took, err := turns(b.ctx, b.rounds, steps...)
	if err != nil {
		return err
	}
	writes, reads := store.taken()
	what, ours := fmt.Sprintf("clone and export of %d small files from a bucket %v away", b.files, away), took[0]
	b.add(row{
		what:  what + ", encrypted, time of downloading them as plain objects, 64 at a time",
		ratio: median(ratios(ours.wall, took[1].wall)), bar: 1, atMost: true,
		details: fmt.Sprintf("%.1f and %.1f s; the clone alone %.1f s and %d requests", median(ours.wall), median(took[1].wall), median(cloned), (writes+reads)/b.rounds),
	})
	for _, theirs := range took[2:] {
		b.add(row{
			what:  what + ", " + restic.terms() + ", CPU of restic restore from the disk",
			ratio: median(ratios(ours.cpu, theirs.cpu)), bar: 1, atMost: true,
			details: fmt.Sprintf("%.1f and %.1f s of CPU; %.1f and %.1f s in all", median(ours.cpu), median(theirs.cpu), median(ours.wall), median(theirs.wall)),
		})
	}
	return b.pushUnchanged(db, store)
}

func (b *bench) pushUnchanged(db *stardust.DB, store *far) error {
	took, err := turns(b.ctx, b.rounds, step{work: func() error { _, err := bucketdb.Push(b.ctx, db, store, nil); return err }})
	if err != nil {
		return err
	}
	writes, reads := store.taken()
	b.add(row{
		what: "push of the unchanged tree, seconds", ratio: median(took[0].wall), bar: 2, atMost: true,
		details: fmt.Sprintf("%d files; %d requests, %.0f ms of CPU", b.files, (writes+reads)/b.rounds, median(took[0].cpu)*1e3),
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

// encryptedOptions open a database that is encrypted with a passphrase, as restic's repository is.
func encryptedOptions() *stardust.Options {
	return &stardust.Options{
		Plugins:    stardust.Plugins{Objects: &stardust.ObjectsPlugin{}},
		Encryption: &stardust.Encryption{Passphrase: passphrase},
	}
}

func (b *bench) clone(store objectstore.Store, path string) error {
	store, err := bucketdb.Encrypt(b.ctx, store, encryptedOptions().Encryption)
	if err == nil {
		_, err = bucketdb.Clone(b.ctx, store, path, nil)
	}
	return err
}

func (b *bench) export(path, target string) error {
	db, err := stardust.Open(path, encryptedOptions())
	if err != nil {
		return err
	}
	report, err := db.Tree().Export(b.ctx, 0, target, nil)
	if err == nil && report.Files != int64(b.files) {
		err = fmt.Errorf("exported %d of %d files", report.Files, b.files)
	}
	return errors.Join(err, db.Close())
}

func smallFileName(i int) string { return fmt.Sprintf("%d/%d", i/1000, i) }

// oneObjectEach returns a far bucket with an object for each small file.
func (b *bench) oneObjectEach(source string) (objectstore.Store, error) {
	store := memstore.New(nil)
	for i := range b.files {
		data, err := os.ReadFile(filepath.Join(source, smallFileName(i)))
		if err != nil {
			return nil, err
		}
		if _, err := store.Put(b.ctx, objectstore.Path(smallFileName(i)), objectstore.Bytes(data), nil); err != nil {
			return nil, err
		}
	}
	return newFar(store), nil
}

// download writes the small files' objects into a directory, 64 at a time.
func (b *bench) download(store objectstore.Store, target string) error {
	var group errgroup.Group
	group.SetLimit(64)
	for i := range b.files {
		group.Go(func() error {
			data, _, err := objectstore.ReadAll(b.ctx, store, objectstore.Path(smallFileName(i)))
			if err != nil {
				return err
			}
			path := filepath.Join(target, smallFileName(i))
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return err
			}
			return os.WriteFile(path, data, 0o600)
		})
	}
	return group.Wait()
}
