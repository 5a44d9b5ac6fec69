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
	snapshotMagic      = "SDs\x02"
	snapshotHeaderSize = len(snapshotMagic) + 16 + 8 + 4*8 + 8 + 8
	packEntrySize      = 16 + 8
)

// PackListSize returns how many leading bytes of a snapshot with that many packs DecodePackList needs.
func PackListSize(packs int64) int64 { return int64(snapshotHeaderSize) + packs*packEntrySize }

// WriteSnapshot encodes the state as the snapshot of batch number, without forgotten chunks, and returns the
// snapshot's digest. The digest covers the bytes before compression, so equal states have equal digests. If out is
// nil, only the digest is computed.
func (s *State) WriteSnapshot(ctx context.Context, out io.Writer, of Identity, number int64) (sum digest.Digest, err error) {
	head := appendInt(append([]byte(snapshotMagic), of[:]...), number)
	head = append(appendInt(appendPosition(head, s.Position), s.Position.Forgets), s.Forget[:]...)
	head = appendInt(head, int64(len(s.Packs)))
	index := make(map[PackName]int, len(s.Packs))
	for i, name := range slices.SortedFunc(maps.Keys(s.Packs), PackName.Compare) {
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
	frame, err := NewFrameWriter(out)
	if err != nil {
		return sum, err
	}
	err = errors.Join(s.writeRows(ctx, io.MultiWriter(frame, hash), index), frame.Close())
	return digest.Digest(hash.Sum(nil)), err
}

// writeRows writes the state's chunks, payloads, transactions and forgotten ranges as typed entries. packs maps
// each pack to its index in the snapshot's header.
func (s *State) writeRows(ctx context.Context, out io.Writer, packs map[PackName]int) error {
	w := bufio.NewWriter(out)
	write := func(kind byte, content []byte) {
		_, _ = w.Write(appendEntry(w.AvailableBuffer(), kind, content)) // Flush returns any error
	}
	var entry []byte
	row := int64(0)
	for c := range s.AllChunks() {
		if c.IsForgotten {
			continue
		}
		entry = appendUvarints(append(appendUvarints(entry[:0], c.Row-row), c.Digest[:]...), c.Size)
		if len(packs) > 0 {
			entry = appendLocation(entry, Location{packs[c.Pack], c.Offset, c.StoredSize, c.Codec})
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

// DecodePackList returns the sizes of the packs that a snapshot lists, given its leading bytes. The result is not
// verified against the snapshot's digest.
func DecodePackList(beginning []byte, of Identity, number int64) (map[PackName]int64, error) {
	s, _, err := decodeSnapshotHeader(beginning, of, number)
	if err != nil {
		return nil, err
	}
	return s.Packs, nil
}

// DecodeSnapshotPosition returns the position of a snapshot's state, given its first PackListSize(0) bytes. The
// result is not verified against the snapshot's digest.
func DecodeSnapshotPosition(beginning []byte, of Identity, number int64) (replica.Position, error) {
	if len(beginning) < snapshotHeaderSize {
		return replica.Position{}, corruptErrorf("no snapshot")
	}
	withoutPacks := appendInt(bytes.Clone(beginning[:snapshotHeaderSize-8]), 0)
	s, _, err := decodeSnapshotHeader(withoutPacks, of, number)
	if err != nil {
		return replica.Position{}, err
	}
	return s.Position, nil
}

// decodeSnapshotHeader decodes the uncompressed start of a snapshot. It returns a state without rows, and the packs
// in their stored order.
func decodeSnapshotHeader(object []byte, of Identity, number int64) (s *State, packs []PackRef, err error) {
	if len(object) < snapshotHeaderSize || string(object[:3]) != snapshotMagic[:3] {
		return nil, nil, corruptErrorf("no snapshot")
	}
	if object[3] > snapshotMagic[3] {
		return nil, nil, ErrNewer
	}
	d := decoder{remaining: object[len(snapshotMagic):]}
	if Identity(d.take(16)) != of || d.int() != number {
		return nil, nil, corruptErrorf("not the snapshot of its name")
	}
	s = NewState()
	s.Position = d.position()
	s.Position.Forgets, s.Forget = d.int(), catalog.ForgetID(d.take(len(s.Forget)))
	for n := d.int(); n > 0 && !d.failed; n-- {
		p := PackRef{PackName(d.take(16)), d.int()}
		packs, s.Packs[p.Name] = append(packs, p), p.Size
	}
	if d.failed {
		return nil, nil, corruptErrorf("malformed snapshot")
	}
	return s, packs, nil
}

// DigestBytesInName is how many leading bytes of a snapshot's digest appear in its object name.
const DigestBytesInName = 16

// DecodeSnapshot decodes a snapshot whose digest must be sum. It verifies the digest before it reads any row. If
// the caller knows only the first DigestBytesInName bytes of sum, the others must be zero. The error wraps
// ErrCorrupt or ErrNewer, unless it comes from reading object.
func DecodeSnapshot(object *io.SectionReader, of Identity, number int64, sum digest.Digest) (*State, error) {
	return decodeSnapshotWith(object, of, number, sum, func(s *State, c Chunk) error {
		s.chunks.add(s.toChunkRow(c))
		return nil
	})
}

// decodeSnapshotWith is like DecodeSnapshot, but passes each chunk to takeChunk instead of adding it to the state.
func decodeSnapshotWith(object *io.SectionReader, of Identity, number int64, sum digest.Digest, takeChunk func(*State, Chunk) error) (*State, error) {
	if err := VerifySnapshot(object, sum); err != nil {
		return nil, err
	}
	head, err := readSnapshotHeader(object)
	if err != nil {
		return nil, err
	}
	s, packs, err := decodeSnapshotHeader(head, of, number)
	if err != nil {
		return nil, err
	}
	rows := rowReader{state: s, packs: packs, onChunk: takeChunk}
	if err := withFrame(object, head, rows.readAll); err != nil {
		return nil, corruptErrorf("malformed snapshot: %v", err)
	}
	return s, nil
}

// VerifySnapshot checks that a snapshot has the digest sum, without decoding its rows. An unknown magic counts as
// damage: a newer format would already show in the batch that names the snapshot.
func VerifySnapshot(object *io.SectionReader, sum digest.Digest) error {
	head, err := readSnapshotHeader(object)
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
	if [DigestBytesInName]byte(sum[DigestBytesInName:]) == [DigestBytesInName]byte{} {
		clear(got[DigestBytesInName:])
	}
	if err != nil || got != sum {
		return corruptErrorf("it is not the snapshot that the log names")
	}
	return nil
}

// withFrame calls read with the decompressed bytes that follow a snapshot's header.
func withFrame(object *io.SectionReader, head []byte, read func(io.Reader) error) error {
	r, err := NewFrameReader(io.NewSectionReader(object, int64(len(head)), object.Size()))
	if err != nil {
		return err
	}
	defer r.Close()
	return read(r)
}

// readSnapshotHeader returns the uncompressed start of a snapshot, including its list of packs.
func readSnapshotHeader(object *io.SectionReader) ([]byte, error) {
	head, err := io.ReadAll(io.NewSectionReader(object, 0, int64(snapshotHeaderSize)))
	if err != nil || len(head) < snapshotHeaderSize {
		return head, err
	}
	packs := binary.LittleEndian.Uint64(head[snapshotHeaderSize-8:])
	if packs > uint64(object.Size())/packEntrySize {
		return head, nil // the pack count is impossible; decodeSnapshotHeader reports that
	}
	return io.ReadAll(io.NewSectionReader(object, 0, PackListSize(int64(packs))))
}

var errBadEntry = errors.New("bad entry")

// rowReader decodes the entries that State.writeRows has written into a State.
type rowReader struct {
	state   *State
	packs   []PackRef
	onChunk func(*State, Chunk) error
	last    replica.Position // ids of the last chunk, payload and transaction read so far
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
		if _, err := io.CopyN(&entry, in, int64(min(size, maxNumber))); err != nil {
			return err
		}
		d := decoder{remaining: entry.Bytes(), failed: kind < last}
		if err := r.add(kind, &d); err != nil {
			return err
		}
		if d.failed || len(d.remaining) > 0 {
			return errBadEntry
		}
		last = kind
	}
	if _, err := in.ReadByte(); err != io.EOF || r.last.Transaction != r.state.Position.Transaction {
		return errBadEntry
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
		record := d.take(len(d.remaining))
		t, err := catalog.DecodeRecord(record)
		if err != nil || t.ID <= r.last.Transaction {
			return errBadEntry
		}
		r.state.AddRecord(replica.Record{ID: t.ID, Bytes: record})
		r.last.Transaction = t.ID
	case entryRemoval:
		removal, err := catalog.DecodeRemoval(d.take(len(d.remaining)))
		if err != nil {
			return errBadEntry
		}
		r.state.Gaps = removal.Gaps
	default:
		return errBadEntry
	}
	return nil
}

func (r *rowReader) addChunk(d *decoder) error {
	var c Chunk
	r.last.Chunk += d.positiveUvarint()
	c.Row = r.last.Chunk
	d.digest(&c.Digest)
	c.Size = d.positiveUvarint()
	if len(r.packs) > 0 {
		location := d.location(r.packs)
		if d.failed || !location.isValidForSize(c.Size) {
			return errBadEntry
		}
		c = c.withLocation(r.packs, location)
	}
	if d.failed || c.Row > r.state.Position.Chunk || c.Size > chunk.Max {
		return errBadEntry
	}
	return r.onChunk(r.state, c)
}
