package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"filippo.io/age"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// compression compares a file that compresses its chunks with one that does not.
func compression(b *bench) error {
	source, err := b.sourceTree()
	if err != nil {
		return err
	}
	if err := b.compressedSize(source); err != nil {
		return err
	}
	on := &stardust.Options{Compression: stardust.CompressionZstd}
	off := &stardust.Options{Compression: stardust.CompressionNone}
	data := noise.Bytes(1, int(b.size))
	if err := b.compareSpeed("upload of random data with compression, of off", 0.97, b.uploading(on, data), b.uploading(off, data)); err != nil {
		return err
	}
	text, err := sourceText(source, b.size)
	if err != nil {
		return err
	}
	return b.compareSpeed("verified read of compressed text, of off", 0.5, b.reading(on, text), b.reading(off, text))
}

// encryption compares an encrypted file with a plain one.
func encryption(b *bench) error {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return err
	}
	on := &stardust.Options{Encryption: &stardust.Encryption{Identities: []string{identity.String()}}}
	off := &stardust.Options{}
	data := noise.Bytes(1, int(b.size))
	if err := b.compareSpeed("encrypted upload, of plain", 0.8, b.uploading(on, data), b.uploading(off, data)); err != nil {
		return err
	}
	return b.compareSpeed("encrypted verified read, of plain", 0.8, b.reading(on, data), b.reading(off, data))
}

// compareSpeed adds a row with the speed of one step relative to another.
func (b *bench) compareSpeed(what string, bar float64, on, off step) error {
	took, err := turns(b.ctx, b.rounds, on, off)
	if err != nil {
		return err
	}
	b.add(row{
		what: what, ratio: median(ratios(took[1].wall, took[0].wall)), bar: bar,
		details: fmt.Sprintf("%.3f s and %.3f s; %.2f by CPU", median(took[0].wall), median(took[1].wall), median(ratios(took[1].cpu, took[0].cpu))),
	})
	return nil
}

// trial is a database that lasts for one step, with one payload.
type trial struct {
	path    string
	options stardust.Options
	data    []byte
	db      *stardust.DB
	digest  stardust.Digest
}

func (b *bench) newTrial(options *stardust.Options, data []byte) *trial {
	t := &trial{path: filepath.Join(b.dir, "trial.stardust"), options: *options, data: data}
	t.options.Plugins.Objects = &stardust.ObjectsPlugin{}
	return t
}

func (t *trial) open() (err error) {
	t.db, err = stardust.Open(t.path, &t.options)
	return err
}

func (t *trial) upload() (err error) {
	t.digest, err = uploadBytes(t.db, t.data)
	return err
}

func (t *trial) remove() error { return errors.Join(t.db.Close(), dropFile(t.path)) }

// uploading is a step that uploads data to a new file.
func (b *bench) uploading(options *stardust.Options, data []byte) step {
	t := b.newTrial(options, data)
	return step{before: t.open, work: t.upload, after: t.remove}
}

// reading is a step that reads data from a file that was just opened, so no chunk is cached.
func (b *bench) reading(options *stardust.Options, data []byte) step {
	t := b.newTrial(options, data)
	return step{
		before: func() error {
			if err := t.open(); err != nil {
				return err
			}
			if err := errors.Join(t.upload(), t.db.Close()); err != nil {
				return err
			}
			return t.open()
		},
		work:  func() error { return drain(t.db, t.digest) },
		after: t.remove,
	}
}

// compressedSize compares the whole file, catalog included, with the content imported into it.
func (b *bench) compressedSize(source string) error {
	path := filepath.Join(b.dir, "compressed.stardust")
	defer os.Remove(path)
	report, err := b.importInto(path, os.DirFS(source), nil)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	b.add(row{
		what: b.treeName() + " compressed, of its size", ratio: float64(info.Size()) / float64(report.Bytes), bar: 0.4, atMost: true,
		details: bytesText(info.Size()) + " and " + bytesText(report.Bytes),
	})
	return nil
}

// sourceText joins the Go files of a tree, up to size bytes. It repeats nothing to reach
// that size, since repeated chunks would be read from the cache.
func sourceText(source string, size int64) (text []byte, err error) {
	err = filepath.WalkDir(source, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || filepath.Ext(path) != ".go" {
			return err
		}
		content, err := os.ReadFile(path)
		if text = append(text, content...); int64(len(text)) >= size {
			text = text[:size]
			return fs.SkipAll
		}
		return err
	})
	return text, err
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
