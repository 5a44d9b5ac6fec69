package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

const (
	nightlyFileSize = 4000
	nightsKept      = 7
)

// nightlySource is a tree of random files, of which a hundredth are rewritten each night.
type nightlySource struct {
	dir     string
	files   int
	random  *rand.Rand
	nights  int
	written uint64 // files so far; no two have the same bytes
}

func newNightlySource(dir string, files int) *nightlySource {
	return &nightlySource{dir: dir, files: files, random: rand.New(rand.NewPCG(3, 4))}
}

func (s *nightlySource) rewritten() int { return s.files / 100 }

// change makes the tree of the next night.
func (s *nightlySource) change() error {
	chosen := s.random.Perm(s.files)
	if s.nights++; s.nights > 1 {
		chosen = chosen[:s.rewritten()]
	}
	for _, i := range chosen {
		s.written++
		path := filepath.Join(s.dir, smallFileName(i))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, noise.Bytes(s.written, nightlyFileSize), 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// keptBytes returns the distinct bytes in the trees of the kept nights.
func (s *nightlySource) keptBytes() int64 {
	return nightlyFileSize * int64(s.files+s.rewritten()*(min(s.nights, nightsKept)-1))
}

func smallFileName(i int) string { return fmt.Sprintf("%d/%d", i/1000, i) }
