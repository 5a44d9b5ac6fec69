// Package download downloads objects from a mirror's remote, and installs them as local copies.
//
// A [Flight] is one download of a path, shared by all callers that request the path. A flight first waits until its
// ticket is at the head of the path's queue (package order). It then waits in the [Queue] for a download slot. With
// the slot, it makes attempts until one succeeds. In each attempt, a transfer fetches the bytes that the path's
// draft lacks. The draft is then verified and installed.
package download

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// Config holds everything that downloads need from their mirror. Its functions are called concurrently.
type Config struct {
	Remote            objectstore.Store
	Dir               *local.Dir
	Queues            *order.PathQueues
	Drafts            *draft.Table
	Retry             *source.Retrier
	Logger            *slog.Logger
	MaxConcurrentGets int           // the number of download slots
	StallTimeout      time.Duration // how long a GET may stall; zero means no limit
	DetachAll         bool          // every download continues after its callers have left

	// GroupOf returns the group of a download; see mirror.Grouper. It may be nil.
	GroupOf func(objectstore.Path) string
	// ExtraSlots is how many slots there are beyond MaxConcurrentGets, for the groups that are starving.
	ExtraSlots int
	// OnRequested is called when a download of a path is requested. OnFailing is called when a download cannot
	// start, or keeps failing without progress.
	OnRequested func(objectstore.Path)
	OnFailing   func(objectstore.Path, error)
	// OnReceived is called with the number of bytes that a download has received.
	OnReceived func(n int64)
	// OnCopyEnded is called with the result of trying to make a local copy of size bytes. size is -1 if unknown.
	OnCopyEnded func(path objectstore.Path, size int64, err error)
	// OnFlightEnded is called with the result of each flight that has run, unless the flight was unnecessary or
	// canceled.
	OnFlightEnded func(Outcome)
	// WrapError converts a flight's error to the form that the mirror returns to its callers.
	WrapError func(objectstore.Path, error) error
}

// Outcome is the result of a finished download.
type Outcome struct {
	Path objectstore.Path
	Size int64
	Err  error
	// HasWaiter is true if a caller receives Err. IsPrefetch is true if a prefetch, which receives no error, has
	// requested the download.
	HasWaiter, IsPrefetch bool
}

// Queue runs flights, with at most MaxConcurrentGets remote GETs at a time. A flight at the head of its path's
// queue waits here for a download slot. Flights that a caller waits for get a slot first. Queue may be used
// concurrently.
type Queue struct {
	Config
	priority readPriority

	wg                sync.WaitGroup
	mu                sync.Mutex
	urgentFlights     groupedFlights
	backgroundFlights groupedFlights
	runningByGroup    map[string]int
	usedSlots         int
	running           map[*Flight]context.CancelFunc
	closed            bool
	// backingOffCount counts the downloads that have released their slot to back off. slotWaiters has a channel for each
	// of those downloads that now waits for a slot again.
	backingOffCount int
	slotWaiters     []chan struct{}
}

// NewQueue returns an empty queue. The caller closes it.
func NewQueue(config Config) *Queue {
	return &Queue{
		Config: config, priority: readPriority{clock: config.Retry.Clock},
		running: map[*Flight]context.CancelFunc{}, runningByGroup: map[string]int{},
	}
}

// Request holds the options of a download request.
type Request struct {
	Force      bool    // download even if there is a local copy
	Background bool    // low priority: downloads that callers wait for go first
	Prefetch   bool    // no caller receives the error, so a failure is logged
	Detached   bool    // continue without waiters, until another operation waits for the path
	Watcher    Watcher // may be nil
	// FinishesRead says that the download only installs what a read has received. It cancels no eviction, which may
	// have been requested after that read.
	FinishesRead bool
}

// Launch requests a download of path, and returns the new or joined flight. It returns nil if there is nothing to
// do: the path has a local copy and no queued operation, or the request finishes a read of a path that is being evicted.
func (d *Queue) Launch(path objectstore.Path, how Request) *Flight {
	needless := func() bool { return !how.Force && d.Dir.Contains(path) }
	// Fast path that allocates no Flight. Each change of a SlateDB manifest fetches all its SSTs, perhaps ten
	// thousand, and nearly all of them are already local.
	if d.Queues.IsIdleAnd(path, needless) {
		return nil
	}
	d.OnRequested(path)
	f := &Flight{
		path: path, done: make(chan struct{}),
		waiterCount: 1, detached: how.Detached || d.DetachAll,
		force: how.Force, isBackground: how.Background, isPrefetch: how.Prefetch,
	}
	if f.detached && f.isBackground {
		f.waiterCount = 0
	}
	if how.Watcher != nil {
		f.watchers = []Watcher{how.Watcher}
	}
	f.size.Store(-1)
	f.cancelTicket = func() { d.Queues.Cancel(f.ticket) }
	f.ticket = &order.Ticket{
		Path: path, Kind: order.Download, Work: f, YieldsToEvictions: how.FinishesRead,
		OnReady:    func() { d.push(f) },
		OnCanceled: func() { f.end(nil, context.Canceled, func() {}) },
	}
	join := func(ahead order.Work) bool { return ahead.(*Flight).join(f, d.promote) }
	shared, _ := d.Queues.EnqueueOrJoin(f.ticket, join, needless).(*Flight)
	return shared
}

// DownloadLocked downloads path synchronously, without a download slot. The caller holds the path lock.
func (d *Queue) DownloadLocked(ctx context.Context, path objectstore.Path) error {
	_, err := d.download(ctx, &Flight{path: path})
	return err
}

// push makes a flight wait for a download slot, once its ticket is at the head of the path's queue.
func (d *Queue) push(f *Flight) {
	f.mu.Lock()
	f.isQueued = true
	background := f.isBackground
	f.mu.Unlock()
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		d.failAsClosed(f)
		return
	}
	if background {
		d.backgroundFlights.push(d.groupOf(f.path), f)
	} else {
		d.urgentFlights.push(d.groupOf(f.path), f)
	}
	d.startWorkerIfNeeded()
	d.mu.Unlock()
}

// promote adds a waiting background flight to the urgent list. The flight is then in both lists. The worker that
// takes it second finds its ticket already begun, and skips it.
func (d *Queue) promote(f *Flight) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.urgentFlights.push(d.groupOf(f.path), f)
		if d.hasStarvingGroup() {
			d.startWorkerIfNeeded()
		}
	}
}

// startWorkerIfNeeded starts a worker goroutine if a flight is waiting and a slot is free. d.mu is held.
func (d *Queue) startWorkerIfNeeded() {
	needsExtraSlot := d.usedSlots < d.MaxConcurrentGets+d.ExtraSlots && d.hasStarvingGroup()
	if needsExtraSlot || d.usedSlots < d.MaxConcurrentGets && d.countWaiting() > 0 {
		d.usedSlots++
		d.wg.Go(d.work)
	}
}

// countWaiting returns how many flights are waiting for a download slot. d.mu is held.
func (d *Queue) countWaiting() int {
	return d.urgentFlights.count + d.backgroundFlights.count + len(d.slotWaiters)
}

// work runs waiting flights until none is left, or until it hands its slot to a flight that has finished backing
// off.
func (d *Queue) work() {
	for {
		d.mu.Lock()
		switch {
		case d.hasStarvingGroup():
		case d.usedSlots > d.MaxConcurrentGets: // by an extra slot, or by reacquireSlot for a canceled flight
			d.usedSlots--
			d.mu.Unlock()
			return
		case len(d.slotWaiters) > 0:
			close(d.slotWaiters[0])
			d.slotWaiters = d.slotWaiters[1:]
			d.mu.Unlock()
			return
		}
		f := d.takeFlight()
		if f == nil {
			d.usedSlots--
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
		d.run(f)
		d.leaveGroup(f)
	}
}

// tryBorrowSlot takes a free slot for an additional GET of a running flight. It returns false if no slot is free,
// or if another flight is waiting for a slot.
func (d *Queue) tryBorrowSlot() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.usedSlots >= d.MaxConcurrentGets || d.countWaiting() > 0 {
		return false
	}
	d.usedSlots++
	return true
}

// hasSlotWaiters reports whether any flight is waiting for a download slot, so that borrowed slots should be
// returned.
func (d *Queue) hasSlotWaiters() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.countWaiting() > 0
}

// hasUrgentWaiters reports whether a flight that a caller waits for is itself waiting for a download slot.
func (d *Queue) hasUrgentWaiters() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.urgentFlights.count > 0
}

// returnSlot frees a slot that tryBorrowSlot has taken.
func (d *Queue) returnSlot() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.usedSlots--
	d.startWorkerIfNeeded()
}

// run takes the path lock for a flight and performs its download, unless the flight was canceled.
func (d *Queue) run(f *Flight) {
	if !d.Queues.Begin(f.ticket) {
		return
	}
	f.holdsSlot = true
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	release := func() { d.Queues.Finish(f.ticket) }
	stop := func() {
		target := f.activeDraft.Load()
		if target == nil || !d.Dir.Disk.IsAsync() && !target.IsRetired() {
			cancel()
			return
		}
		// A new GET could come too late: a retired draft's object may be replaced already, and with an asynchronous
		// disk a write waits only briefly for the path lock. The draft's current readers therefore keep this GET.
		// Retiring the draft keeps new readers out.
		target.Retire()
		if !target.HasReaders() {
			cancel()
		}
	}
	if !f.begin(stop, d.Dir.Index.Get(f.path)) {
		f.end(f.entry, f.err, release)
		return
	}
	if err := d.Dir.CheckCanCopy(f.path); err != nil && !f.isForced() {
		d.OnFailing(f.path, err)
		f.end(nil, d.WrapError(f.path, err), release)
		return
	}
	d.mu.Lock()
	if d.closed {
		cancel()
	}
	d.running[f] = cancel
	d.mu.Unlock()
	e, err := d.download(ctx, f)
	d.mu.Lock()
	delete(d.running, f)
	closed := d.closed
	d.mu.Unlock()
	switch {
	case err != nil && closed:
		err = d.WrapError(f.path, objectstore.ErrClosed)
	case err != nil && ctx.Err() != nil:
		err = context.Canceled
	default:
		d.OnFlightEnded(f.outcome(err))
		if err != nil {
			err = d.WrapError(f.path, err)
		}
	}
	f.end(e, err, release)
}

// failAsClosed ends a flight with ErrClosed, because the queue was closed before the flight could run.
func (d *Queue) failAsClosed(f *Flight) {
	if d.Queues.Begin(f.ticket) {
		f.end(nil, d.WrapError(f.path, objectstore.ErrClosed), func() { d.Queues.Finish(f.ticket) })
	}
}

// Close stops all flights and waits for them.
func (d *Queue) Close() {
	d.mu.Lock()
	d.closed = true
	waiting := append(d.urgentFlights.takeAll(), d.backgroundFlights.takeAll()...)
	for _, f := range slices.SortedFunc(maps.Keys(d.running), byPath) {
		d.running[f]()
	}
	d.mu.Unlock()
	for _, f := range waiting {
		d.failAsClosed(f)
	}
	d.wg.Wait()
}

func byPath(a, b *Flight) int { return strings.Compare(string(a.path), string(b.path)) }

// Progress returns the progress of the running flights, in path order.
func (d *Queue) Progress() (running []Progress) {
	d.mu.Lock()
	flights := slices.SortedFunc(maps.Keys(d.running), byPath)
	d.mu.Unlock() // unlock before locking any Flight.mu, since Flight.join locks d.mu under Flight.mu
	for _, f := range flights {
		running = append(running, f.progress())
	}
	return running
}
