package catalog

import (
	"encoding/hex"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// settingTemporary, followed by a digest in hexadecimal, names the setting that marks a
// payload as published only to become part of another.
const settingTemporary = "temporary/"

func temporaryName(d digest.Digest) string { return settingTemporary + hex.EncodeToString(d[:]) }

// SetTemporary marks a payload as temporary, or removes the mark.
func (t *Tx) SetTemporary(d digest.Digest, temporary bool) error {
	name := temporaryName(d)
	if temporary {
		return t.SetSetting(name, "1")
	}
	return t.RemoveSetting(name)
}

// IsTemporary reports whether a payload is marked as temporary.
func (v *View) IsTemporary(d digest.Digest) (bool, error) {
	value, err := v.Setting(temporaryName(d))
	return value != "", err
}

// Temporaries returns the digests that are marked as temporary.
func (v *View) Temporaries() (all []digest.Digest, err error) {
	err = v.Settings(settingTemporary, func(name, _ string) error {
		d, err := hex.DecodeString(name)
		if err != nil || len(d) != len(digest.Digest{}) {
			return corrupt("setting %q: is no digest", settingTemporary+name)
		}
		all = append(all, digest.Digest(d))
		return nil
	})
	return all, err
}

// NamedSince reports whether a file got a payload, or changed while it had it, at or after
// a revision.
func (v *View) NamedSince(payload, revision int64) (bool, error) {
	named := false
	err := v.conn.query(`SELECT 1 FROM node WHERE payload = ?1 AND revision >= ?2
		UNION ALL SELECT 1 FROM version WHERE payload = ?1 AND revision >= ?2`,
		func(*sqlite3.Stmt) (bool, error) { named = true; return false, nil }, payload, revision)
	return named, err
}
