package catalog

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// Adding up all rows takes long in a large database, so tables after denseVersion keep their totals
// in a setting. Every statement that adds, changes or removes a node, a payload or a chunk notes
// the difference in its connection, and the commit adds that to the setting. Older tables cannot
// have it, since older software would change their rows and leave it alone.
//
// The totals only inform. Nothing that could lose data may go by them.
const settingTotals = "totals"

// Totals are sums over the live tree, the published payloads and the stored chunks.
type Totals struct {
	Files, Directories     int64
	Payloads, PayloadBytes int64
	ChunkTotals
}

// numbers returns the totals in the order of the setting, which has them in decimal between spaces.
func (t *Totals) numbers() []*int64 {
	return []*int64{&t.Files, &t.Directories, &t.Payloads, &t.PayloadBytes, &t.Chunks, &t.Bytes, &t.Stored, &t.Missing, &t.MissingBytes}
}

func (t *Totals) add(other Totals) {
	more := other.numbers()
	for i, n := range t.numbers() {
		*n += *more[i]
	}
}

func (t *Totals) text() string {
	var words []string
	for _, n := range t.numbers() {
		words = append(words, strconv.FormatInt(*n, 10))
	}
	return strings.Join(words, " ")
}

func parseTotals(text string) (t Totals, err error) {
	words, numbers := strings.Split(text, " "), t.numbers()
	for i := 0; err == nil && i < min(len(words), len(numbers)); i++ {
		*numbers[i], err = strconv.ParseInt(words[i], 10, 64)
	}
	if err != nil || len(words) != len(numbers) {
		return Totals{}, corrupt("setting %q: malformed", settingTotals)
	}
	return t, nil
}

// countNode counts a node in, or out if sign is -1.
func (t *Totals) countNode(file bool, sign int64) {
	if file {
		t.Files += sign
	} else {
		t.Directories += sign
	}
}

func (t *Totals) countPayload(size, sign int64) {
	t.Payloads += sign
	t.PayloadBytes += sign * size
}

func (t *Totals) countChunk(c *Chunk, sign int64) {
	t.Chunks += sign
	t.Bytes += sign * c.Size
	t.Stored += sign * c.Kept()
	if !c.Local() {
		t.Missing += sign
		t.MissingBytes += sign * c.Size
	}
}

// Totals returns the totals of the latest state. It reads every row only in older tables, and where
// the setting is damaged.
func (v *View) Totals() (Totals, error) {
	totals, kept, err := v.keptTotals()
	if !kept && (err == nil || errors.Is(err, ErrCorrupt)) {
		return v.addUp()
	}
	totals.add(v.conn.uncommitted)
	return totals, err
}

// keptTotals returns the setting, and whether the tables have a valid one.
func (v *View) keptTotals() (totals Totals, kept bool, err error) {
	text, err := v.Setting(settingTotals)
	if err != nil || text == "" {
		return Totals{}, false, err
	}
	totals, err = parseTotals(text)
	return totals, err == nil, err
}

// addUp finds the totals from the rows.
func (v *View) addUp() (t Totals, err error) {
	err = v.conn.query(`SELECT * FROM (SELECT count(payload), count(*) - count(payload) FROM node),
		(SELECT count(*), coalesce(sum(size), 0) FROM payload)`,
		func(s *sqlite3.Stmt) (bool, error) {
			t.Files, t.Directories = s.ColumnInt64(0), s.ColumnInt64(1)
			t.Payloads, t.PayloadBytes = s.ColumnInt64(2), s.ColumnInt64(3)
			return false, nil
		})
	if err == nil {
		t.ChunkTotals, err = v.ChunkTotals()
	}
	return t, err
}

// beginCounters is called before a Tx begins: a damaged page that was met within it would roll it back.
// While the setting is damaged, commits leave it alone, and a check reports it.
func (t *Tx) beginCounters() (err error) {
	if t.conn.known != nil {
		t.counters, t.conn.known = *t.conn.known, nil
		return nil
	}
	t.totals, t.keepsTotals, err = t.keptTotals()
	if errors.Is(err, ErrCorrupt) {
		return nil
	}
	return err
}

// commitTotals adds what the Tx has changed to the setting.
func (t *Tx) commitTotals() error {
	if !t.keepsTotals || t.conn.uncommitted == (Totals{}) {
		return nil
	}
	defer t.account(t.conn.sq.TotalChanges())
	t.totals.add(t.conn.uncommitted)
	return t.putSetting(settingTotals, t.totals.text())
}

// Recount makes the stored totals from the rows, in tables that may have them.
// It mends the count of plain commits too. Writes wait only if one of the two is wrong.
func (c *Catalog) Recount(ctx context.Context) error {
	right := false
	err := c.Read(ctx, Live, func(v *View) error {
		kept, found, _ := v.keptTotals() // damaged ones are not found
		_, damage := v.Setting(settingPlain)
		counted, err := v.addUp()
		right = found && kept == counted && damage == nil
		return err
	})
	if err != nil || right {
		return err
	}
	return c.Write(ctx, (*Tx).recount)
}

func (t *Tx) recount() error {
	if version, err := t.version(); err != nil || version <= denseVersion {
		return err
	}
	totals, err := t.addUp()
	if err != nil {
		return err
	}
	t.totals, t.keepsTotals, t.conn.uncommitted = totals, true, Totals{}
	return cmp.Or(t.SetSetting(settingTotals, totals.text()), t.RemoveSetting(settingPlain))
}

// totals compares the setting with the rows.
func (c *checker) totals() error {
	kept, found, err := c.view.keptTotals()
	if !found {
		return err
	}
	kept.add(c.view.conn.uncommitted)
	counted, err := c.view.addUp()
	if err == nil && kept != counted {
		return corrupt("the totals of the tables are %s, but their rows add up to %s; compact counts them again", kept.text(), counted.text())
	}
	return err
}
