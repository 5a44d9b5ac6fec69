package bucketdb

import (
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
)

// serviceRecordSuffix is added to the name of a database file for its [serviceRecord].
const serviceRecordSuffix = "-service"

// replacedMark follows the token in the record of a machine that was replaced.
const replacedMark = " replaced"

// serviceRecord is a small file which says that [Replicate] has run a service on a database file. It lies beside that
// file, since a replay replaces the file itself. It is not safe for concurrent use.
type serviceRecord struct {
	path  string
	token string // random
	// id stands for the token in this directory, until the machine boots again. So the successor of a process that has
	// crashed knows its own claim, and a copy of the disk does not.
	id bucketformat.MachineID

	exists, isReplaced bool
}

// loadServiceRecord returns the record of a database file, or a new one that is not saved yet.
func loadServiceRecord(file string) (*serviceRecord, error) {
	r := &serviceRecord{path: file + serviceRecordSuffix, token: rand.Text()}
	text, err := os.ReadFile(r.path)
	if r.exists = err == nil; r.exists {
		r.token, r.isReplaced = strings.CutSuffix(strings.TrimSpace(string(text)), replacedMark)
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
func (r *serviceRecord) save(isReplaced bool) error {
	if r.exists && r.isReplaced == isReplaced {
		return nil
	}
	r.exists, r.isReplaced = true, isReplaced
	text := r.token
	if isReplaced {
		text += replacedMark
	}
	if err := os.WriteFile(r.path, []byte(text+"\n"), 0o666); err != nil { //nolint:gosec // it is no secret, and the umask applies
		return err
	}
	return newfile.GiveToDirectory(r.path)
}

// explain adds to ErrReplaced how to start this machine all the same.
func (r *serviceRecord) explain(err error) error {
	return fmt.Errorf("%w; stop that machine first, or delete %s to take the database back from it", err, r.path)
}
