package batchlog

// # The problem
//
// A GC may delete old tombstones on request, which frees their numbers. A writer that was suspended can then create
// a batch under such a number, and the store reports success. We call that batch a stray. A reader that was
// suspended finds a stray, or no next batch. No clock can tell either process how long it was suspended. And a log
// that is never trimmed should not pay an extra request for each batch.
//
// # Invariants
//
//   - The trim covers a number before that number's tombstone is deleted. The trim only grows, and ends before the
//     base.
//   - So a write or a read of a batch is valid if the trim does not cover its number afterward.
//   - The trim begins after a base that was committed when the trim object already existed.
//   - So a process that has seen a base, and then found no trim object, need not check again until it sees a newer
//     base. The batches with that base, and the batch after them, keep their tombstones forever.

import (
	"context"
	"errors"
	"math"
	"sync/atomic"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// TrimPath is the path of the object that stores the log's [bucketformat.Trim]. Most logs have no such object.
const TrimPath objectstore.Path = "trim"

// trimCache caches what a Log has learned about its trim.
type trimCache struct {
	lastRead atomic.Pointer[bucketformat.Trim] // the trim as last read; nil if there was none
	// untrimmedBase is the number of a base that the log had before a read found no trim object. Batches with that
	// base or an older one need no check of the trim.
	untrimmedBase atomic.Int64
	ignored       atomic.Bool
}

// StoredTrim is a trim together with the version of its object, for a conditional update.
type StoredTrim struct {
	bucketformat.Trim
	version objectstore.UpdateVersion
}

// ReadTrim reads the trim, and returns nil if the log has none. It returns damage.Err if the object cannot be
// decoded.
func (l *Log) ReadTrim(ctx context.Context) (*StoredTrim, error) {
	if l.trim.ignored.Load() {
		return nil, nil
	}
	data, meta, err := objectstore.ReadAll(ctx, l.store, TrimPath)
	if errors.Is(err, objectstore.ErrNotFound) {
		l.trim.lastRead.Store(nil)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	t, err := bucketformat.DecodeTrim(data, l.identity)
	if err != nil {
		return nil, DecodeError(l.store, TrimPath, err)
	}
	l.trim.lastRead.Store(&t)
	return &StoredTrim{t, objectstore.UpdateVersion{ETag: meta.ETag, Version: meta.Version}}, nil
}

// CachedTrim returns the trim as it was last read, or the zero value. The stored trim may have grown since.
func (l *Log) CachedTrim() bucketformat.Trim {
	seen := l.trim.lastRead.Load()
	if seen == nil {
		return bucketformat.Trim{}
	}
	return *seen
}

// IgnoreTrim makes the log behave as if it had no trim. It allows checking a log whose trim object is damaged.
func (l *Log) IgnoreTrim() {
	l.trim.ignored.Store(true)
	l.trim.lastRead.Store(nil)
}

// AnnounceTrim creates the trim object with an empty range, unless it exists.
func (l *Log) AnnounceTrim(ctx context.Context) error {
	_, err := l.store.Put(ctx, TrimPath, objectstore.Bytes(bucketformat.Trim{}.Encode(l.identity)), &objectstore.PutOptions{Mode: objectstore.Create})
	if errors.Is(err, objectstore.ErrAlreadyExists) {
		return nil
	}
	return err
}

// GrowTrim replaces the stored trim from with the larger trim to. It returns objectstore.ErrPrecondition if the
// object has changed since from was read, so a late request cannot shrink the range.
func (l *Log) GrowTrim(ctx context.Context, from *StoredTrim, to bucketformat.Trim) error {
	options := &objectstore.PutOptions{Mode: objectstore.Update, UpdateVersion: from.version}
	_, err := l.store.Put(ctx, TrimPath, objectstore.Bytes(to.Encode(l.identity)), options)
	return err
}

// IsTrimmed reports whether the trim now covers batch number n. If so, whatever the caller has read or written
// under that number is invalid. near is batch n or n-1, or nil; its base can save the request.
//
// Rule 15: every writer calls IsTrimmed after its PUT, and every reader before it trusts a batch or a batch's
// absence.
func (l *Log) IsTrimmed(ctx context.Context, n int64, near *Batch) (bool, error) {
	base := int64(math.MaxInt64) // without near, the base is unknown
	if near != nil && near.Expired == nil {
		base = near.Base.Number
	}
	if n <= 1 || base <= l.trim.untrimmedBase.Load() {
		return false, nil
	}
	if l.CachedTrim().Covers(n) {
		return true, nil
	}
	t, err := l.ReadTrim(ctx)
	if err == nil && t == nil && base != math.MaxInt64 {
		l.trim.untrimmedBase.Store(base)
	}
	return t != nil && t.Covers(n), err
}

// IgnoreIfTrimmed returns nil if err reports that batch n is missing and the trim covers n. Otherwise it returns
// err, or the error of reading the trim.
func (l *Log) IgnoreIfTrimmed(ctx context.Context, n int64, err error) error {
	if !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	trimmed, other := l.IsTrimmed(ctx, n, nil)
	if trimmed || other != nil {
		return other
	}
	return err
}

// HasBatchAfter reports whether the log has, or once had, a batch after last. last is nil to ask about batch 1.
func (l *Log) HasBatchAfter(ctx context.Context, last *Batch) (bool, error) {
	next := NumberOf(last) + 1
	more, err := l.Has(ctx, next)
	if more || err != nil {
		return more, err
	}
	return l.IsTrimmed(ctx, next, last)
}

// syntheticTombstone makes up a tombstone for batch n, which the trim covers. It copies the last tombstone before
// the trim, so that searches skip it, and so proves nothing that the copied tombstone does not.
func (l *Log) syntheticTombstone(ctx context.Context, n int64) (*Batch, error) {
	before, err := l.getRequired(ctx, l.CachedTrim().After, nil)
	if err != nil {
		return nil, err
	}
	t := *before.AsTombstone()
	t.Number = n
	return &Batch{Batch: &bucketformat.Batch{Number: n, After: t.After}, Expired: &t, IsTrimmed: true}, nil
}

// EndsInTrimError returns the damage error for a log that has no batch after its trim.
func (l *Log) EndsInTrimError() error {
	return damage.ObjectErrorf("%q in %s covers batch %d, but the log has none after it: its end is lost", TrimPath, l.store, l.CachedTrim().UpTo)
}
