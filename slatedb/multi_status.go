package slatedb

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
)

// DatabaseStatus says what a [MultiPolicy] has seen of one database. If the mirror has the policy's Retention, Err
// also says why one of the database's SSTs cannot be downloaded. With Selection.Limit, it says if they have no room.
type DatabaseStatus struct {
	PolicyStatus
	// Idle says that the database is not polled. ManifestID is then that of the time when it became idle, and
	// Checkpoints is zero.
	Idle bool
}

// Databases returns the status of each database that is mirrored, in the order of their roots. It takes time
// proportional to the number of retained SSTs.
func (m *MultiPolicy) Databases() []DatabaseStatus {
	var all []DatabaseStatus
	downloadErrs := m.downloadErrs()
	for _, d := range m.all() {
		if d.isOpened.Load() {
			status := DatabaseStatus{PolicyStatus: d.policy.Status(), Idle: d.isIdle()}
			status.ManifestID = m.manifestID(d)
			status.Err = cmp.Or(status.Err, downloadErrs[d], m.roomErr(d))
			all = append(all, status)
		}
	}
	return all
}

// downloadErrs returns, for each database that retains an SST whose download fails, the error of one such SST.
func (m *MultiPolicy) downloadErrs() map[*database]error {
	handle := m.handle.Load()
	if handle == nil {
		return nil
	}
	errs, failures := map[*database]error{}, handle.Failures()
	for _, path := range slices.Sorted(maps.Keys(failures)) { // sorted, so that each status names the same SST
		name, _ := slateformat.ParseName(path)
		owner, borrowers := m.find(name.Root)
		for _, d := range append([]*database{owner}, borrowers...) {
			if d != nil && errs[d] == nil && d.retains(name) {
				errs[d] = failures[path]
			}
		}
	}
	return errs
}

// manifestID returns the newest manifest that was processed for a database, or zero.
func (m *MultiPolicy) manifestID(d *database) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	newest := d.policy.state.view().newest
	switch {
	case newest != nil:
		return newest.ID
	case d.isIdle():
		return d.idleManifestID
	}
	return 0
}

// HasManifest reports whether any database has a ManifestID, at less cost than [MultiPolicy.Databases].
func (m *MultiPolicy) HasManifest() bool {
	for _, d := range m.all() {
		if m.manifestID(d) != 0 {
			return true
		}
	}
	return false
}

// OtherRoots counts the calls for manifests and compactions objects of databases that are not selected.
func (m *MultiPolicy) OtherRoots() int64 { return m.otherRoots.Load() }

// Err returns the [Policy.Err] of the first database that has one, with its root. If none has, it is an
// [ErrNoRoom] that names the first database that lacks room under Selection.Limit, or nil.
func (m *MultiPolicy) Err() error {
	all := m.all()
	return cmp.Or(firstErr(all, func(d *database) error { return d.policy.Err() }), firstErr(all, m.roomErr))
}

func firstErr(databases []*database, errOf func(*database) error) error {
	for _, d := range databases {
		err := errOf(d)
		if err != nil {
			return fmt.Errorf("database %q: %w", string(d.policy.state.view().root), err)
		}
	}
	return nil
}

// Notice returns the [Policy.Notice] of the first database that has one, with its root, or "".
func (m *MultiPolicy) Notice() string {
	for _, d := range m.all() {
		notice := d.policy.Notice()
		if notice != "" {
			return fmt.Sprintf("database %q: %s", string(d.policy.state.view().root), notice)
		}
	}
	return ""
}
