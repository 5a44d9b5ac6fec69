// Package download makes objects local.
//
// A [Flight] is one download of a path, which all who ask for it share. It takes a turn in the path's
// line, and then waits in the [Queue] for a slot. There it makes attempts until one succeeds. In each, a
// transfer brings what the path's draft lacks. The draft is then verified and installed.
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

// Config is all that downloads know of their mirror. Its functions are called concurrently.
type Config struct {
	Remote objectstore.Store
	Dir    *local.Dir
	Lines  *order.Lines
	Drafts *draft.Table
	Retry  *source.Retrier
	Logger *slog.Logger
	Limit  int           // of GETs at a time
	Stall  time.Duration // how long a GET may stall; zero means no limit
	Detach bool          // every flight is detached

	// Wanted is told that a flight is asked for, and Failing that one gets nowhere.
	Wanted  func(objectstore.Path)
	Failing func(objectstore.Path, error)
	// Received is told of the bytes that arrive.
	Received func(n int64)
	// Tried is told how the making of a copy of size bytes has ended; size is -1 if unknown.
	Tried func(path objectstore.Path, size int64, err error)
	// Ended is told how a flight has ended that was neither needless nor stopped.
	Ended func(Outcome)
	// Error returns a flight's error in the form that callers get.
	Error func(objectstore.Path, error) error
}

// Outcome is how a flight has ended.
type Outcome struct {
	Path objectstore.Path
	Size int64
	Err  error
	// Awaited says that a caller gets Err, and Prefetched that one has asked who does not.
	Awaited, Prefetched bool
}

// Queue runs flights, at most Limit remote GETs at a time. Flights whose turn has come wait here for
// a slot: those that someone waits for first. It may be used concurrently.
type Queue struct {
	Config
	priority priority

	wg      sync.WaitGroup
	mu      sync.Mutex
	urgent  []*Flight
	later   []*Flight
	busy    int // slots in use
	running map[*Flight]context.CancelFunc
	closed  bool
	// Downloads without a slot: those that back off, and those of them that wait for one again.
	resting  int
	resuming []chan struct{}
}

// NewQueue returns an empty queue. The caller closes it.
func NewQueue(config Config) *Queue {
	return &Queue{Config: config, priority: priority{clock: config.Retry.Clock}, running: map[*Flight]context.CancelFunc{}}
}

// Demand says how a download is wanted.
type Demand struct {
	Force      bool    // even if there is a copy
	Background bool    // others go first
	Prefetch   bool    // nobody learns of a failure
	Detached   bool    // it goes on without interest, until another operation waits for its path
	Watcher    Watcher // may be nil
}

// Launch has path downloaded, by a flight of its own or one that it joins. It
// returns nil when there is nothing to do: the path is local and idle.
func (d *Queue) Launch(path objectstore.Path, how Demand) *Flight {
	needless := func() bool { return !how.Force && d.Dir.Contains(path) }
	// A manifest of ten thousand SSTs is fetched with each change, and nearly
	// all of them are local: those must not cost a flight each.
	if d.Lines.IsIdle(path, needless) {
		return nil
	}
	d.Wanted(path)
	f := &Flight{
		path: path, done: make(chan struct{}),
		interest: 1, detached: how.Detached || d.Detach,
		force: how.Force, background: how.Background, prefetched: how.Prefetch,
	}
	if f.detached && f.background {
		f.interest = 0
	}
	if how.Watcher != nil {
		f.watchers = []Watcher{how.Watcher}
	}
	f.size.Store(-1)
	f.leaveLine = func() { d.Lines.Cancel(f.turn) }
	f.turn = &order.Turn{
		Path: path, Kind: order.Download, Work: f,
		Start:    func() { d.push(f) },
		Canceled: func() { f.end(nil, context.Canceled, func() {}) },
	}
	join := func(ahead order.Work) bool { return ahead.(*Flight).join(f, d.promote) }
	shared, _ := d.Lines.Share(f.turn, join, needless).(*Flight)
	return shared
}

// InTurn downloads a path whose turn the caller holds. It takes no slot.
func (d *Queue) InTurn(ctx context.Context, path objectstore.Path) error {
	_, err := d.download(ctx, &Flight{path: path})
	return err
}

// push queues a flight whose turn has come.
func (d *Queue) push(f *Flight) {
	f.mu.Lock()
	f.queued = true
	background := f.background
	f.mu.Unlock()
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		d.refuse(f)
		return
	}
	if background {
		d.later = append(d.later, f)
	} else {
		d.urgent = append(d.urgent, f)
	}
	d.hire()
	d.mu.Unlock()
}

// promote moves a queued flight to those that someone waits for: it is in both
// queues from then on, and whoever takes it second finds it begun.
func (d *Queue) promote(f *Flight) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.urgent = append(d.urgent, f)
	}
}

// hire starts a worker when there is work and a free slot. d.mu is held.
func (d *Queue) hire() {
	if d.busy < d.Limit && d.waiting() > 0 {
		d.busy++
		d.wg.Go(d.work)
	}
}

// waiting returns how many wait for a slot. d.mu is held.
func (d *Queue) waiting() int { return len(d.urgent) + len(d.later) + len(d.resuming) }

// work runs flights until there are none, or it hands its slot to one that has rested.
func (d *Queue) work() {
	for {
		d.mu.Lock()
		var f *Flight
		switch {
		case d.busy > d.Limit: // see resume
			d.busy--
			d.mu.Unlock()
			return
		case len(d.resuming) > 0:
			close(d.resuming[0])
			d.resuming = d.resuming[1:]
			d.mu.Unlock()
			return
		case len(d.urgent) > 0:
			f, d.urgent = pop(d.urgent)
		case len(d.later) > 0:
			f, d.later = pop(d.later)
		default:
			d.busy--
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
		d.run(f)
	}
}

func pop(queue []*Flight) (*Flight, []*Flight) {
	f := queue[0]
	queue[0] = nil
	if len(queue) == 1 {
		return f, nil
	}
	return f, queue[1:]
}

// lend takes a free slot for another GET of a flight that runs. It returns
// false when there is none, or a flight waits for it.
func (d *Queue) lend() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.busy >= d.Limit || d.waiting() > 0 {
		return false
	}
	d.busy++
	return true
}

// wanted reports whether a flight waits for a slot that was lent.
func (d *Queue) wanted() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.waiting() > 0
}

// isUrged reports whether a flight waits for a slot that somebody waits for.
func (d *Queue) isUrged() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.urgent) > 0
}

// giveBack ends a lend.
func (d *Queue) giveBack() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy--
	d.hire()
}

// run runs a flight whose turn has come, unless it was canceled.
func (d *Queue) run(f *Flight) {
	if !d.Lines.Begin(f.turn) {
		return
	}
	f.slotted = true
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	release := func() { d.Lines.Finish(f.turn) }
	stop := func() {
		target := f.target.Load()
		if target == nil || !d.Dir.Disk.Trails() {
			cancel()
			return
		}
		// A write waits only briefly for this turn, so it could replace the object before a new GET arrives.
		// The readers therefore keep this GET, and no others join them.
		target.Retire()
		if !target.IsRead() {
			cancel()
		}
	}
	if !f.begin(stop, d.Dir.Index.Get(f.path)) {
		f.end(f.entry, f.err, release)
		return
	}
	if err := d.Dir.MayCopy(f.path); err != nil && !f.replaces() {
		d.Failing(f.path, err)
		f.end(nil, d.Error(f.path, err), release)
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
		err = d.Error(f.path, objectstore.ErrClosed)
	case err != nil && ctx.Err() != nil:
		err = context.Canceled
	default:
		d.Ended(f.outcome(err))
		if err != nil {
			err = d.Error(f.path, err)
		}
	}
	f.end(e, err, release)
}

// refuse ends a flight that came up after the close.
func (d *Queue) refuse(f *Flight) {
	if d.Lines.Begin(f.turn) {
		f.end(nil, d.Error(f.path, objectstore.ErrClosed), func() { d.Lines.Finish(f.turn) })
	}
}

// Close stops all flights and waits for them.
func (d *Queue) Close() {
	d.mu.Lock()
	d.closed = true
	waiting := append(d.urgent, d.later...)
	d.urgent, d.later = nil, nil
	for _, f := range slices.SortedFunc(maps.Keys(d.running), byPath) {
		d.running[f]()
	}
	d.mu.Unlock()
	for _, f := range waiting {
		d.refuse(f)
	}
	d.wg.Wait()
}

func byPath(a, b *Flight) int { return strings.Compare(string(a.path), string(b.path)) }

// Progress returns the flights that run, in the order of their paths.
func (d *Queue) Progress() (running []Progress) {
	d.mu.Lock()
	flights := slices.SortedFunc(maps.Keys(d.running), byPath)
	d.mu.Unlock() // join locks it while it holds a flight's
	for _, f := range flights {
		running = append(running, f.progress())
	}
	return running
}
