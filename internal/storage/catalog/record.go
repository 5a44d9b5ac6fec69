package catalog

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The built-in attributes of a node: its parent directory, its name, and the digest of a file's content.
const (
	AttributeParent = "stardust/object/parent"
	AttributeName   = "stardust/object/name"
	AttributeDigest = "stardust/object/digest"
)

// ValueKind is the type of a fact's value.
type ValueKind byte

const (
	// Retracted means that there is no value: the fact removes the attribute from the entity.
	Retracted ValueKind = iota
	// Int is an int64, such as a parent's entity.
	Int
	// Text is UTF-8, such as a name.
	Text
	// DigestValue is a SHA-256.
	DigestValue
	// JSON is any JSON value in its compact form.
	JSON
)

// Value is the value of a fact.
type Value struct {
	Kind   ValueKind
	Int    int64
	Bytes  []byte // set for the kinds Text and JSON
	Digest digest.Digest
}

// Equal reports whether two values are the same.
func (v *Value) Equal(other *Value) bool {
	return v.Kind == other.Kind && v.Int == other.Int && v.Digest == other.Digest && bytes.Equal(v.Bytes, other.Bytes)
}

// Fact is one entry of a transaction. It sets an attribute of an entity to a value, or retracts the attribute.
type Fact struct {
	Entity    int64
	Attribute string
	Value     Value
}

// Transaction is what one commit writes. Facts of one entity are adjacent.
type Transaction struct {
	ID    int64
	Time  time.Time // used by retention rules; the transaction log is ordered by ID, not by Time
	Facts []Fact
}

// IntFact makes a fact with an integer value.
func IntFact(entity int64, attribute string, v int64) Fact {
	return Fact{entity, attribute, Value{Kind: Int, Int: v}}
}

// TextFact makes a fact with a text value.
func TextFact(entity int64, attribute, v string) Fact {
	return Fact{entity, attribute, Value{Kind: Text, Bytes: []byte(v)}}
}

// DigestFact makes a fact with a digest value.
func DigestFact(entity int64, attribute string, v digest.Digest) Fact {
	return Fact{entity, attribute, Value{Kind: DigestValue, Digest: v}}
}

// JSONFact makes a fact whose value is compact JSON.
func JSONFact(entity int64, attribute string, json []byte) Fact {
	return Fact{entity, attribute, Value{Kind: JSON, Bytes: json}}
}

// Retract makes a fact that removes an attribute.
func Retract(entity int64, attribute string) Fact {
	return Fact{entity, attribute, Value{}}
}

// AppendNodeChange appends the facts that turn the node version before into the version now. For a new node, before
// is the zero Node.
func AppendNodeChange(facts []Fact, before, now *Node) []Fact {
	fresh := before.Entity == 0
	if fresh || before.Parent != now.Parent {
		facts = append(facts, IntFact(now.Entity, AttributeParent, now.Parent))
	}
	if fresh || before.Name != now.Name {
		facts = append(facts, TextFact(now.Entity, AttributeName, now.Name))
	}
	if now.File && (fresh || before.Digest != now.Digest) {
		facts = append(facts, DigestFact(now.Entity, AttributeDigest, now.Digest))
	}
	return facts
}

// NodeRemoval returns the facts that remove a node: the retractions of its parent, name and digest. It does not
// retract the node's other attributes.
func NodeRemoval(n *Node) []Fact {
	facts := []Fact{Retract(n.Entity, AttributeParent), Retract(n.Entity, AttributeName)}
	if n.File {
		facts = append(facts, Retract(n.Entity, AttributeDigest))
	}
	return facts
}

// BeginsDirectoryRemoval reports whether facts begin with the [NodeRemoval] of a directory.
func BeginsDirectoryRemoval(facts []Fact) bool {
	retracts := func(i int, attribute string) bool {
		return i < len(facts) && facts[i].Attribute == attribute && facts[i].Entity == facts[0].Entity && facts[i].Value.Kind == (Value{}).Kind
	}
	return retracts(0, AttributeParent) && retracts(1, AttributeName) && !retracts(2, AttributeDigest)
}

const (
	recordVersion = 1
	// maxFacts bounds what a decoder allocates for: the removal of a million nodes, each
	// with a dozen attributes.
	maxFacts = 1 << 24
)

// attributeCode returns the one-byte code of a built-in attribute in a record. It returns zero for any other
// attribute, whose name then follows the code. The codes are part of the file format.
func attributeCode(name string) byte {
	switch name {
	case AttributeParent:
		return 1
	case AttributeName:
		return 2
	case AttributeDigest:
		return 3
	}
	return 0
}

func attributeName(code byte) string {
	switch code {
	case 1:
		return AttributeParent
	case 2:
		return AttributeName
	case 3:
		return AttributeDigest
	}
	return ""
}

// AppendRecord appends the canonical encoding of a transaction to b: equal transactions always have the same bytes.
func AppendRecord(b []byte, t *Transaction) []byte {
	b = append(b, recordVersion)
	b = binary.AppendUvarint(b, uint64(t.ID))
	b = binary.AppendVarint(b, t.Time.UnixNano())
	b = binary.AppendUvarint(b, uint64(len(t.Facts)))
	for i := range t.Facts {
		f := &t.Facts[i]
		b = binary.AppendUvarint(b, uint64(f.Entity))
		code := attributeCode(f.Attribute)
		b = append(b, code)
		if code == 0 {
			b = appendBytes(b, []byte(f.Attribute))
		}
		b = append(b, byte(f.Value.Kind))
		switch f.Value.Kind {
		case Retracted:
		case Int:
			b = binary.AppendVarint(b, f.Value.Int)
		case Text, JSON:
			b = appendBytes(b, f.Value.Bytes)
		case DigestValue:
			b = append(b, f.Value.Digest[:]...)
		}
	}
	return b
}

// Size returns about how many bytes a fact takes in a record.
func (f *Fact) Size() int {
	const numbers = 6 // approximate bytes for the entity, the attribute code, the kind and the lengths
	size := numbers + len(f.Value.Bytes)
	if attributeCode(f.Attribute) == 0 {
		size += len(f.Attribute)
	}
	if f.Value.Kind == DigestValue {
		size += len(f.Value.Digest)
	}
	return size
}

func appendBytes(b, s []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// DecodeRecord decodes a transaction record. The result shares no memory with b. If b is not exactly one
// well-formed record, the error wraps ErrCorrupt.
func DecodeRecord(b []byte) (*Transaction, error) {
	d := recordDecoder{b: b}
	if version := d.byte(); !d.failed && version != recordVersion {
		return nil, corrupt("record version %d, want %d", version, recordVersion)
	}
	t := &Transaction{ID: d.id()}
	t.Time = time.Unix(0, d.varint()).UTC()
	count := d.uvarint()
	// A fact takes at least three bytes, so the count can't exceed the rest.
	if count > maxFacts || count > uint64(len(d.b)/3) {
		d.failed = true
	}
	if !d.failed {
		t.Facts = make([]Fact, 0, count)
	}
	for i := uint64(0); i < count && !d.failed; i++ {
		t.Facts = append(t.Facts, d.fact())
	}
	if d.failed || len(d.b) != 0 {
		return nil, corrupt("malformed transaction record")
	}
	return t, nil
}

// recordDecoder consumes values from the front of b. After the first malformed value, failed is set and remains
// set.
type recordDecoder struct {
	b      []byte
	failed bool
}

func (d *recordDecoder) take(n uint64) []byte {
	if d.failed || n > uint64(len(d.b)) {
		d.failed = true
		return nil
	}
	out := d.b[:n]
	d.b = d.b[n:]
	return out
}

func (d *recordDecoder) byte() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *recordDecoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	// Reject overlong varints, so that each value has only one encoding.
	if n <= 0 || n > 1 && d.b[n-1] == 0 {
		d.failed = true
		return 0
	}
	d.take(uint64(n))
	return v
}

func (d *recordDecoder) varint() int64 {
	u := d.uvarint()
	v := int64(u >> 1)
	if u&1 != 0 {
		v = ^v
	}
	return v
}

// id consumes the id of an entity or a transaction, which must be positive and less than forever.
func (d *recordDecoder) id() int64 {
	v := d.uvarint()
	if v == 0 || v >= uint64(forever) {
		d.failed = true
	}
	return int64(v)
}

func (d *recordDecoder) bytes() []byte {
	return append([]byte(nil), d.take(d.uvarint())...)
}

func (d *recordDecoder) fact() Fact {
	// Facts about the root, which has no node, are annotations of the whole database.
	root := len(d.b) > 0 && d.b[0] == 0
	var f Fact
	if root {
		d.take(1)
	} else {
		f.Entity = d.id()
	}
	code := d.byte()
	d.failed = d.failed || root && code != 0
	if code == 0 {
		f.Attribute = string(d.bytes())
		d.failed = d.failed || attributeCode(f.Attribute) != 0 || f.Attribute == ""
	} else if f.Attribute = attributeName(code); f.Attribute == "" {
		d.failed = true
	}
	f.Value.Kind = ValueKind(d.byte())
	switch f.Value.Kind {
	case Retracted:
	case Int:
		f.Value.Int = d.varint()
	case Text, JSON:
		f.Value.Bytes = d.bytes()
	case DigestValue:
		copy(f.Value.Digest[:], d.take(32))
	default:
		d.failed = true
	}
	return f
}

const (
	// recordFormatCompressed is the first byte of a compressed record in the transaction log.
	recordFormatCompressed = 2
	// recordFormatSeparateDigests is the first byte of a compressed record whose digests were separated from its facts
	// before compression.
	recordFormatSeparateDigests = 3
	// minCompressedSize is the size in bytes from which a record is compressed. Shorter records do not overflow
	// their page.
	minCompressedSize = 4 << 10
	// maxUncompressedSize bounds the memory that is allocated to decompress a record. The largest record that
	// Stardust writes, a commit of 4096 nodes with names of 4096 bytes, takes about 17 MB plus its attributes.
	maxUncompressedSize = 256 << 20
)

// recordCodec compresses and decompresses the records of the transaction log. It is safe for concurrent use. The
// encoder and the decoder are created on first use.
type recordCodec struct {
	encoder func() (*zstd.Encoder, error)
	decoder func() (*zstd.Decoder, error)
}

func newRecordCodec() *recordCodec {
	return &recordCodec{
		encoder: sync.OnceValues(func() (*zstd.Encoder, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
				zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
		}),
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxUncompressedSize), zstd.WithDecoderLowmem(true))
		}),
	}
}

// compress returns a record in the form that the transaction log stores. Everything after the id and time is
// compressed, unless the result would not be shorter. If separated is set, the digests are compressed separately.
func (p *recordCodec) compress(record []byte) ([]byte, error) {
	encoder, err := p.encoder()
	if err != nil {
		return nil, fmt.Errorf("compress a record: %w", err)
	}
	head, rest := splitRecord(record)
	out := append([]byte{recordFormatSeparateDigests}, head[1:]...)
	rest, digests := separateDigests(rest)
	out = encoder.EncodeAll(rest, binary.AppendUvarint(out, uint64(len(rest)+len(digests))))
	if len(digests) > 0 {
		out = encoder.EncodeAll(digests, out)
	}
	if len(out) >= len(record) {
		return record, nil
	}
	return out, nil
}

// decompress returns the uncompressed form of a record that the transaction log stores. The result may share memory
// with stored.
func (p *recordCodec) decompress(stored []byte) ([]byte, error) {
	if len(stored) == 0 || !isCompressedFormat(stored[0]) {
		return stored, nil
	}
	head, rest := splitRecord(stored)
	size, n := binary.Uvarint(rest)
	if n <= 0 || size > maxUncompressedSize {
		return nil, corrupt("malformed compressed transaction record")
	}
	decoder, err := p.decoder()
	if err != nil {
		return nil, fmt.Errorf("restore a record: %w", err)
	}
	out := append(make([]byte, 0, len(head)+min(int(size), 64*len(rest))), head...)
	out[0] = recordVersion
	out, err = decoder.DecodeAll(rest[n:], out)
	if err != nil || len(out)-len(head) != int(size) {
		return nil, corrupt("compressed transaction record: %d bytes of %d, %v", len(out)-len(head), size, err)
	}
	if stored[0] == recordFormatSeparateDigests {
		return appendWithDigestsMerged(slices.Clip(out[:len(head)]), out[len(head):])
	}
	return out, nil
}

func isCompressedFormat(version byte) bool {
	return version == recordFormatCompressed || version == recordFormatSeparateDigests
}

// splitRecord splits a record into its head (format version, id and time) and the rest. The rest is empty for a
// malformed record.
func splitRecord(record []byte) (head, rest []byte) {
	d := recordDecoder{b: record}
	d.byte()
	d.uvarint()
	d.varint()
	if d.failed {
		return record, nil
	}
	return record[:len(record)-len(d.b)], d.b
}

// separateDigests prepares the fact count and the facts of a well-formed record for compression. It moves the
// digests out, since their random bytes would make the rest compress worse. It also replaces each entity by its
// difference from the previous entity.
func separateDigests(rest []byte) (facts, digests []byte) {
	d := recordDecoder{b: rest}
	facts = binary.AppendUvarint(make([]byte, 0, len(rest)), d.uvarint())
	for last := int64(0); len(d.b) > 0 && !d.failed; {
		entity := int64(d.uvarint())
		fact, digestSize := d.takeUpToDigest()
		facts = append(binary.AppendVarint(facts, entity-last), fact...)
		digests, last = append(digests, d.take(digestSize)...), entity
	}
	return facts, digests
}

// appendWithDigestsMerged reverses separateDigests, and appends the result to out. separated holds the facts followed
// by the digests.
func appendWithDigestsMerged(out, separated []byte) ([]byte, error) {
	facts := recordDecoder{b: separated}
	count := facts.uvarint()
	digests := facts
	for i := uint64(0); i < count && !digests.failed; i++ {
		digests.varint()
		digests.takeUpToDigest()
	}
	digests.failed = digests.failed || count > maxFacts
	out = binary.AppendUvarint(slices.Grow(out, len(separated)*9/8), count)
	for entity := int64(0); count > 0 && !digests.failed; count-- {
		entity += facts.varint()
		fact, digestSize := facts.takeUpToDigest()
		out = append(binary.AppendUvarint(out, uint64(entity)), fact...)
		out = append(out, digests.take(digestSize)...)
	}
	if digests.failed || len(digests.b) > 0 {
		return nil, corrupt("malformed compressed transaction record")
	}
	return out, nil
}

// takeUpToDigest consumes a fact's attribute, kind and value, but stops before a value that is a digest. It returns
// the consumed bytes, and the size of the digest that it did not consume, or zero.
func (d *recordDecoder) takeUpToDigest() (taken []byte, digestSize uint64) {
	begin := d.b
	if d.byte() == 0 {
		d.take(d.uvarint())
	}
	switch ValueKind(d.byte()) {
	case Retracted:
	case Int:
		d.varint()
	case Text, JSON:
		d.take(d.uvarint())
	case DigestValue:
		digestSize = sha256.Size
	}
	return begin[:len(begin)-len(d.b)], digestSize
}
