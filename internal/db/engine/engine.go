package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// Options say how an [Engine] runs. The root package fills in the defaults.
type Options struct {
	ReadOnly     bool
	MemoryBudget int64  // in bytes
	Compression  string // of new chunks; empty keeps the file's setting
	Logger       *slog.Logger
	Now          func() time.Time
	// Shared says that the file's guests take over from its holder.
	Shared bool
	// AcceptMissingChunks opens a file that looks like a torn copy because it lacks chunks.
	AcceptMissingChunks bool
	// Upgraded, if not nil, is told when a commit has raised the tables' version.
	Upgraded func(from, to int)
}

// Engine is an open database.
type Engine struct {
	*File
	Catalog  *catalog.Catalog
	Payloads *payload.Store
	Queue    *commit.Queue // nil when read-only

	// Pace is that of its forgets. Tests change it before they make one.
	Pace Pace
	// Consistent says that its reads catch up with its own upstream first.
	Consistent atomic.Bool
	// WarnStale is the function of replica.DB.AllowStaleReads, or nil.
	WarnStale atomic.Pointer[func()]

	options    Options
	checking   chan struct{} // holds a token while a check is under way
	compacting chan struct{} // the same for a compaction
	proving    chan struct{} // the same for needSound
	soundAt    time.Time     // when its last check began, or zero
	switching  sync.Mutex    // held while fast commits are turned on or off

	guest       *guest       // nil unless another process holds the file
	content     *heldContent // nil unless the file is live, and open for reading
	predecessor *Engine      // nil unless it has taken over from a guest of this process, and shares the next two with that
	inUse       *inUse
	needs       *needs
	loans       loans
	forgets     atomic.Int64 // counts the commits of forgets
	compacted   atomic.Bool  // Expire has nothing to give back
	hasDeparted atomic.Bool  // some departed rows may be this writer's own
}

// Open starts the database in a container that was opened tentatively. It takes the
// container over, and after an error has closed it without changing a byte.
func Open(c *container.Container, o Options) (*Engine, error) {
	f := newFile(c)
	tables, err := catalog.Open(c.DSN(), catalog.Options{
		ReadOnly: o.ReadOnly,
		Readers:  max(4, 2*runtime.GOMAXPROCS(0)),
		Pragmas:  container.Pragmas(),
		Begin:    c.Begin, Made: setCompression(cmp.Or(o.Compression, defaultCompression)),
		Damage: c.Damage, CheckAtPath: c.CheckAtPath, Stamp: c.Stamp, EraseFailed: c.EraseFailed, Upgraded: o.Upgraded, Records: records{f.Heap},
	})
	if err != nil {
		return nil, errors.Join(err, f.close())
	}
	e := &Engine{
		File: f, Catalog: tables, Payloads: payload.New(tables, f.Heap, o.MemoryBudget, o.Logger),
		Pace: Pace{StepRows: stepRows}, options: o, inUse: new(inUse), needs: new(needs),
		checking: make(chan struct{}, 1), compacting: make(chan struct{}, 1), proving: make(chan struct{}, 1),
	}
	e.Payloads.SetPinCounter(func(row int64, change int) { c.CountPin(container.PinOpen, row, change) })
	if o.ReadOnly && tables.IsLive() {
		e.content = newHeldContent(c)
		e.Payloads.SetUpstream(e.content)
	}
	if err := e.start(context.Background()); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return e, nil
}

// start gives the heap its live records, and a writer its queue. The file is
// changed only after every check has passed.
func (e *Engine) start(ctx context.Context) error {
	var last int64
	var compression string
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		if last, err = v.LastRevision(); err != nil {
			return err
		}
		if compression, err = Compression(v); payload.IsDamage(err) {
			// The setting says nothing about what is stored, so nothing is lost with it.
			e.options.Logger.Warn("storing new content uncompressed", "error", err)
			err = nil
		}
		if err != nil {
			return err
		}
		if err := e.findCopies(v); err != nil {
			return err
		}
		if err := e.proof(ctx, v); err != nil {
			return err
		}
		if err := e.withholdInherited(v); err != nil {
			return err
		}
		return e.adopt(v, e.Catalog, e.options.ReadOnly)
	})
	if err != nil || e.options.ReadOnly {
		return err
	}
	if err := e.Container.Begin(); err != nil {
		return err
	}
	e.Container.FlushFirstLogPosition(e.Catalog.HasFastCommits())
	e.dropCopies()
	if err := e.compress(ctx, compression); err != nil {
		return err
	}
	e.Queue = commit.Start(e.Catalog, e.Heap.Sync, e.options.Now, last)
	e.Queue.WithReserve, e.Queue.CheckFence = e.withRoom, e.checkFence
	e.inheritTurn()
	return nil
}

// Close commits what is queued and closes the file.
func (e *Engine) Close() error {
	if e.Queue != nil {
		e.Queue.Close()
		e.dropCopies()
	}
	e.loans.close()
	if e.guest != nil {
		e.guest.link.close()
	}
	if e.content != nil {
		e.content.link.close()
	}
	e.stopListing()
	e.Heap.Close() // it may be reading the tables
	return errors.Join(e.Catalog.Close(), e.close())
}

// OpenError says which file could not be opened.
type OpenError struct {
	Path string
	Err  error
}

// Error implements error.
func (e *OpenError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *OpenError) Unwrap() error { return e.Err }

// ExistsError reports that an existing file has the name that a new one needs. That
// file was left as it is.
type ExistsError struct{ Message string }

// Error implements error.
func (e *ExistsError) Error() string { return e.Message }

var (
	// ErrNothingLeft says that a salvage found no trace of a database.
	ErrNothingLeft = errors.New("nothing of a Stardust database is left in it")
	// ErrPartial says that a repair would drop the content that a file left to its bucket.
	ErrPartial = errors.New("has only a part of its content, and a repair would drop the rest")
	// ErrOvertaken says that a forget removed a chunk before a backup could copy it.
	ErrOvertaken = errors.New("was forgotten before it was copied; make the backup again")
)

// The values of catalog.SettingCompression.
const (
	compressionNone    = "none"
	compressionZstd    = "zstd"
	defaultCompression = compressionZstd // of new files
)

// Compression returns the compression used for a file's new chunks. Files that predate
// the setting use none.
func Compression(v *catalog.View) (string, error) {
	value, err := v.Setting(catalog.SettingCompression)
	if err != nil || value == "" {
		return compressionNone, err
	}
	return value, nil
}

func setCompression(value string) func(*catalog.Tx) error {
	return func(tx *catalog.Tx) error { return tx.SetSetting(catalog.SettingCompression, value) }
}

// compress turns compression on if the options ask for it, or else the file's setting
// does. What the options say becomes the setting.
func (e *Engine) compress(ctx context.Context, setting string) error {
	if want := e.options.Compression; want != "" && want != setting {
		if err := e.Catalog.Write(ctx, setCompression(want)); err != nil {
			return err
		}
		setting = want
	}
	if setting != compressionZstd {
		return nil // none, or one that a newer version knows
	}
	return e.Payloads.Compress()
}

// ChunkProgress reports the progress of a pass over all chunks.
type ChunkProgress struct {
	Chunks, TotalChunks int64
	Bytes, TotalBytes   int64
}

// step counts a chunk of a size and tells report, which may be nil.
func (p *ChunkProgress) step(size int64, report func(ChunkProgress)) {
	p.Chunks++
	p.Bytes += size
	if report != nil {
		report(*p)
	}
}
