package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func read(b *bench) error {
	path := filepath.Join(b.dir, "read.stardust")
	db, err := openDB(path)
	if err != nil {
		return err
	}
	defer os.Remove(path)
	defer db.Close()
	data := noise.Bytes(2, int(b.size))
	digest, err := uploadBytes(db, data)
	if err != nil {
		return err
	}
	if err := b.readSequential(data); err != nil {
		return err
	}
	return b.readRandom(db, digest, path)
}

func (b *bench) readSequential(data []byte) error {
	all := b.reading(new(stardust.Options), data)
	one := all
	one.work = func() error {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
		return all.work()
	}
	took, err := turns(b.ctx, b.rounds, one, all,
		step{work: func() error { sha256.Sum256(data); return nil }},
		step{work: func() error { digest.OfBoth(data[:len(data)/2], data[len(data)/2:]); return nil }})
	if err != nil {
		return err
	}
	for i, c := range []struct {
		cores string
		bar   float64
	}{{"one core", 0.95}, {"all cores", 1.5}} {
		b.add(row{
			what:  "sequential verified read on " + c.cores + ", rate of crypto/sha256 on one",
			ratio: median(ratios(took[2].wall, took[i].wall)), bar: c.bar,
			details: fmt.Sprintf("%.0f and %.0f MB/s; two hashes at once on one core, as reads hash, %.0f",
				took[i].rate(b.size), took[2].rate(b.size), took[3].rate(b.size)),
		})
	}
	return nil
}

func drain(db *stardust.DB, digest stardust.Digest) error {
	stream, err := db.Tree().Open(digest)
	if err != nil {
		return err
	}
	defer stream.Close()
	_, err = io.Copy(io.Discard, stream)
	return err
}

// readRandom compares random reads of 4 KiB from cached chunks with pread.
func (b *bench) readRandom(db *stardust.DB, digest stardust.Digest, path string) error {
	const reads, window = 200_000, 64 << 20
	stream, err := db.Tree().Open(digest)
	if err != nil {
		return err
	}
	defer stream.Close()
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	span := min(window, b.size) - 4096
	all := func(r io.ReaderAt) func() error {
		return func() error {
			source := rand.New(rand.NewPCG(1, 2))
			p := make([]byte, 4096)
			for range reads {
				if _, err := r.ReadAt(p, source.Int64N(span)); err != nil {
					return err
				}
			}
			return nil
		}
	}
	if err := all(stream)(); err != nil { // fills the cache
		return err
	}
	var ratios, ours []float64
	for range b.rounds {
		pread, err := timed(all(file))
		if err != nil {
			return err
		}
		took, err := timed(all(stream))
		if err != nil {
			return err
		}
		ratios = append(ratios, pread.wall.Seconds()/took.wall.Seconds())
		ours = append(ours, reads/took.wall.Seconds())
	}
	b.add(row{
		what: "random 4 KiB ReadAt, chunk cached, of pread", ratio: median(ratios), bar: 0.3,
		details: fmt.Sprintf("%.0f k reads/s", median(ours)/1e3),
	})
	return nil
}
