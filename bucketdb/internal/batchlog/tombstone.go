package batchlog

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// ExpiredError reports that a requested batch was replaced by a tombstone, or is covered by the trim.
type ExpiredError struct{ Number int64 }

// Error implements error.
func (e *ExpiredError) Error() string { return fmt.Sprintf("%q is a tombstone", Path(e.Number)) }

// IsExpired reports whether err wraps an ExpiredError.
func IsExpired(err error) bool { return errors.As(err, new(*ExpiredError)) }

func (l *Log) decodeTombstone(n int64, data []byte) (*Batch, error) {
	t, err := bucketformat.DecodeTombstone(data, l.identity)
	if err != nil {
		return nil, DecodeError(l.store, Path(n), err)
	}
	if t.Number != n {
		return nil, damage.ObjectErrorf("%q in %s is the tombstone of batch %d under another name", Path(n), l.store, t.Number)
	}
	return &Batch{Batch: &bucketformat.Batch{Number: n, After: t.After}, Data: data, Sum: t.Sum, Expired: t}, nil
}

// Expire overwrites batch n with its tombstone, unless it already is one. The base's snapshot must cover the batch.
// Any number of processes may do this, in any order, and their requests may arrive late.
func (l *Log) Expire(ctx context.Context, n int64) error {
	got, err := l.GetRequired(ctx, n)
	switch {
	case err == nil && got.Expired != nil:
		return nil
	case err == nil:
		return l.PutTombstone(ctx, got.AsTombstone())
	case !errors.Is(err, damage.Err):
		return err
	}
	return l.PutLostTombstone(ctx, n)
}

// PutLostTombstone overwrites batch n with a tombstone that has no digest or fingerprint. No replica can use such a
// tombstone as proof that the log has had the replica's commits.
func (l *Log) PutLostTombstone(ctx context.Context, n int64) error {
	// The tombstone gets the end position of the previous batch, so that searches by position skip it.
	lost := &bucketformat.Tombstone{Number: n}
	for before := n - 1; before > 0; before-- {
		got, err := l.GetRequired(ctx, before)
		if err == nil {
			lost.After = got.After
			break
		} else if !errors.Is(err, damage.Err) {
			return err
		}
	}
	return l.PutTombstone(ctx, lost)
}

// PutTombstone overwrites batch t.Number with the tombstone t. This is the log's only unconditional write.
//
// Rule 3: a batch is overwritten and not deleted, or a delayed PUT could reuse its number. Only the trim frees a
// number.
func (l *Log) PutTombstone(ctx context.Context, t *bucketformat.Tombstone) error {
	_, err := l.store.Put(ctx, Path(t.Number), objectstore.Bytes(t.Encode(l.identity)), nil)
	return err
}
