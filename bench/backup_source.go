package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

// backupSource is a directory that the case backup stores.
type backupSource struct{ name, path string }

// backupSources writes the three kinds of data. The source tree is copied: an installed one may come
// from a disk image, whose change times an import does not trust.
func (b *bench) backupSources() ([]backupSource, error) {
	installed, err := b.sourceTree()
	if err != nil {
		return nil, err
	}
	tree := backupSource{b.treeName(), filepath.Join(b.dir, "tree")}
	random := backupSource{bytesText(b.size) + ", random", filepath.Join(b.dir, "random")}
	text := backupSource{fmt.Sprintf("%d text files of 1 KB", b.files), filepath.Join(b.dir, "text")}
	err = errors.Join(os.CopyFS(tree.path, os.DirFS(installed)), writeRandomFile(random.path, b.size), writeTextFiles(text.path, b.files))
	if err != nil {
		return nil, err
	}
	aged := time.After(2 * time.Second) // an import does not trust the times of fresh files
	syncDisks()                         // or the disk would be busy during the first turns
	<-aged
	return []backupSource{tree, random, text}, nil
}

// warmPages reads every file in a directory once, so that no program meets a cold page cache.
func warmPages(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, f)
		return errors.Join(err, f.Close())
	})
}

func writeRandomFile(dir string, size int64) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "payload"), noise.Bytes(1, int(size)), 0o600)
}

// writeTextFiles writes distinct files of about 1 KB of made-up words, a hundred to a
// directory, two directories deep.
func writeTextFiles(top string, count int) error {
	random := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 5000)
	for i := range words {
		words[i] = strconv.FormatUint(random.Uint64()>>(25+random.IntN(30)), 36)
	}
	frequent := rand.NewZipf(random, 1.1, 2, uint64(len(words)-1))
	for i := range count {
		dir := filepath.Join(top, strconv.Itoa(i/10_000), strconv.Itoa(i/100%100))
		var text []byte
		for size := 500 + random.IntN(1000); len(text) < size; {
			text = append(append(text, words[frequent.Uint64()]...), ' ')
		}
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, fmt.Sprintf("f%04d.txt", i%100)), text, 0o600)); err != nil {
			return err
		}
	}
	return nil
}
