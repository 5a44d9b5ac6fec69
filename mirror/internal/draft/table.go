package draft

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// A draft that has stopped growing is kept for draftTimeout, since the next range may be asked for.
	draftTimeout = time.Minute
	// maxIdleDrafts bounds the drafts without users: each has an open file.
	maxIdleDrafts = 64
	// answerTimeout is how long a read waits for the first byte of another's GET, before it asks
	// the remote itself. It is a third of the time after which SlateDB's client gives up.
	answerTimeout = 10 * time.Second
)

// Reservation is the share of a policy's bytes that one temporary file takes. It may be used concurrently.
type Reservation interface {
	// GrowTo makes it at least so many bytes, and reports whether the policy allows that.
	GrowTo(bytes int64) bool
	// Release gives the bytes back.
	Release()
}

// Inspector is mirror.Inspector.
type Inspector interface {
	Knows(path objectstore.Path) bool
	Inspect(content io.ReaderAt, size int64) error
}

// Config is all that drafts know of their mirror. Its functions are called concurrently.
type Config struct {
	Dir    *local.Dir
	Lines  *order.Lines
	Remote objectstore.Store // for the GETs of reads
	Clock  local.Waiter

	Inspector Inspector // may be nil
	// PartSize is source.PartSize. It is nil if the ETags of uploads in parts are not checked.
	PartSize func(ctx context.Context, object objectstore.ObjectMeta, number int64) (int64, error)
	// Vouch returns an error if an answer may not be the remote's. The download then starts over.
	Vouch func(context.Context, objectstore.ObjectMeta) error

	// Stage creates the file for an object of size bytes. The error is ErrNotKept, or that of the disk.
	Stage          func(ctx context.Context, path objectstore.Path, size int64) (*local.Staged, error)
	NewReservation func() Reservation
	// Download has a download check and install a complete draft. It returns a channel that is
	// closed at its end, or nil if the path has a copy.
	Download func(objectstore.Path) <-chan struct{}
	// ReadError returns a reader's error in the form that callers get.
	ReadError func(objectstore.Path, error) error

	// Received is told of the bytes that the feeds of reads bring.
	Received func(n int64)
	// Ended is told that a read has installed a copy of size bytes, or why it could not.
	Ended func(path objectstore.Path, size int64, err error)
	// Damaged is told that a reader could not read the copy that its draft has become.
	Damaged func(objectstore.Path, *local.Entry, error)
}

// Table has the drafts of a mirror. It may be used concurrently.
type Table struct {
	Config
	feeding sync.WaitGroup // the goroutines of the feeds of reads
	buffers sync.Pool      // of *[]byte
	md5s    atomic.Int64   // the ETags that were MD5s, less those that only looked so

	mu      sync.Mutex
	current map[objectstore.Path]*Draft // those that are not retired
	all     map[*Draft]bool
	idle    []*Draft // those without users, the oldest first
	closed  bool
}

// NewTable returns an empty table. The caller closes it.
func NewTable(config Config) *Table {
	t := &Table{Config: config, current: map[objectstore.Path]*Draft{}, all: map[*Draft]bool{}}
	t.buffers.New = func() any { return new(make([]byte, source.CopySize)) }
	return t
}

func (t *Table) buffer() *[]byte { return t.buffers.Get().(*[]byte) }

func (t *Table) newDraft(path objectstore.Path) *Draft {
	return &Draft{table: t, path: path, files: files{room: t.NewReservation(), removing: make(chan struct{}, 1)}}
}

// Acquire returns the draft of a path, a blank one if it has none. The caller releases it.
func (t *Table) Acquire(path objectstore.Path) *Draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.current[path]
	switch {
	case d != nil:
		t.idle = slices.DeleteFunc(t.idle, func(other *Draft) bool { return other == d })
	case t.closed:
		d = t.newDraft(path)
		d.enter(failed)
		d.retired, d.failure = true, objectstore.ErrClosed
	default:
		d = t.newDraft(path)
		t.current[path], t.all[d] = d, true
	}
	d.users++
	return d
}

// share adds a user to a draft that the caller has acquired.
func (t *Table) share(d *Draft) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d.users++
}

// Need says what spares a caller of [Table.Join] its own GET.
type Need uint8

// The needs.
const (
	AllBytes Need = iota // all bytes are present or about to come
	Begun                // the draft is open
	OwnGet               // nothing does
)

// meets reports whether the draft has what a caller needs. d.mu is held.
func (d *Draft) meets(need Need) bool {
	if need == AllBytes {
		return d.offers(Span{0, d.object.Meta.Size})
	}
	return need == Begun && d.usable()
}

// Join is Acquire for a caller that wants the whole object. It first waits for the answer to another
// such caller's GET. If the draft lacks what it needs then, the caller makes a GET of its own. With lead,
// others wait for that one, until the caller calls [Draft.Answered].
func (t *Table) Join(ctx context.Context, path objectstore.Path, need Need) (d *Draft, lead bool) {
	d = t.Acquire(path)
	for {
		var limit time.Duration
		var retired bool
		d.change(func() {
			now := t.Clock.Now()
			retired = d.retired
			switch {
			case retired:
			case !d.askedAt.IsZero():
				limit = d.askedAt.Add(answerTimeout).Sub(now)
			case d.willBeInstalledSoon():
				limit = answerTimeout
			case !d.meets(need):
				d.askedAt, lead = now, true
			}
		})
		if retired { // the GET has failed, or its object is not kept: each asks for itself
			t.Release(d)
			return t.Acquire(path), false
		}
		waitIsOver := func() bool {
			pending := !d.askedAt.IsZero() || d.willBeInstalledSoon()
			return d.retired || !pending
		}
		if limit <= 0 || !d.await(ctx, limit, waitIsOver) {
			return d, lead
		}
	}
}

// Release ends a use of a draft. The last user frees it, unless a later read or a download
// that is in line may go on with it.
func (t *Table) Release(d *Draft) {
	awaited := !t.Lines.Idle(d.path)
	keep := d.holds(func() bool { return d.usable() && (d.worthKeeping || awaited) })
	var unused *Draft
	t.mu.Lock()
	d.users--
	switch {
	case d.users > 0:
	case keep && t.current[d.path] == d:
		t.idle = append(t.idle, d)
		if len(t.idle) > maxIdleDrafts {
			unused = t.idle[0]
		}
	default:
		unused = d
	}
	if unused != nil {
		t.forget(unused)
	}
	t.mu.Unlock()
	t.free(unused)
}

// remove takes a retired draft out of the table.
func (t *Table) remove(d *Draft) {
	t.mu.Lock()
	idle := slices.Contains(t.idle, d)
	t.forget(d)
	t.mu.Unlock()
	if idle {
		t.free(d)
	}
}

// forget makes sure that a draft gets no new users. t.mu is held.
func (t *Table) forget(d *Draft) {
	if t.current[d.path] == d {
		delete(t.current, d.path)
	}
	t.idle = slices.DeleteFunc(t.idle, func(other *Draft) bool { return other == d })
}

// free frees a draft that has no users and gets none. d may be nil.
func (t *Table) free(d *Draft) {
	if d == nil {
		return
	}
	d.files.free(t.Dir)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, d)
}

// Find returns the draft of a path, or nil.
func (t *Table) Find(path objectstore.Path) *Draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current[path]
}

// Retire retires the draft of a path, if it has one.
func (t *Table) Retire(path objectstore.Path) {
	d := t.Find(path)
	if d != nil {
		d.Retire()
	}
}

// RetireIdle retires the drafts that have no users, and reports whether there were any.
func (t *Table) RetireIdle() bool {
	t.mu.Lock()
	idle := slices.Clone(t.idle)
	t.mu.Unlock()
	for _, d := range idle {
		d.Retire()
	}
	return len(idle) > 0
}

// Expire retires the drafts that have stopped growing, until ctx ends. Reads do not keep a draft:
// its bytes are checked only once it is complete, so wrong ones would be served for good.
func (t *Table) Expire(ctx context.Context) {
	var before map[*Draft]int64
	for t.Clock.Sleep(ctx, draftTimeout) == nil {
		now := make(map[*Draft]int64)
		for _, d := range t.sorted() {
			size, resting := d.restingSize()
			last, known := before[d]
			switch {
			case !resting:
			case known && size == last:
				d.Retire()
			default:
				now[d] = size
			}
		}
		before = now
	}
}

// sorted returns all drafts in the order of their paths, so that a simulation can be repeated.
func (t *Table) sorted() []*Draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Keys(t.all), func(a, b *Draft) int { return strings.Compare(string(a.path), string(b.path)) })
}

// CountIdle returns how many drafts have no users.
func (t *Table) CountIdle() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.idle)
}

// Close stops all feeds and removes the temporary files. No download runs any more.
func (t *Table) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	all := t.sorted()
	for _, d := range all {
		d.Fail(objectstore.ErrClosed)
	}
	t.feeding.Wait()
	for _, d := range all {
		d.await(context.Background(), 0, func() bool { return d.state != staging })
		d.files.removeTemporary()
	}
}
