package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// taker takes chunks, whose bytes it compares with the digest. It may be used
// concurrently.
type taker interface {
	Add(ctx context.Context, c replica.Chunk, data []byte) error
}

// fetch brings the bytes of chunks to the taker, pack by pack.
func (p *puller) fetch(ctx context.Context, packs []packFetch, to taker) error {
	if len(packs) == 0 {
		return nil
	}
	compressor, err := batch.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	if err := p.enclosed(ctx, packs); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(p.options.Workers)
	var mu sync.Mutex // guards the report
	received := func(c replica.Chunk, place batch.Place) {
		mu.Lock()
		defer mu.Unlock()
		p.report.Chunks++
		p.report.Bytes += c.Size
		p.report.Stored += place.Stored
		p.progress()
	}
	for _, f := range packs {
		f.bucket, f.to, f.compressor, f.received = p.bucket, to, compressor, received
		group.Go(func() error { return f.run(ctx) })
	}
	if err = group.Wait(); errors.Is(err, ErrDamaged) {
		return packError{err}
	}
	return err
}

// errPackLost is matched by the damage of a pack, as opposed to that of the log.
var errPackLost = errors.New("a pack is lost")

type packError struct{ error }

func (e packError) Unwrap() []error { return []error{e.error, errPackLost} }

// enclosed reads packs that lie in objects of the log, when there are many: bundles have
// them together.
func (p *puller) enclosed(ctx context.Context, packs []packFetch) error {
	wanted := make(map[int64][]*packFetch) // by the batch's number
	first, last := int64(math.MaxInt64), int64(0)
	for i := range packs {
		if n, ok := packs[i].pack.Name.LogNumber(); ok && packs[i].data == nil {
			wanted[n], first, last = append(wanted[n], &packs[i]), min(first, n), max(last, n)
		}
	}
	if n := int64(len(wanted)); n <= batchlog.ReadAhead || last-first >= 4*n {
		return nil
	}
	for l, err := range p.bucket.log.Range(ctx, first, last) {
		if batchlog.IsExpired(err) {
			return nil // each is then found to have moved
		}
		if err != nil {
			return err
		}
		for _, f := range wanted[l.Number] {
			f.data = l.Pack
		}
	}
	return nil
}

// packFetch is the chunks to read from one pack, in pack order.
type packFetch struct {
	number int64 // of the batch that names the pack, or zero
	pack   batch.PackRef
	chunks []replica.Chunk
	places []batch.Place
	data   []byte // of the pack, if it came with its batch

	bucket     *bucket
	to         taker
	compressor *batch.Compressor
	received   func(replica.Chunk, batch.Place)
}

func (f *packFetch) run(ctx context.Context) error {
	if f.data != nil {
		at := f.places[0].Offset
		err := f.take(ctx, at, bytes.NewReader(f.data[at:]))
		if !errors.Is(err, ErrDamaged) {
			return err
		}
		// It came with a bundle, which may be wrong: the log is authoritative.
		f.bucket.tell(err)
	}
	path := packPath(f.pack.Name)
	last := f.places[len(f.places)-1]
	at, end := f.places[0].Offset, last.Offset+last.Stored
	result, err := f.bucket.store.Get(ctx, path, &objectstore.GetOptions{Range: objectstore.Bounded(at, end)})
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		if f.number == 0 {
			return damage.Errorf("%q in %s is missing: somebody deleted it", path, f.bucket.store)
		}
		return damage.Errorf("%q in %s is missing, although %q refers to it: somebody deleted it", path, f.bucket.store, batchlog.Path(f.number))
	case errors.Is(err, objectstore.ErrInvalidRange):
		return damage.Errorf("%q in %s is cut short", path, f.bucket.store)
	case err != nil:
		return err
	}
	defer result.Body.Close()
	if f.pack.Name.InLog() && result.Meta.Size <= max(f.pack.Size, batch.TombstoneSize) {
		return damage.Errorf("%q in %s no longer has its pack", path, f.bucket.store)
	}
	if result.Meta.Size != f.pack.Size && !f.pack.Name.InLog() {
		return damage.Errorf("%q in %s has %d bytes, %d were written", path, f.bucket.store, result.Meta.Size, f.pack.Size)
	}
	return f.take(ctx, at, result.Body)
}

// take hands over the pack's chunks starting at an offset, skipping those already
// delivered.
func (f *packFetch) take(ctx context.Context, at int64, from io.Reader) error {
	path := packPath(f.pack.Name)
	var stored, plain []byte
	for len(f.chunks) > 0 {
		c, place := f.chunks[0], f.places[0]
		if _, err := io.CopyN(io.Discard, from, place.Offset-at); err != nil {
			return f.readError(path, err)
		}
		stored = slices.Grow(stored[:0], int(place.Stored))[:place.Stored]
		if _, err := io.ReadFull(from, stored); err != nil {
			return f.readError(path, err)
		}
		at = place.Offset + place.Stored
		data, err := f.compressor.Open(plain, stored, place.Codec, c.Size)
		if err != nil {
			return damage.Errorf("chunk %v in %q of %s: %w", c.Digest, path, f.bucket.store, err)
		}
		if place.Codec != batch.Raw {
			plain = data
		}
		switch err := f.to.Add(ctx, c, data); {
		case errors.Is(err, replica.ErrMismatch):
			return damage.Errorf("%q in %s: %w", path, f.bucket.store, err)
		case err != nil:
			return err
		}
		f.received(c, place)
		f.chunks, f.places = f.chunks[1:], f.places[1:]
	}
	return nil
}

func (f *packFetch) readError(path objectstore.Path, err error) error {
	return &objectstore.Error{Op: objectstore.OpGet, Store: f.bucket.store.String(), Path: string(path), Err: err}
}
