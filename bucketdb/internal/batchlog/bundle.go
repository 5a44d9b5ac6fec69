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

// MaxOverdue bounds how many bundles that were due earlier WriteBundles makes up for.
const MaxOverdue = 32

// spans returns the bundles that may help to read the given batches, ordered by their
// first batch. Other names belong to a later version.
func (l *Log) spans(ctx context.Context, first, last int64) ([]Span, error) {
	if last-first+1 < l.BundleSizes[0] {
		return nil, nil // too few
	}
	var spans []Span
	for meta, err := range l.store.List(ctx, &objectstore.ListOptions{Prefix: BundlePrefix}) {
		if err != nil {
			return nil, err
		}
		if s, ok := SpanOf(meta.Path); ok && s.Last >= first && s.Last <= last {
			spans = append(spans, s)
		}
	}
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last)) })
	return spans, nil
}

// nextSegment returns what to read for a batch and those that follow: the bundle that
// reaches farthest and of which half is wanted, or that one batch.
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

// readBundle returns the batches of a bundle. They are those of the log, since each
// has the digest of the one before, and the last one is compared with the log's.
func (l *Log) readBundle(ctx context.Context, s *Span) ([]*Batch, error) {
	var data, last []byte
	group, inner := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		data, err = l.readBundleObject(inner, s.Path())
		return err
	})
	group.Go(func() (err error) {
		if last, err = l.read(inner, Path(s.Last)); errors.Is(err, objectstore.ErrNotFound) {
			err = damage.Objectf("%q in %s is missing: somebody deleted it", Path(s.Last), l.store)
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
		return fmt.Errorf("%w; %w", damage.Objectf("%q in %s %s", s.Path(), l.store, what), ErrFallback)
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

// GetBundle reads a bundle as it is stored, without comparing it with the log. One that
// does not match its name is damage.Err.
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
		return nil, damage.Objectf("%q in %s is not the bundle of its name", s.Path(), l.store)
	}
	return u, nil
}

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

// WriteBundles writes the bundles that became due after batch since and up to head, and some
// earlier ones that are missing, after the base. A range whose batches are too large for a bundle
// is left out.
func (l *Log) WriteBundles(ctx context.Context, base, since, head int64) error {
	there := make(map[Span]bool)
	for meta, err := range l.store.List(ctx, &objectstore.ListOptions{Prefix: BundlePrefix}) {
		if err != nil {
			return err
		}
		if s, ok := SpanOf(meta.Path); ok {
			there[s] = true
		}
	}
	written := 0
	for _, size := range l.BundleSizes {
		for last := (base + 2*size - 1) / size * size; last <= head; last += size {
			s := Span{last - size + 1, last}
			if there[s] || last <= since && written >= MaxOverdue {
				continue
			}
			if err := l.writeBundle(ctx, s); err != nil {
				return fmt.Errorf("write %q in %s: %w", s.Path(), l.store, err)
			}
			written++
		}
	}
	return nil
}

func (l *Log) writeBundle(ctx context.Context, s Span) error {
	u := bucketformat.Bundle{Identity: l.identity, First: s.First}
	size := 0
	var sum digest.Digest
	batches := l.Range(ctx, s.First, s.Last)
	if s.Last-s.First < l.BundleSizes[0] {
		batches = l.segments(ctx, s.First, s.Last, nil) // there are no smaller bundles to list
	}
	for got, err := range batches {
		if IsExpired(err) {
			return nil // a snapshot stands for it by now
		}
		if err != nil {
			return err
		}
		if len(u.Batches) > 0 && got.Previous != sum {
			return damage.Objectf("%q in %s does not follow the batch before it: one of the two was replaced", Path(got.Number), l.store)
		}
		if size += len(got.Data) + 10; size > bucketformat.MaxBundle {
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
		err = nil // written by another writer that passed this batch, or by our own retry
	}
	return err
}
