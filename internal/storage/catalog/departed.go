package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/ncruces/go-sqlite3"
)

// settingDeparted is the name prefix of departed rows. A departed row is a copy of a chunk row or manifest row that
// a commit has deleted. The copy serves the readers that still have the payload open. Departed rows are stored as
// settings, so they are not replicated.
const settingDeparted = "departed/"

func departedChunkName(row int64) string { return fmt.Sprintf("%sc%x", settingDeparted, row) }

// departedManifestPrefix returns the name prefix of the saved copies of a deleted payload's manifest. The start
// offset of a segment, in decimal, completes the name.
func departedManifestPrefix(payload int64) string {
	return fmt.Sprintf("%sm%x/", settingDeparted, payload)
}

func departedSegmentName(payload, start int64) string {
	return departedManifestPrefix(payload) + strconv.FormatInt(start, 10)
}

// SaveDepartedRows saves copies of the manifests and chunk rows that the Tx is about to delete, for readers that still have
// the payloads open.
func (t *Tx) SaveDepartedRows(payloads []Payload, chunks []Chunk) error {
	if err := t.createSettingTable(); err != nil {
		return err
	}
	for i := range payloads {
		err := t.saveManifestCopy(&payloads[i])
		if err != nil && !errors.Is(err, ErrCorrupt) { // no reader could use a damaged manifest
			return err
		}
	}
	for i := range chunks {
		if err := t.putSetting(departedChunkName(chunks[i].ID), encodeDeparted(&chunks[i])); err != nil {
			return err
		}
	}
	return nil
}

func (t *Tx) saveManifestCopy(p *Payload) error {
	for at := int64(0); at < p.Size; {
		segment, err := t.Segment(p, at)
		if err != nil {
			return err
		}
		entries := encodeEntries(nil, segment.Entries)
		if err := t.putSetting(departedSegmentName(p.ID, segment.Start), string(entries)); err != nil {
			return err
		}
		at = segment.End()
	}
	return nil
}

// departedChunkSize is the encoded length of the saved copy of a deleted chunk row: the digest, the offset and two
// sizes.
const departedChunkSize = 32 + 8 + 4 + 4

func encodeDeparted(c *Chunk) string {
	b := append(make([]byte, 0, departedChunkSize), c.Digest[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(c.Offset))
	b = binary.LittleEndian.AppendUint32(b, uint32(c.Size))
	b = binary.LittleEndian.AppendUint32(b, uint32(c.Stored))
	return string(b)
}

// DepartedChunk returns the saved copy of a deleted chunk's row, and whether there is one.
func (v *View) DepartedChunk(row int64) (c Chunk, found bool, err error) {
	value, err := v.Setting(departedChunkName(row))
	if err != nil || value == "" {
		return c, false, err
	}
	if len(value) != departedChunkSize {
		return c, false, corrupt("setting %q: malformed", departedChunkName(row))
	}
	b := []byte(value)
	c.ID = row
	copy(c.Digest[:], b)
	c.Offset = int64(binary.LittleEndian.Uint64(b[32:]))
	c.Size = int64(binary.LittleEndian.Uint32(b[40:]))
	c.Stored = int64(binary.LittleEndian.Uint32(b[44:]))
	return c, true, nil
}

// DepartedManifest returns the saved copies of a deleted payload's manifest segments, in no particular order.
func (v *View) DepartedManifest(payload int64) (segments []Segment, err error) {
	prefix := departedManifestPrefix(payload)
	err = v.Settings(prefix, func(name, value string) error {
		start, err := strconv.ParseInt(name, 10, 64)
		if err != nil || start < 0 {
			return corrupt("setting %q: malformed", prefix+name)
		}
		entries, err := decodeEntries([]byte(value), start)
		segments = append(segments, Segment{start, entries})
		return err
	})
	return segments, err
}

// Departed is a set of departed rows: saved copies of deleted rows that open payloads still need. The zero value is
// empty.
type Departed struct {
	Chunks []Chunk
	names  map[string]bool
}

// Has reports whether the set contains the departed row with the given setting name.
func (d Departed) Has(name string) bool { return d.names[name] }

// DepartedOf returns the saved copies of deleted rows that belong to the given payloads. A payload that has not
// been deleted has no copies.
func (v *View) DepartedOf(payloads []int64) (Departed, error) {
	d := Departed{names: make(map[string]bool)}
	chunks := make(map[int64]bool)
	for _, payload := range payloads {
		segments, err := v.DepartedManifest(payload)
		if err != nil {
			return d, err
		}
		for _, segment := range segments {
			d.names[departedSegmentName(payload, segment.Start)] = true
			for _, e := range segment.Entries {
				chunks[e.Chunk] = true
			}
		}
	}
	for row := range chunks {
		c, found, err := v.DepartedChunk(row)
		if err != nil {
			return d, err
		}
		if found {
			d.names[departedChunkName(row)] = true
			d.Chunks = append(d.Chunks, c)
		}
	}
	return d, nil
}

// DepartedExcept returns the setting names of all departed rows that are not in needed. The names can be passed to
// [Tx.DropDeparted].
func (v *View) DepartedExcept(needed Departed) (names []string, err error) {
	there, err := v.hasTable(`setting`)
	if err != nil || !there {
		return nil, err
	}
	err = v.conn.query(`SELECT name FROM setting WHERE name >= ? AND name < ?`, func(s *sqlite3.Stmt) (bool, error) {
		name := string(s.ColumnRawBlob(0))
		if !needed.names[name] {
			names = append(names, name)
		}
		return true, nil
	}, []byte(settingDeparted), []byte(settingDeparted+"\xff"))
	return names, err
}

// DropDeparted deletes the departed rows (saved copies of deleted rows) with the given setting names.
func (t *Tx) DropDeparted(names []string) error {
	if len(names) == 0 {
		return nil
	}
	for _, name := range names {
		if err := t.conn.exec(`DELETE FROM setting WHERE name = ?`, []byte(name)); err != nil {
			return err
		}
	}
	return t.putSetting(settingHasForgottenBytes, "yes")
}

// DropDepartedExcept deletes all departed rows (saved copies of deleted rows) that are not in needed.
func (t *Tx) DropDepartedExcept(needed Departed) error {
	names, err := t.DepartedExcept(needed)
	if err != nil {
		return err
	}
	return t.DropDeparted(names)
}
