package open

import (
	"os"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/objectstore"
)

// Opener opens databases and stores as the flags of a command line say. Only one goroutine
// may use it at a time.
type Opener struct {
	ui.Terminal

	LockTimeout time.Duration
	// AcceptMissingLog opens a database in the state before its lost log.
	AcceptMissingLog bool
	// AcceptMissingContent lets check and heal into a torn copy.
	AcceptMissingContent bool
	// Compression is that of a database from now on, or empty.
	Compression stardust.Compression
	// Upstream is the URL of the bucket that has every commit, or empty.
	Upstream string
	// StaleReads lets reads go on without asking the bucket for other machines' commits.
	StaleReads bool
	Keys       KeySources
	NoCreate   bool // a missing database is an error
	// KnownDir has the records of [Opener.Remember]. Empty means that none are kept.
	KnownDir string
	// Bandwidth limits each store that is opened.
	Bandwidth objectstore.Bandwidth
	// Outage is nil unless the command waits for a bucket that does not answer.
	Outage *bucketurl.Outage
	// Stall is how long a command without an Outage waits for a bucket that sends nothing. Zero means a minute.
	Stall time.Duration
	// TakesBuckets lets Read and Write take a bucket's URL in place of a file.
	TakesBuckets bool

	// storedURL is a URL that the command follows although the user has not named it.
	storedURL string
}

// New returns an opener that asks and tells at a terminal, with the passphrase of the
// process's environment.
func New(t ui.Terminal) Opener {
	return Opener{Terminal: t, Keys: KeySources{Variable: os.Getenv(PassphraseVariable)}}
}
