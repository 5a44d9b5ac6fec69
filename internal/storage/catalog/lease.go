package catalog

import (
	"fmt"
	"strings"
)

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
