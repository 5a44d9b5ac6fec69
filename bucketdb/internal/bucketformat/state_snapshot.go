package bucketformat

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	stateMagic  = "SDs\x02"
	stateHeader = len(stateMagic) + 16 + 8 + 4*8 + 8 + 8
	packEntry   = 16 + 8
)

// PackListSize returns how many bytes at the beginning of a snapshot DecodePackList needs.
func PackListSize(packs int64) int64 { return int64(stateHeader) + packs*packEntry }

// WriteSnapshot writes the object of the state after a batch, without forgotten chunks, and returns
// its digest. That is of the bytes before compression, so equal states have equal digests. If out
// is nil, only the digest is computed.
func (s *State) WriteSnapshot(ctx context.Context, out io.Writer, of Identity, number int64) (sum digest.Digest, err error) {
	head := appendInt(append([]byte(stateMagic), of[:]...), number)
	head = append(appendInt(appendPosition(head, s.Position), s.Position.Forgets), s.Forget[:]...)
	head = appendInt(head, int64(len(s.Packs)))
	index := make(map[Name]int, len(s.Packs))
	for i, name := range slices.SortedFunc(maps.Keys(s.Packs), Name.Compare) {
		head, index[name] = appendInt(append(head, name[:]...), s.Packs[name]), i
	}
	hash := sha256.New()
	hash.Write(head)
	if out == nil {
		err = s.writeRows(ctx, hash, index)
		return digest.Digest(hash.Sum(nil)), err
	}
	if _, err := out.Write(head); err != nil {
		return sum, err
	}
	frame, err := NewFrame(out)
	if err != nil {
		return sum, err
	}
	err = errors.Join(s.writeRows(ctx, io.MultiWriter(frame, hash), index), frame.Close())
	return digest.Digest(hash.Sum(nil)), err
}

// writeRows writes the rows as entries.
func (s *State) writeRows(ctx context.Context, out io.Writer, packs map[Name]int) error {
	w := bufio.NewWriter(out)
	write := func(kind byte, content []byte) {
		_, _ = w.Write(appendEntry(w.AvailableBuffer(), kind, content)) // Flush returns any error
	}
	var entry []byte
	row := int64(0)
	for c := range s.AllChunks() {
		if c.Forgotten {
			continue
		}
		entry = appendNumbers(append(appendNumbers(entry[:0], c.Row-row), c.Digest[:]...), c.Size)
		if len(packs) > 0 {
			entry = appendPlace(entry, Location{packs[c.Pack], c.Offset, c.Stored, c.Codec})
		}
		write(entryChunks, entry)
		row = c.Row
	}
	row = 0
	errPayloads := s.EachPayload(ctx, func(p *replica.Payload) error {
		entry = appendPayload(entry[:0], p, row)
		write(entryPayload, entry)
		row = p.Row
		return nil
	})
	errRecords := replica.RecordsOf(ctx, s, 0, math.MaxInt64).Each(func(r *replica.Record) error {
		write(entryTransaction, r.Bytes)
		return nil
	})
	write(entryRemoval, catalog.AppendRemoval(nil, &replica.Removal{Gaps: s.Gaps}))
	return cmp.Or(errPayloads, errRecords, w.Flush())
}

// DecodePackList returns the packs of a snapshot, given its beginning. Nothing vouches for them.
func DecodePackList(beginning []byte, of Identity, number int64) (map[Name]int64, error) {
	s, _, err := decodeStateHead(beginning, of, number)
	if err != nil {
		return nil, err
	}
	return s.Packs, nil
}

// DecodeSnapshotEnd returns the position of a snapshot, given its first PackListSize(0) bytes.
// Nothing vouches for it.
func DecodeSnapshotEnd(beginning []byte, of Identity, number int64) (replica.Position, error) {
	if len(beginning) < stateHeader {
		return replica.Position{}, corrupt("no snapshot")
	}
	withoutPacks := appendInt(bytes.Clone(beginning[:stateHeader-8]), 0)
	s, _, err := decodeStateHead(withoutPacks, of, number)
	if err != nil {
		return replica.Position{}, err
	}
	return s.Position, nil
}

func decodeStateHead(object []byte, of Identity, number int64) (s *State, packs []PackRef, err error) {
	if len(object) < stateHeader || string(object[:3]) != stateMagic[:3] {
		return nil, nil, corrupt("no snapshot")
	}
	if object[3] > stateMagic[3] {
		return nil, nil, ErrNewer
	}
	d := decoder{rest: object[len(stateMagic):]}
	if Identity(d.take(16)) != of || d.int() != number {
		return nil, nil, corrupt("not the snapshot of its name")
	}
	s = NewState()
	s.Position = d.position()
	s.Position.Forgets, s.Forget = d.int(), catalog.ForgetID(d.take(len(s.Forget)))
	for n := d.int(); n > 0 && !d.bad; n-- {
		p := PackRef{Name(d.take(16)), d.int()}
		packs, s.Packs[p.Name] = append(packs, p), p.Size
	}
	if d.bad {
		return nil, nil, corrupt("malformed snapshot")
	}
	return s, packs, nil
}

// NameDigest is how many bytes of a snapshot's digest its name has.
const NameDigest = 16

// DecodeState decodes a snapshot, which must have a digest. That is compared before any row is
// read. If only its first NameDigest bytes are known, the others are zero. The error wraps
// ErrCorrupt or ErrNewer, unless it is the reader's.
func DecodeState(object *io.SectionReader, of Identity, number int64, sum digest.Digest) (*State, error) {
	return decodeState(object, of, number, sum, func(s *State, c Chunk) error {
		s.chunks.add(s.compress(c))
		return nil
	})
}

// decodeState is DecodeState that hands the chunks to a function.
func decodeState(object *io.SectionReader, of Identity, number int64, sum digest.Digest, takeChunk func(*State, Chunk) error) (*State, error) {
	if err := VerifySnapshot(object, sum); err != nil {
		return nil, err
	}
	head, err := readStateHead(object)
	if err != nil {
		return nil, err
	}
	s, packs, err := decodeStateHead(head, of, number)
	if err != nil {
		return nil, err
	}
	rows := rowReader{state: s, packs: packs, takeChunk: takeChunk}
	if err := withFrame(object, head, rows.readAll); err != nil {
		return nil, corrupt("malformed snapshot: %v", err)
	}
	return s, nil
}

// VerifySnapshot is the part of DecodeState that compares the digest. A newer format would show in
// the batch that names the snapshot, so another magic here is damage.
func VerifySnapshot(object *io.SectionReader, sum digest.Digest) error {
	head, err := readStateHead(object)
	if err != nil {
		return err
	}
	hash := sha256.New()
	hash.Write(head)
	err = withFrame(object, head, func(r io.Reader) error {
		_, err := io.Copy(hash, r)
		return err
	})
	got := digest.Digest(hash.Sum(nil))
	if [NameDigest]byte(sum[NameDigest:]) == [NameDigest]byte{} {
		clear(got[NameDigest:])
	}
	if err != nil || got != sum {
		return corrupt("it is not the snapshot that the log names")
	}
	return nil
}

// withFrame calls read with the decompressed bytes that follow a snapshot's head.
func withFrame(object *io.SectionReader, head []byte, read func(io.Reader) error) error {
	r, err := OpenFrame(io.NewSectionReader(object, int64(len(head)), object.Size()))
	if err != nil {
		return err
	}
	defer r.Close()
	return read(r)
}

// readStateHead returns the bytes of a snapshot before its frame.
func readStateHead(object *io.SectionReader) ([]byte, error) {
	head, err := io.ReadAll(io.NewSectionReader(object, 0, int64(stateHeader)))
	if err != nil || len(head) < stateHeader {
		return head, err
	}
	packs := binary.LittleEndian.Uint64(head[stateHeader-8:])
	if packs > uint64(object.Size())/packEntry {
		return head, nil // decoding refuses it
	}
	return io.ReadAll(io.NewSectionReader(object, 0, PackListSize(int64(packs))))
}

var errEntry = errors.New("bad entry")

// rowReader is the reverse of writeRows.
type rowReader struct {
	state     *State
	packs     []PackRef
	takeChunk func(*State, Chunk) error
	last      replica.Position // the rows read so far
}

func (r *rowReader) readAll(frame io.Reader) error {
	in := bufio.NewReader(frame)
	var entry bytes.Buffer
	for last := byte(entryChunks); last != entryRemoval; {
		kind, err := in.ReadByte()
		if err != nil {
			return err
		}
		size, err := binary.ReadUvarint(in)
		if err != nil {
			return err
		}
		entry.Reset()
		if _, err := io.CopyN(&entry, in, int64(min(size, largest))); err != nil {
			return err
		}
		d := decoder{rest: entry.Bytes(), bad: kind < last}
		if err := r.add(kind, &d); err != nil {
			return err
		}
		if d.bad || len(d.rest) > 0 {
			return errEntry
		}
		last = kind
	}
	if _, err := in.ReadByte(); err != io.EOF || r.last.Transaction != r.state.Position.Transaction {
		return errEntry
	}
	return nil
}

func (r *rowReader) add(kind byte, d *decoder) error {
	switch kind {
	case entryChunks:
		return r.addChunk(d)
	case entryPayload:
		p := d.payload(r.last.Payload, r.state.Position)
		r.state.AddPayload(&p)
		r.last.Payload = p.Row
	case entryTransaction:
		record := d.take(len(d.rest))
		t, err := catalog.DecodeRecord(record)
		if err != nil || t.ID <= r.last.Transaction {
			return errEntry
		}
		r.state.AddRecord(replica.Record{ID: t.ID, Bytes: record})
		r.last.Transaction = t.ID
	case entryRemoval:
		removal, err := catalog.DecodeRemoval(d.take(len(d.rest)))
		if err != nil {
			return errEntry
		}
		r.state.Gaps = removal.Gaps
	default:
		return errEntry
	}
	return nil
}

func (r *rowReader) addChunk(d *decoder) error {
	var c Chunk
	r.last.Chunk += d.positive()
	c.Row = r.last.Chunk
	d.digest(&c.Digest)
	c.Size = d.positive()
	if len(r.packs) > 0 {
		place := d.place(r.packs)
		if d.bad || !place.fits(c.Size) {
			return errEntry
		}
		c = c.at(r.packs, place)
	}
	if d.bad || c.Row > r.state.Position.Chunk || c.Size > chunk.Max {
		return errEntry
	}
	return r.takeChunk(r.state, c)
}
