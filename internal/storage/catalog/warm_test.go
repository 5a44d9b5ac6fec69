package catalog

import (
	"testing"

	"github.com/ncruces/go-sqlite3"
)

func TestAWriterFetchesNoPageThatItHasJustWritten(t *testing.T) {
	c := openTest(t)
	apply(t, c, 2, node(1, Root, "a")...)
	find := func(v *View) error {
		_, _, _ = v.conn.sq.Status(sqlite3.DBSTATUS_CACHE_MISS, true)
		_, found, err := v.Child(Root, "a")
		misses, _, _ := v.conn.sq.Status(sqlite3.DBSTATUS_CACHE_MISS, false)
		if !found || misses > 0 {
			t.Errorf("found: %v, with %d pages fetched", found, misses)
		}
		return err
	}
	if err := c.ReadFew(t.Context(), 2, find); err != nil {
		t.Fatal(err)
	}
	err := c.Look(t.Context(), Live, func(l *Lookup) error {
		v, err := l.View()
		if err != nil {
			return err
		}
		return find(v)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestAShortReadNeitherAwaitsNorSeesAWriteUnderWay(t *testing.T) {
	c := openTest(t)
	write(t, c, func(tx *Tx) error {
		if err := tx.Apply(&Transaction{ID: 2, Facts: node(1, Root, "a")}); err != nil {
			return err
		}
		return c.ReadFew(t.Context(), Live, func(v *View) error {
			_, found, err := v.Child(Root, "a")
			if found {
				t.Error("it sees what is not committed")
			}
			return err
		})
	})
}
