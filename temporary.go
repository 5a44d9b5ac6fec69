package stardust

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/storage/container"
)

// A temporary database is an ordinary file in a directory of its own.
const (
	temporaryPrefix = "stardust-temporary-"
	temporaryName   = "db"
	// temporaryGrace is the age below which a directory without a writer may be about to get one.
	temporaryGrace = time.Minute
)

// openTemporary is Open with [Options.Temporary].
func openTemporary(path string, o Options) (*DB, error) {
	const op = "open"
	if path != "" || o.ReadOnly || o.MustExist {
		return nil, withOp(op, invalid("a temporary database is new, so its path must be empty, and it can be neither read-only nor required to exist"))
	}
	dir, err := os.MkdirTemp("", temporaryPrefix)
	if err != nil {
		return nil, withOp(op, &Error{Status: StatusIO, Message: "cannot make the directory of a temporary database", Err: err})
	}
	removeAbandoned(dir)
	o.Temporary = false
	dir, _ = filepath.Abs(dir) // the working directory was just used
	db, err := Open(filepath.Join(dir, temporaryName), &o)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	db.temporary = dir
	return db, nil
}

// removeAbandoned removes the temporary databases of programs that ended without closing them. They lie
// beside a directory that was just made, whose time stands for the file system's clock.
func removeAbandoned(fresh string) {
	now, err := os.Stat(fresh)
	if err != nil {
		return
	}
	entries, _ := os.ReadDir(os.TempDir()) // what cannot be listed or removed stays
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), temporaryPrefix) {
			continue
		}
		dir := filepath.Join(os.TempDir(), entry.Name())
		info, err := entry.Info()
		if err == nil && now.ModTime().Sub(info.ModTime()) > temporaryGrace && container.LacksWriter(filepath.Join(dir, temporaryName)) {
			_ = os.RemoveAll(dir)
		}
	}
}
