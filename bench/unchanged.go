package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/stardustdb/stardust"
)

// unchanged compares a repeated import with find, which only looks at the same files.
func unchanged(b *bench) error {
	dir := filepath.Join(b.dir, "unchanged")
	defer os.RemoveAll(dir)
	source, path := filepath.Join(dir, "source"), filepath.Join(dir, "db")
	if err := writeSmallFiles(source, b.objects); err != nil {
		return err
	}
	root, err := os.OpenRoot(source)
	if err != nil {
		return err
	}
	defer root.Close()
	options := &stardust.ImportOptions{IndexDir: dir, Source: source}
	if _, err := b.importInto(path, root.FS(), options); err != nil {
		return err
	}
	again := step{work: func() error {
		report, err := b.importInto(path, root.FS(), options)
		if err == nil && report.Unchanged != int64(b.objects) {
			err = fmt.Errorf("only %d of %d files are unchanged", report.Unchanged, b.objects)
		}
		return err
	}}
	took, err := turns(b.ctx, b.rounds, again, b.program("find", source, "-printf", `%s %T@ %C@ %i %p\n`))
	if err != nil {
		return err
	}
	b.add(row{
		what: "the library's import of unchanged files, unencrypted and without owners, time of find -printf", ratio: median(ratios(took[0].wall, took[1].wall)), bar: 1.5, atMost: true,
		details: fmt.Sprintf("%d files; %.2f s and %.2f s", b.objects, median(took[0].wall), median(took[1].wall)),
	})
	return nil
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
