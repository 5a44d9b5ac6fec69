package engine

import (
	"context"
	"encoding/hex"
	"errors"
	"iter"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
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

	stopListing context.CancelFunc // of the live records
	// copyEnds has the ends of the records that had copies when the file was opened, by their offsets.
	copyEnds map[int64]int64
}

func newFile(c *container.Container) *File {
	return &File{Container: c, Heap: heap.New(c), stopListing: func() {}}
}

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
// The rows are read only when that is worth it, since it takes time in proportion to the chunks.
// Until then new records go after the file's end, which is safe once no row names anything there.
// After a clean close the superblock says so. After a kill only the rows do.
func (f *File) adopt(v *catalog.View, c *catalog.Catalog, readOnly bool) error {
	settled := f.Container.Settled()
	var end int64
	var err error
	if !settled {
		end, err = f.lastRecord(v)
		if err == nil {
			err = f.checkEnd(v, end)
		}
	}
	if err != nil || readOnly {
		return err
	}
	for _, end := range f.copyEnds {
		f.Container.Extend(end)
	}
	many, err := v.HasMoreChunks(fewChunks)
	if err != nil {
		return err
	}
	if !settled && (!many || !f.mayKeepTail(end)) {
		now := func(fn func(*catalog.View) error) error { return fn(v) }
		return f.Heap.SetLive(liveRecords(context.Background(), now))
	}
	patience := int64(0)
	if many {
		patience = smallJob
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.stopListing = cancel
	later := func(fn func(*catalog.View) error) error { return c.Read(ctx, catalog.Live, fn) }
	f.Heap.SetLiveLater(liveRecords(ctx, later), patience)
	return nil
}

// mayKeepTail reports whether a file that was not closed may keep what follows its last record, which
// ends at end. Cutting that off takes all rows, since a page that is out of date may hide one. It is
// worth it after a large upload, and in a file that has lost commits.
func (f *File) mayKeepTail(end int64) bool {
	c := f.Container
	for _, e := range c.Reserved() {
		end = max(end, e.End())
	}
	return c.Tail()-end <= smallJob && c.Accepted() == nil && !c.WithoutLastCommit()
}

// liveRecords yields the locations that the rows of chunks name, until ctx ends.
func liveRecords(ctx context.Context, read tree.Reader) iter.Seq2[heap.Location, error] {
	return func(yield func(heap.Location, error) bool) {
		more := true
		err := read(func(v *catalog.View) error {
			return v.EveryChunk(ctx, func(c *catalog.Chunk) bool {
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
