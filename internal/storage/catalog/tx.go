package catalog

import (
	"cmp"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Tx is a View of the live state that also writes. It belongs to the one writer
// and is valid only within the call that received it.
type Tx struct {
	View
	counters
	live *atomic.Bool // the catalog's
	// raisedFrom and raisedTo are the versions before and after this Tx, if it raised them.
	raisedFrom, raisedTo int64
	// added counts the stored bytes of the chunks that this Tx inserted.
	added int64
	// counted has the chunks that CountChunk added to that.
	counted map[digest.Digest]bool
	// published holds some of the payloads that this Tx has inserted, or read up to readAhead.
	published map[digest.Digest]Payload
	readAhead int64
	expected  int // rows; see ExpectRows
	committed []func()
	changed   changed
	digests   *digestFilter // nil in a Tx that only plans
	// unflushed is set by SkipFlush, and toCarry has the chunks that were added since.
	unflushed bool
	toCarry   []Chunk
}

// counters are the numbers that a Tx needs of the tables. Each is zero until it is looked up.
// There is only one writer, so a plain commit hands them on to the next Tx.
type counters struct {
	tables int64 // their version
	last   int64 // the newest transaction, or an id after it
	plain  int64 // see settingPlain
	// rows are the largest ids that rows of each kind ever had.
	rows [kindUnnamed + 1]int64
	// totals are those from before the Tx, if it keeps them.
	totals      Totals
	keepsTotals bool
}

// OnCommit has fn called once the Tx is durable, and never if it is not.
func (t *Tx) OnCommit(fn func()) { t.committed = append(t.committed, fn) }

// mostPublished bounds what a Tx keeps in published: the largest commit of an import.
const mostPublished = 16384

// version returns the tables' version.
func (t *Tx) version() (version int64, err error) {
	if t.tables == 0 {
		t.tables, err = t.conn.version()
	}
	return t.tables, err
}

// Changes returns a number that grows whenever a row is changed.
func (t *Tx) Changes() int64 { return t.conn.sq.TotalChanges() }

// AddedBytes returns the stored size of the chunks that this Tx has inserted so far.
func (t *Tx) AddedBytes() int64 { return t.added }

// CountChunk adds a chunk that another process will insert to AddedBytes, unless it has a row
// or was counted.
func (t *Tx) CountChunk(d digest.Digest, stored int64) error {
	if stored == 0 || t.counted[d] {
		return nil
	}
	if _, found, err := t.ChunkByDigest(d); err != nil || found {
		return err
	}
	if t.counted == nil {
		t.counted = make(map[digest.Digest]bool)
	}
	t.counted[d], t.added = true, t.added+stored
	return nil
}

// raise brings tables of an older version to a version.
func (t *Tx) raise(to int64, set string) error {
	version, err := t.version()
	if err != nil || version >= to {
		return err
	}
	t.tables, t.raisedFrom, t.raisedTo = 0, cmp.Or(t.raisedFrom, version), to
	return translate(t.conn.sq.Exec(set))
}

// PutPayload publishes a payload whose manifest has the given entries, and
// sets its ID, Chunks and Chunk.
func (t *Tx) PutPayload(p *Payload, entries func(yield func(ChunkRef) bool)) error {
	id, err := t.nextRow(kindPayload)
	if err != nil {
		return err
	}
	p.ID = id
	return t.putPayload(p, entries)
}

// putPayload adds a payload's row and manifest under its ID.
func (t *Tx) putPayload(p *Payload, entries func(yield func(ChunkRef) bool)) error {
	defer t.account(t.conn.sq.TotalChanges())
	p.Chunks, p.Chunk = 0, 0
	segment := Segment{Entries: make([]ChunkRef, 0, 16)}
	var only ChunkRef
	for e := range entries {
		if len(segment.Entries) == segmentEntries {
			if err := t.putSegment(p.ID, &segment); err != nil {
				return err
			}
			segment.Start, segment.Entries = segment.End(), segment.Entries[:0]
		}
		segment.Entries = append(segment.Entries, e)
		p.Chunks++
		only = e
	}
	var chunk any
	if p.Chunks == 1 {
		p.Chunk, chunk = only.Chunk, only.Chunk
	} else if err := t.putSegment(p.ID, &segment); err != nil {
		return err
	}
	err := t.conn.exec(`INSERT INTO payload(id, digest, size, chunks, chunk, crc) VALUES(?, ?, ?, ?, ?, ?)`,
		p.ID, p.Digest[:], p.Size, p.Chunks, chunk, p.sum().sum())
	if err != nil {
		return err
	}
	t.hasRow(kindPayload, p.ID)
	t.conn.uncommitted.countPayload(p.Size, 1)
	t.digests.add(p.Digest)
	t.remember(p)
	return t.ExpectRows(rowsOfFile)
}

func (t *Tx) putSegment(payload int64, s *Segment) error {
	if len(s.Entries) == 0 {
		return nil
	}
	t.conn.sharers.add(payload, s.Entries)
	entries := encodeEntries(nil, s.Entries)
	return t.conn.exec(`INSERT INTO manifest(payload, start, entries, crc) VALUES(?, ?, ?, ?)`,
		payload, s.Start, entries, segmentSum(payload, s.Start, entries).sum())
}
