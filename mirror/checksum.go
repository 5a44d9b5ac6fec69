package mirror

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/crc"
	"github.com/stardustdb/stardust/objectstore"
)

// A download is compared with the CRC that the remote keeps of the object. Where there is none, it
// is compared with the ETag, if that looks like an MD5. No store says whether it is one. So after
// a mismatch the object is read again: if the same bytes come, they are the remote's, and are kept.

const (
	// secondOpinionDelay is the wait before that second read, for a passing fault to pass.
	secondOpinionDelay = 500 * time.Millisecond
	// maxFalseMD5s is by how many the ETags that were no MD5s may outnumber those that were,
	// before a remote's ETags are no longer checked.
	maxFalseMD5s = 3
)

// md5Tally counts the ETags that were MD5s, less those that only looked so.
type md5Tally struct{ atomic.Int64 }

// wholeSum computes the checksum that the remote has of an object, from its first byte on. The
// methods of a nil wholeSum do nothing.
type wholeSum struct {
	tally  *md5Tally
	length int64

	crc     crc.Kind // unknown if the remote has none
	crcSum  uint64
	wantCRC uint64

	md5  hash.Hash // nil with a CRC, or if the ETag is no MD5
	etag string
}

// newWholeSum begins the checksum of a draft's object.
func (m *Mirror) newWholeSum(d *draft) *wholeSum {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := &wholeSum{tally: &m.md5s, etag: d.object.Meta.ETag}
	if want := d.object.CRC; want != nil {
		s.crc, s.wantCRC = crc.Kind(want.Algorithm), want.Sum
	}
	if !s.crc.Known() && mayBeMD5(&d.object) && m.md5s.Load() > -maxFalseMD5s {
		s.md5 = md5.New()
	}
	return s
}

// mayBeMD5 reports whether an object's ETag has the form of an MD5. That of an object which S3
// has encrypted with a key from KMS has it too, and is none.
func mayBeMD5(object *objectstore.GetResult) bool {
	for name, value := range object.Headers.All() {
		if name == "X-Amz-Server-Side-Encryption" && value != "AES256" {
			return false
		}
	}
	sum, err := hex.DecodeString(object.Meta.ETag)
	return err == nil && len(sum) == md5.Size
}

func (s *wholeSum) write(p []byte) {
	if s == nil {
		return
	}
	s.length += int64(len(p))
	s.crcSum = s.crc.Update(s.crcSum, p)
	if s.md5 != nil {
		s.md5.Write(p)
	}
}

// crcError returns a transient error if the bytes do not have the remote's CRC.
func (s *wholeSum) crcError() error {
	if s == nil || !s.crc.Known() || s.crcSum == s.wantCRC {
		return nil
	}
	return objectstore.Transient(fmt.Errorf("the bytes have the %s %x, and the object %x", s.crc, s.crcSum, s.wantCRC), 0)
}

// matchesETag reports false if the ETag looks like an MD5, and is not that of the bytes.
func (s *wholeSum) matchesETag() bool {
	if s.md5 == nil {
		return true
	}
	if !strings.EqualFold(hex.EncodeToString(s.md5.Sum(nil)), s.etag) {
		return false
	}
	s.tally.Add(1)
	return true
}

// checkCRC compares a transfer that has all its bytes with the remote's CRC. The segments were
// summed apart, since they arrive in any order. mixed says that reads wrote some of the bytes.
func (t *transfer) checkCRC(mixed bool) error {
	whole := *t.sum
	for segment := range segmentCount(t.size) {
		bytes := t.segment(segment)
		sum, known := t.segmentCRCs[segment]
		if mixed || !known {
			sum = 0
			if err := t.draft.scan(bytes, func(p []byte) { sum = whole.crc.Update(sum, p) }); err != nil {
				return err
			}
		}
		whole.crcSum = whole.crc.Combine(whole.crcSum, sum, bytes.to-bytes.from)
	}
	cause := whole.crcError()
	if cause == nil {
		return nil
	}
	blocks, err := t.draft.blockSums()
	if err != nil {
		return err
	}
	return &startOverError{cause: cause, wrong: blocks}
}

// checkMD5 compares a transfer that has all its bytes with the ETag. It reads the bytes from the
// file that did not pass in order.
func (t *transfer) checkMD5(ctx context.Context, mixed bool) error {
	if mixed {
		t.sum.md5.Reset()
		t.sum.length = 0
	}
	if err := t.draft.scan(span{t.sum.length, t.size}, t.sum.write); err != nil {
		return err
	}
	if t.sum.matchesETag() {
		return nil
	}
	if err := t.d.retry.clock.Sleep(ctx, secondOpinionDelay); err != nil {
		return err
	}
	again, err := t.md5OfRemote(ctx)
	switch {
	case err != nil:
		return &startOverError{cause: err, changed: isChanged(err)}
	case !slices.Equal(again, t.sum.md5.Sum(nil)):
		return &startOverError{cause: objectstore.Transient(errors.New("the bytes do not have the MD5 that their ETag names"), 0)}
	}
	t.sum.tally.Add(-1)
	t.d.logger.Warn("an ETag is not the MD5 of the bytes that came twice; keeping them", "path", t.f.path, "etag", t.etag)
	return nil
}

// md5OfRemote reads the object again, and returns its MD5.
func (t *transfer) md5OfRemote(ctx context.Context) ([]byte, error) {
	var src source
	defer src.close()
	options := &objectstore.GetOptions{IfMatch: t.etag, Extensions: t.d.extensions()}
	if _, err := src.open(ctx, t.d.remote, t.f.path, options, t.d.stall); err != nil {
		return nil, err
	}
	sum := md5.New()
	n, err := io.CopyN(sum, &src, src.end)
	bump(&t.d.stats.DownloadedBytes, n)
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
