package core

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A temporary database is an ordinary file named temporaryName, in its own directory whose name begins with
// temporaryPrefix.
const (
	temporaryPrefix = "stardust-temporary-"
	temporaryName   = "db"
	// temporaryGracePeriod is how old a temporary directory without a writer must be before it counts as abandoned.
	// A younger directory's creator may be about to open its database.
	temporaryGracePeriod = time.Minute
)

// openTemporary implements [Options.Temporary]: it creates a database in a new directory that Close removes.
func openTemporary(path string, o Options) (*DB, error) {
	const op = "open"
	if path != "" || o.ReadOnly || o.MustExist {
		return nil, WithOp(op, InvalidArgument("a temporary database is new, so its path must be empty, and it can be neither read-only nor required to exist"))
	}
	dir, err := system.MkdirTemp(temporaryPrefix)
	if err != nil {
		return nil, WithOp(op, &status.Error{Status: status.IO, Message: "cannot make a temporary database", Err: err})
	}
	removeAbandonedTemporaries(dir)
	o.Temporary = false
	dir, _ = filepath.Abs(dir) // cannot fail: MkdirTemp has just used the working directory
	db, err := Open(filepath.Join(dir, temporaryName), o)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	db.temporaryDir = dir
	return db, nil
}

// removeAbandonedTemporaries removes the temporary databases of programs that exited without closing them. fresh is
// a directory that was just created beside them; its modification time serves as the file system's current time.
func removeAbandonedTemporaries(fresh string) {
	now, err := os.Stat(fresh)
	if err != nil {
		return
	}
	entries, _ := os.ReadDir(os.TempDir()) // best effort: ignore what cannot be listed or removed
	for _, entry := range entries {
		if !entry.IsDir() || !strings.HasPrefix(entry.Name(), temporaryPrefix) {
			continue
		}
		dir := filepath.Join(os.TempDir(), entry.Name())
		info, err := entry.Info()
		if err == nil && now.ModTime().Sub(info.ModTime()) > temporaryGracePeriod && container.LacksWriter(filepath.Join(dir, temporaryName)) {
			_ = os.RemoveAll(dir)
		}
	}
}
