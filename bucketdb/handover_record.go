package bucketdb

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// serviceState is what a machine knows of its own part in a handover. It follows the token in the record.
type serviceState string

const (
	stateUnsaved serviceState = "none"
	// stateJoining is a new machine that has not started its service yet. Its file may lack the old machine's last writes.
	stateJoining  serviceState = "joining"
	stateServing  serviceState = "serving"
	stateReplaced serviceState = container.StateReplaced // the file refuses writes
)

// serviceRecord is a small file which keeps the state of [Replicate] on a database file across restarts. It lies beside that
// file, since a replay replaces the file itself. It is not safe for concurrent use.
type serviceRecord struct {
	path  string
	token string // random
	// id stands for the token in this directory, until the machine boots again. So the successor of a process that has
	// crashed knows its own claim, and a copy of the disk does not.
	id bucketformat.MachineID

	state serviceState
}

// loadServiceRecord returns the record of a database file, or a new one that is not saved yet.
func loadServiceRecord(file string) (*serviceRecord, error) {
	resolved, err := system.Resolve(file)
	if err != nil {
		return nil, err
	}
	r := &serviceRecord{path: resolved + container.ServiceRecordSuffix, token: rand.Text(), state: stateUnsaved}
	text, err := os.ReadFile(r.path)
	if err == nil {
		token, state, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
		r.token, r.state = token, cmp.Or(serviceState(state), stateServing) // a power failure may have left it empty
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	site, errSite := system.SiteOf(filepath.Dir(file))
	directory, errDirectory := system.FileID(filepath.Dir(file))
	sum := sha256.Sum256(fmt.Append(nil, r.token, site.Mount, directory))
	r.id = bucketformat.MachineID(sum[:])
	return r, errors.Join(errSite, errDirectory)
}

// save stores the record, if it is new or has changed.
func (r *serviceRecord) save(state serviceState) error {
	if r.state == state {
		return nil
	}
	r.state = state
	if err := os.WriteFile(r.path, fmt.Appendln(nil, r.token, state), 0o666); err != nil { //nolint:gosec // it is no secret, and the umask applies
		return err
	}
	return newfile.GiveToDirectory(r.path)
}

// isNew reports whether the machine has never started its service.
func (r *serviceRecord) isNew() bool { return r.state == stateUnsaved || r.state == stateJoining }

// explain adds to ErrReplaced how to start this machine all the same.
func (r *serviceRecord) explain(err error) error {
	return fmt.Errorf("%w; stop that machine first, or delete %s to take the database back from it", err, r.path)
}
