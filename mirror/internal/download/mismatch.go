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

// secondOpinionDelay is the wait before an object is read again, for a passing fault to pass.
const secondOpinionDelay = 500 * time.Millisecond

// secondOpinion reads an object again whose bytes are in doubt. If the same
// bytes come, they are the remote's, and are kept.
func (t *transfer) secondOpinion(ctx context.Context, mismatch *draft.DoubtError) error {
	if err := t.d.Retry.Clock.Sleep(ctx, secondOpinionDelay); err != nil {
		return err
	}
	again, err := t.md5OfRemote(ctx)
	switch {
	case err != nil:
		return &draft.StartOverError{Cause: err, Changed: source.IsChanged(err)}
	case !slices.Equal(again, mismatch.Sum):
		return &draft.StartOverError{Cause: objectstore.Transient(mismatch, 0)}
	}
	if !errors.Is(mismatch, draft.ErrETag) {
		t.d.Logger.Warn("an object seems damaged in the remote, since the same bytes came twice; keeping them", "path", t.f.path, "error", mismatch)
		return nil
	}
	t.d.Drafts.NoteFalseMD5()
	t.d.Logger.Warn("an ETag is not the MD5 of the bytes that came twice; keeping them", "path", t.f.path, "etag", t.version.Object.ETag)
	return nil
}

// md5OfRemote reads the object again, and returns its MD5.
func (t *transfer) md5OfRemote(ctx context.Context) ([]byte, error) {
	var src source.Get
	defer src.Close()
	options := &objectstore.GetOptions{IfMatch: t.version.Object.ETag, Extensions: t.d.extensions()}
	if _, err := src.Open(ctx, t.d.Remote, t.f.path, options, t.d.Stall); err != nil {
		return nil, err
	}
	sum := md5.New()
	n, err := io.CopyN(sum, &src, src.End)
	t.d.Received(n)
	return sum.Sum(nil), err
}

// repeatedDamage tells damage in the remote from damage on the way, which differs each time.
type repeatedDamage struct {
	last  []uint32
	times int
}

// count returns how often in a row the bytes with these block checksums have arrived.
func (r *repeatedDamage) count(blocks []uint32) int {
	if blocks == nil || !slices.Equal(blocks, r.last) {
		r.last, r.times = blocks, 0
	}
	r.times++
	return r.times
}
