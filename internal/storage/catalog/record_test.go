package catalog

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

var update = flag.Bool("update", false, "write the golden files again")

// goldenRecords are transactions of every kind, by the names of their files.
func goldenRecords() map[string]*Transaction {
	digest := [32]byte{1, 2, 3, 31: 255}
	return map[string]*Transaction{
		"empty":  {ID: 1, Time: time.Unix(0, 0).UTC()},
		"before": {ID: 2, Time: time.Unix(-1, 5).UTC()},
		"create": {ID: 3, Time: time.Date(2026, 5, 4, 3, 2, 1, 987654321, time.UTC), Facts: []Fact{
			IntFact(1, AttributeParent, 0), TextFact(1, AttributeName, "notes"),
			IntFact(2, AttributeParent, 1), TextFact(2, AttributeName, "déjà\nvu"), DigestFact(2, AttributeDigest, digest),
		}},
		"remove": {ID: 300, Time: time.Unix(1, 0).UTC(), Facts: []Fact{
			Retract(2, AttributeParent), Retract(2, AttributeName), Retract(2, AttributeDigest), Retract(2, "color"),
		}},
		"patch": {ID: 1 << 61, Time: time.Unix(1<<32, 0).UTC(), Facts: []Fact{
			JSONFact(1<<60, "color", []byte(`"red"`)), JSONFact(1<<60, strings.Repeat("n", 200), []byte(`{"a":[1,2.50,null]}`)),
			IntFact(1<<60, AttributeParent, -1),
		}},
	}
}

// TestRecordsHaveTheirGoldenBytes pins the encoding, which history stores permanently.
func TestRecordsHaveTheirGoldenBytes(t *testing.T) {
	for name, want := range goldenRecords() {
		path := filepath.Join("testdata", "record-"+name+".hex")
		encoded := AppendRecord([]byte("before"), want)[len("before"):]
		if *update {
			if err := os.WriteFile(path, []byte(hex.EncodeToString(encoded)+"\n"), 0o666); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		golden, err := hex.DecodeString(strings.TrimSpace(string(text)))
		if err != nil || !bytes.Equal(encoded, golden) {
			t.Errorf("%s: encoded as\n%x\nwant\n%x, %v", name, encoded, golden, err)
		}
		got, err := DecodeRecord(golden)
		if err != nil || !equalTransactions(got, want) {
			t.Errorf("%s: decoded as\n%+v\nwant\n%+v, %v", name, got, want, err)
		}
		for i := range golden {
			if _, err := DecodeRecord(golden[:i]); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s cut to %d bytes: %v", name, i, err)
			}
		}
		if _, err := DecodeRecord(append(golden, 0)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s with a byte more: %v", name, err)
		}
	}
}

func equalTransactions(a, b *Transaction) bool {
	if len(a.Facts) == 0 && len(b.Facts) == 0 {
		return a.ID == b.ID && a.Time.Equal(b.Time)
	}
	return a.ID == b.ID && a.Time.Equal(b.Time) && reflect.DeepEqual(a.Facts, b.Facts)
}

func TestRecordsThatAreNoneAreCorrupt(t *testing.T) {
	for what, text := range map[string]string{
		"nothing":                           "",
		"another version":                   "02010000",
		"id zero":                           "01000000",
		"id too large":                      "01ffffffffffffffffff010000",
		"a longer encoding of a number":     "0181000000",
		"more facts than bytes":             "010100ff01",
		"vast count of facts":               "010100ffffffffffffffff7f",
		"an unknown kind":                   "01010001010109",
		"an unknown attribute code":         "010100010104" + "0100",
		"a spelled-out attribute of a code": "010100010100" + "16" + hex.EncodeToString([]byte(AttributeParent)) + "00",
		"an attribute without a name":       "0101000101000000",
		"a text longer than what is left":   "0101000101020205" + "6161",
		"a digest cut short":                "01010001010303" + strings.Repeat("aa", 31),
		"an entity that is zero":            "010100010001" + "0100",
	} {
		b, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(what, err)
		}
		if got, err := DecodeRecord(b); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %+v, %v", what, got, err)
		}
	}
}

// FuzzDecodeRecord checks that any input that decodes is the canonical encoding of the
// result and shares no memory with it.
func FuzzDecodeRecord(f *testing.F) {
	for _, t := range goldenRecords() {
		f.Add(AppendRecord(nil, t))
	}
	f.Add([]byte{1, 1, 0, 255, 255, 255, 255, 15})
	f.Fuzz(func(t *testing.T, b []byte) {
		original := bytes.Clone(b)
		got, err := DecodeRecord(b)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) || got != nil {
				t.Fatalf("%+v, %v", got, err)
			}
			return
		}
		clear(b)
		if again := AppendRecord(nil, got); !bytes.Equal(again, original) {
			t.Fatalf("%x decodes to %+v, which is encoded as %x", original, got, again)
		}
	})
}

// FuzzDecodeEntries checks decoded manifest rows: sizes are positive and add up without
// overflow.
func FuzzDecodeEntries(f *testing.F) {
	f.Add(encodeEntries(nil, []ChunkRef{{1, 1000}, {2, 4 << 20}, {1 << 40, 1}}), int64(0))
	f.Add(encodeEntries(nil, []ChunkRef{{1, 1 << 61}, {2, 1 << 61}}), int64(1<<61))
	f.Add([]byte{0, 0}, int64(5))
	f.Add(bytes.Repeat([]byte{1, 1}, maxSegmentEntries+1), int64(0))
	f.Fuzz(func(t *testing.T, b []byte, start int64) {
		if start < 0 || start > forever {
			return // no row begins there
		}
		entries, err := decodeEntries(b, start)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		if len(entries) > maxSegmentEntries {
			t.Fatalf("%d entries", len(entries))
		}
		end := start
		for _, e := range entries {
			if e.Size <= 0 || e.Chunk <= 0 || end+e.Size < end {
				t.Fatalf("entry %+v after byte %d", e, end)
			}
			end += e.Size
		}
		again, err := decodeEntries(encodeEntries(nil, entries), start)
		if err != nil || len(again) != len(entries) {
			t.Fatalf("encoded again: %d entries of %d, %v", len(again), len(entries), err)
		}
	})
}

// TestLargeRecordsAreCompressedAndReadAsTheyWere commits many nodes at once: the log
// stores a fraction of the record's size, and every reader sees the original record.
func TestLargeRecordsAreCompressedAndReadAsTheyWere(t *testing.T) {
	c := openTest(t)
	var facts []Fact
	for i := range int64(2000) {
		facts = append(facts, node(i+1, 0, fmt.Sprintf("file-%06d.txt", i))...)
	}
	large := &Transaction{ID: 2001, Time: time.Unix(77, 5).UTC(), Facts: facts}
	small := &Transaction{ID: 2002, Time: time.Unix(78, 0).UTC(), Facts: []Fact{TextFact(1, AttributeName, "x")}}
	for _, tr := range []*Transaction{large, small} {
		write(t, c, func(tx *Tx) error { return tx.Apply(tr) })
	}
	want := AppendRecord(nil, large)
	read(t, c, LatestRevision, func(v *View) error {
		var kept []byte
		if err := v.conn.query(`SELECT record FROM log WHERE id = 2001`, func(s *sqlite3.Stmt) (bool, error) {
			kept = bytes.Clone(s.ColumnRawBlob(0))
			return false, nil
		}); err != nil {
			return err
		}
		if len(kept) > len(want)/3 || kept[0] != recordFormatSeparateDigests {
			t.Errorf("the log has %d bytes for a record of %d", len(kept), len(want))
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
		if got, found, err := v.RevisionAt(time.Unix(77, 6), time.Now()); got != 2001 || !found || err != nil {
			t.Errorf("at its time was %d, %v", got, err)
		}
		_, err := v.Check(t.Context(), func(err error) { t.Error(err) })
		return err
	})
}

// TestThePackerIsMadeByManyAtOnce runs concurrent callers, some compressing and some
// decompressing.
func TestThePackerIsMadeByManyAtOnce(t *testing.T) {
	record := AppendRecord(nil, &Transaction{ID: 9, Time: time.Unix(1, 0), Facts: []Fact{JSONFact(1, "a", bytes.Repeat([]byte("1"), 9000))}})
	kept, err := newRecordCodec().compress(record)
	if err != nil {
		t.Fatal(err)
	}
	p := newRecordCodec()
	var work sync.WaitGroup
	for range 4 {
		work.Go(func() {
			if got, err := p.compress(record); err != nil || !bytes.Equal(got, kept) {
				t.Errorf("compressed: %d bytes, %v", len(got), err)
			}
		})
		work.Go(func() {
			if got, err := p.decompress(kept); err != nil || !bytes.Equal(got, record) {
				t.Errorf("restored: %d bytes, %v", len(got), err)
			}
		})
	}
	work.Wait()
}

// FuzzKeptRecord restores arbitrary log records.
func FuzzKeptRecord(f *testing.F) {
	p := newRecordCodec()
	tr := &Transaction{ID: 9, Time: time.Unix(1, 0), Facts: []Fact{JSONFact(1, "a", bytes.Repeat([]byte("1"), 9000))}}
	record := AppendRecord(nil, tr)
	kept, err := p.compress(record)
	if err != nil || len(kept) >= len(record) {
		f.Fatal(len(kept), err)
	}
	if back, err := p.decompress(kept); err != nil || !bytes.Equal(back, record) {
		f.Fatal(err)
	}
	f.Add(kept)
	f.Add(record)
	f.Add([]byte{recordFormatCompressed})
	f.Add([]byte{recordFormatCompressed, 1, 1, 0xff, 0xff, 0xff, 0x7f, 1})
	f.Add(append(bytes.Clone(kept[:len(kept)-1]), 0))
	f.Fuzz(func(t *testing.T, kept []byte) {
		record, err := p.decompress(kept)
		switch {
		case err != nil && !errors.Is(err, ErrCorrupt):
			t.Errorf("not damage: %v", err)
		case err == nil && len(record) > maxUncompressedSize:
			t.Errorf("%d bytes", len(record))
		case err == nil:
			_, _ = DecodeRecord(record)
		}
	})
}

// These bytes are in files and must never change.
func TestSeparatedFactsStayAsTheyAre(t *testing.T) {
	_, rest := splitRecord(AppendRecord(nil, &Transaction{ID: 9, Facts: []Fact{
		IntFact(7, AttributeParent, 1), DigestFact(7, AttributeDigest, digest.Digest{0xab}), JSONFact(5, "a", []byte("1")), Retract(6, AttributeName),
	}}))
	facts, digests := separateDigests(rest)
	if got, want := fmt.Sprintf("%x %x", facts, digests), "04"+"0e010102"+"000303"+"03000161040131"+"020200"+" ab"+strings.Repeat("00", 31); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzBothCompressedFormsRestoreTheRecord(f *testing.F) {
	facts := []Fact{JSONFact(Root, "a", bytes.Repeat([]byte("1"), 300))}
	for _, entity := range []int64{forever - 1, 1, 300} {
		facts = append(append(facts, node(entity, 0, "n")...), DigestFact(entity, AttributeDigest, digest.Digest{byte(entity)}), Retract(entity, "b"))
		f.Add(AppendRecord(nil, &Transaction{ID: 9, Facts: facts}))
	}
	p := newRecordCodec()
	f.Fuzz(func(t *testing.T, record []byte) {
		if _, err := appendWithDigestsMerged(nil, record); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Error(err)
		}
		if _, err := DecodeRecord(record); err != nil {
			return
		}
		separated, err := p.compress(record)
		encoder, errEncoder := p.encoder()
		head, rest := splitRecord(record)
		plain := binary.AppendUvarint(append([]byte{recordFormatCompressed}, head[1:]...), uint64(len(rest))) // as tables before version 6 have it
		for _, kept := range [][]byte{separated, encoder.EncodeAll(rest, plain)} {
			back, restored := p.decompress(kept)
			if err := errors.Join(err, errEncoder, restored); err != nil || !bytes.Equal(back, record) {
				t.Errorf("form %d: %x, %v", kept[0], back, err)
			}
		}
	})
}

// Otherwise it would count as one of the last trees that a forget keeps, in place of a real one.
func TestALongMessageIsNoNewTree(t *testing.T) {
	c := openTest(t)
	apply(t, c, 2, node(1, 0, "a")...)
	apply(t, c, 3, JSONFact(Root, "stardust/message", bytes.Repeat([]byte("1"), 2*minCompressedSize)))
	apply(t, c, 4, JSONFact(1, "note", bytes.Repeat([]byte("1"), 2*minCompressedSize)))
	read(t, c, LatestRevision, func(v *View) error {
		all, err := v.Revisions(RevisionSampling{}, nil)
		if len(all) != 3 || all[0].IsSameTree || !all[1].IsSameTree {
			t.Errorf("%+v", all)
		}
		return err
	})
}
