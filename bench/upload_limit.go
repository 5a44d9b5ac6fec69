package main

import (
	"crypto/sha256"
	"errors"
	"iter"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/chunk"
	"github.com/stardustdb/stardust/internal/digest"
)

// An upload must cut a payload, hash it and its chunks, and write it. The fastest way to do
// each depends on the machine, so there are two ways here, and the faster is the limit.

// chunks yields the chunks of a payload.
func chunks(data []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := data; len(rest) > 0; {
			n := chunk.Cut(rest[:min(len(rest), chunk.Max)], true)
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// hashApart hashes the payload on one goroutine, and cuts and hashes chunks on another.
func hashApart(data []byte) {
	var work sync.WaitGroup
	work.Go(func() { sha256.Sum256(data) })
	for c := range chunks(data) {
		sha256.Sum256(c)
	}
	work.Wait()
}

// hashTogether cuts on one goroutine, and interleaves both hashes on another, with the
// routine that uploads use.
func hashTogether(data []byte) {
	cut := make(chan []byte, 16)
	go func() {
		defer close(cut)
		for c := range chunks(data) {
			cut <- c
		}
	}()
	whole := sha256.New()
	for c := range cut {
		digest.WriteBoth(whole, c, sha256.New(), c)
	}
}

// writeDurably appends data to a new file and flushes it. If early is set, the disk gets
// what is there while the rest is written, as in an upload.
func writeDurably(path string, data []byte, early bool) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var flushes errgroup.Group
	flushes.SetLimit(1)
	for part := range slices.Chunk(data, 1<<20) {
		if _, err := f.Write(part); err != nil {
			return errors.Join(err, flushes.Wait())
		}
		if early {
			flushes.TryGo(f.Sync)
		}
	}
	return errors.Join(f.Sync(), flushes.Wait())
}
