package catalog

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// The bytes on the right are stored in files and must never change.
func TestValuesOfThisFormAreStoredShort(t *testing.T) {
	for value, want := range map[string]string{
		`{"mode":"0644","mtime":"2026-12-02T10:15:30.123456789Z"}`: "01a40115e13e8b5268ed18",
		`{"mode":"7777","mtime":"1969-12-31T23:59:59Z"}`:           "01ff0f003665c4ffffffff",
	} {
		short := encodeAttributeValue([]byte(value))
		if got := fmt.Sprintf("%x", short); got != want {
			t.Errorf("%s is stored as %s, want %s", value, got, want)
		}
		if got := appendDecodedValue(nil, short); string(got) != value {
			t.Errorf("%x is read as %s, want %s", short, got, value)
		}
	}
	for _, value := range []string{
		``, `{}`, `"x"`, `{"mode":"0644"}`, `{"mode":"0644","mtime":""}`, `{"mode":"0844","mtime":"2026-12-02T10:15:30Z"}`,
		`{"mode":"0644","mtime":"2026-12-02T10:15:30.10Z"}`, `{"mode":"0644","mtime":"2026-12-02T10:15:30+01:00"}`,
		`{"mode":"0644","mtime":"9999-12-02T10:15:30Z"}`, `{"mode":"0644","mtime":"2026-12-02T10:15:30Z","sparse":true}`,
	} {
		if got := encodeAttributeValue([]byte(value)); string(got) != value {
			t.Errorf("%s is stored as %x", value, got)
		}
	}
}

// The bytes on the right are stored in files and must never change.
func TestOwnersAreStoredShort(t *testing.T) {
	const basic, shortBasic = `{"mode":"0644","mtime":"2026-12-02T10:15:30.123456789Z","owner":`, "a40115e13e8b5268ed18"
	for owner, want := range map[string]string{
		`{"uid":0,"gid":0,"user":"root","group":"root"}`:     "03" + shortBasic + "00726f6f74",
		`{"uid":1000,"gid":1000}`:                            "03" + shortBasic + "e807",
		`{"uid":501,"gid":20,"user":"al","group":"staff"}`:   "02" + shortBasic + "f5031402616c7374616666",
		`{"uid":4294967295,"gid":7,"group":"lp"}`:            "02" + shortBasic + "ffffffff0f07006c70",
		`{"uid":1,"gid":1,"user":"A\\b"}`:                    "02" + shortBasic + "010104415c5c62",
		`{"uid":1,"gid":1,"user":"a\"b"}`:                    "",
		`{"uid":1,"gid":1,"user":""}`:                        "",
		`{"uid":01,"gid":1}`:                                 "",
		`{"uid":4294967296,"gid":1}`:                         "",
		`{"uid":1,"gid":1,"group":"g","user":"u"}`:           "",
		`{"uid":1,"gid":1,"user":"u","group":"g"},"link":""`: "",
	} {
		value := []byte(basic + owner + "}")
		short := encodeValueWithOwner(value)
		if want == "" {
			want = fmt.Sprintf("%x", value)
		}
		if got := fmt.Sprintf("%x", short); got != want {
			t.Errorf("%s is stored as %s, want %s", owner, got, want)
		}
		if got := appendDecodedValue(nil, short); !bytes.Equal(got, value) {
			t.Errorf("%x is read as %s, want %s", short, got, value)
		}
	}
}

// FuzzValuesAreReadAsTheyWere checks that every value round-trips through its short form.
func FuzzValuesAreReadAsTheyWere(f *testing.F) {
	f.Add([]byte(`{"mode":"0644","mtime":"2026-12-02T10:15:30.123456789Z"}`))
	f.Add([]byte(`{"mode":"0644","mtime":"0000-12-02T10:15:30.1Z"}`))
	f.Add([]byte(`{"mode":"0644","mtime":"2026-12-02T10:15:30Z","owner":{"uid":501,"gid":20,"user":"al","group":"staff"}}`))
	f.Add([]byte("\x020123456789\x01\x02\x7fa"))
	f.Fuzz(func(t *testing.T, value []byte) {
		if len(value) > 0 && value[0] >= tagModeAndTime && value[0] <= tagOwnerWithSameGroup {
			appendDecodedValue(nil, value) // not JSON, but a damaged row may hold it
			return
		}
		if got := appendDecodedValue(nil, encodeAttributeValue(encodeValueWithOwner(value))); !bytes.Equal(got, value) {
			t.Errorf("%q became %q", value, got)
		}
	})
}

func TestAttributesComeInTheOrderOfTheirLongNames(t *testing.T) {
	c := openTest(t)
	for i, names := range [][]string{{fileAttributeName}, {"a", fileAttributeName}, {fileAttributeName, "z"}, {"a", "b", fileAttributeName, "y", "z"}} {
		entity := int64(2*i + 1)
		facts := node(entity, 0, fmt.Sprint(i))
		for _, name := range names {
			facts = append(facts, JSONFact(entity, name, []byte("1")))
		}
		apply(t, c, entity+1, facts...)
		for last := range names {
			var got []string
			read(t, c, LatestRevision, func(v *View) error {
				return v.Attributes(entity, func(name string, _ []byte) bool { got = append(got, name); return len(got) <= last })
			})
			if !slices.Equal(got, names[:last+1]) {
				t.Errorf("got %q, want %q", got, names[:last+1])
			}
		}
	}
}

func TestALargeAttributeIsNotReadForEachOfItsNeighbors(t *testing.T) {
	pagesRead := func(size int) (pages int64) {
		c := openTest(t)
		apply(t, c, 2, append(node(1, 0, "d"), JSONFact(1, "a", fmt.Appendf(nil, "%q", strings.Repeat("x", size))))...)
		var facts []Fact
		for i := range 5000 {
			facts = append(facts, JSONFact(1, fmt.Sprintf("%04d", i), []byte("1")))
		}
		write(t, c, func(tx *Tx) error {
			before, _, errBefore := tx.conn.sqlite.Status(sqlite3.DBSTATUS_CACHE_HIT, false)
			err := tx.Apply(&Transaction{ID: 3, Time: time.Unix(3, 0), Facts: facts})
			after, _, errAfter := tx.conn.sqlite.Status(sqlite3.DBSTATUS_CACHE_HIT, false)
			pages = after - before
			return errors.Join(errBefore, err, errAfter)
		})
		return pages
	}
	if small, large := pagesRead(1), pagesRead(1<<20); large > 2*small {
		t.Errorf("%d pages were read beside a large attribute, and %d beside a small one", large, small)
	}
}

func TestReplacingAllTransactionsReplacesTheTerms(t *testing.T) {
	c := openTest(t)
	labelled := func(tx *Tx, id int64, labels string) error {
		return tx.Apply(&Transaction{ID: id, Facts: []Fact{JSONFact(1, "labels", []byte(labels))}})
	}
	write(t, c, func(tx *Tx) error { return labelled(tx, 9, `["erased"]`) })
	write(t, c, func(tx *Tx) error {
		return errors.Join(tx.editLog(&Removal{DeletesAllTransactions: true}, nil), labelled(tx, 2, `["kept"]`))
	})
	read(t, c, LatestRevision, func(v *View) error {
		terms := ""
		err := v.Runs(valuekey.Range{To: "\xff"}, false, func(term string, _ []int64) bool { terms += term; return true })
		if terms != `["kept"]` {
			t.Errorf("the index has the terms %s", terms)
		}
		return err
	})
}
