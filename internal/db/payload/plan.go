package payload

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// # Reading many payloads from far away
//
// A request to the upstream takes as long as a megabyte, so small payloads must share requests. But
// their chunks lie in the order in which they were stored, and are needed in another.
//
// A Plan is told the reads in their order. It cuts the sequence of their chunks into windows. The upstream
// gets a whole window at once, and fetches it in whatever order suits its packs.
//
// Invariants:
//
//   - At most openWindows are in memory. One closes when all of its pieces are read or released.
//   - Windows open in the order of the reads. So the earliest read that is not released never waits for room.
//   - A plan only saves time. What it cannot bring is left to an ordinary Reader, which says what is wrong.

const (
	// A window is full at windowBytes of different chunks, or at windowPieces.
	windowBytes  = 32 << 20
	windowPieces = 1 << 15
	openWindows  = 3
)

// BulkUpstream is an Upstream that can read many chunks with few requests.
type BulkUpstream interface {
	// Bulk reports whether that is of any use to the file.
	Bulk() bool
	// ReadAll settles each of some different chunks, and returns when all are. It may reorder them.
	ReadAll(ctx context.Context, chunks []*Wanted)
}

// Wanted is a chunk that a plan needs.
type Wanted struct {
	Chunk catalog.Chunk
	done  chan struct{}
	data  []byte
	err   error
	local localCopy // that is read in place of the upstream
}

// Deliver hands over the chunk's verified bytes, or says why the upstream cannot be read. With neither,
// the chunk is read in the ordinary way. It is called once.
func (w *Wanted) Deliver(data []byte, err error) {
	w.data, w.err = data, err
	close(w.done)
}

// Plan fetches the content of many reads ahead of them. All methods may be called concurrently.
type Plan struct {
	store    *Store
	upstream BulkUpstream
	ctx      context.Context //nolint:containedctx // of the work in the background; ends with Close
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	waiting [][]*PlannedRead // that are in no window yet
	open    []*window
	filling *window             // the last of those, until it is sent
	written map[int64]localCopy // by row
}

// window is the chunks that are fetched together.
type window struct {
	chunks map[int64]*Wanted // by row
	fetch  []*Wanted         // those that no earlier window had
	bytes  int64
	pieces int
	unread int // of those
}

// plannedPiece is one chunk of one read.
type plannedPiece struct {
	*Wanted
	window *window
}

// bulkUpstream returns nil unless the file leaves content to one.
func (s *Store) bulkUpstream() BulkUpstream {
	attached := s.upstream.Load()
	if attached == nil {
		return nil
	}
	upstream, ok := attached.Upstream.(BulkUpstream)
	if !ok || !upstream.Bulk() {
		return nil
	}
	return upstream
}

// NewPlan starts a Plan, which the caller closes. It returns nil if the file needs none.
func (s *Store) NewPlan(ctx context.Context) *Plan {
	upstream := s.bulkUpstream()
	if upstream == nil {
		return nil
	}
	p := &Plan{store: s, upstream: upstream, written: make(map[int64]localCopy)}
	p.changed.L = &p.mu
	p.ctx, p.stop = context.WithCancel(ctx)
	p.work.Go(p.run)
	p.work.Go(func() {
		<-p.ctx.Done()
		p.update(func() {})
	})
	return p
}

// Close ends the plan's requests and waits for them. p may be nil.
func (p *Plan) Close() {
	if p != nil {
		p.stop()
		p.work.Wait()
	}
}

// Add appends reads to the plan. They must begin in this order, and each must be released.
func (p *Plan) Add(reads []*PlannedRead) {
	p.update(func() { p.waiting = append(p.waiting, reads) })
}

// AddMissing adds a read for each of some chunks that the file lacks, and returns them with nil for
// the others. p may be nil.
func (p *Plan) AddMissing(chunks []catalog.Chunk) []*PlannedRead {
	all := make([]*PlannedRead, len(chunks))
	if p == nil {
		return all
	}
	var missing []*PlannedRead
	for i, c := range chunks {
		if !c.Local() {
			all[i] = p.NewRead(c.Digest, &c, Destination{})
			missing = append(missing, all[i])
		}
	}
	p.Add(missing)
	return all
}

func (p *Plan) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

// await waits until something holds, and reports false if the plan has ended. p.mu is held.
func (p *Plan) await(holds func() bool) bool {
	for p.ctx.Err() == nil && !holds() {
		p.changed.Wait()
	}
	return p.ctx.Err() == nil
}

// run puts the chunks of all reads into windows.
func (p *Plan) run() {
	for p.ctx.Err() == nil {
		for _, r := range p.nextReads() {
			p.list(r)
			p.update(func() { r.listed = true })
		}
		p.update(p.send) // further reads may be added only once these are done
	}
}

// list gives a read its pieces.
func (p *Plan) list(r *PlannedRead) {
	var old *oldFile
	if r.to.Old != nil && r.only == nil {
		old = &oldFile{file: r.to.Old}
	}
	offset := int64(0)
	for c := range r.chunks {
		if r.to.Present {
			p.update(func() { r.noteWritten(c, offset) })
		} else if !p.place(r, c, old.find(c, offset)) {
			return
		}
		offset += c.Size
	}
}

func (p *Plan) nextReads() (reads []*PlannedRead) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.await(func() bool { return len(p.waiting) > 0 }) {
		reads = p.waiting[0]
		p.waiting = slices.Delete(p.waiting, 0, 1)
	}
	return reads
}

// place gives a read its next piece, and reports whether it wants more. old is where the file that it replaces has that.
func (p *Plan) place(r *PlannedRead, c *catalog.Chunk, old localCopy) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	hasRoom := func() bool { return p.filling != nil || len(p.open) < openWindows }
	if !p.await(hasRoom) || r.released {
		return false
	}
	if p.filling == nil {
		p.filling = &window{chunks: make(map[int64]*Wanted)}
		p.open = append(p.open, p.filling)
	}
	w := p.filling
	if w.chunks[c.ID] == nil {
		w.chunks[c.ID] = p.want(c, old)
		if w.chunks[c.ID].local.file == nil {
			w.bytes += c.Size
		}
	}
	r.pieces = append(r.pieces, plannedPiece{w.chunks[c.ID], w})
	w.pieces++
	w.unread++
	if w.bytes >= windowBytes || w.pieces >= windowPieces {
		p.send()
	}
	return true
}

// want returns a chunk from an open window, or has the last one fetch it unless a local file has it. p.mu is held.
func (p *Plan) want(c *catalog.Chunk, old localCopy) *Wanted {
	for _, w := range p.open {
		if w.chunks[c.ID] != nil {
			return w.chunks[c.ID]
		}
	}
	wanted := &Wanted{Chunk: *c, done: make(chan struct{})}
	if !c.Local() {
		wanted.local = cmp.Or(old, p.written[c.ID])
	}
	if c.Local() || wanted.local.file != nil {
		wanted.Deliver(nil, nil)
	} else {
		p.filling.fetch = append(p.filling.fetch, wanted)
	}
	return wanted
}

// send begins to fetch the window that is being filled, if any. p.mu is held.
func (p *Plan) send() {
	if p.filling == nil {
		return
	}
	chunks := p.filling.fetch
	p.work.Go(func() { p.upstream.ReadAll(p.ctx, chunks) })
	p.filling = nil
	p.closeRead()
}

// closeRead closes the windows that nobody needs any more. p.mu is held.
func (p *Plan) closeRead() {
	p.open = slices.DeleteFunc(p.open, func(w *window) bool { return w.unread == 0 && w != p.filling })
	p.changed.Broadcast()
}

// PlannedRead is one read of a whole payload in a [Plan]. One goroutine uses it at a time.
type PlannedRead struct {
	plan   *Plan
	digest digest.Digest
	only   *catalog.Chunk
	to     Destination

	// The plan's mu guards these.
	pieces   []plannedPiece // that were not written yet
	listed   bool           // no further piece follows
	released bool
}

// NewRead returns the read of a payload, for [Plan.Add]. only is its one chunk if the caller knows that, or nil.
func (p *Plan) NewRead(payload digest.Digest, only *catalog.Chunk, to Destination) *PlannedRead {
	return &PlannedRead{plan: p, digest: payload, only: only, to: to}
}

// chunks yields the payload's chunks in their order, as far as the tables can be read.
func (r *PlannedRead) chunks(yield func(*catalog.Chunk) bool) {
	for offset := int64(0); ; {
		chunks, more := r.segment(offset)
		for i := range chunks {
			if CheckSize(&chunks[i]) != nil || !yield(&chunks[i]) {
				return
			}
			offset += chunks[i].Size
		}
		if !more {
			return
		}
	}
}

// segment returns some chunks from an offset on, and whether others follow.
func (r *PlannedRead) segment(offset int64) (chunks []catalog.Chunk, more bool) {
	if r.only != nil {
		return []catalog.Chunk{*r.only}, false
	}
	// The ordinary read of the rest comes across the error.
	_ = r.plan.store.catalog.Read(r.plan.ctx, catalog.Live, func(v *catalog.View) error {
		chunks = nil
		payload, found, err := v.Payload(r.digest)
		if err != nil || !found {
			return err
		}
		segment, err := v.Segment(&payload, offset)
		if err != nil || segment.Start != offset {
			return err
		}
		for _, entry := range segment.Entries {
			c, err := v.Chunk(entry.Chunk)
			if err != nil || c.Size != entry.Size {
				return err
			}
			chunks = append(chunks, c)
		}
		more = segment.End() < payload.Size
		return nil
	})
	return chunks, more
}

// WriteTo writes the payload's verified bytes, and releases the read. It may stop early without an
// error, and writes nothing a second time. The caller then reads the rest with a [Reader].
func (r *PlannedRead) WriteTo(to io.Writer) (total int64, _ error) {
	defer r.Release()
	var buffer []byte
	for next := r.advance(0); next != nil; next = r.advance(1) {
		<-next.done
		data := next.data
		if next.err != nil {
			return total, next.err
		}
		if data == nil {
			buffer = slices.Grow(buffer[:0], int(next.Chunk.Size))
			data = buffer[:next.Chunk.Size]
			if r.plan.readLocal(next, data) != nil {
				break
			}
		}
		n, err := to.Write(data)
		total += int64(n)
		if err != nil {
			return total, err
		}
		r.plan.mu.Lock()
		r.noteWritten(&next.Chunk, total-int64(n))
		r.plan.mu.Unlock()
	}
	return total, nil
}

// advance gives up some pieces, and waits for the next. It returns nil if there is none.
func (r *PlannedRead) advance(written int) *Wanted {
	r.plan.mu.Lock()
	defer r.plan.mu.Unlock()
	r.drop(written)
	known := func() bool { return len(r.pieces) > 0 || r.listed || r.released }
	if !r.plan.await(known) || len(r.pieces) == 0 {
		return nil
	}
	return r.pieces[0].Wanted
}

// Release gives up what was not read. It may be called again.
func (r *PlannedRead) Release() {
	r.plan.mu.Lock()
	defer r.plan.mu.Unlock()
	r.drop(len(r.pieces))
	r.released = true
}

// drop gives up the first n pieces. The plan's mu is held.
func (r *PlannedRead) drop(n int) {
	for _, done := range r.pieces[:n] {
		done.window.unread--
		if done.window.unread == 0 {
			r.plan.closeRead()
		}
	}
	clear(r.pieces[:n])
	r.pieces = r.pieces[n:]
}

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

// Prefetch brings what the file lacks of some payloads into the cache, with few requests, up to the share
// of downloads. Unlike a [Plan] it holds no memory afterwards, so it suits a reader that may stall.
// It only saves time, and leaves errors to the reads. It returns how many payloads it has begun.
func (s *Store) Prefetch(ctx context.Context, payloads []digest.Digest) (begun int) {
	plan := s.NewPlan(ctx)
	if plan == nil {
		return len(payloads)
	}
	defer plan.Close()
	missing, bytes := make(map[int64]*Wanted), int64(0)
	for isFull := false; !isFull && begun < len(payloads); begun++ {
		for c := range plan.NewRead(payloads[begun], nil, Destination{}).chunks {
			isFull = bytes+c.Size > s.memory.limit/downloadShare
			if isFull {
				break
			}
			if !c.Local() && !s.cache.has(c.ID) && missing[c.ID] == nil {
				missing[c.ID] = &Wanted{Chunk: *c, done: make(chan struct{})}
			}
			bytes += c.Size
		}
	}
	if s.loads.bytes.Acquire(ctx, bytes) != nil {
		return begun
	}
	defer s.loads.bytes.Release(bytes)
	plan.upstream.ReadAll(ctx, slices.Collect(maps.Values(missing)))
	for row, w := range missing {
		if w.data != nil {
			s.Offer(row, w.data)
		}
	}
	return begun
}
