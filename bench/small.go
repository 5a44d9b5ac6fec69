package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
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
		what: "tiny files that compress very well, unencrypted, without owners or an index: bytes each", ratio: ours / float64(b.objects), bar: 335, atMost: true,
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

// writeSmallFiles writes distinct files, a thousand to a directory: a line, repeated up to 24
// times, 154 bytes on average.
func writeSmallFiles(top string, count int) error {
	for i := range count {
		dir := filepath.Join(top, strconv.Itoa(i/1000))
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		content := bytes.Repeat(fmt.Appendf(nil, "file %d %d\n", i/1000, i%1000), 1+i%24)
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("f%04d.txt", i%1000)), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}
