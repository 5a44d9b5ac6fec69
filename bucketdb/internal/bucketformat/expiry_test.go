package bucketformat

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// expiringLog returns a batch with a file, and one that replaces it, forgets and moves.
func expiringLog() (first, second *Batch) {
	file := func(id int64, content string) (replica.Chunk, replica.Payload, replica.Record) {
		d, size := digest.Of([]byte(content)), int64(len(content))
		facts := []catalog.Fact{catalog.IntFact(2*id-1, catalog.AttributeParent, 0), catalog.DigestFact(2*id-1, catalog.AttributeDigest, d)}
		return replica.Chunk{Row: id, Digest: d, Size: size}, replica.Payload{Row: id, Digest: d, Size: size, Entries: []replica.ChunkRef{{Chunk: id, Size: size}}},
			replica.Record{ID: 2 * id, Bytes: catalog.AppendRecord(nil, &catalog.Transaction{ID: 2 * id, Time: time.Unix(id, 0), Facts: facts})}
	}
	first = &Batch{Number: 1, Time: time.Unix(1, 0).UTC(), After: replica.Position{Transaction: 4, Chunk: 2, Payload: 2}, Packs: []PackRef{{PackName{1}, 100}}}
	for i, content := range []string{"goes", "stay"} {
		c, p, r := file(int64(i)+1, content)
		first.Rows.Chunks, first.Rows.Payloads, first.Rows.Records = append(first.Rows.Chunks, c), append(first.Rows.Payloads, p), append(first.Rows.Records, r)
		first.Locations = append(first.Locations, Location{Offset: 4 + 4*int64(i), StoredSize: 4})
	}
	second = first.NextEmpty()
	second.Previous, second.Time, second.IsFormat3, second.After.Forgets, second.Tip.Forget = BatchDigest(first.Encode()), first.Time, true, 1, catalog.ForgetID{7}
	second.Base = Base{Number: 1, Snapshot: digest.Digest{9}, PackCount: 1}
	second.Packs, second.Moves, second.RetiredPacks = []PackRef{{PackName{2}, 60}}, []Move{{2, Location{Offset: 4, StoredSize: 4}}}, []PackName{{1}}
	second.Rows.Removal = &replica.Removal{
		ID: second.Tip.Forget, Purge: true, Payloads: []int64{1}, Chunks: []int64{1}, Edits: []catalog.TransactionEdit{{Transaction: 2, IsDeleted: true, Entities: []int64{1}}},
	}
	return first, second
}

func expiredState(t testing.TB) *State {
	t.Helper()
	first, second := expiringLog()
	s := NewState()
	if err := errors.Join(s.Apply(first), s.Apply(second), s.Check(t.Context())); err != nil {
		t.Fatal(err)
	}
	s.DropForgotten()
	return s
}

func TestTheEntriesOfExpiryComeBack(t *testing.T) {
	_, b := expiringLog()
	if got, err := Decode(b.Encode()); err != nil || !reflect.DeepEqual(got, b) {
		t.Errorf("got %+v, %v; want %+v", got, err, b)
	}
}

// TestTheFormatOfExpiryStays compares digests of the objects, which no release may change.
func TestTheFormatOfExpiryStays(t *testing.T) {
	first, second := expiringLog()
	sum, err := expiredState(t).WriteSnapshot(t.Context(), nil, Identity{1}, 2)
	got := [...]string{BatchDigest(second.Encode()).String()[:16], digest.Of(first.Tombstone(second.Previous).Encode(Identity{1})).String()[:16], sum.String()[:16]}
	if want := [...]string{"518c6ae86c69b73d", "e8745dc110d7896f", "84c38efa87639849"}; err != nil || got != want {
		t.Errorf("got %q, %v", got, err)
	}
}

// contentOf returns all that a state has.
func contentOf(t *testing.T, s *State) []any {
	t.Helper()
	payloads, errPayloads := s.Payloads(t.Context(), 0, maxNumber, math.MaxInt)
	records, errRecords := s.Records(t.Context(), 0, maxNumber, math.MaxInt)
	if err := errors.Join(errPayloads, errRecords); err != nil {
		t.Fatal(err)
	}
	return []any{s.Position, s.Forget, s.Gaps, s.Packs, slices.Collect(s.AllChunks()), payloads, records}
}

func decodeSnapshot(object []byte, sum digest.Digest) (*State, error) {
	return DecodeSnapshot(io.NewSectionReader(bytes.NewReader(object), 0, int64(len(object))), Identity{1}, 2, sum)
}

func TestASnapshotIsItsState(t *testing.T) {
	s := expiredState(t)
	if chunks := slices.Collect(s.AllChunks()); len(chunks) != 1 || chunks[0].Pack != (PackName{2}) {
		t.Errorf("chunks %+v", chunks)
	}
	var out bytes.Buffer
	sum, err := s.WriteSnapshot(t.Context(), &out, Identity{1}, 2)
	if err != nil {
		t.Fatal(err)
	}
	object, want := out.Bytes(), contentOf(t, s)
	if got, err := decodeSnapshot(object, sum); err != nil || !reflect.DeepEqual(contentOf(t, got), want) {
		t.Errorf("got %+v, %v; want %+v", got, err, s)
	}
	if packs, err := DecodePackList(object[:PackListSize(1)], Identity{1}, 2); err != nil || !reflect.DeepEqual(packs, s.Packs) {
		t.Errorf("packs %v, %v", packs, err)
	}
	if end, err := DecodeSnapshotPosition(object[:PackListSize(0)], Identity{1}, 2); err != nil || end != s.Position {
		t.Errorf("end %v, %v", end, err)
	}
	for i := range object {
		other := bytes.Clone(object)
		other[i] ^= 0x40
		if got, err := decodeSnapshot(other, sum); err == nil && !reflect.DeepEqual(contentOf(t, got), want) {
			t.Errorf("another byte %d gives another state", i)
		}
	}
}

// TestALargeStateTakesLittleMemory applies 100,000 files with long names, and edits them again
// and again, as nightly forgets do.
func TestALargeStateTakesLittleMemory(t *testing.T) {
	need.NoRace(t)
	const batches, files = 100, 1000
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before, s, name := live(), NewState(), strings.Repeat("n", 200)
	var edits []catalog.TransactionEdit
	for n := range int64(batches) {
		b := &Batch{Packs: []PackRef{{PackName{1, byte(n)}, 1 << 20}}}
		tr := &catalog.Transaction{ID: (n + 1) * (files + 1), Time: time.Unix(0, 0)}
		for i := range int64(files) {
			row := n*files + i + 1
			d := digest.Of(fmt.Append(nil, row))
			b.Rows.Chunks = append(b.Rows.Chunks, replica.Chunk{Row: row, Digest: d, Size: 1})
			b.Locations = append(b.Locations, Location{Offset: 4 + i, StoredSize: 1})
			b.Rows.Payloads = append(b.Rows.Payloads, replica.Payload{Row: row, Digest: d, Size: 1, Entries: []replica.ChunkRef{{Chunk: row, Size: 1}}})
			tr.Facts = append(tr.Facts, catalog.TextFact(row+n, catalog.AttributeName, name), catalog.DigestFact(row+n, catalog.AttributeDigest, d))
		}
		b.Rows.Records = []replica.Record{{ID: tr.ID, Bytes: catalog.AppendRecord(nil, tr)}}
		edits = append(edits, catalog.TransactionEdit{Transaction: tr.ID, Entities: []int64{tr.Facts[0].Entity}})
		if err := s.Apply(b); err != nil {
			t.Fatal(err)
		}
	}
	size := s.records.bytes.Size()
	for range 4 {
		if err := s.Apply(&Batch{Rows: replica.Rows{Removal: &replica.Removal{Edits: edits}}}); err != nil {
			t.Fatal(err)
		}
	}
	if each := (live() - before - 8<<20) / (batches * files); each > 100 {
		t.Errorf("beyond its two spools, the state has %d bytes in memory for each file", each)
	}
	if now := s.records.bytes.Size(); now > 2*size {
		t.Errorf("the transactions took %d bytes on the disk, and take %d after the edits", size, now)
	}
	if err := s.Check(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestARepackedPackHasItsChunksAndItsSize(t *testing.T) {
	var chunks []Chunk
	for size := int64(1); size < 1<<17; size *= 3 {
		chunks = append(chunks, Chunk{Size: 2 * size, StoredSize: size, Codec: Zstd})
	}
	object, locations, err := Repack(chunks, func(stored [][]byte) error {
		for i := range stored {
			stored[i][0] = byte(i)
		}
		return nil
	})
	if err != nil || int64(len(object)) != PackSize(chunks) {
		t.Fatalf("%d bytes, want %d: %v", len(object), PackSize(chunks), err)
	}
	listed, err := DecodePack(object)
	if err != nil {
		t.Fatal(err)
	}
	for i, location := range locations {
		if listed[i].Location != location || object[location.Offset] != byte(i) {
			t.Errorf("chunk %d is at %+v, and listed at %+v", i, location, listed[i].Location)
		}
	}
}

// FuzzExpiry gives the entries of a batch a right checksum, and applies what decodes.
func FuzzExpiry(f *testing.F) {
	first, second := expiringLog()
	f.Add(second.encodeBody()[batchHeaderSize:])
	f.Fuzz(func(t *testing.T, entries []byte) {
		body := append(second.encodeBody()[:batchHeaderSize], entries...)
		sum := digest.Of(body)
		object := append(body, sum[:]...)
		b, err := Decode(object)
		if err != nil {
			return
		}
		if !bytes.Equal(b.Encode(), object) {
			t.Errorf("%x has another encoding", entries)
		}
		if s := NewState(); s.Apply(first) == nil && s.Apply(b) == nil && s.Check(t.Context()) == nil {
			if err := s.Truncate(t.Context(), 2, replica.Position{}); err != nil {
				t.Error(err)
			}
		}
	})
}

func FuzzTombstone(f *testing.F) {
	first, second := expiringLog()
	f.Add(first.Tombstone(second.Previous).Encode(Identity{}))
	f.Fuzz(func(t *testing.T, object []byte) {
		if got, err := DecodeTombstone(object, Identity{}); err == nil && !bytes.Equal(got.Encode(Identity{}), object) {
			t.Errorf("%x has another encoding", object)
		}
	})
}

// FuzzStateRows reads the rows of a snapshot, as if its digest were right.
func FuzzStateRows(f *testing.F) {
	s := expiredState(f)
	var seed bytes.Buffer
	if err := s.writeRows(f.Context(), &seed, map[PackName]int{{2}: 0}); err != nil {
		f.Fatal(err)
	}
	f.Add(seed.Bytes())
	f.Fuzz(func(t *testing.T, rows []byte) {
		r := rowReader{state: NewState(), packs: []PackRef{{PackName{2}, 60}}, onChunk: func(_ *State, c Chunk) error {
			if c.Offset+c.StoredSize > 60 || c.Row > s.Position.Chunk {
				t.Errorf("chunk %+v", c)
			}
			return nil
		}}
		r.state.Position = s.Position
		_ = r.readAll(bytes.NewReader(rows)) // most are refused
	})
}
