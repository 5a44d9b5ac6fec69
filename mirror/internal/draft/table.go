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
	// idleDraftTimeout is how long a draft that has stopped growing is retained, in case a client requests the next
	// range.
	idleDraftTimeout = time.Minute
	// maxIdleDrafts limits the number of drafts without users, since each holds an open file.
	maxIdleDrafts = 64
	// responseTimeout is how long a read waits for the first byte of another caller's GET before it sends its own
	// GET. It is a third of the timeout of SlateDB's client.
	responseTimeout = 10 * time.Second
)

// Reservation is the part of a policy's byte budget that is reserved for one temporary file. It may be used
// concurrently.
type Reservation interface {
	// GrowTo raises the reservation to at least the given number of bytes, and reports whether the policy allows
	// that.
	GrowTo(bytes int64) bool
	// Release returns the reserved bytes to the policy's budget.
	Release()
}

// Inspector verifies the checksums that a file format embeds in an object. It has the same methods as
// mirror.Inspector, which documents them.
type Inspector interface {
	Knows(path objectstore.Path) bool
	Inspect(content io.ReaderAt, size int64) error
}

// Config holds everything that drafts need from their mirror. Its functions are called concurrently.
type Config struct {
	Dir    *local.Dir
	Queues *order.PathQueues
	Remote objectstore.Store // the store to which reads send their GETs
	Clock  local.Clock

	Inspector Inspector // may be nil
	// PartSize returns the size of one part of an object's multipart upload, like source.PartSize. If it is nil,
	// the ETags of multipart uploads are not checked.
	PartSize func(ctx context.Context, object objectstore.ObjectMeta, number int64) (int64, error)
	// ConfirmResponse returns an error if a response may have come from a proxy instead of the remote. The download
	// then restarts.
	ConfirmResponse func(context.Context, objectstore.ObjectMeta) error

	// Stage creates the temporary file for an object of size bytes. The error is ErrNotKept or a disk error.
	Stage          func(ctx context.Context, path objectstore.Path, size int64) (*local.StagedCopy, error)
	NewReservation func(objectstore.Path) Reservation
	// StartDownload starts a download that verifies and installs a complete draft. It returns a channel that is
	// closed when the download ends, or nil if the path already has a local copy or is being evicted.
	StartDownload func(objectstore.Path) <-chan struct{}
	// WrapReadError converts a Reader's error to the form that the mirror returns to its callers.
	WrapReadError func(objectstore.Path, error) error

	// OnReceived is called with the number of bytes that a read's feed has received.
	OnReceived func(n int64)
	// OnCopyEnded is called when a read has installed a local copy of size bytes (err is nil), or has failed to
	// make the copy.
	OnCopyEnded func(path objectstore.Path, size int64, err error)
	// OnDamaged is called when a Reader fails to read the installed copy that its draft has become.
	OnDamaged func(objectstore.Path, *local.Entry, error)
}

// Table tracks the drafts of one mirror by path. It may be used concurrently.
type Table struct {
	Config
	feedGoroutines sync.WaitGroup // the goroutines of the feeds that reads have started
	buffers        sync.Pool      // of *[]byte
	md5Score       atomic.Int64   // ETags that matched as MD5s, minus ETags that only looked like MD5s

	mu      sync.Mutex
	current map[objectstore.Path]*Draft // the drafts that are not retired
	all     map[*Draft]bool
	idle    []*Draft // the drafts without users, oldest first
	closed  bool
}

// NewTable returns an empty table. The caller closes it.
func NewTable(config Config) *Table {
	t := &Table{Config: config, current: map[objectstore.Path]*Draft{}, all: map[*Draft]bool{}}
	t.buffers.New = func() any { return new(make([]byte, source.CopyBufferSize)) }
	return t
}

func (t *Table) buffer() *[]byte { return t.buffers.Get().(*[]byte) }

func (t *Table) newDraft(path objectstore.Path) *Draft {
	return &Draft{table: t, path: path, files: files{reservation: t.NewReservation(path), removeLock: make(chan struct{}, 1)}}
}

// Acquire returns the current draft of a path, creating a blank draft if there is none. The caller must Release it.
func (t *Table) Acquire(path objectstore.Path) *Draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.current[path]
	switch {
	case d != nil:
		t.idle = slices.DeleteFunc(t.idle, func(other *Draft) bool { return other == d })
	case t.closed:
		d = t.newDraft(path)
		d.setState(stateFailed)
		d.isRetired, d.failure = true, objectstore.ErrClosed
	default:
		d = t.newDraft(path)
		t.current[path], t.all[d] = d, true
	}
	d.users++
	return d
}

// addUser increments the reference count of a draft that the caller has already acquired.
func (t *Table) addUser(d *Draft) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d.users++
}

// Need is what a draft must offer for a caller of [Table.Join] to do without a GET of its own.
type Need uint8

// What a draft must offer for a caller of Table.Join to skip its own GET.
const (
	NeedAllBytes  Need = iota // all bytes are in the draft or about to arrive
	NeedOpenDraft             // the draft is open, whatever bytes it holds
	NeedOwnGet                // the caller sends its own GET in any case
)

// satisfies reports whether the draft offers enough that a caller with this need can skip its own GET. d.mu is held.
func (d *Draft) satisfies(need Need) bool {
	if need == NeedAllBytes {
		return d.canServe(Span{0, d.object.Meta.Size})
	}
	return need == NeedOpenDraft && d.isUsable()
}

// Join is like Acquire, for a caller that wants the whole object. If another such caller has a GET pending, Join
// first waits for that response. If the draft then does not meet need, the caller must send its own GET. If
// isLeader is true, other callers wait for that GET until the caller calls [Draft.EndPendingGet].
func (t *Table) Join(ctx context.Context, path objectstore.Path, need Need) (d *Draft, isLeader bool) {
	d = t.Acquire(path)
	for {
		var limit time.Duration
		var retired bool
		d.update(func() {
			now := t.Clock.Now()
			retired = d.isRetired
			switch {
			case retired:
			case !d.pendingGetSince.IsZero():
				limit = d.pendingGetSince.Add(responseTimeout).Sub(now)
			case d.willBeInstalledSoon():
				limit = responseTimeout
			case !d.satisfies(need):
				d.pendingGetSince, isLeader = now, true
			}
		})
		if retired { // the leader's GET failed or the object gets no copy, so each caller sends its own GET
			t.Release(d)
			return t.Acquire(path), false
		}
		canStopWaiting := func() bool {
			pending := !d.pendingGetSince.IsZero() || d.willBeInstalledSoon()
			return d.isRetired || !pending
		}
		if limit <= 0 || !d.await(ctx, limit, canStopWaiting) {
			return d, isLeader
		}
	}
}

// Release drops the caller's reference to a draft. The last user frees the draft, unless a later read or a queued
// download may continue it.
func (t *Table) Release(d *Draft) {
	hasQueuedOperation := !t.Queues.IsIdle(d.path)
	var unused *Draft
	// d.mu stays locked until d.users is updated. Otherwise the last user could free a draft that a read has just made
	// worth keeping.
	d.mu.Lock()
	keep := d.isUsable() && (d.hasCompletedRead || hasQueuedOperation)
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
		t.removeFromLookup(unused)
	}
	t.mu.Unlock()
	d.mu.Unlock()
	t.free(unused)
}

// remove takes a retired draft out of the table, and frees the draft if it has no users.
func (t *Table) remove(d *Draft) {
	t.mu.Lock()
	idle := slices.Contains(t.idle, d)
	t.removeFromLookup(d)
	t.mu.Unlock()
	if idle {
		t.free(d)
	}
}

// removeFromLookup removes a draft from current and idle, so that it gets no new users. t.mu is held.
func (t *Table) removeFromLookup(d *Draft) {
	if t.current[d.path] == d {
		delete(t.current, d.path)
	}
	t.idle = slices.DeleteFunc(t.idle, func(other *Draft) bool { return other == d })
}

// free releases the files of a draft that has no users and cannot be acquired again. d may be nil.
func (t *Table) free(d *Draft) {
	if d == nil {
		return
	}
	d.files.free(t.Dir)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, d)
}

// Find returns the current draft of a path without acquiring it, or nil.
func (t *Table) Find(path objectstore.Path) *Draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current[path]
}

// Retire withdraws the current draft of a path, if any, from new reads and from installation.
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

// ExpireLoop periodically retires the drafts that have stopped growing, until ctx ends. Reads do not extend a draft's
// life. A draft is verified only once it is complete, so an incomplete draft could otherwise serve corrupt bytes
// forever.
func (t *Table) ExpireLoop(ctx context.Context) {
	var before map[*Draft]int64
	for t.Clock.Sleep(ctx, idleDraftTimeout) == nil {
		now := make(map[*Draft]int64)
		for _, d := range t.sortedDrafts() {
			size, isIdle := d.sizeAndIdleness()
			last, known := before[d]
			switch {
			case !isIdle:
			case known && size == last:
				d.Retire()
			default:
				now[d] = size
			}
		}
		before = now
	}
}

// sortedDrafts returns all drafts in path order, which keeps simulation tests deterministic.
func (t *Table) sortedDrafts() []*Draft {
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

// Close stops all feeds and removes the temporary files. All downloads must have ended.
func (t *Table) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	all := t.sortedDrafts()
	for _, d := range all {
		d.Fail(objectstore.ErrClosed)
	}
	t.feedGoroutines.Wait()
	for _, d := range all {
		d.await(context.Background(), 0, func() bool { return d.state != stateStaging })
		d.files.removeTemporary()
	}
}
