package download

import (
	"context"
	"crypto/md5"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// rereadDelay is the wait before an object is read again after a checksum mismatch, so that a temporary fault can
// clear.
const rereadDelay = 500 * time.Millisecond

// rereadAndCompare reads the object again after its bytes have failed an inconclusive check. If the same bytes
// arrive, they are what the remote stores, so it returns nil and the draft is kept.
func (t *transfer) rereadAndCompare(ctx context.Context, mismatch *draft.MismatchError) error {
	if err := t.queue.Retry.Clock.Sleep(ctx, rereadDelay); err != nil {
		return err
	}
	again, err := t.md5OfRemote(ctx)
	switch {
	case err != nil:
		return &draft.StartOverError{Cause: err, ObjectChanged: source.IsObjectChanged(err)}
	case !slices.Equal(again, mismatch.Sum):
		return &draft.StartOverError{Cause: objectstore.Transient(mismatch, 0)}
	}
	if !errors.Is(mismatch, draft.ErrETagMismatch) {
		t.queue.Logger.Warn("an object seems damaged in the remote, since the same bytes came twice; keeping them", "path", t.flight.path, "error", mismatch)
		return nil
	}
	t.queue.Drafts.RecordFalseMD5()
	t.queue.Logger.Warn("an ETag is not the MD5 of the bytes that came twice; keeping them", "path", t.flight.path, "etag", t.version.Object.ETag)
	return nil
}

// md5OfRemote reads the object again, and returns its MD5.
func (t *transfer) md5OfRemote(ctx context.Context) ([]byte, error) {
	var src source.Get
	defer src.Close()
	options := &objectstore.GetOptions{IfMatch: t.version.Object.ETag, Extensions: t.queue.extensions()}
	if _, err := src.Open(ctx, t.queue.Remote, t.flight.path, options, t.queue.StallTimeout); err != nil {
		return nil, err
	}
	sum := md5.New()
	n, err := io.CopyN(sum, &src, src.End)
	t.queue.OnReceived(n)
	return sum.Sum(nil), err
}

// corruptionCounter counts how often the same corrupt bytes arrive. That distinguishes an object that is damaged in
// the remote from corruption in transit, which differs each time.
type corruptionCounter struct {
	lastBlockSums []uint32
	repeats       int
}

// count records the block checksums of a corrupt download, and returns how often in a row the same checksums have
// occurred.
func (r *corruptionCounter) count(blocks []uint32) int {
	if blocks == nil || !slices.Equal(blocks, r.lastBlockSums) {
		r.lastBlockSums, r.repeats = blocks, 0
	}
	r.repeats++
	return r.repeats
}
