package batch

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

const (
	stateMagic  = "SDs\x02"
	stateHeader = len(stateMagic) + 16 + 8 + 4*8 + 8 + 8
	packEntry   = 16 + 8
)

// PackListSize returns how many bytes at the beginning of a snapshot DecodePackList needs.
func PackListSize(packs int64) int64 { return int64(stateHeader) + packs*packEntry }

// Snapshot returns the object of the state after a batch, without forgotten chunks, and its
// digest. That is of the bytes before compression, so equal states have equal digests.
func (s *State) Snapshot(of Identity, number int64) (object []byte, sum digest.Digest, err error) {
	head := appendInt(append([]byte(stateMagic), of[:]...), number)
	head = append(appendInt(appendPosition(head, s.Position), s.Position.Forgets), s.Forget[:]...)
	head = appendInt(head, int64(len(s.Packs)))
	index := make(map[Name]int, len(s.Packs))
	for i, name := range slices.SortedFunc(maps.Keys(s.Packs), Name.Compare) {
		head, index[name] = appendInt(append(head, name[:]...), s.Packs[name]), i
	}
	hash, out := sha256.New(), bytes.NewBuffer(head)
	hash.Write(head)
	frame, err := NewFrame(out)
	if err != nil {
		return nil, sum, err
	}
	w := bufio.NewWriter(io.MultiWriter(frame, hash))
	s.writeRows(w, index)
	err = errors.Join(w.Flush(), frame.Close())
	return out.Bytes(), digest.Digest(hash.Sum(nil)), err
}

// writeRows writes the rows as entries. w keeps any error.
func (s *State) writeRows(w *bufio.Writer, packs map[Name]int) {
	var entry []byte
	write := func(kind byte, content []byte) { _, _ = w.Write(appendEntry(w.AvailableBuffer(), kind, content)) }
	rows := s.Rows()
	row := int64(0)
	for _, c := range rows.Chunks {
		entry = appendNumbers(append(appendNumbers(entry[:0], c.Row-row), c.Digest[:]...), c.Size)
		if at := s.Chunks[c.Row]; len(packs) > 0 {
			entry = appendPlace(entry, Place{packs[at.Pack], at.Offset, at.Stored, at.Codec})
		}
		write(entryChunks, entry)
		row = c.Row
	}
	row = 0
	for i := range rows.Payloads {
		write(entryPayload, appendPayload(entry[:0], &rows.Payloads[i], row))
		row = rows.Payloads[i].Row
	}
	for _, r := range rows.Records {
		write(entryTransaction, r.Bytes)
	}
	write(entryRemoval, catalog.AppendRemoval(nil, &replica.Removal{Gaps: s.Gaps}))
}

// DecodePackList returns the packs of a snapshot, given its beginning. Nothing vouches for them.
func DecodePackList(beginning []byte, of Identity, number int64) (map[Name]int64, error) {
	s, _, err := decodeStateHead(beginning, of, number)
	if err != nil {
		return nil, err
	}
	return s.Packs, nil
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

// DecodeState decodes a snapshot, which must have a digest. That is compared before any row is
// read. The error wraps ErrCorrupt or ErrNewer.
func DecodeState(object []byte, of Identity, number int64, sum digest.Digest) (*State, error) {
	s, packs, err := decodeStateHead(object, of, number)
	if err != nil {
		return nil, err
	}
	head := PackListSize(int64(len(packs)))
	hash := sha256.New()
	hash.Write(object[:head])
	err = withFrame(object[head:], func(r io.Reader) error { _, err := io.Copy(hash, r); return err })
	if err != nil || digest.Digest(hash.Sum(nil)) != sum {
		return nil, corrupt("it is not the snapshot that the log names")
	}
	if err := withFrame(object[head:], func(r io.Reader) error { return s.readRows(bufio.NewReader(r), packs) }); err != nil {
		return nil, corrupt("malformed snapshot: %v", err)
	}
	return s, nil
}

func withFrame(frame []byte, read func(io.Reader) error) error {
	r, err := OpenFrame(bytes.NewReader(frame))
	if err != nil {
		return err
	}
	defer r.Close()
	return read(r)
}

var errEntry = errors.New("bad entry")

// readRows is the reverse of writeRows.
func (s *State) readRows(r *bufio.Reader, packs []PackRef) error {
	rows := stateRows{state: s, Batch: Batch{After: s.Position, Packs: packs}}
	var entry bytes.Buffer
	for last := byte(entryChunks); last != entryRemoval; {
		kind, err := r.ReadByte()
		if err != nil {
			return err
		}
		size, err := binary.ReadUvarint(r)
		if err != nil {
			return err
		}
		entry.Reset()
		if _, err := io.CopyN(&entry, r, int64(min(size, largest))); err != nil {
			return err
		}
		d := decoder{rest: entry.Bytes(), bad: kind < last}
		if rows.add(kind, &d); d.bad || len(d.rest) > 0 {
			return errEntry
		}
		last = kind
	}
	s.Add(&rows.Rows)
	if _, err := r.ReadByte(); err != io.EOF || lastID(rows.Rows.Records) != s.Position.Transaction {
		return errEntry
	}
	return nil
}

// stateRows collects the rows of a snapshot.
type stateRows struct {
	Batch
	state *State
	chunk int64 // the last row
}

func (r *stateRows) add(kind byte, d *decoder) {
	switch kind {
	case entryChunks:
		c := new(Chunk)
		r.chunk += d.positive()
		d.digest(&c.Digest)
		c.Row, c.Size = r.chunk, d.positive()
		if len(r.Packs) > 0 {
			at := d.place(r.Packs)
			if d.bad = d.bad || !at.fits(c.Size); !d.bad {
				c.place(&r.Batch, at)
			}
		}
		r.state.Chunks[c.Row], d.bad = c, d.bad || c.Row > r.After.Chunk
	case entryPayload:
		r.payload(d)
	case entryTransaction:
		record := bytes.Clone(d.take(len(d.rest)))
		t, err := catalog.DecodeRecord(record)
		if d.bad = d.bad || err != nil || t.ID <= lastID(r.Rows.Records); !d.bad {
			r.Rows.Records = append(r.Rows.Records, replica.Record{ID: t.ID, Bytes: record})
		}
	case entryRemoval:
		removal, err := catalog.DecodeRemoval(d.take(len(d.rest)))
		if d.bad = d.bad || err != nil; !d.bad {
			r.state.Gaps = removal.Gaps
		}
	default:
		d.bad = true
	}
}

func lastID(records []replica.Record) int64 {
	if len(records) == 0 {
		return 0
	}
	return records[len(records)-1].ID
}
