package catalog

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
)

func TestOnlyWhatHasAPlaceLeavesAFile(t *testing.T) {
	c := openTest(t)
	write := func(fn func(*Tx) error) {
		t.Helper()
		if err := c.Write(context.Background(), fn); err != nil {
			t.Fatal(err)
		}
	}
	chunks := make([]Chunk, 3)
	write(func(tx *Tx) error {
		for i := range chunks {
			chunks[i] = Chunk{Digest: sha256.Sum256([]byte{byte(i)}), Offset: int64(64 * (i + 1)), Size: 10, StoredSize: 10}
			if err := tx.PutChunk(&chunks[i]); err != nil {
				return err
			}
		}
		return tx.MakePartial("read")
	})
	write(func(tx *Tx) error {
		locations := PackLocations{Size: 100, Chunks: []PackEntry{{chunks[0].ID, 4, 10, 0}, {chunks[2].ID, 14, 8, 1}}}
		if err := tx.PutLocations(&locations); err != nil {
			return err
		}
		for i, want := range []bool{true, false, true} {
			left, err := tx.EvictChunk(chunks[i].ID, chunks[i].Offset)
			if err != nil || left != want {
				t.Errorf("chunk %d has left: %v, %v", i, left, err)
			}
		}
		if left, err := tx.EvictChunk(chunks[1].ID, 64); left || err != nil {
			t.Errorf("a chunk that lies elsewhere by now has left, %v", err)
		}
		return nil
	})
	err := c.Read(t.Context(), LatestRevision, func(v *View) error {
		totals, err := v.ChunkTotals()
		if want := (ChunkTotals{Chunks: 3, Bytes: 30, StoredBytes: 10, MissingChunks: 2, MissingBytes: 20}); totals != want {
			t.Errorf("totals %+v, want %+v", totals, want)
		}
		if problems := problemsOf(t, v); len(problems) != 0 {
			t.Errorf("%v", problems)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	if err := c.Write(context.Background(), (*Tx).MakeComplete); err == nil {
		t.Error("a file that lacks chunks became a whole one")
	}
	write(func(tx *Tx) error { return tx.conn.sqlite.Exec(`DELETE FROM place`) })
	err = c.Read(t.Context(), LatestRevision, func(v *View) error {
		if problems := problemsOf(t, v); len(problems) != 2 || !strings.Contains(problems[0].Error(), "neither in the file") {
			t.Errorf("of chunks that are nowhere: %v", problems)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	write(func(tx *Tx) error {
		for _, i := range []int{0, 2} {
			if err := tx.MoveChunk(chunks[i].ID, chunks[i].Offset, 10); err != nil {
				return err
			}
		}
		return tx.MakeComplete()
	})
}

func problemsOf(t *testing.T, v *View) (problems []error) {
	t.Helper()
	if _, err := v.Check(t.Context(), func(err error) { problems = append(problems, err) }); err != nil {
		t.Error(err)
	}
	return problems
}

// TestPlacesHaveOneEncoding checks the encoding described in docs/design/formats-catalog.md.
func TestPlacesHaveOneEncoding(t *testing.T) {
	locations := []PackEntry{{300, 4, 1000, 1}, {301, 1004, 1 << 20, 0}, {900, 1049580, 1, 0}}
	got := encodeLocations(locations)
	if text := hex.EncodeToString(got); text != "0004e80701"+"01ec0780804000"+"d704ec87400100" {
		t.Errorf("the bytes are %s", text)
	}
	if back, err := decodeLocations(got, 300, 1049581); err != nil || !reflect.DeepEqual(back, locations) {
		t.Errorf("%v, %v", back, err)
	}
	if _, err := decodeLocations(got, 300, 1049580); err == nil {
		t.Error("a chunk that reaches beyond its pack was accepted")
	}
}

// FuzzDecodePlaces checks that any input that decodes is the canonical encoding of
// locations within their pack.
func FuzzDecodePlaces(f *testing.F) {
	f.Add(encodeLocations([]PackEntry{{5, 4, 100, 1}, {6, 104, 20, 0}}), int64(5), int64(1000))
	f.Add([]byte{}, int64(1), int64(0))
	f.Fuzz(func(t *testing.T, data []byte, first, size int64) {
		if first < 1 || first >= forever || size < 0 {
			return
		}
		locations, err := decodeLocations(data, first, size)
		if err != nil {
			return
		}
		for i, p := range locations {
			if p.Offset < 0 || p.StoredSize <= 0 || p.Offset+p.StoredSize > size || i > 0 && p.Chunk <= locations[i-1].Chunk {
				t.Errorf("place %d: %+v in a pack of %d bytes", i, p, size)
			}
		}
		if !bytes.Equal(encodeLocations(locations), data) {
			t.Errorf("%x is not what %v encodes to", data, locations)
		}
	})
}
