package heap

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Chunk is the content of one record.
type Chunk struct {
	Digest digest.Digest
	Data   []byte
}

// newRecord is a record on its way to the file.
type newRecord struct {
	head     *header
	body     []byte
	location Location // the offset is set once space is reserved
}

// Append writes a chunk to the file, compressed if Compress was called and that makes
// it smaller. It is durable, and may be referenced by a catalog, after a Sync that
// begins later and succeeds. Many Appends write at the same time; data is not copied
// and not kept. After an error the space is free again.
func (h *Heap) Append(digest digest.Digest, data []byte) (Location, error) {
	var location Location
	err := h.withRecord(Chunk{digest, data}, func(r newRecord, _ bool) (err error) {
		location, err = h.writeOne(r)
		return err
	})
	return location, err
}

// writeOne is write for a single record, whose location it returns.
func (h *Heap) writeOne(r newRecord) (Location, error) {
	records := []newRecord{r}
	err := h.write(records)
	if err != nil {
		return Location{}, err
	}
	return records[0].location, nil
}

// AppendAll is Append for several small chunks. Records that lie next to each other in the file share one system
// call. The locations are in the order of the chunks. After an error, none of the chunks is stored.
func (h *Heap) AppendAll(chunks []Chunk) ([]Location, error) {
	records := make([]newRecord, 0, len(chunks))
	for _, c := range chunks {
		err := h.withRecord(c, func(r newRecord, isPacked bool) error {
			if isPacked {
				r.body = bytes.Clone(r.body)
			}
			records = append(records, r)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	err := h.write(records)
	if err != nil {
		return nil, err
	}
	locations := make([]Location, len(records))
	for i := range records {
		locations[i] = records[i].location
	}
	return locations, nil
}

// withRecord calls use with the record for a chunk, compressed if that makes the record smaller. A compressed body
// lies in a packer's buffer, and is valid only during the call.
func (h *Heap) withRecord(c Chunk, use func(r newRecord, isPacked bool) error) error {
	size := int64(len(c.Data))
	if size > MaxSize {
		return fmt.Errorf("append a chunk of %d bytes: the maximum is %d", size, MaxSize)
	}
	err := h.admit(size) // admit may wait, so it comes before the packer, which small chunks need too
	if err != nil {
		return err
	}
	if h.packers != nil && size >= leastPacked {
		p := <-h.packers
		head, body := p.pack(c.Digest, c.Data)
		if head != nil && h.span(head.extent()) < h.span(Location{Size: size, Stored: size}) {
			defer func() { h.packers <- p }()
			return use(newRecord{head, body, head.extent()}, true)
		}
		h.packers <- p
	}
	head := newHeader(c.Digest, c.Data)
	return use(newRecord{head, c.Data, head.extent()}, false)
}

// extent returns the location of a record with this header, without its offset.
func (h *header) extent() Location { return Location{Size: h.size, Stored: h.stored()} }

// write writes records that were admitted. If that fails at the file's end, it looks for free space.
func (h *Heap) write(records []newRecord) error {
	if len(records) == 0 || !h.ignorant.Load() {
		return h.allocateAndWrite(records)
	}
	for i := range records {
		h.patience.Add(-records[i].location.Stored)
	}
	err := h.allocateAndWrite(records)
	if err == nil {
		return nil
	}
	// The disk may be full while the file has room. The failed range would be taken again first.
	_ = h.Shrink()
	err = h.learnFor(records[0].head.size)
	if err != nil {
		return err
	}
	return h.allocateAndWrite(records)
}

// allocateAndWrite writes records into known free space, or at the file's end.
func (h *Heap) allocateAndWrite(records []newRecord) error {
	failedSyncs, err := h.reserve(records)
	if err != nil {
		return err
	}
	err = h.writeRecords(records)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.releaseAll(records)
		return fmt.Errorf("append a chunk of %d bytes: %w", records[0].head.size, err)
	}
	unsynced := h.fresh
	if failedSyncs != h.failed { // a sync failed meanwhile, and may have dropped our bytes
		unsynced = h.suspect
	}
	for _, r := range records {
		unsynced[r.location.Offset] = record{r.location, r.head.digest}
		h.bytes += r.location.Stored
	}
	if h.bytes >= syncAhead && !h.ahead {
		h.ahead = true
		h.work.Go(h.runAhead)
	}
	return nil
}

// reserve finds a range for each record, or for none. It returns how many syncs have failed until now.
func (h *Heap) reserve(records []newRecord) (failedSyncs uint64, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range records {
		size := h.span(records[i].location)
		offset, isFree := h.free.take(size)
		if !isFree {
			offset, err = h.file.Allocate(size)
		}
		if err != nil {
			h.releaseAll(records[:i])
			return 0, err
		}
		records[i].location.Offset = offset
	}
	return h.failed, nil
}

// releaseAll makes the reserved ranges of records free again. h.mu is held.
func (h *Heap) releaseAll(records []newRecord) {
	for i := range records {
		h.discard(records[i].location)
	}
}

// writeRecords writes records at their offsets.
func (h *Heap) writeRecords(records []newRecord) error {
	if len(records) == 1 { // a large record must not be copied
		return h.writeRecord(h.file, records[0].location.Offset, records[0].head, records[0].body)
	}
	var size int64
	for i := range records {
		size += h.span(records[i].location)
	}
	joined := &joiningWriter{file: h.file, buffer: make([]byte, 0, size)}
	for _, r := range records {
		err := h.writeRecord(joined, r.location.Offset, r.head, r.body)
		if err != nil {
			return err
		}
	}
	return joined.flush()
}

// pieceWriter writes pieces one after the other, beginning at an offset of the file.
type pieceWriter interface {
	WriteAt(off int64, pieces ...[]byte) error
}

// writeRecord writes a record at an offset: header, then body.
func (h *Heap) writeRecord(to pieceWriter, off int64, head *header, body []byte) error {
	switch {
	case h.sealer != nil && h.isShort(head.size):
		return to.WriteAt(off, h.sealer.sealShort(off, head, body))
	case h.sealer != nil:
		return h.sealer.write(to, off, head, body)
	case h.isShort(head.size):
		return to.WriteAt(off, head.encodeShort(body), body)
	}
	return to.WriteAt(off, head.encode(), body)
}

// joiningWriter is a pieceWriter that joins writes to consecutive offsets. Call flush after the last write.
type joiningWriter struct {
	file   pieceWriter
	offset int64 // where buffer belongs in the file
	buffer []byte
}

// WriteAt implements pieceWriter.
func (w *joiningWriter) WriteAt(off int64, pieces ...[]byte) error {
	if off != w.offset+int64(len(w.buffer)) {
		err := w.flush()
		if err != nil {
			return err
		}
		w.offset = off
	}
	for _, piece := range pieces {
		w.buffer = append(w.buffer, piece...)
	}
	return nil
}

func (w *joiningWriter) flush() error {
	data := w.buffer
	w.buffer = w.buffer[:0]
	if len(data) == 0 {
		return nil
	}
	return w.file.WriteAt(w.offset, data)
}

// Sync makes durable all records whose Append has returned. Concurrent callers share
// the disk's work.
//
// When the disk fails to sync, what was written since the last good Sync may be
// gone although it can still be read, and a later sync of the file proves
// nothing. So the records are remembered, and the next Sync first reads each one
// again, compares it with its digest and writes it once more. It fails with
// ErrLost when one can no longer be read, until that one is freed.
func (h *Heap) Sync() error {
	err := h.syncs.do(h.sync)
	if errors.Is(err, container.ErrSyncLost) { // an earlier failure, which need not be the caller's
		return h.syncs.do(h.sync)
	}
	return err
}

// sync is one sync of the file. One runs at a time.
func (h *Heap) sync() error {
	if err := h.rewrite(); err != nil {
		return err
	}
	h.mu.Lock()
	h.syncing, h.fresh = h.fresh, make(map[int64]record) // what is appended meanwhile is fresh
	h.bytes = 0
	h.mu.Unlock()

	err := h.file.Sync()
	h.mu.Lock()
	defer h.mu.Unlock()
	defer clear(h.syncing)
	if err == nil {
		return nil
	}
	h.failed++
	maps.Copy(h.suspect, h.syncing)
	maps.Copy(h.suspect, h.fresh)
	h.fresh = make(map[int64]record)
	return fmt.Errorf("make chunks durable: %w", err)
}

// rewrite writes the records again that a failed sync may have lost, and moves
// them back to fresh. The lock keeps their ranges from being freed and used
// again meanwhile; this happens only after a disk failed.
func (h *Heap) rewrite() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for off, r := range maps.Clone(h.suspect) {
		body := make([]byte, r.location.Stored)
		head, err := h.loadChunk(r.location, r.digest, body)
		if errors.Is(err, ErrCorrupt) {
			return fmt.Errorf("%w: %w", ErrLost, err)
		}
		if err == nil {
			err = h.writeRecord(h.file, off, head, body)
		}
		if err != nil {
			return fmt.Errorf("write chunks again after a failed sync: %w", err)
		}
		delete(h.suspect, off)
		h.fresh[off] = r
	}
	return nil
}

// syncGroup runs a function for all callers. A run serves those who asked
// before it began; those who ask during a run are served by the next.
type syncGroup struct {
	turn sync.Mutex // held by the run that is under way

	mu      sync.Mutex
	waiting *syncRun // has not begun
}

type syncRun struct {
	done chan struct{}
	err  error
}

func (g *syncGroup) do(fn func() error) error {
	g.mu.Lock()
	if run := g.waiting; run != nil {
		g.mu.Unlock()
		<-run.done
		return run.err
	}
	run := &syncRun{done: make(chan struct{})}
	g.waiting = run
	g.mu.Unlock()

	g.turn.Lock()
	defer g.turn.Unlock()
	g.mu.Lock()
	g.waiting = nil // from here on others wait for the next run
	g.mu.Unlock()
	run.err = fn()
	close(run.done)
	return run.err
}
