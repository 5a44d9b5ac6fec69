package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func openDB(path string) (*stardust.DB, error) {
	return stardust.Open(path, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
}

// uploadBytes uploads a payload in writes of 1 MiB, as a caller that streams
// does, and returns its digest.
func uploadBytes(db *stardust.DB, data []byte) (stardust.Digest, error) {
	stream, err := db.Tree().Upload()
	if err != nil {
		return stardust.Digest{}, err
	}
	defer stream.Close()
	for rest := data; len(rest) > 0; {
		n := min(1<<20, len(rest))
		if _, err := stream.Write(rest[:n]); err != nil {
			return stardust.Digest{}, err
		}
		rest = rest[n:]
	}
	published, err := stream.Finish()
	return published.Digest, err
}

// upload compares an upload with the slower of the two things that it cannot avoid, hashing
// and writing, and its CPU time with that of peers.
func upload(b *bench) error {
	data := noise.Bytes(1, int(b.size))
	raw := filepath.Join(b.dir, "raw")
	writing := func(early bool) step {
		return step{work: func() error { return writeDurably(raw, data, early) }, after: func() error { return dropFile(raw) }}
	}
	took, err := turns(b.ctx, b.rounds,
		b.uploading(new(stardust.Options), data),
		step{work: func() error { hashApart(data); return nil }}, step{work: func() error { hashTogether(data); return nil }},
		writing(false), writing(true))
	if err != nil {
		return err
	}
	ours, hashing, written := took[0], fastest(took[1], took[2]), fastest(took[3], took[4])
	limit := make([]float64, b.rounds)
	for i := range limit {
		limit[i] = max(hashing.wall[i], written.wall[i])
	}
	b.add(row{
		what: "upload, rate of the slower of hashing alone and writing alone", ratio: median(ratios(limit, ours.wall)), bar: 0.8,
		details: fmt.Sprintf("%.0f MB/s; hashing and cutting %.0f, append and fsync %.0f", ours.rate(b.size), hashing.rate(b.size), written.rate(b.size)),
	})
	if err := b.insertion(data); err != nil {
		return err
	}
	return b.uploadPeers(data)
}

// insertion measures what an insertion in the middle of a payload adds to storage.
func (b *bench) insertion(data []byte) error {
	db, err := openDB(filepath.Join(b.dir, "insertion.stardust"))
	if err != nil {
		return err
	}
	defer db.Close()
	middle := len(data) / 2
	var chunks [2]int64
	for i, version := range [][]byte{data, slices.Concat(data[:middle], noise.Bytes(9, 4096), data[middle:])} {
		if _, err := uploadBytes(db, version); err != nil {
			return err
		}
		info, err := db.Info()
		if err != nil {
			return err
		}
		chunks[i] = info.Chunks
	}
	b.add(row{
		what: "4 KiB inserted in the middle: new chunks", ratio: float64(chunks[1] - chunks[0]), bar: 3, atMost: true,
		details: fmt.Sprintf("of %d", chunks[0]),
	})
	return nil
}

// uploadPeers stores one large file with borg and restic and compares CPU time.
func (b *bench) uploadPeers(data []byte) error {
	source := filepath.Join(b.dir, "source")
	if err := errors.Join(os.Mkdir(source, 0o700), os.WriteFile(filepath.Join(source, "payload"), data, 0o600)); err != nil {
		return err
	}
	for _, p := range []struct {
		peer
		bar float64
	}{{borg, 0.6}, {restic, 0.25}} {
		if !b.installed(p.peer) {
			continue
		}
		ours, theirs, err := b.storeInTurns(p.peer, source)
		if err != nil {
			return err
		}
		b.add(row{
			what:  fmt.Sprintf("storing a file of %s, %s, CPU of %s", bytesText(b.size), p.terms(), p.name),
			ratio: median(ratios(ours.cpu, theirs.cpu)), bar: p.bar, atMost: true,
			details: fmt.Sprintf("%.2f s and %.2f s", median(ours.cpu), median(theirs.cpu)),
		})
	}
	return nil
}
