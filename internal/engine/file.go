package engine

import (
	"context"
	"encoding/hex"
	"errors"
	"iter"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/spool"
	"github.com/stardustdb/stardust/internal/tree"
)

// A process appends its first smallJob bytes at the end of the file without looking for free
// space, unless the file has so few chunks that looking costs next to nothing.
const (
	smallJob  = 4 << 20
	fewChunks = 2048
)

// File is the one file of a database: the container, and the heap of chunks in it.
type File struct {
	Container *container.Container
	Heap      *heap.Heap
}

func newFile(c *container.Container) *File { return &File{c, heap.New(c)} }

// close ends the heap's background work, then closes the file.
func (f *File) close() error {
	f.Heap.Close()
	return errors.Join(f.Heap.CutEnd(), f.Container.Close())
}

// Identity returns the file's unique identifier, in hexadecimal digits.
func (f *File) Identity() string {
	identity := f.Container.Identity()
	return hex.EncodeToString(identity[:])
}

// Size returns the file's length in bytes.
func (f *File) Size() (int64, error) {
	info, err := os.Stat(f.Container.Path())
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// adopt tells the heap which records are live, so that it may use the rest, and
// refuses a file that is shorter than its records reach.
//
// After a clean close the superblock says how long the file must be, and the rows are read only
// when that is worth it, since it takes time in proportion to the chunks.
func (f *File) adopt(v *catalog.View, c *catalog.Catalog, readOnly bool) error {
	if f.Container.Settled() {
		if readOnly {
			return nil
		}
		rows, err := v.LastChunkRow()
		if err != nil {
			return err
		}
		patience := int64(0)
		if rows > fewChunks {
			patience = smallJob
		}
		read := func(fn func(*catalog.View) error) error { return c.Read(context.Background(), catalog.Live, fn) }
		f.Heap.SetLiveLater(liveRecords(read), patience)
		return nil
	}
	end, err := f.lastRecord(v)
	if err != nil {
		return err
	}
	if err := f.Container.CheckEnd(end); err != nil || readOnly {
		return err
	}
	return f.Heap.SetLive(liveRecords(func(fn func(*catalog.View) error) error { return fn(v) }))
}

// liveRecords yields the locations that the rows of chunks name.
func liveRecords(read tree.Reader) iter.Seq2[heap.Location, error] {
	return func(yield func(heap.Location, error) bool) {
		more := true
		err := read(func(v *catalog.View) error {
			if err := v.CheckNoChunkIsMissing(); err != nil {
				return err
			}
			return v.Chunks(0, func(c *catalog.Chunk) bool {
				more = !c.Local() || yield(payload.Place(c), nil)
				return more
			})
		})
		if err != nil && more {
			yield(heap.Location{}, err)
		}
	}
}

// lastRecord returns where the last record that a row names ends.
func (f *File) lastRecord(v *catalog.View) (int64, error) {
	last, found, err := v.LastChunk()
	if err != nil || !found || !last.Local() {
		return 0, err
	}
	return f.Heap.End(payload.Place(&last)), nil
}

// NewSpool returns a spool beside the file, where there must be room for its content anyway.
func (f *File) NewSpool() *spool.Spool { return spool.In(filepath.Dir(f.Container.Path())) }
