package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/stardustdb/stardust/internal/crc"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

const (
	// segmentSize is how much of a large object one ranged GET brings. It is
	// a multiple of blockSize.
	segmentSize = 8 << 20
	// copySize is how much of a body is held in memory at a time.
	copySize = 256 << 10
	// maxRanged is how often a download starts over because the object changed,
	// before it stops using ranges; maxChanges, before it fails.
	maxRanged  = 3
	maxChanges = 10
	// maxSameDamage is how often in a row the same wrong bytes may arrive. Then it is not
	// the network that damages them.
	maxSameDamage = 3
	// detachedRetries is how often a detached download is retried before its first byte, and
	// how often any is retried without progress before it counts as failing.
	detachedRetries = 3
)

var errDamagedRemote = errors.New("the remote's object is damaged, and must be written again")

// startOverError says that a download must begin again from the first byte.
type startOverError struct {
	cause   error
	changed bool // the object changed, so there is nothing to wait for
	// wrong are the block checksums of an object that arrived whole, and fails its CRC.
	wrong []uint32
}

func (s *startOverError) Error() string { return "download must start over: " + s.cause.Error() }
func (s *startOverError) Unwrap() error { return s.cause }

// download downloads a flight's object into a temporary file and installs it. It
// retries after transient errors, resumes after interruptions, and starts over when the
// object changes meanwhile: the copy never mixes versions. A copy that does not have
// the length or the checksum that the remote promised is never installed.
func (d *downloader) download(ctx context.Context, f *flight) (e *local.Entry, err error) {
	defer func() {
		d.local.Room.Note(f.path, err)
		d.noSpace(err, f.size.Load())
	}()
	s, err := d.local.Stage(ctx, f.path)
	if err != nil {
		return nil, err
	}
	defer s.Discard()
	defer func() {
		if isLocalFailure(err) {
			d.local.Tally.Errors.Add(1)
		}
	}()
	changes, retries := 0, 0
	var damage repeatedDamage
	for {
		md, err := d.attempt(ctx, f, s, changes < maxRanged, &retries)
		if err == nil {
			return s.Install(ctx, md)
		}
		if ctx.Err() == nil && !isLocalFailure(err) {
			f.growing.fail(err)
		}
		var again *startOverError
		switch {
		case errors.Is(err, objectstore.ErrNotFound) && f.askAgain():
		case !errors.As(err, &again):
			return nil, err
		case again.changed:
			if f.received.Load() > 0 {
				retries = 0
			}
			if changes++; changes > maxChanges {
				return nil, fmt.Errorf("the object changed %d times during its download; mirrored paths must be written once: %w", changes, again.cause)
			}
		case damage.count(again.wrong) == maxSameDamage:
			return nil, objectstore.NonRetryable(fmt.Errorf("%w: %w", errDamagedRemote, again.cause))
		default:
			if err := d.pause(ctx, f, &retries, again.cause); err != nil {
				return nil, err
			}
		}
		f.received.Store(0)
		if err := s.W.Truncate(0); err != nil {
			return nil, local.Fail("empty the temporary file", f.path, err)
		}
	}
}

// pause waits before the retry of a remote call that failed with err.
func (d *downloader) pause(ctx context.Context, f *flight, retries *int, err error) error {
	if *retries >= detachedRetries && ctx.Err() == nil {
		if d.detach && f.size.Load() < 0 && !f.replaces() {
			return err // nothing is lost, and nobody may be left to end it
		}
		d.keeper.failed(f.path, err)
	}
	delay, final := d.retry.delay(ctx, retries, err)
	if final != nil {
		return final
	}
	f.growing.halt(err)
	if d.detach && f.slotted {
		defer d.rest(ctx)()
	}
	if err := d.retry.clock.Sleep(ctx, delay); err != nil {
		return err
	}
	f.retrying(*retries, err)
	return nil
}

// extensions are those of a download's GETs. A retry decorator below would back off with the slot held.
func (d *downloader) extensions() (e objectstore.Extensions) {
	if d.detach {
		e = objectstore.WithExtension(e, retry.Once{})
	}
	return e
}

// attempt downloads the object from its first byte.
func (d *downloader) attempt(ctx context.Context, f *flight, s *local.Staged, ranged bool, retries *int) (local.Metadata, error) {
	var result *objectstore.GetResult
	var src source
	for {
		var err error
		if result, err = src.open(ctx, d.remote, f.path, &objectstore.GetOptions{Extensions: d.extensions()}, d.stall); err == nil {
			break
		}
		if err := d.pause(ctx, f, retries, err); err != nil {
			return local.Metadata{}, err
		}
	}
	size := result.Meta.Size
	f.size.Store(size)
	t := &transfer{
		d: d, f: f, s: s, size: size, etag: result.Meta.ETag,
		ranged: ranged && result.Meta.ETag != "" && !strings.HasPrefix(result.Meta.ETag, "W/"),
		last:   segmentCount(size), sums: map[int64]segmentSums{},
	}
	if result.CRC != nil {
		t.crc = crc.Kind(result.CRC.Algorithm)
	}
	if size < 0 || result.Start != 0 || result.End != size || result.Body == nil {
		src.close()
		return local.Metadata{}, fmt.Errorf("remote answered bytes %d to %d of %d for the whole object", result.Start, result.End, size)
	}
	if d.admit != nil && !d.admit(f.path, size) {
		src.close()
		return local.Metadata{}, &NotLocal{f.path}
	}
	f.growing.begin(s.W, result)
	err := t.run(ctx, &src)
	// A driver can check only an answer that has the whole object and is read to its end, and its
	// error does not tell wrong bytes from a connection that broke just then.
	if t.crc.Known() && (err != nil || !src.whole || src.at < size) && int64(len(t.sums)) == segmentCount(size) {
		err = cmp.Or(t.check(result.CRC.Sum), err)
	}
	if err != nil {
		return local.Metadata{}, err
	}
	return local.Metadata{
		Size: size, Modified: result.Meta.LastModified, ETag: result.Meta.ETag, Version: result.Meta.Version,
		Attributes: result.Attributes, Blocks: t.blocks(),
	}, nil
}

// segmentCount returns how many segments an object has; an empty one has one.
func segmentCount(size int64) int64 { return max(1, (size+segmentSize-1)/segmentSize) }

// transfer is one attempt to download an object. The first GET's body is read
// from the front; helpers, when slots are free, get segments from the back.
type transfer struct {
	d      *downloader
	f      *flight
	s      *local.Staged
	size   int64
	etag   string
	ranged bool     // ranges under If-Match may be asked for
	crc    crc.Kind // of the remote's checksum, if it has one
	helped bool     // ranges were given to helpers; only the reader of the whole body uses it

	mu          sync.Mutex
	first, last int64 // segments [first, last) are not taken
	sums        map[int64]segmentSums
	err         error // of a helper
}

// segmentSums are the checksums of a segment: ours, by block, and the remote's kind.
type segmentSums struct {
	blocks []uint32
	crc    uint64
	// unsummed says that crc was left out, in the hope that the driver checks the whole object.
	unsummed bool
}

// run copies all segments.
func (t *transfer) run(ctx context.Context, src *source) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var helpers sync.WaitGroup
	err := t.work(ctx, src, t.front, func() {
		for t.ranged && t.left() > 1 && !t.f.growing.followed() && t.d.lend() {
			t.helped = true
			helpers.Go(func() {
				defer t.d.giveBack()
				if err := t.work(ctx, &source{}, t.back, func() {}); err != nil {
					t.mu.Lock()
					if t.err == nil {
						t.err = err
					}
					t.mu.Unlock()
					cancel()
				}
			})
		}
	})
	if err != nil {
		cancel()
	}
	helpers.Wait()
	// A helper's error came first when the cancellation is what ended us.
	if t.err != nil && (err == nil || errors.Is(err, context.Canceled)) {
		err = t.err
	}
	return err
}

// work copies the segments that take returns.
func (t *transfer) work(ctx context.Context, src *source, take func() (int64, bool), before func()) error {
	defer src.close()
	buffer := t.d.buffer()
	defer t.d.buffers.Put(buffer)
	for {
		segment, ok := take()
		if !ok {
			return nil
		}
		before()
		if err := t.copy(ctx, segment, src, *buffer); err != nil {
			return err
		}
	}
}

func (d *downloader) buffer() *[]byte {
	if b, ok := d.buffers.Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, copySize)
	return &b
}

// front takes the first segment left.
func (t *transfer) front() (int64, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.first >= t.last || t.err != nil {
		return 0, false
	}
	t.first++
	return t.first - 1, true
}

// back takes the last segment left, unless another flight waits for the slot or a read
// for the front.
func (t *transfer) back() (int64, bool) {
	if t.d.wanted() || t.f.growing.followed() {
		return 0, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.first >= t.last || t.err != nil {
		return 0, false
	}
	t.last--
	return t.last, true
}

func (t *transfer) left() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.last - t.first
}

// copy copies one segment, from src if it is at the right place, otherwise by ranged
// GETs, resuming after interruptions.
func (t *transfer) copy(ctx context.Context, segment int64, src *source, buffer []byte) error {
	begin := segment * segmentSize
	at, end := begin, min(begin+segmentSize, t.size)
	var sums local.BlockSummer
	var sum uint64
	unsummed := src.whole && src.at == begin && !t.helped
	retries, disownments := 0, 0
	for {
		err := t.reach(ctx, src, at, end)
		for err == nil && at < end {
			var received []byte
			received, err = t.receive(ctx, src, buffer[:min(copySize-at%copySize, end-at)])
			// Whole blocks are cheaper to write than what the network happens to bring, and small
			// enough to stay in the core's cache between the sums and the write.
			for p := range slices.Chunk(received, local.BlockSize) {
				sums.Write(p)
				if !unsummed {
					sum = t.crc.Update(sum, p)
				}
				if err := t.s.Write(p, at); err != nil {
					return err
				}
				t.f.growing.wrote(at, at+int64(len(p)))
				at += int64(len(p))
				retries = 0
			}
		}
		if err == nil {
			err = src.finish()
		}
		if at == end {
			t.mu.Lock()
			t.sums[segment] = segmentSums{sums.Sum(), sum, unsummed}
			t.mu.Unlock()
		}
		if err == nil {
			return nil
		}
		src.close()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if at == end { // the source says that its bytes were wrong
			if src.whole && at == t.size {
				// Ranges would bring the same bytes, without a checksum.
				return &startOverError{cause: err}
			}
			t.f.growing.reset(begin)
			at, sums, sum = begin, local.BlockSummer{}, 0
			// So they don't count as progress.
			retries, disownments = disownments, disownments+1
		}
		var again *startOverError
		switch {
		case errors.As(err, &again):
			return err
		case isChanged(err):
			return &startOverError{cause: err, changed: true}
		case !t.ranged:
			return &startOverError{cause: err}
		}
		if err := t.d.pause(ctx, t.f, &retries, err); err != nil {
			return err
		}
	}
}

// receive fills the buffer from src, and returns the part that it filled before an error. For
// a read that follows, it returns what has come.
func (t *transfer) receive(ctx context.Context, src *source, buffer []byte) (_ []byte, err error) {
	have := 0
	for have < len(buffer) && err == nil {
		t.d.priority.giveWay(ctx, t.f)
		if err = ctx.Err(); err != nil {
			break // a Body need not look at its context
		}
		var n int
		n, err = src.read(buffer[have:])
		have += n
		t.f.received.Add(int64(n))
		bump(&t.d.stats.DownloadedBytes, int64(n))
		if have > 0 && t.f.growing.followed() {
			break
		}
	}
	return buffer[:have], err
}

// reach moves src to the offset at.
func (t *transfer) reach(ctx context.Context, src *source, at, end int64) error {
	if src.body != nil && src.at == at {
		return nil
	}
	src.close()
	result, err := src.open(ctx, t.d.remote, t.f.path, &objectstore.GetOptions{
		Range: objectstore.Bounded(at, end), IfMatch: t.etag, Extensions: t.d.extensions(),
	}, t.d.stall)
	if err != nil {
		return err
	}
	if result.Body == nil || result.Start != at || result.End != end || result.Meta.Size != t.size || result.Meta.ETag != t.etag {
		src.close()
		return &startOverError{changed: true, cause: fmt.Errorf("remote answered bytes %d to %d of %d with ETag %q for %d to %d of %d with ETag %q",
			result.Start, result.End, result.Meta.Size, result.Meta.ETag, at, end, t.size, t.etag)}
	}
	return nil
}

// blocks returns the block checksums of the whole object.
func (t *transfer) blocks() []uint32 {
	blocks := make([]uint32, 0, local.BlockCount(t.size))
	for segment := range segmentCount(t.size) {
		blocks = append(blocks, t.sums[segment].blocks...)
	}
	return blocks
}
