package batchlog

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// ExpiredError says that a batch that was to be read is a tombstone, or is trimmed.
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
		return nil, damage.Objectf("%q in %s is the tombstone of batch %d under another name", Path(n), l.store, t.Number)
	}
	return &Batch{Batch: &bucketformat.Batch{Number: n, After: t.After}, Data: data, Sum: t.Sum, Expired: t}, nil
}

// Expire replaces batch n with its tombstone, unless that was done. A base must stand for it.
// Any number of processes may do this, in any order, and their requests may arrive late.
func (l *Log) Expire(ctx context.Context, n int64) error {
	got, err := l.MustGet(ctx, n)
	switch {
	case err == nil && got.Expired != nil:
		return nil
	case err == nil:
		return l.PutTombstone(ctx, got.Summary())
	case !errors.Is(err, damage.Err):
		return err
	}
	return l.Disown(ctx, n)
}

// Disown gives batch n the tombstone of one that is lost, which proves to no replica that the log has had its commits.
func (l *Log) Disown(ctx context.Context, n int64) error {
	// It gets the position of the batch before it, so that searches pass it by.
	lost := &bucketformat.Tombstone{Number: n}
	for before := n - 1; before > 0; before-- {
		got, err := l.MustGet(ctx, before)
		if err == nil {
			lost.After = got.After
			break
		} else if !errors.Is(err, damage.Err) {
			return err
		}
	}
	return l.PutTombstone(ctx, lost)
}

// PutTombstone is Expire for a batch that was read. It makes the only write without a condition.
//
// Rule 3: a batch is overwritten, or a delayed PUT could land on its number. Only the trim frees one.
func (l *Log) PutTombstone(ctx context.Context, t *bucketformat.Tombstone) error {
	_, err := l.store.Put(ctx, Path(t.Number), objectstore.Bytes(t.Encode(l.identity)), nil)
	return err
}
