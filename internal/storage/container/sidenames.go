package container

import (
	"errors"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/system"
)

// logNames says what the log and the shared memory are called.
type logNames byte

// The names are the file's with these suffixes. The second kind is used when an
// unrelated file has a name of the first.
const (
	usualNames logNames = iota
	otherNames
	endOfNames
)

func (n logNames) log() string    { return [...]string{"-wal", "-stardust-wal"}[n] }
func (n logNames) memory() string { return [...]string{"-shm", "-stardust-shm"}[n] }

// journal is what SQLite calls a rollback journal, which no database here has.
const journal = "-journal"

// socketSuffix ends every [Container.SocketPath].
const socketSuffix = "-guests.socket"

// AllSideSuffixes returns every suffix that a database's side files may have.
func AllSideSuffixes() []string {
	return []string{usualNames.log(), usualNames.memory(), otherNames.log(), otherNames.memory(), journal, claimSuffix, socketSuffix}
}

func isThere(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && system.IsRegular(info)
}
