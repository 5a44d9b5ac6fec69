package catalog

import (
	"crypto/sha256"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

func TestAChunkOutlivesThePayloadWhoseDigestItBorrows(t *testing.T) {
	c := openTest(t)
	chunks := []Chunk{{5, digest.Digest{1}, 100, 10, 10}, {6, digest.Digest{2}, 200, 10, 10}, {0, digest.Digest{3}, 300, 10, 10}}
	write(t, c, func(tx *Tx) error {
		return errors.Join(
			tx.InsertReplicatedContent(chunks[:2], []Manifest{{2, chunks[0].Digest, 10, []ChunkRef{{5, 10}}}, {9, digest.Digest{9}, 20, []ChunkRef{{5, 10}, {6, 10}}}}),
			tx.PutSingleChunkPayload(&chunks[2]))
	})
	for i, payload := range []int64{2, 10, 9} {
		read(t, c, LatestRevision, func(v *View) error {
			for _, want := range chunks {
				if got, _, err := v.ChunkByDigest(want.Digest); got != want || err != nil {
					t.Errorf("got %v, %v; want %v", got, err, want)
				}
			}
			borrowers, err := v.conn.queryInt(`SELECT count(*) FROM chunk WHERE NOT ` + hasOwnDigestSQL)
			if borrowers != int64(2-i) {
				t.Errorf("%d chunks borrow after %d payloads were removed", borrowers, i)
			}
			return err
		})
		write(t, c, func(tx *Tx) error { return tx.DropPayload(payload) })
	}
}

func TestABorrowedDigestIsVerified(t *testing.T) {
	for _, harm := range []string{`DELETE FROM payload`, `UPDATE payload SET digest = zeroblob(32)`, `UPDATE chunk SET digest = x'31'`} {
		c := openTest(t)
		write(t, c, func(tx *Tx) error {
			return errors.Join(tx.PutSingleChunkPayload(&Chunk{0, digest.Digest{1}, 100, 10, 10}), tx.PutSingleChunkPayload(&Chunk{0, digest.Digest{2}, 200, 10, 10}), tx.conn.exec(harm))
		})
		if err := c.Read(t.Context(), LatestRevision, func(v *View) error { _, err := v.Chunk(1); return err }); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", harm, err)
		}
	}
}

func TestFindingAChunkScansNoTableInAnyVersion(t *testing.T) {
	for _, change := range []func(*Tx) error{func(*Tx) error { return nil }, older, olderWithPrefixes} {
		write(t, openTest(t), func(tx *Tx) error {
			return errors.Join(change(tx), tx.conn.query(`EXPLAIN QUERY PLAN `+chunkByDigest, func(s *sqlite3.Stmt) (bool, error) {
				if step := s.ColumnText(3); strings.HasPrefix(step, "SCAN") {
					t.Error(step)
				}
				return true, nil
			}, []byte{1}))
		})
	}
}

func TestAnOlderPageOfChunksIsNoticedInAnyVersion(t *testing.T) {
	for i, prepare := range []func(*Tx) error{func(*Tx) error { return nil }, older, olderWithPrefixes} {
		c := openTest(t)
		publish(t, c, 1)
		write(t, c, func(tx *Tx) error { return tx.conn.exec(`CREATE TABLE earlier AS SELECT * FROM chunk`) })
		if i == 0 { // only current tables borrow digests
			write(t, c, func(tx *Tx) error { return tx.PutSingleChunkPayload(&Chunk{0, digest.Digest{2}, 200, 10, 10}) })
		} else {
			publish(t, c, 2)
		}
		write(t, c, prepare)
		read(t, c, LatestRevision, (*View).CheckNoChunkIsMissing)
		err := c.Write(t.Context(), func(tx *Tx) error {
			if err := useEarlierChunks(tx); err != nil {
				t.Error(err)
			}
			return tx.CheckNoChunkIsMissing()
		})
		if err == nil || !strings.Contains(err.Error(), "are missing") {
			t.Error(err)
		}
	}
}

func numbered(i int) digest.Digest { return sha256.Sum256([]byte(strconv.Itoa(i))) }

// addNumbered adds, by turns, a payload with its chunk, a chunk alone, and a payload alone.
func addNumbered(tx *Tx, from, until int) (err error) {
	for i := from; i < until && err == nil; i++ {
		c := Chunk{Digest: numbered(i), Offset: int64(i+1) * 64, Size: 10, StoredSize: 10}
		switch i % 3 {
		case 0:
			err = tx.PutSingleChunkPayload(&c)
		case 1:
			err = tx.PutChunk(&c)
		default:
			err = tx.PutPayload(&Payload{Digest: c.Digest}, func(func(ChunkRef) bool) {})
		}
	}
	return err
}

func TestAWriterThatOnlyAsksForDigestsGetsAFilter(t *testing.T) {
	const stored = 100
	c := openTest(t)
	write(t, c, func(tx *Tx) error { return addNumbered(tx, 0, stored) })
	ruledOut := 0
	for i := 2 * minDigestsForFilter; i >= 0; i-- {
		if c.LacksDigest(numbered(i)) {
			if ruledOut++; i < stored {
				t.Fatalf("it lacks digest %d", i)
			}
		}
	}
	if ruledOut < minDigestsForFilter/2 {
		t.Errorf("only %d digests need no lookup", ruledOut)
	}
}

func TestTheFilterOfDigestsLacksOnlyWhatTheTablesLack(t *testing.T) {
	const before, after = minDigestsForFilter, minDigestsForFilter + 100
	c := openTest(t)
	write(t, c, func(tx *Tx) error { return addNumbered(tx, 0, before-1) })
	write(t, c, func(tx *Tx) error { return addNumbered(tx, before-1, before) })
	if c.LacksDigest(numbered(-1)) {
		t.Error("a small job has made a filter")
	}
	write(t, c, func(tx *Tx) error { return addNumbered(tx, before, after) })
	for i := range after {
		if c.LacksDigest(numbered(i)) {
			t.Fatalf("it lacks digest %d", i)
		}
	}
	passed := 0
	for i := after; i < after+1000; i++ {
		if !c.LacksDigest(numbered(i)) {
			passed++
		}
	}
	if passed > 10 {
		t.Errorf("%d of 1000 absent digests must be looked up", passed)
	}

	undo := errors.New("rolled back")
	_ = c.Write(t.Context(), func(tx *Tx) error { return errors.Join(addNumbered(tx, 3000, 3001), undo) })
	write(t, c, func(tx *Tx) error {
		for i, want := range map[int]bool{0: true, after - 3: true, 3000: false} {
			_, hasChunk, errChunk := tx.ChunkByDigest(numbered(i - i%3))
			_, hasPayload, errPayload := tx.Payload(numbered(i - i%3))
			if hasChunk != want || hasPayload != want || errChunk != nil || errPayload != nil {
				t.Errorf("digest %d: chunk %v, %v; payload %v, %v", i, hasChunk, errChunk, hasPayload, errPayload)
			}
		}
		return nil
	})
}
