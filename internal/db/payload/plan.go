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

// # Reading many payloads from a bucket
//
// The latency of a request to the upstream equals the transfer time of a megabyte, so small payloads must share
// requests. But their chunks lie in the order in which they were stored, and are needed in another order.
//
// A PrefetchPlan gets the reads in the order in which they will run. It divides the sequence of their chunks into
// windows. The upstream gets a whole window at once, and fetches the window's chunks in whatever order suits its
// packs. A planned chunk is one occurrence of a chunk in one read.
//
// Invariants:
//
//   - At most maxOpenWindows windows are in memory. A window closes when all of its planned chunks are read or
//     released.
//   - Windows open in the order of the reads. So the earliest unreleased read never waits for another window to
//     close.
//   - A plan is only an optimization. A chunk that the plan cannot fetch is left to an ordinary Reader, which
//     reports the error.

const (
	// A window is full when it has maxFetchWindowBytes bytes of distinct chunks, or maxFetchWindowChunks planned
	// chunks.
	maxFetchWindowBytes  = 32 << 20
	maxFetchWindowChunks = 1 << 15
	maxOpenWindows       = 3
)

// BulkUpstream is an Upstream that can read many chunks with few requests.
type BulkUpstream interface {
	// PrefersBulkReads reports whether this database benefits from bulk reads.
	PrefersBulkReads() bool
	// BeginJob returns the reader for one PrefetchPlan.
	BeginJob() BulkJob
}

// BulkJob fetches the windows of one PrefetchPlan. Expect and ReadAll may be called concurrently.
type BulkJob interface {
	// Expect announces chunks that later calls of ReadAll will probably ask for.
	Expect(chunks []catalog.Chunk)
	// ReadAll fetches distinct chunks, which are listed as they are needed, in any order. It returns once it has called [ChunkRequest.Deliver] on each chunk.
	ReadAll(ctx context.Context, chunks []*ChunkRequest)
	// Close frees what the job has kept for later calls.
	Close()
}

// ChunkRequest is a PrefetchPlan's request to the upstream for one chunk.
type ChunkRequest struct {
	Chunk catalog.Chunk
	done  chan struct{}
	data  []byte
	err   error
	local localCopy // a local file to read the chunk from, instead of the upstream
}

// Deliver completes the request with the chunk's verified bytes, or with the error that kept the upstream from
// being read. If both are nil, the chunk is later read without the plan. Call Deliver exactly once.
func (w *ChunkRequest) Deliver(data []byte, err error) {
	w.data, w.err = data, err
	close(w.done)
}

// PrefetchPlan prefetches the content of a sequence of reads from the upstream. All methods may be called concurrently.
type PrefetchPlan struct {
	store    *Store
	upstream BulkJob
	ctx      context.Context //nolint:containedctx // the context of the background fetches; Close cancels it
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu            sync.Mutex
	changed       sync.Cond
	unscheduled   [][]*PlannedRead // batches of reads whose chunks are in no window yet
	openWindows   []*fetchWindow
	fillingWindow *fetchWindow        // the last open window, until its fetch begins; otherwise nil
	writtenChunks map[int64]localCopy // where earlier reads wrote each chunk, by row id
}

// fetchWindow is a group of chunks that are fetched from the upstream together.
type fetchWindow struct {
	chunks        map[int64]*ChunkRequest // by row id
	toFetch       []*ChunkRequest         // the chunks to request: those in no other open window and in no local file
	bytes         int64
	plannedChunks int
	unreadChunks  int // number of planned chunks that are neither read nor released
}

// plannedChunk is one occurrence of a chunk in a planned read.
type plannedChunk struct {
	*ChunkRequest
	window *fetchWindow
}

// bulkUpstream returns the store's upstream if that upstream supports and recommends bulk reads, and nil otherwise.
func (s *Store) bulkUpstream() BulkUpstream {
	attached := s.upstream.Load()
	if attached == nil {
		return nil
	}
	upstream, ok := attached.Upstream.(BulkUpstream)
	if !ok || !upstream.PrefersBulkReads() {
		return nil
	}
	return upstream
}

// NewPrefetchPlan starts a PrefetchPlan, which the caller must close. It returns nil if the database has no upstream
// that reads in bulk.
func (s *Store) NewPrefetchPlan(ctx context.Context) *PrefetchPlan {
	upstream := s.bulkUpstream()
	if upstream == nil {
		return nil
	}
	p := &PrefetchPlan{store: s, upstream: upstream.BeginJob(), writtenChunks: make(map[int64]localCopy)}
	p.changed.L = &p.mu
	p.ctx, p.stop = context.WithCancel(ctx)
	p.work.Go(p.run)
	p.work.Go(func() {
		<-p.ctx.Done()
		p.update(func() {})
	})
	return p
}

// Close cancels the plan's requests, and waits for them to end. p may be nil.
func (p *PrefetchPlan) Close() {
	if p != nil {
		p.stop()
		p.work.Wait()
		p.upstream.Close()
	}
}

// Add appends reads to the plan. The caller must start the reads in this order, and must release each read.
func (p *PrefetchPlan) Add(reads []*PlannedRead) {
	small := make(map[int64]catalog.Chunk) // the chunks of a larger payload lie together, and need no announcement
	for _, r := range reads {
		if r.singleChunk != nil && !r.destination.IsAlreadyWritten {
			small[r.singleChunk.ID] = *r.singleChunk
		}
	}
	p.upstream.Expect(slices.Collect(maps.Values(small)))
	p.update(func() { p.unscheduled = append(p.unscheduled, reads) })
}

// AddMissingChunks adds a read for each of chunks that is not in the database file. The result is parallel to chunks,
// with nil for the chunks that are in the file. If p is nil, every element is nil.
func (p *PrefetchPlan) AddMissingChunks(chunks []catalog.Chunk) []*PlannedRead {
	all := make([]*PlannedRead, len(chunks))
	if p == nil {
		return all
	}
	var missing []*PlannedRead
	for i, c := range chunks {
		if !c.IsLocal() {
			all[i] = p.NewRead(c.Digest, &c, Destination{})
			missing = append(missing, all[i])
		}
	}
	p.Add(missing)
	return all
}

// update calls change with p.mu held, and wakes all waiters.
func (p *PrefetchPlan) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

// await waits until condition returns true. It reports false if the plan has ended. p.mu is held.
func (p *PrefetchPlan) await(condition func() bool) bool {
	for p.ctx.Err() == nil && !condition() {
		p.changed.Wait()
	}
	return p.ctx.Err() == nil
}

// run assigns the chunks of all added reads to windows, until the plan ends.
func (p *PrefetchPlan) run() {
	for p.ctx.Err() == nil {
		for _, r := range p.nextReads() {
			p.scheduleRead(r)
			p.update(func() { r.isScheduled = true })
		}
		p.update(p.startWindowFetch) // fetch a partial window too: the caller may add more reads only after these finish
	}
}

// scheduleRead assigns each chunk of a read to a window. If the destination already has the payload, it only
// records where the chunks lie there.
func (p *PrefetchPlan) scheduleRead(r *PlannedRead) {
	var old *oldFile
	if r.destination.OldFile != nil && r.singleChunk == nil {
		old = &oldFile{file: r.destination.OldFile}
	}
	offset := int64(0)
	for c := range r.chunks {
		if r.destination.IsAlreadyWritten {
			p.update(func() { r.recordWritten(c, offset) })
		} else if !p.scheduleChunk(r, c, old.find(c, offset)) {
			return
		}
		offset += c.Size
	}
}

// nextReads waits for the next batch of added reads, and removes it from p.unscheduled. It returns nil if the plan
// has ended.
func (p *PrefetchPlan) nextReads() (reads []*PlannedRead) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.await(func() bool { return len(p.unscheduled) > 0 }) {
		reads = p.unscheduled[0]
		p.unscheduled = slices.Delete(p.unscheduled, 0, 1)
	}
	return reads
}

// scheduleChunk adds chunk c of read r to the window that is being filled, and waits if maxOpenWindows are open. It
// reports false if the read was released or the plan has ended. old is the chunk's location in the local file that
// the read replaces, if any.
func (p *PrefetchPlan) scheduleChunk(r *PlannedRead, c *catalog.Chunk, old localCopy) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	hasCapacity := func() bool { return p.fillingWindow != nil || len(p.openWindows) < maxOpenWindows }
	if !p.await(hasCapacity) || r.released {
		return false
	}
	if p.fillingWindow == nil {
		p.fillingWindow = &fetchWindow{chunks: make(map[int64]*ChunkRequest)}
		p.openWindows = append(p.openWindows, p.fillingWindow)
	}
	w := p.fillingWindow
	if w.chunks[c.ID] == nil {
		w.chunks[c.ID] = p.findOrRequest(c, old)
		if w.chunks[c.ID].local.file == nil {
			w.bytes += c.Size
		}
	}
	r.plannedChunks = append(r.plannedChunks, plannedChunk{w.chunks[c.ID], w})
	w.plannedChunks++
	w.unreadChunks++
	if w.bytes >= maxFetchWindowBytes || w.plannedChunks >= maxFetchWindowChunks {
		p.startWindowFetch()
	}
	return true
}

// findOrRequest returns the request for chunk c from an open window, or else creates one. The window that is being
// filled fetches a new request, unless the database file or a local file has the chunk. p.mu is held.
func (p *PrefetchPlan) findOrRequest(c *catalog.Chunk, old localCopy) *ChunkRequest {
	for _, w := range p.openWindows {
		if w.chunks[c.ID] != nil {
			return w.chunks[c.ID]
		}
	}
	wanted := &ChunkRequest{Chunk: *c, done: make(chan struct{})}
	if !c.IsLocal() {
		wanted.local = cmp.Or(old, p.writtenChunks[c.ID])
	}
	if c.IsLocal() || wanted.local.file != nil {
		wanted.Deliver(nil, nil)
	} else {
		p.fillingWindow.toFetch = append(p.fillingWindow.toFetch, wanted)
	}
	return wanted
}

// startWindowFetch starts to fetch the window that is being filled, if any. p.mu is held.
func (p *PrefetchPlan) startWindowFetch() {
	if p.fillingWindow == nil {
		return
	}
	chunks := p.fillingWindow.toFetch
	p.work.Go(func() { p.upstream.ReadAll(p.ctx, chunks) })
	p.fillingWindow = nil
	p.closeFinishedWindows()
}

// closeFinishedWindows closes the windows whose planned chunks are all read or released. p.mu is held.
func (p *PrefetchPlan) closeFinishedWindows() {
	p.openWindows = slices.DeleteFunc(p.openWindows, func(w *fetchWindow) bool { return w.unreadChunks == 0 && w != p.fillingWindow })
	p.changed.Broadcast()
}

// PlannedRead is one read of a whole payload in a [PrefetchPlan]. One goroutine uses it at a time.
type PlannedRead struct {
	plan        *PrefetchPlan
	digest      digest.Digest
	singleChunk *catalog.Chunk
	destination Destination

	// plan.mu guards the fields below.
	plannedChunks []plannedChunk // the scheduled chunks that have not been written yet
	isScheduled   bool           // all planned chunks of the read have been scheduled
	released      bool
}

// NewRead returns a read of a payload, to pass to [PrefetchPlan.Add]. only is the payload's single chunk if the caller
// knows it, and otherwise nil.
func (p *PrefetchPlan) NewRead(payload digest.Digest, only *catalog.Chunk, to Destination) *PlannedRead {
	return &PlannedRead{plan: p, digest: payload, singleChunk: only, destination: to}
}

// chunks yields the payload's chunks in order. It stops silently if the catalog cannot be read.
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

// segment returns the chunks of the manifest segment that begins at offset, and whether more segments follow.
func (r *PlannedRead) segment(offset int64) (chunks []catalog.Chunk, more bool) {
	if r.singleChunk != nil {
		return []catalog.Chunk{*r.singleChunk}, false
	}
	// An error is ignored here. The Reader that reads the rest of the payload reports it.
	_ = r.plan.store.catalog.Read(r.plan.ctx, catalog.LatestRevision, func(v *catalog.View) error {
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

// WriteTo writes the payload's verified bytes, and releases the read. It may stop early without an error; the
// caller then reads the rest with a [Reader]. A second call writes nothing.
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
		r.recordWritten(&next.Chunk, total-int64(n))
		r.plan.mu.Unlock()
	}
	return total, nil
}

// advance drops the given number of written planned chunks, waits until the next planned chunk is scheduled, and
// returns its chunk. It returns nil if no planned chunk is left.
func (r *PlannedRead) advance(written int) *ChunkRequest {
	r.plan.mu.Lock()
	defer r.plan.mu.Unlock()
	r.dropFirstChunks(written)
	known := func() bool { return len(r.plannedChunks) > 0 || r.isScheduled || r.released }
	if !r.plan.await(known) || len(r.plannedChunks) == 0 {
		return nil
	}
	return r.plannedChunks[0].ChunkRequest
}

// Release discards the unread planned chunks, so that their windows can close. It may be called again.
func (r *PlannedRead) Release() {
	r.plan.mu.Lock()
	defer r.plan.mu.Unlock()
	r.dropFirstChunks(len(r.plannedChunks))
	r.released = true
}

// dropFirstChunks removes the read's first n planned chunks, and closes the windows that have no unread planned chunk
// left. plan.mu is held.
func (r *PlannedRead) dropFirstChunks(n int) {
	for _, done := range r.plannedChunks[:n] {
		done.window.unreadChunks--
		if done.window.unreadChunks == 0 {
			r.plan.closeFinishedWindows()
		}
	}
	clear(r.plannedChunks[:n])
	r.plannedChunks = r.plannedChunks[n:]
}

// A plan does not fetch a chunk that a local file has: either a file that an earlier read has written, or the file
// that a read replaces. Anybody may change those files, so each chunk is verified when it is read back.

// maxTrackedSmallChunks is the size of PrefetchPlan.writtenChunks from which small chunks are no longer recorded, to
// bound memory. Large chunks are always recorded.
const maxTrackedSmallChunks = 1 << 19

// Destination describes the local file that a planned read writes to. OldFile and NewFile are used concurrently, and
// their reads may fail.
type Destination struct {
	// OldFile reads the file that the read will replace, or is nil.
	OldFile io.ReaderAt
	// NewFile reads what the read has written, or is nil.
	NewFile io.ReaderAt
	// IsAlreadyWritten is true if NewFile already has the payload. The read then writes nothing, and need not be
	// released.
	IsAlreadyWritten bool
}

// localCopy is the location of a chunk in a local file. The zero value means that no local copy is known.
type localCopy struct {
	file   io.ReaderAt
	offset int64
}

// read fills data from the local file, and reports whether the bytes match the digest of chunk c.
func (l localCopy) read(c *catalog.Chunk, data []byte) bool {
	if l.file == nil {
		return false
	}
	n, _ := l.file.ReadAt(data, l.offset)
	clear(data[n:]) // a sparse file that is still being written may lack its trailing zeros
	return sha256.Sum256(data) == c.Digest
}

// recordWritten records that the read's destination file has chunk c at offset. plan.mu is held.
func (r *PlannedRead) recordWritten(c *catalog.Chunk, offset int64) {
	written := r.plan.writtenChunks
	if r.destination.NewFile != nil && (c.Size >= chunk.Min || len(written) < maxTrackedSmallChunks) {
		written[c.ID] = localCopy{r.destination.NewFile, offset}
	}
}

// oldFile finds chunks in the local file that a planned read replaces.
type oldFile struct {
	file    io.ReaderAt
	offsets map[digest.Digest]int64 // the offset of each chunk of the old file; nil until the first lookup
	buffer  []byte
}

// find returns the location of chunk c in the old file, or the zero value. offset is c's offset in the new payload.
// o may be nil.
func (o *oldFile) find(c *catalog.Chunk, offset int64) localCopy {
	if o == nil || c.IsLocal() {
		return localCopy{}
	}
	if o.offsets == nil {
		o.indexChunks()
	}
	at, found := o.offsets[c.Digest]
	if found {
		return localCopy{o.file, at}
	}
	// A payload that was joined from parts has other chunk boundaries than indexChunks finds, so also try the same
	// offset.
	same := localCopy{o.file, offset}
	if same.read(c, o.buffer[:c.Size]) {
		return same
	}
	return localCopy{}
}

// indexChunks cuts the old file into chunks as an upload would, and fills o.offsets. It stops at the first read
// error.
func (o *oldFile) indexChunks() {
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

// readLocal fills data with a chunk that the plan did not fetch. It tries the local files first, and then
// Store.ReadChunk.
func (p *PrefetchPlan) readLocal(w *ChunkRequest, data []byte) error {
	if w.local.read(&w.Chunk, data) {
		return nil
	}
	// If w.local was in an old file, the new file may have replaced that file since.
	p.mu.Lock()
	written := p.writtenChunks[w.Chunk.ID]
	p.mu.Unlock()
	if !w.Chunk.IsLocal() && written != w.local && written.read(&w.Chunk, data) {
		return nil
	}
	return p.store.ReadChunk(p.ctx, w.Chunk.ID, data)
}

// Prefetch loads the chunks of payloads that the database file lacks into the cache, with few requests. It stops at
// 1/downloadBudgetDivisor of the memory budget. Unlike a [PrefetchPlan], it holds no memory afterwards, so it suits a
// reader that may stall. It ignores errors, which the later reads report. It returns how many of the payloads it
// has covered, the last perhaps only in part.
func (s *Store) Prefetch(ctx context.Context, payloads []digest.Digest) (begun int) {
	plan := s.NewPrefetchPlan(ctx)
	if plan == nil {
		return len(payloads)
	}
	defer plan.Close()
	var missing []*ChunkRequest
	isMissing, bytes := make(map[int64]bool), int64(0)
	for isFull := false; !isFull && begun < len(payloads); begun++ {
		for c := range plan.NewRead(payloads[begun], nil, Destination{}).chunks {
			isFull = bytes+c.Size > s.memory.limit/downloadBudgetDivisor
			if isFull {
				break
			}
			if !c.IsLocal() && !s.cache.has(c.ID) && !isMissing[c.ID] {
				missing, isMissing[c.ID] = append(missing, &ChunkRequest{Chunk: *c, done: make(chan struct{})}), true
			}
			bytes += c.Size
		}
	}
	if s.loads.budget.Acquire(ctx, bytes) != nil {
		return begun
	}
	defer s.loads.budget.Release(bytes)
	plan.upstream.ReadAll(ctx, missing)
	for _, w := range missing {
		if w.data != nil {
			s.CacheChunk(w.Chunk.ID, w.data)
		}
	}
	return begun
}
