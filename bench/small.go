package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// smallFiles measures the space that small files take.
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
		what: "tiny files that compress very well, unencrypted, without owners or an index: bytes each", ratio: ours / float64(b.objects), bar: 300, atMost: true,
		details: fmt.Sprintf("%.1f MB for %d files of %s", ours/1e6, b.objects, bytesText(report.Bytes)),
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
