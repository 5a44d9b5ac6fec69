package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// smallFiles compares the space that small files take with that in restic's repository.
func smallFiles(b *bench) error {
	dir := filepath.Join(b.dir, "small")
	defer os.RemoveAll(dir)
	source, path := filepath.Join(dir, "source"), filepath.Join(dir, "db")
	if err := writeSmallFiles(source, b.objects); err != nil {
		return err
	}
	report, err := b.importInto(path, os.DirFS(source), nil)
	if err != nil {
		return err
	}
	ours, err := treeSize(path)
	if err != nil {
		return err
	}
	b.add(row{
		what: "small files, bytes each", ratio: ours / float64(b.objects), bar: 300, atMost: true,
		details: fmt.Sprintf("%.1f MB for %d files of %s", ours/1e6, b.objects, bytesText(report.Bytes)),
	})
	if !b.installed(restic) {
		return nil
	}
	var sizes [2]float64
	for i, p := range []peer{restic.ourSide(), restic} {
		r, err := b.store(p, source)
		if err != nil {
			return err
		}
		if sizes[i], err = treeSize(r.path); err != nil {
			return err
		}
	}
	b.add(row{
		what: "small files, " + restic.terms() + ", space of restic", ratio: sizes[0] / sizes[1],
		details: fmt.Sprintf("%.1f and %.1f MB", sizes[0]/1e6, sizes[1]/1e6),
	})
	return nil
}

// treeSize adds up the sizes of the files at and under a path.
func treeSize(top string) (size float64, err error) {
	err = filepath.Walk(top, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			size += float64(info.Size())
		}
		return err
	})
	return size, err
}
