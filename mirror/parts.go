package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// parts is the local side of a multipart upload. Parts come in any order and at the
// same time, so each one's offset is a guess: all are assumed to be as large as the
// first that came, and part n is written where it would then belong in a shared temporary
// file. A part that does not fit there gets a file of its own, and is copied at the end. If a
// guess was wrong, as it is not with the usual clients, all parts are copied (parts.go).
type parts struct {
	d          *local.Dir
	path       objectstore.Path
	number     uint64 // orders uploads by their beginning
	attributes objectstore.Attributes

	bytes atomic.Int64 // of the parts kept
	room  reservation

	mu      sync.Mutex
	shared  *local.Staged
	former  []*local.Staged // see guessAgain
	slot    int64           // the size that parts are assumed to have
	written int64           // bytes of all temporary files so far
	taken   map[int]bool
	active  map[int]int // parts being written, by number
	kept    map[int]*part
	// unsure: it is not known which bytes of a part the remote kept, so the
	// object must be downloaded.
	unsure bool
	failed error // a Local: the upload is aborted
	keep   bool  // Options.KeepUploads: expired takes the place of failed
	over   bool
	// expired: the local side is given up, the remote's goes on.
	expired bool
	pins    int       // Completes in progress
	used    time.Time // when a part or Complete began or ended last
	whole   *whole    // of the last Complete, which may be tried again
}

// part is one part that is complete, remotely and locally.
type part struct {
	number int
	s      *local.Staged // the shared file, or one of its own
	off    int64
	size   int64
	etag   string
	sums   *local.Sums
}

// newParts begins the local side of an upload.
// It returns nil when the disk fails and Options.KeepUploads says to go on without.
func (m *Mirror) newParts(ctx context.Context, path objectstore.Path, attributes objectstore.Attributes) (*parts, error) {
	d, keep := m.local, m.options.KeepUploads
	s, err := d.Stage(ctx, path)
	if err != nil {
		if keep && local.IsFailure(err) {
			d.Unfit.Record(path, err)
			return nil, nil
		}
		return nil, err
	}
	return &parts{
		d: d, path: path, number: s.Number, shared: s, keep: keep, attributes: attributes.Clone(), room: reservation{m: m},
		taken: map[int]bool{}, active: map[int]int{}, kept: map[int]*part{}, used: d.Files.Clock.Now(),
	}, nil
}

// put sends a part to the remote while it is written locally, and keeps it if
// both succeed. It returns the remote's error, or a Local, after which the
// upload must be aborted.
func (p *parts) put(ctx context.Context, number int, body objectstore.Body, send func(objectstore.Body) (etag string, err error)) error {
	if err := body.Validate(); err != nil {
		return err
	}
	to, err := p.begin(ctx, number, body.Size())
	if err != nil {
		return err
	}
	if to == nil {
		_, err := send(body)
		return err
	}
	tee := &tee{to: to.s, start: to.off, sums: to.sums}
	sent := tee.send(body, func(body objectstore.Body) (err error) {
		to.etag, err = send(body)
		return err
	})
	return p.end(to, sent, tee.err)
}

// begin gives a part its place; nil when the local side has expired.
func (p *parts) begin(ctx context.Context, number int, size int64) (*part, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.failed != nil:
		return nil, p.failed
	case p.expired:
		return nil, nil
	case p.over:
		return nil, objectstore.ErrUploadNotFound
	}
	p.used = p.d.Files.Clock.Now()
	if !p.makeRoom(size) {
		return nil, nil
	}
	to := &part{number: number, size: size, sums: local.NewSums(size)}
	if err := p.place(ctx, to); err != nil {
		return nil, p.fail(err)
	}
	if p.active[number]++; p.active[number] > 1 {
		p.unsure = true // the remote decides which of the two it keeps
	}
	return to, nil
}

// place gives a part its file and offset. The error is a Local. p.mu is held.
func (p *parts) place(ctx context.Context, to *part) (err error) {
	if p.slot == 0 {
		p.slot = to.size
	}
	if err := p.guessAgain(ctx, to); err != nil {
		return err
	}
	if p.taken[to.number] || to.size > p.slot || p.shared.Closed {
		to.s, err = p.d.Stage(ctx, p.path)
		if err == nil {
			to.s.Unclaim()
		}
		return err
	}
	p.taken[to.number] = true
	to.s, to.off = p.shared, int64(to.number-1)*p.slot
	return nil
}

// guessAgain begins another shared file if the second part to come shows that the first was a short
// last one. That keeps the former file as its own. p.mu is held.
func (p *parts) guessAgain(ctx context.Context, second *part) error {
	if len(p.taken) != 1 || second.size <= p.slot || p.shared.Closed || slices.Collect(maps.Keys(p.taken))[0] <= second.number {
		return nil
	}
	s, err := p.d.Stage(ctx, p.path)
	if err != nil {
		return err
	}
	p.shared.Unclaim()
	p.former = append(p.former, p.shared)
	p.shared, p.slot = s, second.size
	clear(p.taken)
	return nil
}

// end keeps a part that was sent and written, and drops any other.
func (p *parts) end(to *part, sent, written error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active[to.number]--
	p.used = p.d.Files.Clock.Now()
	switch {
	case (p.failed != nil || p.over) && sent == nil:
		p.drop(to)
		return p.failed
	case sent != nil:
		p.drop(to)
		return sent
	case written != nil:
		p.drop(to)
		if !local.IsFailure(written) {
			return written // the body could not be read
		}
		return p.fail(written)
	}
	if old := p.kept[to.number]; old != nil {
		p.bytes.Add(-old.size)
		p.drop(old)
	}
	p.kept[to.number] = to
	p.bytes.Add(to.size)
	return nil
}

// fail takes note that the local disk has failed, and returns the error for the
// caller, nil when the upload goes on without a local side. p.mu is held.
func (p *parts) fail(err error) error {
	p.d.Unfit.Record(p.path, err)
	if !p.keep {
		p.failed = err
		return err
	}
	p.d.Tally.Errors.Add(1)
	p.expired = true
	p.clear()
	return nil
}

// makeRoom reserves room for more bytes. If the policy has none, the upload goes on without a local
// side. p.mu is held.
func (p *parts) makeRoom(more int64) bool {
	p.written += more
	if p.room.GrowTo(p.written) {
		return true
	}
	p.expired = true
	p.clear()
	return false
}

// drop removes a part's own file, which nobody else uses.
func (p *parts) drop(x *part) {
	if x.s != p.shared {
		x.s.Discard()
	}
}

// busy reports whether parts are being written. p.mu is held.
func (p *parts) busy() bool {
	for _, n := range p.active {
		if n > 0 {
			return true
		}
	}
	return false
}

// all returns the parts kept, in order.
func (p *parts) all() []objectstore.Part {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make([]objectstore.Part, 0, len(p.kept))
	for _, x := range p.kept {
		all = append(all, objectstore.Part{Number: x.number, ETag: x.etag, Size: x.size})
	}
	slices.SortFunc(all, func(a, b objectstore.Part) int { return a.Number - b.Number })
	return all
}

// discard gives up the local side, if there is one: p may be nil.
func (p *parts) discard() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
}

// expire gives up the local side of an upload that has been idle since the given time.
// It reports whether it did; the remote's side goes on.
func (p *parts) expire(since time.Time) bool {
	if !p.mu.TryLock() {
		return false // it is in use
	}
	idle := !p.over && p.pins == 0 && !p.busy() && !p.used.After(since)
	if idle {
		p.expired, p.over = true, true
	}
	p.mu.Unlock()
	if idle {
		p.removeFiles() // a client that returns just now need not wait for the disk
	}
	return idle
}

// pin keeps the local side from expiring until the function returned is called.
func (p *parts) pin() (unpin func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pins++
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.pins--
		p.used = p.d.Files.Clock.Now()
	}
}

// clear gives up the local side. p.mu is held.
func (p *parts) clear() {
	if !p.over {
		p.over = true
		p.removeFiles()
	}
}

// removeFiles is called by whoever set p.over, after which nobody else uses the files that are kept.
func (p *parts) removeFiles() {
	for _, number := range slices.Sorted(maps.Keys(p.kept)) {
		p.drop(p.kept[number])
	}
	if p.whole != nil {
		p.whole.s.Discard()
	}
	for _, s := range p.former {
		s.Discard()
	}
	p.shared.Discard()
	p.room.Release()
}

// whole is the local copy assembled from a selection of parts.
type whole struct {
	list []*part
	s    *local.Staged
	size int64
	sums *local.Sums
}

// has reports whether the parts chosen are here, as the remote has them. p may be nil.
func (p *parts) has(chosen []objectstore.Part) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasLocked(chosen)
}

func (p *parts) hasLocked(chosen []objectstore.Part) bool {
	lacks := func(want objectstore.Part) bool {
		have := p.kept[want.Number]
		return have == nil || want.ETag != "" && have.etag != want.ETag
	}
	return p.failed == nil && !p.over && !p.unsure && !slices.ContainsFunc(chosen, lacks)
}

// assemble makes a finished temporary file of the parts chosen, in order. It returns nil if that may
// differ from what the remote will have. The error is a Local. It may be called again, also with
// other parts; discarding the file remains the parts' task.
func (p *parts) assemble(ctx context.Context, chosen []objectstore.Part) (*whole, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.hasLocked(chosen) {
		return nil, p.failed
	}
	w := &whole{list: make([]*part, len(chosen))}
	// The shared file is written and truncated, so it must have no other part that is still needed.
	inPlace := len(chosen) == len(p.kept) && !p.busy() && !p.shared.Closed
	var placed int64
	for i, want := range chosen {
		have := p.kept[want.Number]
		if have.s == p.shared {
			inPlace = inPlace && have.off == w.size
			placed += have.size
		}
		w.list[i] = have
		w.size += have.size
	}
	switch last := p.whole; {
	case last != nil && slices.Equal(last.list, w.list):
		return last, nil
	case last != nil && last.s != p.shared:
		last.s.Discard()
		p.whole = nil
	}
	if !inPlace {
		placed = 0
	}
	if !p.makeRoom(w.size - placed) {
		return nil, nil
	}
	if err := p.join(ctx, w, inPlace); err != nil {
		return nil, p.fail(err)
	}
	p.whole = w
	return w, nil
}

// join gives w its file and checksums: the shared file when inPlace, or another. p.mu is held.
func (p *parts) join(ctx context.Context, w *whole, inPlace bool) (err error) {
	w.s, w.sums = p.shared, local.NewSums(w.size)
	if !inPlace {
		w.s, err = p.d.Stage(ctx, p.path)
		if err != nil {
			return err
		}
	}
	shared, err := p.reader(ctx)
	if err == nil {
		err = errors.Join(p.gather(ctx, w, shared), shared.Close())
	}
	if err == nil {
		err = w.s.Flush(ctx)
	}
	if err == nil {
		err = w.s.W.Truncate(w.size)
	}
	err = local.Fail("join the parts", p.path, err)
	if err == nil {
		err = w.s.Finish()
	}
	if err != nil && !inPlace {
		w.s.Discard()
	}
	return err
}

// reader returns a reader for the parts that share the temporary file. The caller
// closes it. p.mu is held.
func (p *parts) reader(ctx context.Context) (file vfs.File, err error) {
	if !p.shared.Closed {
		return unclosed{p.shared.W}, nil
	}
	err = p.d.Files.OpenEvicting(ctx, func() (err error) {
		file, err = p.d.FS.Open(p.shared.Temp)
		return err
	})
	return file, err
}

// unclosed is a file that is read and stays open.
type unclosed struct{ io.ReaderAt }

func (unclosed) Close() error { return nil }

// gather adds the parts to w. One that is in its place, and made of whole pieces, is not read.
func (p *parts) gather(ctx context.Context, w *whole, shared io.ReaderAt) error {
	var off int64
	for _, x := range w.list {
		end := off + x.size
		aligned := off%local.PieceSize == 0 && (end%local.PieceSize == 0 || end == w.size)
		var err error
		switch {
		case errors.Is(context.Cause(ctx), stall.ErrBehind): // see writeTurn.finish
			err = stall.ErrBehind
		case x.s == w.s && aligned:
			w.sums.Add(x.sums.Of(0, x.size), off)
		case x.s == p.shared:
			err = w.read(x, shared, off)
		default:
			err = w.read(x, x.s.W, off)
		}
		if err != nil {
			return err
		}
		off = end
	}
	return nil
}

// read reads a part that belongs at an offset, checks it by the sums of its arrival, and adds it.
func (w *whole) read(x *part, file io.ReaderAt, off int64) error {
	buffer := make([]byte, min(source.CopySize, x.size))
	for done := int64(0); done < x.size; done += source.CopySize {
		data := buffer[:min(source.CopySize, x.size-done)]
		n, err := file.ReadAt(data, x.off+done)
		if n < len(data) {
			return fmt.Errorf("part %d: %w", x.number, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		if !slices.Equal(x.sums.Shares(data, done), x.sums.Of(done, done+int64(n))) {
			return fmt.Errorf("part %d: %w", x.number, local.ErrChanged)
		}
		w.sums.Write(data, off+done)
		if x.s == w.s {
			continue
		}
		if _, err := w.s.W.WriteAt(data, off+done); err != nil {
			return err
		}
	}
	return nil
}
