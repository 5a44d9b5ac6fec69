package payload

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/catalog"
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

// Settle hands over the chunk's verified bytes, or says why the upstream cannot be read. With neither,
// the chunk is read in the ordinary way. It is called once.
func (w *Wanted) Settle(data []byte, err error) {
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
		wanted.Settle(nil, nil)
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
