package watch

import (
	"context"
	"errors"
	"runtime"
	"time"
)

// Options are what is watched, and how batches are made.
type Options struct {
	// Dir is the directory.
	Dir string
	// Skip, when not nil, reports whether a path does not matter; such directories
	// are not watched. It is called by one goroutine at a time.
	Skip func(path string, directory bool) bool
	// Quiet is how long nothing may have changed before a batch is complete, and
	// Most how long its oldest change waits at most.
	Quiet, Most time.Duration
	// Retry is how long a batch waits that was refused with ErrLater.
	Retry time.Duration
	// Rescan, unless it is zero, is how often a batch has everything. See [SystemRescan].
	Rescan time.Duration
	// Now is the clock.
	Now func() time.Time
}

// SystemRescan returns the Rescan that this system needs. On macOS, fsnotify reports no new name that
// sorts after a dangling link or an unreadable file.
func SystemRescan() time.Duration {
	if runtime.GOOS == "darwin" {
		return 5 * time.Minute
	}
	return 0
}

// ErrLater says that a batch was not handled and should be retried.
var ErrLater = errors.New("the batch must be retried")

// Func handles a batch. It returns paths to retry in a later batch.
type Func func(ctx context.Context, b Batch) (again []string, err error)

// Run watches a directory until ctx ends, and calls handle for batches, one call at a
// time: at first for everything, once it is watched. When ctx ends, the batch under way
// is finished, the changes up to then form one last batch, and Run returns nil. The
// context passed to handle is never canceled, except for that first batch, which may
// take long.
//
// It returns a [*LimitError] when the system can watch no more directories, the first
// error of handle (ErrLater only if it occurs as ctx ends), and an error when the
// directory itself is gone.
func Run(ctx context.Context, o Options, handle Func) error {
	t, err := newTree(o.Dir, o.Skip)
	if err != nil {
		return err
	}
	defer t.close()
	l := &batchLoop{options: o, tree: t, handle: handle}
	return l.run(ctx)
}

// changeSource is the part of a watched directory tree that the batching loop uses.
type changeSource interface {
	// changes yields paths as they change.
	changes() <-chan change
	// observe takes a change into account, and reports whether it matters.
	observe(c change) (matters bool, err error)
	// restartWatching watches everything again.
	restartWatching() error
	// touchMarker triggers a marker event that arrives after everything that happened so far.
	// It returns false where it cannot.
	touchMarker() bool
}

// change is something that happened at a path, or, when lost is set, that anything
// may have happened. An err ends the watch.
type change struct {
	path     string
	kind     changeKind
	lost     bool
	isMarker bool
	err      error
}

// changeKind says what happened at a changed path.
type changeKind int

const (
	changed changeKind = iota // also when the kind is unknown
	appeared
	left // moved away
	ended
)

// batchLoop makes batches of changes.
type batchLoop struct {
	options Options
	tree    changeSource
	handle  Func

	next  pendingBatch
	stale bool // not everything is watched: renew first
	begun bool // a batch was handed over
	ready bool // a batch was stored
	busy  bool // a batch is being handled
	wait  time.Time
	done  chan batchOutcome
}

// batchOutcome is what the handler returned for a batch.
type batchOutcome struct {
	batch Batch
	again []string
	err   error
}

func (l *batchLoop) run(ctx context.Context) error {
	l.done = make(chan batchOutcome, 1)
	l.next.addAll(l.options.Now())
	l.wait = l.options.Now() // at once
	timer := time.NewTimer(0)
	defer timer.Stop()
	rescan := time.Tick(l.options.Rescan) // nil for zero
	for {
		var fire <-chan time.Time
		if !l.busy && !l.next.isEmpty() {
			timer.Reset(l.dueTime().Sub(l.options.Now()))
			fire = timer.C
		}
		select {
		case c := <-l.tree.changes():
			if err := l.noteChange(c); err != nil {
				return errors.Join(err, l.awaitBatch())
			}
		case <-rescan:
			l.stale = true
			l.next.addAll(l.options.Now())
		case <-fire:
			if err := l.beginBatch(ctx); err != nil {
				return err
			}
		case o := <-l.done:
			if err := l.endBatch(o); err != nil {
				return err
			}
		case <-ctx.Done():
			return l.finish(ctx)
		}
	}
}

// dueTime returns when the next batch is complete.
func (l *batchLoop) dueTime() time.Time {
	if !l.wait.IsZero() {
		return l.wait
	}
	return l.next.dueTime(l.options.Quiet, l.options.Most)
}

// noteChange takes a change into account.
func (l *batchLoop) noteChange(c change) error {
	if c.err != nil {
		return c.err
	}
	var matters bool
	var err error
	if !c.lost {
		matters, err = l.tree.observe(c)
	}
	if c.lost || errors.Is(err, errStale) {
		l.stale = true
		l.next.addAll(l.options.Now())
		return nil
	}
	if matters {
		l.next.add(c.path, l.options.Now())
	}
	return err
}

// beginBatch passes the pending batch of changes to the handler.
func (l *batchLoop) beginBatch(ctx context.Context) error {
	if l.stale {
		if err := l.tree.restartWatching(); err != nil {
			return err
		}
		l.stale = false
	}
	b := l.next.take()
	l.begun, l.busy, l.wait = true, true, time.Time{}
	if l.ready {
		ctx = context.WithoutCancel(ctx)
	}
	go func() { // reports to l.done, which the loop reads before it returns
		again, err := l.handle(ctx, b)
		l.done <- batchOutcome{b, again, err}
	}()
	return nil
}

// endBatch processes what the handler has returned for a batch.
func (l *batchLoop) endBatch(o batchOutcome) error {
	l.busy = false
	now := l.options.Now()
	if errors.Is(o.err, ErrLater) {
		if o.batch.All {
			l.next.addAll(now)
		}
		for _, path := range o.batch.Paths {
			l.next.add(path, now)
		}
		l.wait = now.Add(l.options.Retry)
		return nil
	}
	l.ready = true
	for _, path := range o.again {
		l.next.add(path, now)
	}
	return o.err
}

// awaitBatch waits for the batch under way.
func (l *batchLoop) awaitBatch() error {
	if !l.busy {
		return nil
	}
	return l.endBatch(<-l.done)
}

// markerWait is how long to wait for a marker event that is on its way.
const markerWait = 5 * time.Second

// drain takes the changes that happened so far. Some may be in flight; the arrival of a marker event shows that
// none are left.
func (l *batchLoop) drain() error {
	expectsMarker := l.tree.touchMarker()
	late := time.NewTimer(markerWait)
	defer late.Stop()
	for !l.next.all {
		var c change
		if expectsMarker {
			select {
			case c = <-l.tree.changes():
			case <-late.C:
				return nil
			}
		} else {
			select {
			case c = <-l.tree.changes():
			default:
				return nil
			}
		}
		if c.isMarker {
			return nil
		}
		if err := l.noteChange(c); err != nil {
			return err
		}
	}
	return nil
}

// finish handles the remaining changes when the caller stops the watch.
func (l *batchLoop) finish(ctx context.Context) error {
	err := l.awaitBatch()
	if err == nil {
		err = l.drain()
	}
	if err != nil || l.next.isEmpty() || !l.begun {
		return err
	}
	if err := l.beginBatch(context.WithoutCancel(ctx)); err != nil {
		return err
	}
	if err := l.awaitBatch(); err != nil {
		return err
	}
	if !l.wait.IsZero() {
		return ErrLater
	}
	return nil // changes that were put off are picked up by a batch of everything
}
