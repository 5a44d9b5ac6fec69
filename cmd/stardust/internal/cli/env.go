package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/bucketurl"
)

// Env is the world as a command sees it: its terminal, and how it opens databases and stores.
// Only one goroutine may use it at a time.
type Env struct {
	open.Opener
	OutageTimeout time.Duration
	// IndexDir is where imports keep what they saw; empty means nowhere.
	IndexDir string
}

// NewEnv returns the process's own streams, clock and environment.
func NewEnv() *Env {
	e := &Env{Opener: open.New(ui.Standard())}
	if caches, err := os.UserCacheDir(); err == nil {
		e.IndexDir, e.KnownDir = filepath.Join(caches, "stardust", "imports"), bucketurl.KnownDir()
	}
	return e
}

// IsMissing reports whether an error says that a node or file does not exist.
func IsMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// ErrIsDirectory says that a directory was given in place of a file.
var ErrIsDirectory = errors.New("is a directory, not a file")
