package catalog

import "strconv"

// To wipe a purge is to overwrite the bytes that it has left in the file. These settings have the revision of the
// last purge whose wipe has begun, and has ended. So a purge needs no mark, whichever release made or pulled it.
const (
	settingWiping = "wiping"
	settingWiped  = "wiped"
)

// PendingWipe is a purge whose bytes may still be in the file. The zero value stands for none.
type PendingWipe struct {
	Revision int64
	// Begun says that a compaction has set out to wipe it.
	Begun bool
}

// PendingWipe returns the last purge, unless that is wiped.
func (v *View) PendingWipe() (PendingWipe, error) {
	purge, err := v.Note(AttributePurge)
	if err != nil || purge.Revision == 0 {
		return PendingWipe{}, err
	}
	revision := strconv.FormatInt(purge.Revision, 10)
	wiped, err := v.Setting(settingWiped)
	if err != nil || wiped == revision {
		return PendingWipe{}, err
	}
	wiping, err := v.Setting(settingWiping)
	return PendingWipe{purge.Revision, wiping == revision}, err
}

// BeginWipe records that a wipe has begun.
func (t *Tx) BeginWipe(w PendingWipe) error {
	return t.SetSetting(settingWiping, strconv.FormatInt(w.Revision, 10))
}

// EndWipe records that the file has no byte of a purge, nor of an earlier one.
func (t *Tx) EndWipe(w PendingWipe) error {
	return t.SetSetting(settingWiped, strconv.FormatInt(w.Revision, 10))
}

// ForgotSincePurge reports whether the last forget was no purge. Nothing then tells a replica or a bucket to wipe what it took.
func (v *View) ForgotSincePurge() (bool, error) {
	last, listed, err := v.lastForget()
	if err != nil || !listed || last.last == 0 {
		return !listed, err
	}
	forgot := true
	err = v.journal(func(e *journalEntry) (bool, error) {
		c, err := decodeChanges(e.changes)
		forgot = err != nil || !c.purge
		return false, err
	})
	return forgot, err
}
