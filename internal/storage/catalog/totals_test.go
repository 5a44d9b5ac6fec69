package catalog

import (
	"errors"
	"testing"
)

func totalsOf(t *testing.T, c *Catalog) (totals Totals) {
	t.Helper()
	read(t, c, Live, func(v *View) (err error) {
		totals, err = v.Totals()
		return err
	})
	return totals
}

// Each test that checks its tables also compares the totals with the rows.
func TestTheTotalsFollowCommitsOnly(t *testing.T) {
	c := openTest(t)
	d := publish(t, c, 1)
	publish(t, c, 2)
	apply(t, c, 3, append(append(node(1, 0, "d"), node(2, 1, "f")...), Digest(2, AttributeDigest, d))...)
	write(t, c, func(tx *Tx) error { return tx.MoveChunk(2, 0, 10) })
	want := Totals{1, 1, 2, 20, ChunkTotals{Chunks: 2, Bytes: 20, Stored: 10, Missing: 1, MissingBytes: 10}}
	_ = c.Write(t.Context(), func(tx *Tx) error {
		err := tx.DropPayload(2)
		if got, _ := tx.Totals(); err != nil || got.Payloads != 1 {
			t.Errorf("within the Tx: %v, %v", got, err)
		}
		return errors.New("rolled back")
	})
	apply(t, c, 4, String(2, AttributeName, "g"))
	if got := totalsOf(t, c); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWrongTotalsAreReportedAndStopNoCommit(t *testing.T) {
	for name, harm := range map[string]func(*Tx) error{
		"damaged":     func(tx *Tx) error { return tx.conn.exec(`UPDATE setting SET crc = crc + 1`) },
		"out of date": func(tx *Tx) error { return tx.SetSetting(settingTotals, new(Totals).text()) },
	} {
		c := openTest(t)
		publish(t, c, 1)
		write(t, c, harm)
		publish(t, c, 2)
		if err := c.Sound(t.Context()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: the check says %v", name, err)
		}
		if got := totalsOf(t, c); name == "damaged" && got.Payloads != 2 {
			t.Errorf("%s: got %v", name, got)
		}
		if err := errors.Join(c.Recount(t.Context()), c.Sound(t.Context())); err != nil {
			t.Errorf("%s, and counted again: %v", name, err)
		}
	}
}
