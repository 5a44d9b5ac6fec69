package batch

import (
	"bufio"
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// expiringLog returns a batch with a file, and one that replaces it, forgets and moves.
func expiringLog() (first, second *Batch) {
	file := func(id int64, content string) (replica.Chunk, replica.Payload, replica.Record) {
		d, size := digest.Of([]byte(content)), int64(len(content))
		facts := []catalog.Fact{catalog.Int64(2*id-1, catalog.AttributeParent, 0), catalog.Digest(2*id-1, catalog.AttributeDigest, d)}
		return replica.Chunk{Row: id, Digest: d, Size: size}, replica.Payload{Row: id, Digest: d, Size: size, Entries: []replica.ChunkRef{{Chunk: id, Size: size}}},
			replica.Record{ID: 2 * id, Bytes: catalog.AppendRecord(nil, &catalog.Transaction{ID: 2 * id, Time: time.Unix(id, 0), Facts: facts})}
	}
	first = &Batch{Number: 1, Time: time.Unix(1, 0).UTC(), After: replica.Position{Transaction: 4, Chunk: 2, Payload: 2}, Packs: []PackRef{{Name{1}, 100}}}
	for i, content := range []string{"goes", "stay"} {
		c, p, r := file(int64(i)+1, content)
		first.Rows.Chunks, first.Rows.Payloads, first.Rows.Records = append(first.Rows.Chunks, c), append(first.Rows.Payloads, p), append(first.Rows.Records, r)
		first.Places = append(first.Places, Place{Offset: 4 + 4*int64(i), Stored: 4})
	}
	second = first.Next()
	second.Previous, second.Time, second.Expiring, second.After.Forgets, second.Tip.Forget = Sum(first.Encode()), first.Time, true, 1, catalog.ForgetID{7}
	second.Base = Base{Number: 1, Snapshot: digest.Digest{9}, Packs: 1}
	second.Packs, second.Moves, second.Retired = []PackRef{{Name{2}, 60}}, []Move{{2, Place{Offset: 4, Stored: 4}}}, []Name{{1}}
	second.Rows.Removal = &replica.Removal{
		ID: second.Tip.Forget, Purge: true, Payloads: []int64{1}, Chunks: []int64{1}, Edits: []catalog.Edit{{Transaction: 2, Gone: true, Entities: []int64{1}}},
	}
	return first, second
}

func expiredState(t testing.TB) *State {
	t.Helper()
	first, second := expiringLog()
	s := NewState()
	if err := errors.Join(s.Apply(first), s.Apply(second), s.Check()); err != nil {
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
	_, sum, err := expiredState(t).Snapshot(Identity{1}, 2)
	got := [...]string{Sum(second.Encode()).String()[:16], digest.Of(first.Tombstone(second.Previous).Encode(Identity{1})).String()[:16], sum.String()[:16]}
	if want := [...]string{"518c6ae86c69b73d", "e8745dc110d7896f", "84c38efa87639849"}; err != nil || got != want {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestASnapshotIsItsState(t *testing.T) {
	s := expiredState(t)
	object, sum, err := s.Snapshot(Identity{1}, 2)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeState(object, Identity{1}, 2, sum); err != nil || !reflect.DeepEqual(got, s) || len(s.Chunks) != 1 || s.Chunks[2].Pack != (Name{2}) {
		t.Errorf("got %+v, %v; want %+v", got, err, s)
	}
	if packs, err := DecodePackList(object[:PackListSize(1)], Identity{1}, 2); err != nil || !reflect.DeepEqual(packs, s.Packs) {
		t.Errorf("packs %v, %v", packs, err)
	}
	for i := range object {
		other := bytes.Clone(object)
		other[i] ^= 0x40
		if got, err := DecodeState(other, Identity{1}, 2, sum); err == nil && !reflect.DeepEqual(got, s) {
			t.Errorf("another byte %d gives another state", i)
		}
	}
}

func TestPackSizeIsThatOfThePack(t *testing.T) {
	var pack Pack
	var chunks []*Chunk
	for size := int64(1); size < 1<<17; size *= 3 {
		pack.AddStored(digest.Digest{}, 2*size, make([]byte, size), Zstd)
		chunks = append(chunks, &Chunk{Chunk: replica.Chunk{Size: 2 * size}, Stored: size})
	}
	if got, want := PackSize(chunks), len(pack.Finish()); got != int64(want) {
		t.Errorf("got %d, want %d", got, want)
	}
}

// FuzzExpiry gives the entries of a batch a right checksum, and applies what decodes.
func FuzzExpiry(f *testing.F) {
	first, second := expiringLog()
	f.Add(second.body()[fixedSize:])
	f.Fuzz(func(t *testing.T, entries []byte) {
		body := append(second.body()[:fixedSize], entries...)
		sum := digest.Of(body)
		object := append(body, sum[:]...)
		b, err := Decode(object)
		if err != nil {
			return
		}
		if !bytes.Equal(b.Encode(), object) {
			t.Errorf("%x has another encoding", entries)
		}
		if s := NewState(); s.Apply(first) == nil && s.Apply(b) == nil && s.Check() == nil {
			s.Truncate(2, replica.Position{})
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
	w := bufio.NewWriter(&seed)
	s.writeRows(w, map[Name]int{{2}: 0})
	_ = w.Flush() // into memory
	f.Add(seed.Bytes())
	f.Fuzz(func(t *testing.T, rows []byte) {
		got := NewState()
		got.Position, got.Packs = s.Position, s.Packs
		if got.readRows(bufio.NewReader(bytes.NewReader(rows)), []PackRef{{Name{2}, 60}}) != nil {
			return
		}
		for _, c := range got.Chunks {
			if c.Offset+c.Stored > 60 || c.Row > s.Position.Chunk {
				t.Errorf("chunk %+v", c)
			}
		}
	})
}
