package stardust

import (
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/request"
	"github.com/stardustdb/stardust/internal/seal"
)

// DefaultMemoryBudget is the memory budget of Options with none, in bytes.
const DefaultMemoryBudget = 256 << 20

// Options say how to open a database. The zero value, like a nil pointer,
// enables no plugins.
type Options struct {
	// Plugins are what the database offers beyond its core.
	Plugins Plugins
	// MemoryBudget bounds, in bytes, what upload buffers, the cache of
	// verified chunks and read-ahead take together. Zero means
	// DefaultMemoryBudget. Each upload needs up to 4 MiB of it. Compression takes
	// an eighth of it for good, at most, and is off below 20 MiB. A process takes
	// more, since Go's heap grows before it is collected: about twice the budget
	// and 50 MiB at the peak. Where memory is limited from outside, set GOMEMLIMIT.
	MemoryBudget int64
	// ReadOnly opens the file for reading, also while another process writes
	// it. The file must exist.
	ReadOnly bool
	// MustExist refuses to create the file when it is missing.
	MustExist bool
	// AcceptMissingLog opens a file although the write-ahead log with its latest
	// commits is missing, cut or damaged, as after a crash when only the database
	// file was copied: in the state before those commits. What is left of a log is
	// kept under another name.
	AcceptMissingLog bool
	// Compression is what new chunks are stored with, from now on whenever the file
	// is open. Empty leaves that as it is: CompressionZstd for a new file, and
	// CompressionNone for one from before there was a choice. It is ignored when
	// read-only.
	Compression Compression
	// Encryption, if not nil, encrypts a new file, and has the keys of an existing
	// one. Nil makes new files plain and opens no others.
	Encryption *Encryption
	// LockTimeout is how long to wait for another writer to close the file.
	// Zero does not wait.
	LockTimeout time.Duration
	// Logger receives what an operator may want to know. Nil discards it.
	Logger *slog.Logger
	// Now is the clock for transactions' informative times. Nil means
	// time.Now. Nothing is ordered by it.
	Now func() time.Time

	// hook, for tests, sees every change on its way to the disk.
	hook container.Hook
	// watch, for tests, sees every nonce that something is encrypted with.
	watch seal.Watch
	// cheapKeys, for tests, makes passphrases quick to try.
	cheapKeys bool
}

// Plugins select the plugins of a database. A nil member is not enabled.
type Plugins struct {
	// Objects enables payloads, files and directories.
	Objects *ObjectsPlugin
}

// ObjectsPlugin enables the objects plugin. It has no settings.
type ObjectsPlugin struct{}

// Compression says how new chunks of a database are stored. Those that are there
// stay as they are, and all can be read whatever it says. Digests, sizes and
// deduplication are always those of the content itself.
type Compression string

const (
	// CompressionNone stores chunks as they are.
	CompressionNone Compression = "none"
	// CompressionZstd stores chunks as Zstandard frames of 64 KiB, except those
	// that hardly get smaller. Software from before it cannot open a file that has
	// such a chunk.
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
// Besides plugins it takes memoryBudget (bytes), readOnly, mustExist,
// acceptMissingLog, lockTimeout (milliseconds), compression (none or zstd) and
// encryption, an object of passphrase, identities, recipients and optional. It returns an error of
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
	options.AcceptMissingLog, _ = r.Boolean("acceptMissingLog")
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
	inner.End()
	r.Adopt(inner)
	return e
}

// normal returns the options with the defaults filled in.
func (o *Options) normal() Options {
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

// orZero returns what a pointer to options means: nil is the zero value.
func orZero[T any](options *T) (o T) {
	if options != nil {
		o = *options
	}
	return o
}

// callback returns a caller's callback as the engine calls it, with values of the
// engine's own type. Nil stays nil.
func callback[From, To any](call func(To), convert func(From) To) func(From) {
	if call == nil {
		return nil
	}
	return func(v From) { call(convert(v)) }
}
