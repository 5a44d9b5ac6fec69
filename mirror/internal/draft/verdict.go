package draft

import (
	"cmp"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/crc"
	"github.com/stardustdb/stardust/objectstore"
)

// A complete draft is compared with the CRC that the remote keeps of the object. Where there is
// none, it is compared with the ETag, if that looks like an MD5. No store says whether it is one,
// so a download reads the object again after a mismatch.

// maxFalseMD5s is by how many the ETags that were no MD5s may outnumber those that were, before a
// remote's ETags are no longer checked.
const maxFalseMD5s = 3

// expectation is what the remote has said of an object's bytes.
type expectation struct {
	size int64
	kind crc.Kind // unknown if the remote has no CRC
	crc  uint64
	md5  string // in hexadecimal; empty with a CRC, or if the ETag is no MD5
}

func (d *Draft) expectation() expectation {
	d.mu.Lock()
	defer d.mu.Unlock()
	want := expectation{size: d.object.Meta.Size}
	if d.object.CRC != nil {
		want.kind, want.crc = crc.Kind(d.object.CRC.Algorithm), d.object.CRC.Sum
	}
	if !want.kind.Known() && mayBeMD5(&d.object) && d.table.md5s.Load() > -maxFalseMD5s {
		want.md5 = d.object.Meta.ETag
	}
	return want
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

// Verify compares a complete draft with the remote's checksum. It reads the bytes that no feed has
// summed. The error is that of [Draft.CheckCRC], an [MD5Error], or that of the disk.
func (d *Draft) Verify() error {
	if d.holds(func() bool { return d.content.verified }) {
		return nil
	}
	err := cmp.Or(d.CheckCRC(), d.checkMD5())
	if err == nil {
		d.change(func() { d.content.verified = true })
	}
	return err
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

func (d *Draft) checkMD5() error {
	want := d.expectation()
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
	if !strings.EqualFold(hex.EncodeToString(sum), want.md5) {
		return &MD5Error{sum}
	}
	d.table.md5s.Add(1)
	return nil
}

// NoteFalseMD5 records that an ETag has only looked like an MD5.
func (t *Table) NoteFalseMD5() { t.md5s.Add(-1) }
