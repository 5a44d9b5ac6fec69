package catalog

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// SettingCompression is the setting of how new chunks are stored. Settings say how a
// file is written, not what it holds.
const SettingCompression = "compression"

// settingForgot is not empty while unused parts of pages may have bytes of forgotten rows.
const settingForgot = "forgot"

func settingSum(name, value []byte) *rowsum { return newRowsum('s').bytes(name).bytes(value) }

// Setting returns a setting of the file, empty when it was never set.
func (v *View) Setting(name string) (value string, err error) {
	if there, err := v.hasTable(`setting`); err != nil || !there {
		return "", err
	}
	err = v.conn.query(`SELECT value, crc FROM setting WHERE name = ?`, func(s *sqlite3.Stmt) (bool, error) {
		raw := s.ColumnRawBlob(0)
		if settingSum([]byte(name), raw).sum() != s.ColumnInt64(1) {
			return false, corrupt("setting %q: row checksum differs", name)
		}
		value = string(raw)
		return false, nil
	}, []byte(name))
	return value, err
}

// settings checks the rows' checksums.
func (c *checker) settings() error {
	if there, err := c.view.hasTable(`setting`); err != nil || !there {
		return err
	}
	return c.view.conn.query(`SELECT name, value, crc FROM setting`, func(s *sqlite3.Stmt) (bool, error) {
		name, value := bytes.Clone(s.ColumnRawBlob(0)), s.ColumnRawBlob(1)
		if settingSum(name, value).sum() != s.ColumnInt64(2) {
			return c.note(corrupt("setting %q: row checksum differs", name))
		}
		return true, nil
	})
}

// SetSetting changes a setting of the file.
func (t *Tx) SetSetting(name, value string) error {
	if err := t.makeSettings(); err != nil {
		return err
	}
	return t.putSetting(name, value)
}

func (t *Tx) makeSettings() error {
	err := t.conn.sq.Exec(`CREATE TABLE IF NOT EXISTS setting(
		name  BLOB PRIMARY KEY,
		value BLOB NOT NULL,
		crc   INTEGER NOT NULL
	) STRICT, WITHOUT ROWID`)
	return translate(err)
}

// putSetting is SetSetting for tables that have some setting.
func (t *Tx) putSetting(name, value string) error {
	return t.conn.exec(`INSERT OR REPLACE INTO setting(name, value, crc) VALUES(?, ?, ?)`,
		[]byte(name), []byte(value), settingSum([]byte(name), []byte(value)).sum())
}

// RemoveSetting removes a setting, if the file has it.
func (t *Tx) RemoveSetting(name string) error {
	if there, err := t.hasTable(`setting`); err != nil || !there {
		return err
	}
	return t.conn.exec(`DELETE FROM setting WHERE name = ?`, []byte(name))
}

// Settings calls fn with the settings whose names have a prefix of ASCII, without that prefix.
// It ends at fn's first error.
func (v *View) Settings(prefix string, fn func(name, value string) error) error {
	if there, err := v.hasTable(`setting`); err != nil || !there {
		return err
	}
	return v.conn.query(`SELECT name, value, crc FROM setting WHERE name >= ? AND name < ?`, func(s *sqlite3.Stmt) (bool, error) {
		name, value := bytes.Clone(s.ColumnRawBlob(0)), s.ColumnRawBlob(1)
		if settingSum(name, value).sum() != s.ColumnInt64(2) {
			return false, corrupt("setting %q: row checksum differs", name)
		}
		return true, fn(string(name[len(prefix):]), string(value))
	}, []byte(prefix), []byte(prefix+"\xff"))
}

// A lease is a random number under which a process keeps settings that matter only while it lives. They are
// in the file, so they outlast the file's holder. They are in no transaction, so no replica has them.

// settingLease begins their names. The lease in hexadecimal and a slash follow, and then a key.
const settingLease = "lease/"

func leasePrefix(lease int64) string { return fmt.Sprintf("%s%014x/", settingLease, lease) }

// SetLeased keeps a value under a lease and a key of ASCII.
func (t *Tx) SetLeased(lease int64, key, value string) error {
	defer t.account(t.conn.sq.TotalChanges()) // no cached row depends on it
	if t.keepsTotals {                        // so there are settings
		return t.putSetting(leasePrefix(lease)+key, value)
	}
	return t.SetSetting(leasePrefix(lease)+key, value)
}

// Leased returns what SetLeased has kept, or nothing.
func (v *View) Leased(lease int64, key string) (string, error) {
	return v.Setting(leasePrefix(lease) + key)
}

// LeasedKeys returns the keys of a lease that have a prefix, without it.
func (v *View) LeasedKeys(lease int64, prefix string) (keys []string, err error) {
	err = v.Settings(leasePrefix(lease)+prefix, func(key, _ string) error {
		keys = append(keys, key)
		return nil
	})
	return keys, err
}

// EndLeases removes the settings of all leases but some.
func (t *Tx) EndLeases(except []int64) error {
	defer t.account(t.conn.sq.TotalChanges())
	living := make(map[string]bool)
	for _, lease := range except {
		living[leasePrefix(lease)] = true
	}
	var names []string
	err := t.Settings(settingLease, func(name, _ string) error {
		lease, _, _ := strings.Cut(name, "/")
		if !living[settingLease+lease+"/"] {
			names = append(names, settingLease+name)
		}
		return nil
	})
	for _, name := range names {
		if err == nil {
			err = t.RemoveSetting(name)
		}
	}
	return err
}
