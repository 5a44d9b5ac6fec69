package draft

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// A complete draft is verified by the first of these checks that applies:
//
//  1. the CRC that the remote stores for the object;
//  2. the checksums embedded in the object, if the Inspector knows its format;
//  3. the ETag, if it looks like an MD5, or like the MD5 of the MD5s of a multipart upload's parts.
//
// Only the CRC is conclusive. The object in the remote may itself fail the Inspector, and no store declares whether
// an ETag is an MD5. So after a mismatch in check 2 or 3, the download reads the object again and compares.

// maxFalseMD5s is the margin by which ETags that only looked like MD5s must outnumber real MD5s before ETag
// mismatches are ignored. ETags are still compared after that, and the next match makes mismatches count again.
const maxFalseMD5s = 3

// expectedChecksums holds the size and checksums that the remote has reported for an object.
type expectedChecksums struct {
	size int64
	kind crc.Kind // unknown if the remote has no CRC
	crc  uint64
	// The remaining fields are set only if the remote has no CRC.
	canInspect bool   // the Inspector knows the object's format
	md5        string // in hexadecimal; empty if the ETag is not a plain MD5
	parts      int64  // the part count of a multipart ETag; 0 for other ETags
}

func (d *Draft) expectedChecksums() expectedChecksums {
	inspected := d.table.Inspector != nil && d.table.Inspector.Knows(d.path)
	d.mu.Lock()
	defer d.mu.Unlock()
	want := expectedChecksums{size: d.object.Meta.Size}
	if d.object.CRC != nil {
		want.kind, want.crc = crc.Kind(d.object.CRC.Algorithm), d.object.CRC.Sum
	}
	if want.kind.Known() {
		return want
	}
	want.canInspect = inspected
	sum, count, inParts := strings.Cut(d.object.Meta.ETag, "-")
	switch {
	case !mayBeMD5(sum, d.object.Headers):
	case inParts:
		want.parts, _ = strconv.ParseInt(count, 10, 16) // 0 if the suffix is not a number
	default:
		want.md5 = sum
	}
	return want
}

// mayBeMD5 reports whether an ETag may be the MD5 of the object. It returns false for an object that S3 has
// encrypted with a KMS key, whose ETag looks like an MD5 but is not.
func mayBeMD5(etag string, headers objectstore.S3Headers) bool {
	for name, value := range headers.All() {
		if name == "X-Amz-Server-Side-Encryption" && value != "AES256" {
			return false
		}
	}
	sum, err := hex.DecodeString(etag)
	return err == nil && len(sum) == md5.Size
}

// Verify checks a complete draft against the object's checksums. It reads from the disk the bytes that no feed has
// hashed. The error is a [StartOverError] (as from [Draft.CheckCRC]), a [MismatchError], a disk error, or an error
// of the remote. Concurrent calls take turns, and share the result.
func (d *Draft) Verify(ctx context.Context) error {
	takeTurn := func() bool {
		wasFree := !d.isVerifying
		d.isVerifying = true
		return wasFree
	}
	if !d.await(ctx, 0, takeTurn) {
		return ctx.Err()
	}
	defer d.update(func() { d.isVerifying = false })
	if d.checkUnderLock(func() bool { return d.content.isVerified }) {
		return nil
	}
	isFinal := d.checkUnderLock(func() bool { return d.hasFullMetadata }) // or else the object may have an unknown CRC
	err := d.CheckCRC()
	if err == nil {
		err = d.checkWithoutCRC(ctx)
	}
	mismatch, isMismatch := errors.AsType[*MismatchError](err)
	switch {
	case isMismatch:
		d.update(func() { d.content.mismatch = mismatch })
	case err == nil && isFinal:
		d.Accept()
	}
	return err
}

// Accept records that the bytes of a complete draft are right, as when they have come twice after a [MismatchError].
func (d *Draft) Accept() { d.update(func() { d.content.isVerified, d.content.mismatch = true, nil }) }

// checkWithoutCRC verifies the draft of an object for which the remote has no CRC, using the Inspector or the ETag.
func (d *Draft) checkWithoutCRC(ctx context.Context) error {
	want := d.expectedChecksums()
	if want.kind.Known() {
		return nil
	}
	d.mu.Lock()
	object, known := d.object.Meta, d.content.mismatch
	d.mu.Unlock()
	if known != nil {
		return known
	}
	object.Path = d.path
	err := d.table.ConfirmResponse(ctx, object)
	if err != nil {
		return &StartOverError{Cause: err}
	}
	if want.canInspect {
		err := d.table.Inspector.Inspect(draftFile{d}, want.size)
		switch {
		case err == nil, local.IsDiskError(err):
			return err
		case !errors.Is(err, errors.ErrUnsupported):
			return d.newMismatchError(err)
		}
	}
	if want.parts > 0 {
		return d.checkParts(ctx, object, want)
	}
	return d.checkMD5(want)
}

// newMismatchError returns a MismatchError with the MD5 of the draft's bytes, or the disk error from reading them.
func (d *Draft) newMismatchError(cause error) error {
	object, _ := d.Version()
	sum, err := d.md5Of(Span{0, object.Size})
	if err != nil {
		return err
	}
	return &MismatchError{cause, sum}
}

func (d *Draft) md5Of(bytes Span) ([]byte, error) {
	hash := md5.New()
	err := d.forEachBuffer(bytes, func(p []byte) { hash.Write(p) })
	return hash.Sum(nil), err
}

// checkParts compares the draft with the ETag of a multipart upload. The check assumes that all parts except the
// last are as large as the first, and is skipped if they are not.
func (d *Draft) checkParts(ctx context.Context, object objectstore.ObjectMeta, want expectedChecksums) error {
	if d.table.PartSize == nil {
		return nil
	}
	part, err := want.size, error(nil)
	if want.parts > 1 {
		part, err = d.table.PartSize(ctx, object, 1)
	}
	if err != nil || part <= 0 || (want.size+part-1)/part != want.parts {
		return err
	}
	sums := md5.New()
	for at := int64(0); at < want.size; at += part {
		sum, err := d.md5Of(Span{at, min(at+part, want.size)})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		sums.Write(sum)
	}
	if d.table.acceptsETag(fmt.Sprintf("%x-%d", sums.Sum(nil), want.parts), object.ETag) {
		return nil
	}
	// If the parts have unequal sizes, the mismatch is expected, and is no evidence about the remote's other ETags.
	last, err := d.table.PartSize(ctx, object, want.parts)
	if err != nil || last > 0 && last != want.size-(want.parts-1)*part {
		return err
	}
	return d.newMismatchError(ErrETagMismatch)
}

// CheckCRC compares a complete draft with the CRC that the remote reported, if any. On a mismatch it fails the
// draft as corrupt, and returns a [StartOverError].
func (d *Draft) CheckCRC() error {
	want := d.expectedChecksums()
	if !want.kind.Known() {
		return nil
	}
	d.mu.Lock()
	known := slices.Clone(d.content.crcs)
	d.mu.Unlock()
	slices.SortFunc(known, func(a, b spanCRC) int { return cmp.Compare(a.From, b.From) })
	var sum uint64
	var at int64
	add := func(p []byte) { sum = want.kind.Update(sum, p) }
	for _, next := range known {
		if err := d.forEachBuffer(Span{at, next.From}, add); err != nil {
			return err
		}
		sum = want.kind.Combine(sum, next.crc, next.To-next.From)
		at = next.To
	}
	err := d.forEachBuffer(Span{at, want.size}, add)
	if err != nil || sum == want.crc {
		return err
	}
	cause := objectstore.Transient(fmt.Errorf("the bytes have the %s %x, and the object %x", want.kind, sum, want.crc), 0)
	d.FailAsCorrupt(cause)
	d.mu.Lock()
	defer d.mu.Unlock()
	return &StartOverError{Cause: cause, CorruptBlockSums: d.content.sums.BlockSums()}
}

func (d *Draft) checkMD5(want expectedChecksums) error {
	if want.md5 == "" {
		return nil
	}
	var prefix md5Prefix
	d.update(func() { prefix, d.content.md5 = d.content.md5, prefix })
	if prefix.hash == nil {
		prefix.hash = md5.New()
	}
	if err := d.forEachBuffer(Span{prefix.length, want.size}, func(p []byte) { prefix.hash.Write(p) }); err != nil {
		return err
	}
	sum := prefix.hash.Sum(nil)
	if !d.table.acceptsETag(hex.EncodeToString(sum), want.md5) {
		return &MismatchError{ErrETagMismatch, sum}
	}
	return nil
}

// acceptsETag reports whether the computed sum equals etag, or mismatches are currently ignored (see maxFalseMD5s).
// A match raises md5Score.
func (t *Table) acceptsETag(sum, etag string) bool {
	if !strings.EqualFold(sum, etag) {
		return t.md5Score.Load() <= -maxFalseMD5s
	}
	t.md5Score.Add(1)
	return true
}

// RecordFalseMD5 records that an ETag looked like an MD5, but was not the MD5 of its object.
func (t *Table) RecordFalseMD5() {
	if t.md5Score.Add(-1) < -maxFalseMD5s {
		t.md5Score.Add(1) // clamp the score, so that one match is enough after many concurrent mismatches
	}
}
