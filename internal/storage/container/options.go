package container

import (
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Options says how to open a file. The zero value opens an existing file for
// writing, without waiting for another writer.
type Options struct {
	// ReadOnly opens the file without the right to change it. It works beside a
	// writer, in this process or another.
	ReadOnly bool
	// Create makes the file when there is none. It is built under a temporary
	// name and appears whole.
	Create bool
	// Tentative opens a file for writing without changing anything yet: that
	// happens when Begin is called. A Close before leaves everything as it was.
	Tentative bool
	// AcceptMissingLog opens a file although its write-ahead log, or a part of
	// it, is missing: as it was before the commits in it. See Accepted.
	AcceptMissingLog bool
	// WithoutLastCommit opens the file as it was before the log's last commit, if that is
	// inherited; see [Container.LastCommitInherited]. A writer erases it.
	WithoutLastCommit bool
	// Draft, with Create, marks a new file as one that is still being filled,
	// until CloseAs; RemoveDraft removes only such files. Whoever writes to one
	// without this option makes it theirs: it is no draft from then on.
	Draft bool
	// Credentials open an encrypted file. A plain one needs none.
	Credentials *seal.Credentials
	// Seal, with Create, encrypts a new file.
	Seal *Sealing
	// Watch, for tests, sees every nonce that something is encrypted with.
	Watch seal.Watch
	// LockTimeout is how long to wait for another writer to close the file.
	LockTimeout time.Duration
	// Logger receives informational messages; nil discards them.
	Logger *slog.Logger
	// Upgraded, if not nil, is told when the file is raised to a newer version. It must
	// not call the Container.
	Upgraded func(from, to int)
	// Hook, for tests, sees every change on its way to the disk.
	Hook Hook
}

func (o Options) upgraded(from, to int) {
	if o.Upgraded != nil {
		o.Upgraded(from, to)
	}
}

func (o Options) logger() *slog.Logger {
	if o.Logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return o.Logger
}
