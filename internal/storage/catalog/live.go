package catalog

import (
	"fmt"
	"strconv"
)

// A live file is a partial one that takes only commits which its bucket has: that of replicate --live.
//
// The mark is a trigger on each table that every such commit adds to. This software turns triggers off, and
// leaves the rule to the commit queue. Releases up to c762c764 run them, and so cannot write to the file.

// liveTriggers formats a statement for each of those tables.
func liveTriggers(format string) (statements string) {
	for _, table := range []string{"log", "payload", "removed"} {
		statements += fmt.Sprintf(format, table)
	}
	return statements
}

// MakeLive marks partial tables as live. MakeWhole ends that.
func (t *Tx) MakeLive() error {
	t.OnCommit(func() { t.live.Store(true) })
	return translate(t.conn.sq.Exec(liveTriggers(`CREATE TRIGGER IF NOT EXISTS live_%[1]s BEFORE INSERT ON %[1]s BEGIN
		SELECT RAISE(ABORT, 'this file belongs to stardust replicate --live, and only release 0.7 or later can write to it'); END;`)))
}

func (t *Tx) endLive() error {
	t.OnCommit(func() { t.live.Store(false) })
	return translate(t.conn.sq.Exec(liveTriggers(`DROP TRIGGER IF EXISTS live_%s;`)))
}

// IsLive reports whether the tables are live. A reader's answer is that of the time when it opened them.
func (c *Catalog) IsLive() bool { return c.live.Load() }

// IsLive is that of the catalog.
func (t *Tx) IsLive() bool { return t.live.Load() }

// isLive looks for the mark. A backup by an earlier release has the triggers, but is not partial.
func (v *View) isLive() (bool, error) {
	found, err := v.conn.number(`SELECT count(*) FROM sqlite_schema WHERE name IN ('live_log', 'place')`)
	return found == 2, err
}

// settingConsistent is "true" if the reads of a live file must see all that its bucket has.
const settingConsistent = "consistent"

// IsConsistent returns that setting.
func (v *View) IsConsistent() (bool, error) {
	value, err := v.Setting(settingConsistent)
	return value == "true", err
}

// SetConsistent stores it.
func (t *Tx) SetConsistent(on bool) error {
	was, err := t.IsConsistent()
	if err != nil || was == on {
		return err
	}
	return t.SetSetting(settingConsistent, strconv.FormatBool(on))
}
