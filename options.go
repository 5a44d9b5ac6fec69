package stardust

import (
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/request"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// DefaultMemoryBudget is the default for Options.MemoryBudget, in bytes.
const DefaultMemoryBudget = 256 << 20

// Options say how to open a database. The zero value, like a nil pointer,
// enables no plugins.
type Options struct {
	// Plugins are what the database offers beyond its core.
	Plugins Plugins
	// MemoryBudget bounds, in bytes, the total memory used by upload buffers, the caches
	// of rows, pages and verified chunks, and read-ahead. Zero means DefaultMemoryBudget. Each upload
	// needs up to 4 MiB of it. Compression permanently reserves up to an eighth of it
	// and is off below 20 MiB. A process takes more, since Go's heap grows before it is
	// collected: about twice the budget and 50 MiB at the peak. Where memory is limited
	// from outside, set GOMEMLIMIT.
	MemoryBudget int64
	// ReadOnly opens the file for reading, also while another process writes
	// it. The file must exist.
	ReadOnly bool
	// MustExist refuses to create the file when it is missing.
	MustExist bool
	// Temporary makes a new database for a test, in a directory of its own beneath [os.TempDir]. The path
	// of Open must be empty; [DB.Info] has the real one. Close removes the directory. One that a program
	// has left behind is removed by a later Open with Temporary, once it is a minute old.
	Temporary bool
	// AcceptMissingLog opens a file even if the write-ahead log with its latest commits
	// is missing, truncated or damaged, as after a crash when only the database file
	// was copied. The file opens in its state before those commits. What is left of a
	// log is kept under another name.
	AcceptMissingLog bool
	// AcceptMissingContent opens a copy that was made during a write and lacks content of its
	// last commits, so that [DB.Check] can list that content and [DB.Heal] restore it.
	// AcceptMissingLog implies it.
	AcceptMissingContent bool
	// Compression sets how new chunks are stored, in this and later sessions. Empty
	// keeps the current setting: CompressionZstd for a new file, and CompressionNone
	// for one that predates the setting. It is ignored when read-only.
	Compression Compression
	// FastCommits turns on that stored option of the file; see [DB.SetFastCommits]. If that fails, as
	// beside a process of release 0.7, the Logger gets a warning and the database works without it.
	// False leaves the file as it is. It is ignored when read-only.
	FastCommits bool
	// ChecksumReads lets this handle's reads by path go by the stored checksums of blocks of 64 KiB. They then need
	// not hash a whole chunk first, which is far quicker for a part of a large file. They notice damage by accident,
	// but not a block that was replaced together with its checksum. Reads by digest, checks, exports, backups and
	// pushes always verify digests; see also [Reader.VerifyDigests].
	ChecksumReads bool
	// Encryption, if not nil, encrypts a new file, and has the keys of an existing one.
	// Nil creates and opens only unencrypted files.
	Encryption *Encryption
	// LockTimeout is how long to wait for another writer to close the file.
	// Zero does not wait.
	LockTimeout time.Duration
	// Guest writes through the process that has the file open for writing, if that accepts
	// guests (see [DB.AcceptGuests]) and Compression is empty. A guest can change the tree,
	// tag, forget, expire and compact. If it tries to change keys, hold writes or pull, the error says why it cannot.
	// Its writes return StatusUnavailable once that process has ended, unless that had set Shared.
	Guest bool
	// Shared lets any number of processes, and of DBs in one process, write the file. The first holds
	// it, and the others are its guests, with the limits of Guest. When the holder ends or is killed, a
	// guest takes over, and can then do all that the first could. A write that is under way then is made once,
	// or fails with CodeUnknownOutcome. For that, a guest keeps its uncommitted content in an encrypted temporary file too.
	//
	// A writer that accepts no guests is waited for: by Open for LockTimeout, where zero means five
	// seconds, and by a write for at least 30 seconds. Compression counts only if Open finds no holder;
	// otherwise another one than the file's is logged as a warning.
	//
	// Windows has no guests: there the first Open logs a warning, and a second gets CodeInUse.
	Shared bool
	// SharedOnly says whom this process admits while it holds the file: programs with Shared, and no others.
	// Those may rely on having the file to themselves, so they wait for it. The commands open a file with
	// SharedOnly and Guest. With SharedOnly and Shared, commands are admitted too.
	SharedOnly bool
	// Maintain runs [DB.Maintain] until Close, with days in the local time zone. So the policy of
	// [DB.SetRetention] keeps the database bounded. Of several processes that set it, one does the work,
	// whichever holds the file. Without it, or without a policy, nothing expires. It does not go with ReadOnly.
	Maintain bool
	// Logger receives messages for operators. Nil discards them.
	Logger *slog.Logger
	// Now is the clock for transactions' times and for retention. Nil means time.Now.
	// Retention and reads by time go by it; the order of commits does not.
	Now func() time.Time
	// Upgraded, if not nil, is told when a commit has raised a format of a file that an
	// earlier release made. That release refuses the file from then on. Nothing is raised
	// in a session that commits nothing. It is called during the commit, and must not call
	// the database. The Logger gets a warning in any case.
	Upgraded func(Upgrade)

	// endsFastCommits turns that option off. A document has it as fastCommits false.
	endsFastCommits bool
	// succeeds is the guest that takes over by this open, or nil.
	succeeds *engine.Engine
	// hook, for tests, sees every change on its way to the disk.
	hook container.Hook
	// watch, for tests, sees every nonce that something is encrypted with.
	watch seal.Watch
	// cheapKeys, for tests, makes passphrases quick to try.
	cheapKeys bool
}

// Upgrade says that one of a file's formats was raised to a newer version.
type Upgrade struct {
	Format   string // "file" or "tables"
	From, To int
}

// announce returns the function that is told of an upgrade of one format.
func (o *Options) announce(path, format string) func(from, to int) {
	return func(from, to int) {
		o.Logger.Warn("upgraded a format; earlier releases refuse the file", "path", path, "format", format, "from", from, "to", to)
		if o.Upgraded != nil {
			o.Upgraded(Upgrade{format, from, to})
		}
	}
}

// Plugins select the plugins of a database. A nil member is not enabled.
type Plugins struct {
	// Objects enables payloads, files and directories.
	Objects *ObjectsPlugin
}

// ObjectsPlugin enables the objects plugin. It has no settings.
type ObjectsPlugin struct{}

// Compression says how new chunks of a database are stored. Existing chunks are left
// unchanged and are readable under any setting. Digests, sizes and deduplication are
// always those of the content itself.
type Compression string

const (
	// CompressionNone stores chunks as they are.
	CompressionNone Compression = "none"
	// CompressionZstd stores chunks as Zstandard frames of 64 KiB, except those that
	// hardly get smaller. Versions that predate it cannot open a file that has such a
	// chunk.
	CompressionZstd Compression = "zstd"
)

// check refuses anything but the constants and the empty string.
func (c Compression) check() error {
	switch c {
	case "", CompressionNone, CompressionZstd:
		return nil
	}
	return invalid("Compression: %q is neither %q nor %q", string(c), CompressionNone, CompressionZstd)
}

// ParseOptions reads options from a document such as plugins {objects {}}.
// Besides plugins it takes memoryBudget (bytes), readOnly, mustExist, temporary, guest, shared, sharedOnly, maintain,
// fastCommits (false turns it off), checksumReads, acceptMissingLog, lockTimeout (milliseconds), compression (none or zstd) and
// encryption, an object of passphrase, identities, recipients, optional and remember. It returns an error of
// StatusInvalidArgument that names an unknown member or a wrong value, and of
// StatusClosed for a closed document.
func ParseOptions(document *Document) (*Options, error) {
	const op = "options"
	options := new(Options)
	r, err := newRequest(document)
	if err != nil {
		return nil, withOp(op, err)
	}
	if plugins, ok := r.Object("plugins"); ok {
		if objects, ok := plugins.Object("objects"); ok {
			options.Plugins.Objects = new(ObjectsPlugin)
			objects.End()
			plugins.Adopt(objects)
		}
		plugins.End()
		r.Adopt(plugins)
	}
	options.MemoryBudget, _ = r.Integer("memoryBudget")
	if options.MemoryBudget < 0 {
		r.Fail("memoryBudget: %d bytes; it cannot be negative", options.MemoryBudget)
	}
	options.ReadOnly, _ = r.Boolean("readOnly")
	options.MustExist, _ = r.Boolean("mustExist")
	options.Temporary, _ = r.Boolean("temporary")
	options.Guest, _ = r.Boolean("guest")
	options.Shared, _ = r.Boolean("shared")
	options.SharedOnly, _ = r.Boolean("sharedOnly")
	options.Maintain, _ = r.Boolean("maintain")
	options.AcceptMissingLog, _ = r.Boolean("acceptMissingLog")
	options.ChecksumReads, _ = r.Boolean("checksumReads")
	fast, given := r.Boolean("fastCommits")
	options.FastCommits, options.endsFastCommits = fast, given && !fast
	timeout, _ := r.Integer("lockTimeout")
	if timeout < 0 || timeout > int64(24*time.Hour/time.Millisecond) {
		r.Fail("lockTimeout: %d milliseconds; it can be 0 to one day", timeout)
	}
	compression, _ := r.Text("compression")
	options.Compression = Compression(compression)
	if err := options.Compression.check(); err != nil {
		r.Fail("compression: %q is neither none nor zstd", compression)
	}
	options.Encryption = parseEncryption(r)
	options.LockTimeout = time.Duration(timeout) * time.Millisecond
	r.End()
	if r.Err() != nil {
		return nil, withOp(op, r.Err())
	}
	return options, nil
}

// parseEncryption reads the member encryption, if there is one.
func parseEncryption(r *request.Request) *Encryption {
	inner, ok := r.Object("encryption")
	if !ok {
		return nil
	}
	e := new(Encryption)
	e.Passphrase, _ = inner.Text("passphrase")
	e.Identities = inner.Texts("identities")
	e.Recipients = inner.Texts("recipients")
	e.Optional, _ = inner.Boolean("optional")
	remember, _ := inner.Boolean("remember")
	if remember {
		e.Cache = new(KeyCache)
	}
	inner.End()
	r.Adopt(inner)
	return e
}

// normalize returns the options with the defaults filled in.
func (o *Options) normalize() Options {
	n := orZero(o)
	if n.MemoryBudget == 0 {
		n.MemoryBudget = DefaultMemoryBudget
	}
	if n.Logger == nil {
		n.Logger = slog.New(slog.DiscardHandler)
	}
	if n.Now == nil {
		n.Now = time.Now //nolint:forbidigo // the one place where the clock comes in
	}
	return n
}

// orZero returns *options, or the zero value if options is nil.
func orZero[T any](options *T) (o T) {
	if options != nil {
		o = *options
	}
	return o
}

// callback adapts a caller's callback to take the engine's own type. Nil stays nil.
func callback[From, To any](call func(To), convert func(From) To) func(From) {
	if call == nil {
		return nil
	}
	return func(v From) { call(convert(v)) }
}
