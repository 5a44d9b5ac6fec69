package catalog

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// TestLargeRecordsAreCompressedAndReadAsTheyWere commits many nodes at once: the log
// stores a fraction of the record's size, and every reader sees the original record.
func TestLargeRecordsAreCompressedAndReadAsTheyWere(t *testing.T) {
	c := openTest(t)
	var facts []Fact
	for i := range int64(2000) {
		facts = append(facts, node(i+1, 0, fmt.Sprintf("file-%06d.txt", i))...)
	}
	large := &Transaction{ID: 2001, Time: time.Unix(77, 5).UTC(), Facts: facts}
	small := &Transaction{ID: 2002, Time: time.Unix(78, 0).UTC(), Facts: []Fact{String(1, AttributeName, "x")}}
	for _, tr := range []*Transaction{large, small} {
		write(t, c, func(tx *Tx) error { return tx.Apply(tr) })
	}
	want := AppendRecord(nil, large)
	read(t, c, Live, func(v *View) error {
		var kept []byte
		if err := v.conn.query(`SELECT record FROM log WHERE id = 2001`, func(s *sqlite3.Stmt) (bool, error) {
			kept = bytes.Clone(s.ColumnRawBlob(0))
			return false, nil
		}); err != nil {
			return err
		}
		if len(kept) > len(want)/3 || kept[0] != separatedVersion {
			t.Errorf("the log has %d bytes for a record of %d", len(kept), len(want))
		}
		if version, err := v.conn.version(); version != ownerVersion || err != nil {
			t.Errorf("tables of version %d, %v", version, err)
		}
		var got []*Transaction
		if err := v.Transactions(1, func(tr *Transaction) bool { got = append(got, tr); return true }); err != nil {
			return err
		}
		if !reflect.DeepEqual(got, []*Transaction{large, small}) {
			t.Error("the transactions are others")
		}
		records := 0
		if err := v.Records(2001, func(id int64, record []byte) bool {
			records++
			if id == 2001 && !bytes.Equal(record, want) {
				t.Errorf("the record has %d bytes", len(record))
			}
			return true
		}); err != nil || records != 2 {
			t.Errorf("%d records, %v", records, err)
		}
		if got, found, err := v.RevisionAt(time.Unix(77, 6)); got != 2001 || !found || err != nil {
			t.Errorf("at its time was %d, %v", got, err)
		}
		_, err := v.Check(t.Context(), func(err error) { t.Error(err) })
		return err
	})
}

// TestThePackerIsMadeByManyAtOnce runs concurrent callers, some compressing and some
// decompressing.
func TestThePackerIsMadeByManyAtOnce(t *testing.T) {
	record := AppendRecord(nil, &Transaction{ID: 9, Time: time.Unix(1, 0), Facts: []Fact{Raw(1, "a", bytes.Repeat([]byte("1"), 9000))}})
	kept, err := newPacker().packed(record, true)
	if err != nil {
		t.Fatal(err)
	}
	p := newPacker()
	var work sync.WaitGroup
	for range 4 {
		work.Go(func() {
			if got, err := p.packed(record, true); err != nil || !bytes.Equal(got, kept) {
				t.Errorf("compressed: %d bytes, %v", len(got), err)
			}
		})
		work.Go(func() {
			if got, err := p.record(kept); err != nil || !bytes.Equal(got, record) {
				t.Errorf("restored: %d bytes, %v", len(got), err)
			}
		})
	}
	work.Wait()
}

// FuzzKeptRecord restores arbitrary log records.
func FuzzKeptRecord(f *testing.F) {
	p := newPacker()
	tr := &Transaction{ID: 9, Time: time.Unix(1, 0), Facts: []Fact{Raw(1, "a", bytes.Repeat([]byte("1"), 9000))}}
	record := AppendRecord(nil, tr)
	kept, err := p.packed(record, true)
	if err != nil || len(kept) >= len(record) {
		f.Fatal(len(kept), err)
	}
	if back, err := p.record(kept); err != nil || !bytes.Equal(back, record) {
		f.Fatal(err)
	}
	f.Add(kept)
	f.Add(record)
	f.Add([]byte{packedVersion})
	f.Add([]byte{packedVersion, 1, 1, 0xff, 0xff, 0xff, 0x7f, 1})
	f.Add(append(bytes.Clone(kept[:len(kept)-1]), 0))
	f.Fuzz(func(t *testing.T, kept []byte) {
		record, err := p.record(kept)
		switch {
		case err != nil && !errors.Is(err, ErrCorrupt):
			t.Errorf("not damage: %v", err)
		case err == nil && len(record) > maxUnpacked:
			t.Errorf("%d bytes", len(record))
		case err == nil:
			_, _ = DecodeRecord(record)
		}
	})
}

// These bytes are in files and must never change.
func TestSeparatedFactsStayAsTheyAre(t *testing.T) {
	_, rest := splitRecord(AppendRecord(nil, &Transaction{ID: 9, Facts: []Fact{
		Int64(7, AttributeParent, 1), Digest(7, AttributeDigest, digest.Digest{0xab}), Raw(5, "a", []byte("1")), Retract(6, AttributeName),
	}}))
	facts, digests := separate(rest)
	if got, want := fmt.Sprintf("%x %x", facts, digests), "04"+"0e010102"+"000303"+"03000161040131"+"020200"+" ab"+strings.Repeat("00", 31); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzBothCompressedFormsRestoreTheRecord(f *testing.F) {
	facts := []Fact{Raw(Root, "a", bytes.Repeat([]byte("1"), 300))}
	for _, entity := range []int64{forever - 1, 1, 300} {
		facts = append(append(facts, node(entity, 0, "n")...), Digest(entity, AttributeDigest, digest.Digest{byte(entity)}), Retract(entity, "b"))
		f.Add(AppendRecord(nil, &Transaction{ID: 9, Facts: facts}))
	}
	p := newPacker()
	f.Fuzz(func(t *testing.T, record []byte) {
		if _, err := appendJoined(nil, record); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
		if _, err := DecodeRecord(record); err != nil {
			return
		}
		for _, separated := range []bool{false, true} {
			kept, err := p.packed(record, separated)
			back, restored := p.record(kept)
			if err := errors.Join(err, restored); err != nil || !bytes.Equal(back, record) {
				t.Errorf("separated %v: %x, %v", separated, back, err)
			}
		}
	})
}

// Otherwise it would count as one of the last trees that a forget keeps, in place of a real one.
func TestALongMessageIsNoNewTree(t *testing.T) {
	c := openTest(t)
	apply(t, c, 2, node(1, 0, "a")...)
	apply(t, c, 3, Raw(Root, "stardust/message", bytes.Repeat([]byte("1"), 2*leastPacked)))
	apply(t, c, 4, Raw(1, "note", bytes.Repeat([]byte("1"), 2*leastPacked)))
	read(t, c, Live, func(v *View) error {
		all, err := v.Revisions(Skim{}, nil)
		if len(all) != 3 || all[0].Same || !all[1].Same {
			t.Errorf("%+v", all)
		}
		return err
	})
}
