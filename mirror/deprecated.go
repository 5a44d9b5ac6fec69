package mirror

import (
	"context"
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// A Builder collects the arguments of [Open]. Its methods set one option each and return
// the Builder. It is not safe for concurrent use.
//
// Deprecated: Use [Open] and [Options].
type Builder struct {
	dir     string
	remote  objectstore.Store
	policy  Policy
	options Options
}

// NewBuilder begins a Mirror of remote in the directory dir.
//
// Deprecated: Use [Open].
func NewBuilder(dir string, remote objectstore.Store, policy Policy) *Builder {
	return &Builder{dir, remote, policy, Options{
		DownloadConcurrency: DefaultDownloadConcurrency,
		RemoteScanInterval:  DefaultRemoteScanInterval,
		IndexInterval:       DefaultIndexInterval,
		MaxIdleFiles:        DefaultMaxIdleFiles,
	}}
}

// Build opens the mirror, with the errors of [Open].
//
// Deprecated: Use [Open].
func (b *Builder) Build(ctx context.Context) (*Mirror, error) {
	// A Builder treats zero as an explicit value, but Options treats zero as the default. Reject or translate zeros
	// here.
	o := b.options
	switch {
	case o.DownloadConcurrency == 0:
		return nil, &InvalidConfig{Message: "the download concurrency is zero"}
	case o.RemoteScanInterval == 0 && !o.WithoutRemoteScan:
		return nil, &InvalidConfig{Message: "the remote scan interval is zero; WithoutRemoteScan turns the scan off"}
	case o.IndexInterval == 0:
		return nil, &InvalidConfig{Message: "the index interval is zero"}
	case o.MaxIdleFiles < 0:
		return nil, &InvalidConfig{Message: "the number of idle files is negative"}
	case o.MaxIdleFiles == 0:
		o.MaxIdleFiles = NoIdleFiles
	}
	return Open(ctx, b.dir, b.remote, b.policy, &o)
}

// WithVFS sets the file system for local I/O.
//
// Deprecated: Use [Options].VFS.
func (b *Builder) WithVFS(fs vfs.FS) *Builder {
	b.options.VFS = fs
	return b
}

// WithDownloadConcurrency sets the greatest number of concurrent remote GETs.
//
// Deprecated: Use [Options].DownloadConcurrency.
func (b *Builder) WithDownloadConcurrency(n int) *Builder {
	b.options.DownloadConcurrency = n
	return b
}

// WithRemoteScanInterval turns the remote scan on and sets its interval.
//
// Deprecated: Use [Options].RemoteScanInterval.
func (b *Builder) WithRemoteScanInterval(d time.Duration) *Builder {
	b.options.RemoteScanInterval, b.options.WithoutRemoteScan = d, false
	return b
}

// WithoutRemoteScan turns the remote scan off.
//
// Deprecated: Use [Options].WithoutRemoteScan.
func (b *Builder) WithoutRemoteScan() *Builder {
	b.options.RemoteScanInterval, b.options.WithoutRemoteScan = 0, true
	return b
}

// WithClock sets the clock.
//
// Deprecated: Use [Options].Clock.
func (b *Builder) WithClock(clock Clock) *Builder {
	b.options.Clock = clock
	return b
}

// WithMaxRetries sets how often the mirror repeats a call of its own; zero or less
// repeats none.
//
// Deprecated: Use [Options].MaxRetries, where none is objectstore.NoRetries.
func (b *Builder) WithMaxRetries(n int) *Builder {
	b.options.MaxRetries = objectstore.NoRetries
	if n > 0 {
		b.options.MaxRetries = objectstore.Retries(n)
	}
	return b
}

// WithBackoff sets the waits before retries.
//
// Deprecated: Use [Options].Backoff.
func (b *Builder) WithBackoff(backoff objectstore.Backoff) *Builder {
	b.options.Backoff = backoff
	return b
}

// WithRandom sets the source of the backoff's jitter.
//
// Deprecated: Use [Options].Random.
func (b *Builder) WithRandom(random func() float64) *Builder {
	b.options.Random = random
	return b
}

// WithVerification makes every local read check its blocks.
//
// Deprecated: Use [Options].WithoutVerification.
func (b *Builder) WithVerification(on bool) *Builder {
	b.options.WithoutVerification = !on
	return b
}

// WithLogger sets the logger.
//
// Deprecated: Use [Options].Logger.
func (b *Builder) WithLogger(logger *slog.Logger) *Builder {
	b.options.Logger = logger
	return b
}

// WithIdentity sets the name of the remote that is kept in LOCK.
//
// Deprecated: Use [Options].Identity.
func (b *Builder) WithIdentity(identity string) *Builder {
	b.options.Identity = identity
	return b
}

// WithIndexInterval sets how often the startup index is written.
//
// Deprecated: Use [Options].IndexInterval.
func (b *Builder) WithIndexInterval(d time.Duration) *Builder {
	b.options.IndexInterval = d
	return b
}

// WithMaxIdleFiles sets how many files are kept open for later reads, 0 for none.
//
// Deprecated: Use [Options].MaxIdleFiles, where none is [NoIdleFiles].
func (b *Builder) WithMaxIdleFiles(n int) *Builder {
	b.options.MaxIdleFiles = n
	return b
}
