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

// A complete draft is checked by the first of these that can tell:
//
//  1. the CRC that the remote keeps of the object;
//  2. the checksums within the object, if the Inspector knows its format;
//  3. the ETag, if that looks like an MD5, or like the MD5 of the MD5s of its parts.
//
// Only the first is sure. The remote's own bytes may fail the second, and no store says whether an
// ETag is an MD5. So after such a doubt a download reads the object again.

// maxFalseMD5s is by how many the ETags that were no MD5s may outnumber those that were, before a
// mismatch raises no doubt. The ETags are still compared then, and the next match ends that.
const maxFalseMD5s = 3

// expectation is what the remote has said of an object's bytes.
type expectation struct {
	size int64
	kind crc.Kind // unknown if the remote has no CRC
	crc  uint64
	// Without a CRC:
	inspected bool   // the Inspector knows the object
	md5       string // in hexadecimal; empty if the ETag is no MD5 of the bytes
	parts     int64  // how many MD5s the ETag is made of; 0 if it is of another kind
}

func (d *Draft) expectation() expectation {
	inspected := d.table.Inspector != nil && d.table.Inspector.Knows(d.path)
	d.mu.Lock()
	defer d.mu.Unlock()
	want := expectation{size: d.object.Meta.Size}
	if d.object.CRC != nil {
		want.kind, want.crc = crc.Kind(d.object.CRC.Algorithm), d.object.CRC.Sum
	}
	if want.kind.Known() {
		return want
	}
	want.inspected = inspected
	sum, count, inParts := strings.Cut(d.object.Meta.ETag, "-")
	switch {
	case !mayBeMD5(sum, d.object.Headers):
	case inParts:
		want.parts, _ = strconv.ParseInt(count, 10, 16) // 0 if it is no number
	default:
		want.md5 = sum
	}
	return want
}

// mayBeMD5 reports whether an ETag has the form of an MD5. That of an object which S3
// has encrypted with a key from KMS has it too, and is none.
func mayBeMD5(etag string, headers objectstore.S3Headers) bool {
	for name, value := range headers.All() {
		if name == "X-Amz-Server-Side-Encryption" && value != "AES256" {
			return false
		}
	}
	sum, err := hex.DecodeString(etag)
	return err == nil && len(sum) == md5.Size
}

// Verify checks a complete draft. It reads the bytes that no feed has summed. The error is that of
// [Draft.CheckCRC], another [StartOverError], a [DoubtError], or that of the disk or the remote.
func (d *Draft) Verify(ctx context.Context) error {
	if d.holds(func() bool { return d.content.verified }) {
		return nil
	}
	err := d.CheckCRC()
	if err == nil {
		err = d.checkWithoutCRC(ctx)
	}
	if err == nil {
		d.change(func() { d.content.verified = true })
	}
	return err
}

func (d *Draft) checkWithoutCRC(ctx context.Context) error {
	want := d.expectation()
	if want.kind.Known() {
		return nil
	}
	object, _ := d.Version()
	object.Path = d.path
	err := d.table.Vouch(ctx, object)
	if err != nil {
		return &StartOverError{Cause: err}
	}
	if want.inspected {
		err := d.table.Inspector.Inspect(draftFile{d}, want.size)
		switch {
		case err == nil, local.IsFailure(err):
			return err
		case !errors.Is(err, errors.ErrUnsupported):
			return d.doubt(err)
		}
	}
	if want.parts > 0 {
		return d.checkParts(ctx, object, want)
	}
	return d.checkMD5(want)
}

// doubt returns a DoubtError, or the error of the disk.
func (d *Draft) doubt(cause error) error {
	object, _ := d.Version()
	sum, err := d.md5Of(Span{0, object.Size})
	if err != nil {
		return err
	}
	return &DoubtError{cause, sum}
}

func (d *Draft) md5Of(bytes Span) ([]byte, error) {
	hash := md5.New()
	err := d.scan(bytes, func(p []byte) { hash.Write(p) })
	return hash.Sum(nil), err
}

// checkParts compares the draft with the ETag of an upload in parts, if all but the last are as
// large as the first.
func (d *Draft) checkParts(ctx context.Context, object objectstore.ObjectMeta, want expectation) error {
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
	if d.table.accepts(fmt.Sprintf("%x-%d", sums.Sum(nil), want.parts), object.ETag) {
		return nil
	}
	// Uneven parts explain the mismatch, and say nothing about the remote's other ETags.
	last, err := d.table.PartSize(ctx, object, want.parts)
	if err != nil || last > 0 && last != want.size-(want.parts-1)*part {
		return err
	}
	return d.doubt(ErrETag)
}

// CheckCRC spoils a complete draft that does not have the remote's CRC, and returns a [StartOverError].
func (d *Draft) CheckCRC() error {
	want := d.expectation()
	if !want.kind.Known() {
		return nil
	}
	d.mu.Lock()
	known := slices.Clone(d.content.crcs)
	d.mu.Unlock()
	slices.SortFunc(known, func(a, b summed) int { return cmp.Compare(a.From, b.From) })
	var sum uint64
	var at int64
	add := func(p []byte) { sum = want.kind.Update(sum, p) }
	for _, next := range known {
		if err := d.scan(Span{at, next.From}, add); err != nil {
			return err
		}
		sum = want.kind.Combine(sum, next.crc, next.To-next.From)
		at = next.To
	}
	err := d.scan(Span{at, want.size}, add)
	if err != nil || sum == want.crc {
		return err
	}
	cause := objectstore.Transient(fmt.Errorf("the bytes have the %s %x, and the object %x", want.kind, sum, want.crc), 0)
	d.Spoil(cause)
	d.mu.Lock()
	defer d.mu.Unlock()
	return &StartOverError{Cause: cause, Wrong: d.content.sums.Blocks()}
}

func (d *Draft) checkMD5(want expectation) error {
	if want.md5 == "" {
		return nil
	}
	var prefix md5Prefix
	d.change(func() { prefix, d.content.md5 = d.content.md5, prefix })
	if prefix.hash == nil {
		prefix.hash = md5.New()
	}
	if err := d.scan(Span{prefix.length, want.size}, func(p []byte) { prefix.hash.Write(p) }); err != nil {
		return err
	}
	sum := prefix.hash.Sum(nil)
	if !d.table.accepts(hex.EncodeToString(sum), want.md5) {
		return &DoubtError{ErrETag, sum}
	}
	return nil
}

// accepts reports whether an ETag raises no doubt about the bytes that have a sum. It counts a match.
func (t *Table) accepts(sum, etag string) bool {
	if !strings.EqualFold(sum, etag) {
		return t.md5s.Load() <= -maxFalseMD5s
	}
	t.md5s.Add(1)
	return true
}

// NoteFalseMD5 records that an ETag has only looked like an MD5.
func (t *Table) NoteFalseMD5() {
	if t.md5s.Add(-1) < -maxFalseMD5s {
		t.md5s.Add(1) // downloads that ran at once must not need more matches
	}
}
