package bucketdb

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// The file is one chunk of the usual size, four million times. That chunk has the row that the last
// of as many different ones would have, so its list is as long in the bucket as theirs.
func TestAFileOf4TiBIsPushedClonedAndRead(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	const size, chunkSize, count int64 = 4 << 40, 1 << 20, 4 << 20
	data := noise.Bytes(1, int(chunkSize))
	chunk := replica.Chunk{Row: count, Digest: digest.Of(data), Size: chunkSize}
	entries := slices.Repeat([]catalog.ChunkRef{{Chunk: chunk.Row, Size: chunkSize}}, int(count))
	name := digest.Of([]byte("hashing it would take an hour"))
	rows := replica.Rows{Chunks: []replica.Chunk{chunk}, Payloads: []replica.Payload{{Row: 1, Digest: name, Size: size, Entries: entries}}}

	db := newDB(t)
	draft := db.Replica().NewDraft()
	defer draft.Close()
	draft.Leave(nil) // so that the payload is not hashed
	if err := draft.Add(t.Context(), chunk, data); err != nil {
		t.Fatal(err)
	}
	if err := draft.Apply(t.Context(), replica.Position{}, replica.Position{Chunk: chunk.Row, Payload: 1}, rows.Pages()); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Tree().Create(stardust.NewNode{Name: "large", Digest: &name}); err != nil {
		t.Fatal(err)
	}
	store := newStore()
	mustPush(t, db, store)

	clone := lazyClone(t, store)
	file, err := clone.Tree().Lookup(0, "large")
	if err != nil || file.Size != size {
		t.Fatalf("%+v, %v", file, err)
	}
	r, err := clone.Tree().Open(file.Digest)
	if err != nil {
		t.Fatal(err)
	}
	end := make([]byte, 100)
	_, err = r.ReadAt(end, size-100)
	if err = errors.Join(err, r.Close()); err != nil || !bytes.HasSuffix(data, end) {
		t.Errorf("its end is %x, %v", end, err)
	}
}

// addHugeCommit gives a file a commit that is larger than a batch, as earlier releases could, and
// returns its revision.
func addHugeCommit(t *testing.T, db *stardust.DB, entity int64) int64 {
	from, err := db.Replica().Position(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	to := from
	to.Transaction++
	huge := &catalog.Transaction{ID: to.Transaction, Time: time.Now()}
	value := catalog.Value{Kind: catalog.JSON, Bytes: []byte(`"` + strings.Repeat("x", 1<<20-2) + `"`)}
	for i := range bucketformat.MaxSize / len(value.Bytes) {
		huge.Facts = append(huge.Facts, catalog.Fact{Entity: entity, Attribute: fmt.Sprintf("a%02d", i), Value: value})
	}
	rows := replica.Rows{Records: []replica.Record{{ID: huge.ID, Bytes: catalog.AppendRecord(nil, huge)}}}
	draft := db.Replica().NewDraft()
	defer draft.Close()
	if err := draft.Apply(t.Context(), from, to, rows.Pages()); err != nil {
		t.Fatal(err)
	}
	return huge.ID
}

func TestACommitLargerThanABatchIsPushedAndComesBack(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	db, store := newDB(t), newStore()
	first := put(t, db, "first", []byte("pushed before"))
	mustPush(t, db, store)
	behind := mustClone(t, store)
	put(t, db, "second", []byte("pushed with it"))
	huge := addHugeCommit(t, db, first.Entity)
	put(t, db, "third", []byte("after it"))
	if report := mustPush(t, db, store); report.Transactions != 3 || report.Forgot {
		t.Errorf("%+v", report)
	}

	report, err := Pull(t.Context(), behind, store, &PullOptions{At: huge})
	if err != nil || report.Revision != huge {
		t.Fatalf("%+v, %v", report, err)
	}
	put(t, db, "fourth", []byte("in the next push"))
	mustPush(t, db, store)
	if _, err := Pull(t.Context(), behind, store, nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, db, behind)
	mustEqual(t, db, mustClone(t, store))
	collected, err := GC(t.Context(), store, nil)
	if err != nil || collected.Spared != 0 {
		t.Errorf("nothing was forgotten: %+v, %v", collected, err)
	}
}
