package bucketformat

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// MaxSize bounds the bytes of a batch. Writers make batches of a quarter of it.
const MaxSize = 64 << 20

// MinSize is the size in bytes of a batch without entries. A tombstone is smaller, also when encrypted.
const MinSize = fixedSize + sha256.Size

// Name is the ULID under which a pack is stored.
type Name [16]byte

// Nonce tells attempts to write a batch apart.
type Nonce [16]byte

// Tip identifies the last rows at a position. Zero stands for no row.
type Tip struct {
	Record  digest.Digest // of the transaction's record
	Chunk   digest.Digest
	Payload digest.Digest
	Forget  catalog.ForgetID
}

// Fingerprint identifies the state at a position, and tells nothing about its rows.
func Fingerprint(at replica.Position, tip *Tip) uint64 {
	b := appendInt(appendPosition(nil, at), at.Forgets)
	return catalog.ShortSum(sha256.Sum256(slices.Concat(b, tip.Record[:], tip.Chunk[:], tip.Payload[:], tip.Forget[:])))
}

// Batch is one object of the log.
type Batch struct {
	Identity Identity
	Number   int64         // from 1
	Previous digest.Digest // of the bytes of the batch before; zero for the first
	Writer   Nonce         // of one process
	Nonce    Nonce
	Time     time.Time // informative: nothing is ordered by it
	Before   replica.Position
	After    replica.Position
	Tip      Tip // at After

	// Horizon is a pack name timestamp, in milliseconds: no later batch introduces a
	// pack whose name has this timestamp or an earlier one. It is at least that of the
	// batch before; zero means that every name is allowed.
	Horizon int64

	// Expiring says that the log is of format 3, in which rows go and chunks move. It stays set.
	// Without it, the fields up to Packs, the removal and the counts of forgets are zero.
	Expiring bool
	Base     Base // at least that of the batch before
	// Abandons says that Before is behind the batch before in its chunks. Those in between are of
	// a push that did not finish, and go.
	Abandons bool
	// Snapshot, if not zero, is the digest of a snapshot with the batch's number. Its rows take
	// the place of all that were there, the batch's own included.
	Snapshot digest.Digest
	Moves    []Move // ascending
	Retired  []Name // packs that no chunk lies in any more, ascending

	Packs     []PackRef
	Locations []Location // of Rows.Chunks, one each
	Rows      replica.Rows

	// Pack is the bytes of the pack that lies in the batch's own object, before the batch,
	// or nil. The first of Packs names it then, by LogName.
	Pack []byte
}

// Base names the snapshot that stands for the log up to a batch, which may become tombstones.
// The zero value is the log's beginning.
type Base struct {
	Number   int64
	Snapshot digest.Digest
	Packs    int64 // how many the snapshot lists
	// Swept is a batch up to which all were tombstones already.
	Swept int64
}

// Move gives a chunk a new place, in one of the batch's packs.
type Move struct {
	Row int64
	Location
}

// Next returns a batch without rows that has all that b passes on.
func (b *Batch) Next() *Batch {
	return &Batch{Number: b.Number + 1, Before: b.After, After: b.After, Tip: b.Tip, Horizon: b.Horizon, Expiring: b.Expiring, Base: b.Base}
}

// Forgets reports whether the batch may take away history that the log had.
func (b *Batch) Forgets() bool {
	return b.Before.Transaction > 0 && (b.Rows.Removal != nil || b.Snapshot != digest.Digest{}) && !b.OnlyAdds()
}

// OnlyAdds reports whether the batch takes nothing away. It may still have a snapshot, which then
// carries rows that no batch can hold.
func (b *Batch) OnlyAdds() bool {
	return b.Rows.Removal == nil && !b.Abandons && b.After.Forgets == b.Before.Forgets
}

// Removes reports whether rows that were there before the batch may be gone after it.
func (b *Batch) Removes() bool {
	return b.Rows.Removal != nil || b.Abandons || b.Snapshot != digest.Digest{}
}

// PackRef names a pack that a batch introduces.
type PackRef struct {
	Name Name
	Size int64
}

// Location is where a chunk's bytes are.
type Location struct {
	Pack   int // index in Packs
	Offset int64
	Stored int64 // bytes in the pack
	Codec  Codec
}

// LogName returns the name of the pack in the object of a batch. It has no timestamp
// and never collides with another pack's name.
func LogName(number int64) (n Name) {
	binary.BigEndian.PutUint64(n[8:], uint64(number))
	return n
}

// LogNumber returns the number of the batch whose object embeds the named pack, if any.
func (n Name) LogNumber() (number int64, ok bool) {
	number = int64(binary.BigEndian.Uint64(n[8:]))
	return number, binary.BigEndian.Uint64(n[:]) == 0 && number > 0
}

// InLog reports whether the pack of that name lies in the object of a batch.
func (n Name) InLog() bool {
	_, ok := n.LogNumber()
	return ok
}

// Sum returns the digest of a batch, given its object, which the next batch carries. It
// leaves the pack out, whose chunks have digests of their own.
func Sum(object []byte) digest.Digest {
	_, b, err := split(object)
	if err != nil {
		b = object
	}
	return sha256.Sum256(b)
}

// split returns the pack in an object of the log, if there is one, and the batch.
func split(object []byte) (pack, batch []byte, err error) {
	if len(object) < 8 || string(object[:3]) != packMagic[:3] {
		return nil, object, nil
	}
	if object[3] != packMagic[3] {
		return nil, nil, ErrNewer
	}
	rest := object[:len(object)-4]
	size := int64(binary.LittleEndian.Uint32(object[len(rest):]))
	if size < int64(len(packMagic)) || size > int64(len(rest)) {
		return nil, nil, corrupt("a pack of %d bytes in an object of %d", size, len(object))
	}
	return rest[:size:size], rest[size:], nil
}

// RecordSum returns a record's sum in a Tip.
func RecordSum(record []byte) digest.Digest {
	if record == nil {
		return digest.Digest{}
	}
	return sha256.Sum256(record)
}

// Codec says how a pack encodes a chunk's bytes.
type Codec byte

// The codecs are in the format: they never change.
const (
	Raw  Codec = iota // as they are
	Zstd              // one frame of Zstandard
	codecs
)

// leasePrefix begins the nonce of a lease. The next two bytes are its term in seconds.
const leasePrefix = "\xffturn\xff"

// SetLease makes a batch ask other writers to wait for the next one of its Writer, for a term that is
// rounded up to seconds. That is only advice, which a reader may ignore.
func (b *Batch) SetLease(term time.Duration) {
	seconds := min((term+time.Second-1)/time.Second, math.MaxUint16)
	binary.LittleEndian.PutUint16(b.Nonce[copy(b.Nonce[:], leasePrefix):], uint16(seconds))
}

// Lease returns that term, or zero.
func (b *Batch) Lease() time.Duration {
	if string(b.Nonce[:len(leasePrefix)]) != leasePrefix {
		return 0
	}
	return time.Duration(binary.LittleEndian.Uint16(b.Nonce[len(leasePrefix):])) * time.Second
}

// idlePrefix begins the nonce of a batch whose writer does not expect to write again at once.
const idlePrefix = "\xffidle\xff"

// SetIdle makes a batch say that nobody should wait for its writer.
func (b *Batch) SetIdle() { copy(b.Nonce[:], idlePrefix) }

// IsIdle reports whether it says so.
func (b *Batch) IsIdle() bool { return string(b.Nonce[:len(idlePrefix)]) == idlePrefix }

// presentPrefix begins the nonce of a batch that counts machines. The next two bytes are their number.
const presentPrefix = "\xffhere\xff"

// SetPresent makes a batch say how many machines run with the state after it. Like a lease, that is only advice.
func (b *Batch) SetPresent(machines int) {
	if machines > 0 {
		binary.LittleEndian.PutUint16(b.Nonce[copy(b.Nonce[:], presentPrefix):], uint16(min(machines, math.MaxUint16)))
	}
}

// Present returns that number, or zero.
func (b *Batch) Present() int {
	if string(b.Nonce[:len(presentPrefix)]) != presentPrefix {
		return 0
	}
	return int(binary.LittleEndian.Uint16(b.Nonce[len(presentPrefix):]))
}
