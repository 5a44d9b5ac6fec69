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

// The attributes that the objects plugin keeps on the entities of the tree.
const (
	AttributeParent = "stardust/object/parent"
	AttributeName   = "stardust/object/name"
	AttributeDigest = "stardust/object/digest"
)

// ValueKind says what a fact's value is.
type ValueKind byte

const (
	// Retracted is no value: the entity no longer has the attribute.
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
	Bytes  []byte // Text and JSON
	Digest digest.Digest
}

// Equal reports whether two values are the same.
func (v *Value) Equal(other *Value) bool {
	return v.Kind == other.Kind && v.Int == other.Int && v.Digest == other.Digest && bytes.Equal(v.Bytes, other.Bytes)
}

// Fact says that an entity has a value of an attribute from its transaction on.
type Fact struct {
	Entity    int64
	Attribute string
	Value     Value
}

// Transaction is what one commit writes. Facts of one entity are adjacent.
type Transaction struct {
	ID    int64
	Time  time.Time // retention goes by it; the log is ordered by ID
	Facts []Fact
}

// Int64 makes a fact with an integer value.
func Int64(entity int64, attribute string, v int64) Fact {
	return Fact{entity, attribute, Value{Kind: Int, Int: v}}
}

// String makes a fact with a text value.
func String(entity int64, attribute, v string) Fact {
	return Fact{entity, attribute, Value{Kind: Text, Bytes: []byte(v)}}
}

// Digest makes a fact with a digest value.
func Digest(entity int64, attribute string, v digest.Digest) Fact {
	return Fact{entity, attribute, Value{Kind: DigestValue, Digest: v}}
}

// Raw makes a fact whose value is compact JSON.
func Raw(entity int64, attribute string, json []byte) Fact {
	return Fact{entity, attribute, Value{Kind: JSON, Bytes: json}}
}

// Retract makes a fact that removes an attribute.
func Retract(entity int64, attribute string) Fact {
	return Fact{entity, attribute, Value{}}
}

// AppendNodeChange appends the facts that turn one version of a node into the next; a
// version that does not exist has no entity.
func AppendNodeChange(facts []Fact, before, now *Node) []Fact {
	fresh := before.Entity == 0
	if fresh || before.Parent != now.Parent {
		facts = append(facts, Int64(now.Entity, AttributeParent, now.Parent))
	}
	if fresh || before.Name != now.Name {
		facts = append(facts, String(now.Entity, AttributeName, now.Name))
	}
	if now.File && (fresh || before.Digest != now.Digest) {
		facts = append(facts, Digest(now.Entity, AttributeDigest, now.Digest))
	}
	return facts
}

// NodeRemoval returns the facts that end a node, without those of its other attributes.
func NodeRemoval(n *Node) []Fact {
	facts := []Fact{Retract(n.Entity, AttributeParent), Retract(n.Entity, AttributeName)}
	if n.File {
		facts = append(facts, Retract(n.Entity, AttributeDigest))
	}
	return facts
}

const (
	recordVersion = 1
	// maxFacts bounds what a decoder allocates for: the removal of a million nodes, each
	// with a dozen attributes.
	maxFacts = 1 << 24
)

// attributeCodes shorten the plugin's own attributes in a record. Code zero
// precedes a spelled-out name. The order is part of the format.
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

// AppendRecord appends the transaction's one encoding to b: the same
// transaction always has the same bytes.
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
	const numbers = 6 // its entity, kinds and lengths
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

// DecodeRecord decodes a record. What it returns shares no memory with b.
// Anything but exactly one well-formed record is an error that wraps
// ErrCorrupt.
func DecodeRecord(b []byte) (*Transaction, error) {
	d := recordDecoder{b: b}
	if version := d.byte(); !d.bad && version != recordVersion {
		return nil, corrupt("record version %d, want %d", version, recordVersion)
	}
	t := &Transaction{ID: d.id()}
	t.Time = time.Unix(0, d.varint()).UTC()
	count := d.uvarint()
	// A fact takes at least three bytes, so the count can't exceed the rest.
	if count > maxFacts || count > uint64(len(d.b)/3) {
		d.bad = true
	}
	if !d.bad {
		t.Facts = make([]Fact, 0, count)
	}
	for i := uint64(0); i < count && !d.bad; i++ {
		t.Facts = append(t.Facts, d.fact())
	}
	if d.bad || len(d.b) != 0 {
		return nil, corrupt("malformed transaction record")
	}
	return t, nil
}

// recordDecoder takes values off the front of b; bad stays set.
type recordDecoder struct {
	b   []byte
	bad bool
}

func (d *recordDecoder) take(n uint64) []byte {
	if d.bad || n > uint64(len(d.b)) {
		d.bad = true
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
	// A longer encoding of the same value would be a second encoding.
	if n <= 0 || n > 1 && d.b[n-1] == 0 {
		d.bad = true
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

func (d *recordDecoder) id() int64 {
	v := d.uvarint()
	if v == 0 || v >= uint64(forever) {
		d.bad = true
	}
	return int64(v)
}

func (d *recordDecoder) bytes() []byte {
	return append([]byte(nil), d.take(d.uvarint())...)
}

func (d *recordDecoder) fact() Fact {
	// Facts of the root, which has no node, are of the database as a whole.
	root := len(d.b) > 0 && d.b[0] == 0
	var f Fact
	if root {
		d.take(1)
	} else {
		f.Entity = d.id()
	}
	code := d.byte()
	d.bad = d.bad || root && code != 0
	if code == 0 {
		f.Attribute = string(d.bytes())
		d.bad = d.bad || attributeCode(f.Attribute) != 0 || f.Attribute == ""
	} else if f.Attribute = attributeName(code); f.Attribute == "" {
		d.bad = true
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
		d.bad = true
	}
	return f
}

const (
	// packedVersion begins a record in the log that is compressed.
	packedVersion = 2
	// separatedVersion begins one whose digests were separated from its facts before that.
	separatedVersion = 3
	// leastPacked is the size from which a record is compressed: shorter ones do not
	// overflow their page.
	leastPacked = 4 << 10
	// maxUnpacked bounds what is allocated for a record. The largest of ours, a commit
	// of 4096 nodes with names of 4096 bytes, has about 17 MB, and attributes.
	maxUnpacked = 256 << 20
)

// packer compresses records for the log, and restores them. It may be used
// concurrently; encoder and decoder are made when they are first needed.
type packer struct {
	encoder func() (*zstd.Encoder, error)
	decoder func() (*zstd.Decoder, error)
}

func newPacker() *packer {
	return &packer{
		encoder: sync.OnceValues(func() (*zstd.Encoder, error) {
			return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
				zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
		}),
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(maxUnpacked), zstd.WithDecoderLowmem(true))
		}),
	}
}

// packed returns a record in the form stored in the log: compressed, except the id and
// time at its beginning, when that is shorter.
func (p *packer) packed(record []byte, separated bool) ([]byte, error) {
	encoder, err := p.encoder()
	if err != nil {
		return nil, fmt.Errorf("compress a record: %w", err)
	}
	head, rest := splitRecord(record)
	out := append([]byte{packedVersion}, head[1:]...)
	var digests []byte
	if separated {
		out[0] = separatedVersion
		rest, digests = separate(rest)
	}
	out = encoder.EncodeAll(rest, binary.AppendUvarint(out, uint64(len(rest)+len(digests))))
	if len(digests) > 0 {
		out = encoder.EncodeAll(digests, out)
	}
	if len(out) >= len(record) {
		return record, nil
	}
	return out, nil
}

// record unpacks a record stored in the log. The result may share memory with kept.
func (p *packer) record(kept []byte) ([]byte, error) {
	if len(kept) == 0 || !isPacked(kept[0]) {
		return kept, nil
	}
	head, rest := splitRecord(kept)
	size, n := binary.Uvarint(rest)
	if n <= 0 || size > maxUnpacked {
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
	if kept[0] == separatedVersion {
		return appendJoined(slices.Clip(out[:len(head)]), out[len(head):])
	}
	return out, nil
}

func isPacked(version byte) bool { return version == packedVersion || version == separatedVersion }

// splitRecord returns a record's version, id and time, and the rest. The rest is empty
// for a malformed record.
func splitRecord(record []byte) (head, rest []byte) {
	d := recordDecoder{b: record}
	d.byte()
	d.uvarint()
	d.varint()
	if d.bad {
		return record, nil
	}
	return record[:len(record)-len(d.b)], d.b
}

// separate prepares the count and facts of a well-formed record for compression. It takes
// the digests out, whose random bytes would spoil the statistics of the rest, and replaces
// each entity by its difference from the one before.
func separate(rest []byte) (facts, digests []byte) {
	d := recordDecoder{b: rest}
	facts = binary.AppendUvarint(make([]byte, 0, len(rest)), d.uvarint())
	for last := int64(0); len(d.b) > 0 && !d.bad; {
		entity := int64(d.uvarint())
		fact, digestSize := d.upToDigest()
		facts = append(binary.AppendVarint(facts, entity-last), fact...)
		digests, last = append(digests, d.take(digestSize)...), entity
	}
	return facts, digests
}

// appendJoined is the reverse of separate, given its facts followed by its digests.
func appendJoined(out, separated []byte) ([]byte, error) {
	facts := recordDecoder{b: separated}
	count := facts.uvarint()
	digests := facts
	for i := uint64(0); i < count && !digests.bad; i++ {
		digests.varint()
		digests.upToDigest()
	}
	digests.bad = digests.bad || count > maxFacts
	out = binary.AppendUvarint(slices.Grow(out, len(separated)*9/8), count)
	for entity := int64(0); count > 0 && !digests.bad; count-- {
		entity += facts.varint()
		fact, digestSize := facts.upToDigest()
		out = append(binary.AppendUvarint(out, uint64(entity)), fact...)
		out = append(out, digests.take(digestSize)...)
	}
	if digests.bad || len(digests.b) > 0 {
		return nil, corrupt("malformed compressed transaction record")
	}
	return out, nil
}

// upToDigest takes a fact's attribute, kind and value, unless that is a digest. It returns
// their bytes, and how many it left out.
func (d *recordDecoder) upToDigest() (taken []byte, digestSize uint64) {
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
