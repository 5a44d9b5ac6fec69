package batchlog

// # The problem
//
// A GC that is asked to may delete old tombstones. Their numbers are then free. A writer that has
// slept can create a batch there, a stray, and the store says that it came first. A reader that has
// slept finds a stray, or no next batch. No clock can tell either of them how long it slept, and a
// log that is never trimmed should not pay a request for each batch.
//
// # Invariants
//
//   - The trim covers a number before its tombstone is deleted. It only grows, and ends before the base.
//   - So what was written or read under a number counts, if the trim does not cover it afterward.
//   - The trim begins after a base that was committed when its object existed already.
//   - So whoever has seen a base, and then no such object, need not ask again until it sees a newer
//     base. The batches with that base, and the one after them, keep their tombstones for good.

import (
	"context"
	"errors"
	"math"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// TrimPath is the object that has the log's [bucketformat.Trim]. Most logs have none.
const TrimPath objectstore.Path = "trim"

// trimming is what a Log knows of its trim.
type trimming struct {
	seen atomic.Pointer[bucketformat.Trim] // when it was last read; nil if there was none
	// untrimmed is a base that the log had before the trim was found missing.
	untrimmed atomic.Int64
	ignored   atomic.Bool
}

// StoredTrim is a trim as it was read.
type StoredTrim struct {
	bucketformat.Trim
	version objectstore.UpdateVersion
}

// ReadTrim returns the trim, or nil if the log has none. One that cannot be decoded is damage.Err.
func (l *Log) ReadTrim(ctx context.Context) (*StoredTrim, error) {
	if l.trim.ignored.Load() {
		return nil, nil
	}
	data, meta, err := objectstore.ReadAll(ctx, l.store, TrimPath)
	if errors.Is(err, objectstore.ErrNotFound) {
		l.trim.seen.Store(nil)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	t, err := bucketformat.DecodeTrim(data, l.identity)
	if err != nil {
		return nil, DecodeError(l.store, TrimPath, err)
	}
	l.trim.seen.Store(&t)
	return &StoredTrim{t, objectstore.UpdateVersion{ETag: meta.ETag, Version: meta.Version}}, nil
}

// SeenTrim returns the trim as it was last read, or the zero value. It may have grown since.
func (l *Log) SeenTrim() bucketformat.Trim {
	seen := l.trim.seen.Load()
	if seen == nil {
		return bucketformat.Trim{}
	}
	return *seen
}

// IgnoreTrim makes the log behave as if it had no trim. It is for checking one whose trim is damaged.
func (l *Log) IgnoreTrim() {
	l.trim.ignored.Store(true)
	l.trim.seen.Store(nil)
}

// AnnounceTrim creates the trim's object, with no range yet, unless it exists.
func (l *Log) AnnounceTrim(ctx context.Context) error {
	_, err := l.store.Put(ctx, TrimPath, objectstore.Bytes(bucketformat.Trim{}.Encode(l.identity)), &objectstore.PutOptions{Mode: objectstore.Create})
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		return nil
	}
	return err
}

// GrowTrim replaces a trim with a larger one. It returns objectstore.ErrPrecondition if that has
// changed since it was read, so a late request cannot shrink it.
func (l *Log) GrowTrim(ctx context.Context, from *StoredTrim, to bucketformat.Trim) error {
	options := &objectstore.PutOptions{Mode: objectstore.Update, UpdateVersion: from.version}
	_, err := l.store.Put(ctx, TrimPath, objectstore.Bytes(to.Encode(l.identity)), options)
	return err
}

// IsTrimmed reports whether the trim covers number n by now. What a caller has found or written there
// before the call then proves nothing. near is batch n or the one before it, and may be nil.
//
// Rule 15: every writer asks this after its PUT, and every reader before it believes a batch or its absence.
func (l *Log) IsTrimmed(ctx context.Context, n int64, near *Batch) (bool, error) {
	base := int64(math.MaxInt64) // unknown
	if near != nil && near.Expired == nil {
		base = near.Base.Number
	}
	if n <= 1 || base <= l.trim.untrimmed.Load() {
		return false, nil
	}
	if l.SeenTrim().Covers(n) {
		return true, nil
	}
	t, err := l.ReadTrim(ctx)
	if err == nil && t == nil && base != math.MaxInt64 {
		l.trim.untrimmed.Store(base)
	}
	return t != nil && t.Covers(n), err
}

// UnlessTrimmed returns the error of looking for batch n, or nil if that is missing because of the trim.
func (l *Log) UnlessTrimmed(ctx context.Context, n int64, err error) error {
	if !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	trimmed, other := l.IsTrimmed(ctx, n, nil)
	if trimmed || other != nil {
		return other
	}
	return err
}

// GoesOn reports whether the log has, or had, a batch after last, which is nil before the first.
func (l *Log) GoesOn(ctx context.Context, last *Batch) (bool, error) {
	next := NumberOf(last) + 1
	more, err := l.Has(ctx, next)
	if more || err != nil {
		return more, err
	}
	return l.IsTrimmed(ctx, next, last)
}

// standIn returns a tombstone for a number in the trim. It repeats the last one before the trim, so that
// searches pass it by, and it proves nothing more than that one does.
func (l *Log) standIn(ctx context.Context, n int64) (*Batch, error) {
	before, err := l.mustGet(ctx, l.SeenTrim().After, nil)
	if err != nil {
		return nil, err
	}
	t := *before.Summary()
	t.Number = n
	return &Batch{Batch: &bucketformat.Batch{Number: n, After: t.After}, Expired: &t, Trimmed: true}, nil
}

// EndsInTrim returns the damage of a log that has no batch after its trim.
func (l *Log) EndsInTrim() error {
	return damage.Objectf("%q in %s covers batch %d, but the log has none after it: its end is lost", TrimPath, l.store, l.SeenTrim().UpTo)
}
