package catalog

import (
	"bytes"
	"reflect"
	"testing"
	"time"
)

func FuzzRemoval(f *testing.F) {
	f.Add(AppendRemoval(nil, &Removal{
		Purge: true, Payloads: []int64{1, 5}, Chunks: []int64{2}, Gaps: Gaps{{2, 3, time.Unix(5, 0)}},
		Edits: []Edit{{Transaction: 2, Gone: true, Entities: []int64{0, 1}}, {Transaction: 4, Entities: []int64{1}, Facts: []Fact{String(1, AttributeName, "a")}}},
	}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := DecodeRemoval(data); err == nil && !bytes.Equal(AppendRemoval(nil, r), data) {
			t.Errorf("%x has another encoding", data)
		}
	})
}

func FuzzJournal(f *testing.F) {
	f.Add((&changes{records: []changedRecord{{2, 99, []int64{0, 1}}}, payloads: []int64{3}, purge: true}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if c, err := decodeChanges(data); err == nil {
			if again, err := decodeChanges(c.encode()); err != nil || !reflect.DeepEqual(again, c) {
				t.Errorf("%+v came back as %+v, %v", c, again, err)
			}
		}
	})
}

func TestTheJournalIsBoundedAndNoticesOtherSoftware(t *testing.T) {
	c, err := Open("file:"+t.TempDir()+"/tables", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	reaches := func(tx *Tx, forgets int64) bool {
		r, err := tx.RemovalSince(Position{Forgets: forgets})
		if err != nil {
			t.Fatal(err)
		}
		return r != nil
	}
	err = c.Write(t.Context(), func(tx *Tx) error {
		large := &changes{chunks: make([]int64, journalBytes/3)}
		for i := range large.chunks {
			large.chunks[i] = int64(i)
		}
		for range 5 {
			e, err := tx.beginForget()
			if err == nil {
				err = tx.endForget(e, large)
			}
			if err != nil {
				return err
			}
		}
		if !reaches(tx, 3) || reaches(tx, 2) {
			t.Error("the journal does not hold just the last two forgets")
		}
		if err := tx.SetGaps(Gaps{{2, 3, time.Unix(5, 0)}}); err != nil { // as a release without a journal does
			return err
		}
		at, err := tx.Position()
		if at.Forgets != 6 || reaches(tx, 5) || !reaches(tx, 6) {
			t.Errorf("a forget that is not listed passes unnoticed: %+v", at)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
