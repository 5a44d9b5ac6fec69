package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/container"
)

// isThere reports whether something has that name.
func isThere(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// swap moves a database and its side files aside, and another into its place. When the
// second step fails, the first is undone.
func swap(file, aside, with string) (err error) {
	var moved []string
	defer func() {
		if err != nil {
			for _, suffix := range moved {
				err = errors.Join(err, os.Rename(aside+suffix, file+suffix))
			}
		}
	}()
	for _, suffix := range append(container.SideSuffixes(file), "") {
		err := os.Rename(file+suffix, aside+suffix)
		if suffix != "" && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		moved = append(moved, suffix)
	}
	if err := os.Rename(with, file); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(file))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
