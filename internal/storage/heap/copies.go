package heap

import (
	"bytes"
	"errors"
	"io"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Record returns a copy of a chunk's record, as the file has it. The error wraps ErrLost unless that copy is the chunk.
func (h *Heap) Record(loc Location, name digest.Digest) ([]byte, error) {
	record := make([]byte, h.End(loc)-loc.Offset)
	err := cutOff(h.readFull(record, loc.Offset))
	if err == nil {
		_, err = h.InCopy(loc.Offset, record).loadChunk(loc, name, make([]byte, loc.Stored))
	}
	if errors.Is(err, ErrCorrupt) {
		return nil, errors.Join(ErrLost, err)
	}
	return record, err
}

// Copied says that the caller has a durable copy of a record, and will Restore it. A failed sync then does not concern it.
func (h *Heap) Copied(loc Location) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.untrack(loc)
}

// Restore is Sync that first writes copies of records to their offsets.
func (h *Heap) Restore(copies map[int64][]byte) error {
	h.syncs.turn.Lock() // the kernel reports a failed write to one sync only, which must be ours
	defer h.syncs.turn.Unlock()
	for first := true; ; first = false {
		for off, record := range copies {
			if err := h.file.Rewrite(off, record); err != nil {
				return err
			}
		}
		err := h.sync()
		if !first || !errors.Is(err, container.ErrSyncLost) { // as in Sync
			return err
		}
	}
}

// InCopy returns a heap that reads the record at an offset from a copy. It serves nothing else.
func (h *Heap) InCopy(off int64, record []byte) *Heap {
	return &Heap{file: &copyFile{offset: off, record: record}, dense: h.dense, unpacker: h.unpacker, sealer: h.sealer}
}

// ScanCopy is Scan for the copy of the record at an offset. It returns nil if the copy is no valid record.
func (h *Heap) ScanCopy(off int64, record []byte) *Found {
	found, _ := h.InCopy(off, record).scanAt(off, record) // only a disk has errors
	return found
}

// copyFile is a File that has one record, and can only be read.
type copyFile struct {
	File
	offset int64
	record []byte
}

func (f *copyFile) ReadAt(p []byte, off int64) (int, error) {
	if off < f.offset {
		return 0, io.EOF
	}
	return bytes.NewReader(f.record).ReadAt(p, off-f.offset)
}

func (f *copyFile) ReadPieces(off int64, pieces ...[]byte) error {
	return container.ReadIntoBuffers(f, off, pieces)
}
