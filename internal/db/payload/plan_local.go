package payload

import (
	"crypto/sha256"
	"io"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A plan fetches no chunk that lies in a local file: in one that an earlier read has written, or in the
// one that a read replaces. Anybody may change those files, so each chunk is verified when it is read back.

// maxSmallWritten bounds the memory for finding small chunks again. Large ones are always remembered.
const maxSmallWritten = 1 << 19

// Destination is the local file that a planned read goes to. Its readers may fail, and are used concurrently.
type Destination struct {
	// Old reads the file that the read will replace, or is nil.
	Old io.ReaderAt
	// New reads what the read has written, or is nil.
	New io.ReaderAt
	// Present says that New has the payload already. The read then writes nothing, and need not be released.
	Present bool
}

// localCopy is where a local file has a chunk. The zero value is nowhere.
type localCopy struct {
	file   io.ReaderAt
	offset int64
}

// read fills data with the chunk, and reports whether the file has it.
func (l localCopy) read(c *catalog.Chunk, data []byte) bool {
	if l.file == nil {
		return false
	}
	n, _ := l.file.ReadAt(data, l.offset)
	clear(data[n:]) // a file that is being written may end before a hole
	return sha256.Sum256(data) == c.Digest
}

// noteWritten remembers that a read's file has a chunk. The plan's mu is held.
func (r *PlannedRead) noteWritten(c *catalog.Chunk, offset int64) {
	written := r.plan.written
	if r.to.New != nil && (c.Size >= chunk.Min || len(written) < maxSmallWritten) {
		written[c.ID] = localCopy{r.to.New, offset}
	}
}

// oldFile finds chunks in the file that a read replaces.
type oldFile struct {
	file    io.ReaderAt
	offsets map[digest.Digest]int64 // of its own chunks; nil until one is looked for
	buffer  []byte
}

// find returns where the file has the chunk that the payload has at an offset. o may be nil.
func (o *oldFile) find(c *catalog.Chunk, offset int64) localCopy {
	if o == nil || c.Local() {
		return localCopy{}
	}
	if o.offsets == nil {
		o.cut()
	}
	at, found := o.offsets[c.Digest]
	if found {
		return localCopy{o.file, at}
	}
	// A payload that was joined from parts is cut in other places than the file.
	same := localCopy{o.file, offset}
	if same.read(c, o.buffer[:c.Size]) {
		return same
	}
	return localCopy{}
}

// cut cuts the file as an upload would, as far as it can be read.
func (o *oldFile) cut() {
	o.offsets = make(map[digest.Digest]int64)
	o.buffer = make([]byte, 2*chunk.Max)
	var window []byte
	offset, ended := int64(0), false
	for !ended || len(window) > 0 {
		if !ended && len(window) < chunk.Max {
			kept := copy(o.buffer, window)
			n, err := o.file.ReadAt(o.buffer[kept:], offset+int64(kept))
			window = o.buffer[:kept+n]
			ended = err != nil
			continue
		}
		size := chunk.Cut(window, ended)
		o.offsets[sha256.Sum256(window[:size])] = offset
		window = window[size:]
		offset += int64(size)
	}
}

// readLocal fills data with a chunk that was not fetched, from a local file or else in the ordinary way.
func (p *Plan) readLocal(w *Wanted, data []byte) error {
	if w.local.read(&w.Chunk, data) {
		return nil
	}
	// If that was an old file, the new one may have taken its place since.
	p.mu.Lock()
	written := p.written[w.Chunk.ID]
	p.mu.Unlock()
	if !w.Chunk.Local() && written != w.local && written.read(&w.Chunk, data) {
		return nil
	}
	return p.store.ReadChunk(p.ctx, w.Chunk.ID, data)
}
