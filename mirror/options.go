package mirror

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// The defaults of Options.
const (
	DefaultDownloadConcurrency = 8
	DefaultRemoteScanInterval  = 10 * time.Minute
	DefaultIndexInterval       = 5 * time.Minute
	DefaultMaxIdleFiles        = 256
	DefaultMaxBackoff          = time.Second
	DefaultStallTimeout        = 30 * time.Second
	DefaultUploadTimeout       = 24 * time.Hour
)

// Options are the options of [Open]. The zero value of every field is its
// default. The names that RFC 0034 has for them are given in parentheses.
type Options struct {
	// VFS is the file system for local I/O (with_vfs); nil means vfs.OS.
	VFS vfs.FS
	// DownloadConcurrency is the maximum number of concurrent remote GETs of fetches,
	// prefetches and refetches (with_download_concurrency); zero means 8. A large
	// object uses several when they are free.
	DownloadConcurrency int
	// RemoteScanInterval is the time between remote scans, which remove local
	// copies of objects deleted remotely (with_remote_scan_interval); zero
	// means ten minutes.
	RemoteScanInterval time.Duration
	// WithoutRemoteScan turns the remote scan off (with_remote_scan_interval
	// of None). It must be off when the remote is not strongly consistent.
	WithoutRemoteScan bool
	// Clock is the clock of waits, scans and the last-modified time of
	// mirrored writes (with_system_clock); nil means [SystemClock].
	Clock Clock
	// MaxRetries is how often the mirror repeats a remote call of its own that failed
	// for a transient reason: fetches, prefetches, refetches and Handle.GetRemote
	// (with_max_retries). Zero means forever, as in the RFC; objectstore.NoRetries
	// repeats none. Progress of a download starts the count again.
	MaxRetries objectstore.Retries
	// Backoff is the wait before those retries. Its default Max is one second, as in
	// SlateDB's RetryingObjectStore, so that a remote that comes back is noticed soon.
	Backoff objectstore.Backoff
	// StallTimeout is how long the mirror waits for the next bytes of a remote
	// read of its own, or for a remote's answer to one, before it makes the
	// call again; zero means 30 seconds.
	StallTimeout time.Duration
	// WithoutStallTimeout waits for as long as it takes.
	WithoutStallTimeout bool
	// UploadTimeout is how long the local side of a multipart upload is kept
	// without any call for it; zero means a day. The remote's side goes on: if it
	// is completed later, the object is downloaded.
	UploadTimeout time.Duration
	// KeepUploads lets a multipart upload go on when the local disk fails: only
	// the local copy is given up, and the object is downloaded when it is complete.
	// By default (RFC 0034) the upload is aborted and its caller gets [Local].
	KeepUploads bool
	// Random is the source of the backoff's jitter, numbers in [0, 1). It is
	// called concurrently; nil means math/rand/v2.
	Random func() float64
	// Verify makes every local read check the CRC32C of the 64 KiB blocks
	// that it touches. A damaged copy is dropped, and the read goes on with the remote's
	// bytes of the same version. With it, a read's Body is not an objectstore.FileBody, since the
	// kernel would send unchecked bytes. The checksums are of the bytes as they arrived: those
	// are compared with the remote's CRC, or else with an ETag that is made of MD5s.
	Verify bool
	// Identity is the name of the remote that is kept in LOCK: a directory of
	// another remote is refused. Empty means the remote's String. Copies in a
	// directory that has lost its LOCK are adopted only if Identity is set.
	Identity string
	// IndexInterval is how often the startup index is written when the local
	// copies have changed, besides at Close; zero means five minutes.
	IndexInterval time.Duration
	// MaxIdleFiles is how many files are kept open for later reads; zero
	// means 256. With the default VFS it is at most a quarter of what the
	// process may open. [NoIdleFiles] keeps none open.
	MaxIdleFiles int

	// The options below go beyond RFC 0034. Together they keep a mirror from failing a call
	// that the remote would answer.

	// StreamMisses answers a [ReadThrough] miss without waiting for the object's download.
	// The read makes its own GET, or follows one that is about to bring its bytes. Those of a
	// whole read, and of a range of at least 256 KiB, become part of the copy. The rest is
	// downloaded once reads have taken about a third of the object, or if it has at most 1 MiB.
	// The Body of a miss is no io.ReaderAt. While one is slow, detached downloads for which
	// nobody waits pause.
	StreamMisses bool
	// DetachDownloads lets a download go on when its callers have given up, until a write,
	// delete or eviction of its path waits for it. It holds no slot while it backs off, and
	// fails after three retries if the remote has never answered it.
	DetachDownloads bool
	// Retention names the objects that the mirror keeps local by itself; see [Handle.Warmth].
	// nil means none.
	Retention *Retention
	// RecreateDir makes and locks the directory again when it is removed while the mirror is open.
	RecreateDir bool
	// DiskTimeout is how long a call waits for the local disk; zero or less means as long as it takes.
	// After that, and until the disk has answered, it counts as failed with [ErrDiskStalled]: writes make
	// no copy, reads go on in the remote, and removals are put off. Slow reads of one file that
	// follow each other share one timeout. Open itself waits, and Close waits five times as long for
	// removals. With it, no Body is an objectstore.FileBody.
	DiskTimeout time.Duration
	// MaxCopyDelay is how long a write or a miss waits for its copy; zero means as long as the disk
	// answers. It needs DiskTimeout, with which a copy follows its transfer through a queue. If that stays
	// full for so long, the copy is given up and downloaded later. If the copy is not installed so long
	// after the remote has a write, the write returns, and reads miss until it is. No call waits longer for a removal.
	// A delete takes no turn on its path, and a write whose turn has not come by then goes on without a copy.
	// A crash can so leave a stale copy, which ConfirmRecovered finds.
	MaxCopyDelay time.Duration
	// ConfirmRecovered has the remote confirm each copy that Open has found, since the last mirror may have
	// ended before it could remove a stale one. The scan does that, or else the first [ReadThrough]
	// with a HEAD. If the remote does not answer that within two seconds, the copy is read. The same goes for a
	// copy that is installed after its write has returned. And for 15 minutes after a write whose outcome is
	// unknown, each ReadThrough of its path needs the remote's answer. With MaxCopyDelay, so does the first
	// read of each copy if the last mirror ended before its disk had caught up.
	ConfirmRecovered bool
	// Immutable reports whether a path never gets other bytes. ConfirmRecovered does not apply to such a
	// path, and a range of its partial copy needs no HEAD. It is called concurrently, and must be cheap.
	// nil means that any object may change.
	Immutable func(objectstore.Path) bool
	// ScanAcrossFolders has the scan list all folders together, which takes about one call for each 1,000
	// objects, and no more than one for each copy. The periodic scan also shares the listings of Retention.
	ScanAcrossFolders bool
	// DescribeWrites makes a HEAD after each mirrored write, so that the copy has the remote's time and
	// attributes. Without it, a copy may have the time at which its write returned.
	DescribeWrites bool
	// Inspector checks the downloads of which the remote has no CRC; nil means none.
	Inspector Inspector
	// StorePieceSums gives each copy of more than 64 KiB a file with a checksum for every 4 KiB, which
	// adds a thousandth to its size. A small verified read then reads only those 4 KiB, also the first time.
	StorePieceSums bool

	// Logger receives messages for operators; nil discards them.
	Logger *slog.Logger
}

// NoIdleFiles is the [Options].MaxIdleFiles that keeps no file open.
const NoIdleFiles = -1

// check returns InvalidConfig for an option that makes no sense.
func (o *Options) check() error {
	message := ""
	switch {
	case o.DownloadConcurrency < 0:
		message = "the download concurrency is negative"
	case o.RemoteScanInterval < 0:
		message = "the remote scan interval is negative; WithoutRemoteScan turns the scan off"
	case o.StallTimeout < 0:
		message = "the stall timeout is negative; WithoutStallTimeout turns it off"
	case o.UploadTimeout < 0:
		message = "the upload timeout is negative"
	case o.MaxCopyDelay < 0, o.MaxCopyDelay > 0 && o.DiskTimeout <= 0:
		message = "the delay of a copy is negative, or has no DiskTimeout"
	case o.IndexInterval < 0:
		message = "the index interval is negative"
	case o.MaxIdleFiles < NoIdleFiles:
		message = "the number of idle files is negative; NoIdleFiles keeps none"
	case o.Retention != nil && o.Retention.Keeps == nil:
		message = "the retention has no Keeps"
	case !o.MaxRetries.Valid():
		message = "the number of retries is negative; use objectstore.RetryForever or objectstore.NoRetries"
	default:
		return nil
	}
	return &InvalidConfig{Message: message}
}

// normalize returns the options with their defaults filled in; o may be nil.
func (o *Options) normalize(remote objectstore.Store) Options {
	var n Options
	if o != nil {
		n = *o
	}
	setDefault(&n.DownloadConcurrency, DefaultDownloadConcurrency)
	setDefault(&n.RemoteScanInterval, DefaultRemoteScanInterval)
	setDefault(&n.StallTimeout, DefaultStallTimeout)
	if n.WithoutStallTimeout {
		n.StallTimeout = 0
	}
	setDefault(&n.UploadTimeout, DefaultUploadTimeout)
	setDefault(&n.IndexInterval, DefaultIndexInterval)
	setDefault(&n.MaxIdleFiles, DefaultMaxIdleFiles)
	n.MaxIdleFiles = max(n.MaxIdleFiles, 0)
	setDefault(&n.Backoff.Max, DefaultMaxBackoff)
	n.MaxRetries = n.MaxRetries.Or(objectstore.RetryForever)
	if n.VFS == nil {
		n.VFS = vfs.OS{}
		// Leave most descriptors to connections and the files in use.
		n.MaxIdleFiles = min(n.MaxIdleFiles, vfs.OpenFileLimit()/4)
	}
	if n.Clock == nil {
		n.Clock = SystemClock{}
	}
	if n.Logger == nil {
		n.Logger = slog.New(slog.DiscardHandler)
	}
	if n.Random == nil {
		n.Random = rand.Float64
	}
	if n.Identity == "" {
		n.Identity = remote.String()
	}
	return n
}

func setDefault[T comparable](p *T, value T) {
	var zero T
	if *p == zero {
		*p = value
	}
}

// A Clock is a Mirror's only source of time: for retry backoff, the remote
// scan, the background index and the last-modified time of mirrored writes. Its
// methods are called concurrently.
type Clock interface {
	// Now returns the current time.
	Now() time.Time
	// Sleep returns nil after d, or ctx's error when ctx ends earlier.
	Sleep(ctx context.Context, d time.Duration) error
}

// SystemClock is the operating system's clock. It obeys testing/synctest.
type SystemClock struct{}

// Now implements Clock.
func (SystemClock) Now() time.Time { return time.Now() } //nolint:forbidigo // this is the clock

// Sleep implements Clock.
func (SystemClock) Sleep(ctx context.Context, d time.Duration) error { return clock.Sleep(ctx, d) }
