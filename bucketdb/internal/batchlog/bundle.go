package batchlog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// MaxOverdueBundles limits how many missing older bundles one call of WriteBundles writes.
const MaxOverdueBundles = 32

// maxShortBundleBytes bounds a short bundle. Larger batches take longer to transfer than to request.
const maxShortBundleBytes = 2 << 20

func (l *Log) smallestBundle() int64 { return cmp.Or(l.ShortBundleSize, l.BundleSizes[0]) }

// listBundleSpans lists the bundles that may help to read batches first to last, ordered by their first batch. It
// ignores unknown object names, which belong to a newer release.
func (l *Log) listBundleSpans(ctx context.Context, first, last int64) ([]Span, error) {
	if last-first+1 < l.smallestBundle() {
		return nil, nil // the range is too short for any bundle to help
	}
	var spans []Span
	for meta, err := range l.store.List(ctx, &objectstore.ListOptions{Prefix: BundlePrefix}) {
		if err != nil {
			return nil, err
		}
		if s, ok := ParseBundlePath(meta.Path); ok && s.Last >= first && s.Last <= last {
			spans = append(spans, s)
		}
	}
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last)) })
	return spans, nil
}

// nextSegment chooses how to read batch next and its successors up to last. It returns the farthest-reaching bundle
// of which at least half is needed, or else batch next alone.
func nextSegment(next, last int64, spans []Span) segment {
	best := segment{next, next, nil}
	for i := range spans {
		s := &spans[i]
		if s.First > next {
			break
		}
		if s.Last > best.Last && s.Last <= last && 2*(s.Last-next+1) > s.Last-s.First {
			best = segment{next, s.Last, s}
		}
	}
	return best
}

// readBundle reads and verifies the batches of a bundle. It compares the last batch with the log's own object. That
// verifies the others too, since each batch holds the digest of its predecessor.
func (l *Log) readBundle(ctx context.Context, s *Span) ([]*Batch, error) {
	var data, last []byte
	group, inner := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		data, err = l.readBundleObject(inner, s.Path())
		return err
	})
	group.Go(func() (err error) {
		if last, err = l.read(inner, Path(s.Last)); errors.Is(err, objectstore.ErrNotFound) {
			err = damage.ObjectErrorf("%q in %s is missing: somebody deleted it", Path(s.Last), l.store)
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return nil, err
	}
	if bucketformat.IsTombstone(last) {
		return nil, &ExpiredError{s.Last}
	}
	u, err := l.decodeBundle(s, data)
	if err != nil {
		return nil, fmt.Errorf("%w; %w", err, ErrFallback)
	}
	wrong := func(what string) error {
		return fmt.Errorf("%w; %w", damage.ObjectErrorf("%q in %s %s", s.Path(), l.store, what), ErrFallback)
	}
	if !bytes.Equal(u.Batches[len(u.Batches)-1], last) {
		return nil, wrong(fmt.Sprintf("ends with another batch than %q", Path(s.Last)))
	}
	batches := make([]*Batch, len(u.Batches))
	for i, data := range u.Batches {
		if batches[i], err = l.decode(s.First+int64(i), data); err != nil {
			return nil, wrong("has a damaged batch: " + err.Error())
		}
		if batches[i].Expired != nil {
			return nil, wrong("has a tombstone")
		}
		if i > 0 && batches[i].Previous != batches[i-1].Sum {
			return nil, wrong("has batches that do not follow each other")
		}
	}
	return batches, nil
}

// GetBundle reads a bundle as it is stored, without comparing it with the log. It returns damage.Err if the
// bundle's content does not match its name.
func (l *Log) GetBundle(ctx context.Context, s Span) (*bucketformat.Bundle, error) {
	data, err := l.read(ctx, s.Path())
	if err != nil {
		return nil, err
	}
	return l.decodeBundle(&s, data)
}

// decodeBundle decodes a bundle, which must match its name.
func (l *Log) decodeBundle(s *Span, data []byte) (*bucketformat.Bundle, error) {
	u, err := bucketformat.DecodeBundle(data)
	switch {
	case err != nil:
		return nil, DecodeError(l.store, s.Path(), err)
	case u.Identity != l.identity, u.First != s.First, int64(len(u.Batches)) != s.Last-s.First+1:
		return nil, damage.ObjectErrorf("%q in %s is not the bundle of its name", s.Path(), l.store)
	}
	return u, nil
}

// readBundleObject reads a bundle's bytes. If the bundle is missing or damaged, the error wraps ErrFallback.
func (l *Log) readBundleObject(ctx context.Context, path objectstore.Path) ([]byte, error) {
	data, err := l.read(ctx, path)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		err = fmt.Errorf("%q in %s went away; %w", path, l.store, ErrFallback)
	case errors.Is(err, damage.Err):
		err = fmt.Errorf("%w; %w", err, ErrFallback)
	}
	return data, err
}

// WriteBundles writes the bundles that end after batch since and no later than batch head. It also writes some
// missing earlier bundles that begin after batch base. It skips a range whose batches are too large for a bundle.
func (l *Log) WriteBundles(ctx context.Context, base, since, head int64) error {
	there := make(map[Span]bool)
	for meta, err := range l.store.List(ctx, &objectstore.ListOptions{Prefix: BundlePrefix}) {
		if err != nil {
			return err
		}
		if s, ok := ParseBundlePath(meta.Path); ok {
			there[s] = true
		}
	}
	written := 0
	for _, size := range l.BundleSizes {
		for last := (base + 2*size - 1) / size * size; last <= head; last += size {
			s := Span{last - size + 1, last}
			if there[s] || last <= since && written >= MaxOverdueBundles {
				continue
			}
			if err := l.writeBundle(ctx, s, bucketformat.MaxBundleSize); err != nil {
				return fmt.Errorf("write %q in %s: %w", s.Path(), l.store, err)
			}
			written++
		}
	}
	return nil
}

// EndsShortBundle reports whether the writer of a batch should call WriteShortBundle.
func (l *Log) EndsShortBundle(b *Batch) bool {
	size := l.ShortBundleSize
	return size > 0 && b.Number%size == 0 && b.Number-size >= b.Base.Number && !b.RemovesRows()
}

// WriteShortBundle writes the short bundle that ends with batch last. Such bundles cover the batches after the last long
// one, of which a new reader would otherwise request up to a thousand. A missing one is never made up for.
func (l *Log) WriteShortBundle(ctx context.Context, last int64) error {
	return l.writeBundle(ctx, Span{last - l.ShortBundleSize + 1, last}, maxShortBundleBytes)
}

// writeBundle writes a bundle, unless its batches have more than maxBytes.
func (l *Log) writeBundle(ctx context.Context, s Span, maxBytes int) error {
	u := bucketformat.Bundle{Identity: l.identity, First: s.First}
	size := 0
	var sum digest.Digest
	batches := l.Range(ctx, s.First, s.Last)
	if s.Last-s.First < l.smallestBundle() {
		batches = l.readSegments(ctx, s.First, s.Last, nil) // there are no smaller bundles to list
	}
	for got, err := range batches {
		if IsExpired(err) {
			return nil // a GC has replaced these batches with a snapshot, so no bundle is needed
		}
		if err != nil {
			return err
		}
		if len(u.Batches) > 0 && got.Previous != sum {
			return damage.ObjectErrorf("%q in %s does not follow the batch before it: one of the two was replaced", Path(got.Number), l.store)
		}
		if size += len(got.Data) + 10; size > maxBytes {
			return nil
		}
		sum = got.Sum
		u.Batches = append(u.Batches, got.Data)
	}
	data, err := u.Encode()
	if err != nil {
		return err
	}
	_, err = l.store.Put(ctx, s.Path(), objectstore.Bytes(data), &objectstore.PutOptions{Mode: objectstore.Create})
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		err = nil // another writer, or our own retry, has already written this bundle
	}
	return err
}
