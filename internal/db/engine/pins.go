package engine

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// The reasons that pins give for keeping a revision.
const (
	reasonRead   = "being read"
	reasonShared = "shared with a replica"
)

// A reader waits this long at most for a forget that is under way, whose process may be stopped.
const (
	forgetPoll  = 10 * time.Millisecond
	forgetPolls = 3000
)

// Pin keeps a revision from being forgotten, by any process, until unpin is called. A forget that
// is under way may not notice; see PinSurely.
func (e *Engine) Pin(revision int64) (unpin func()) {
	return e.Container.Pin(container.PinRevision, revision)
}

// PinSurely is Pin that also waits for a forget that is under way. It returns a
// *catalog.ForgottenError if the revision is gone by then.
func (e *Engine) PinSurely(ctx context.Context, revision int64) (unpin func(), err error) {
	unpin = e.Pin(revision)
	err = e.awaitForgets(ctx, revision)
	if err == nil {
		err = e.Catalog.Look(ctx, revision, func(*catalog.Lookup) error { return nil })
	}
	if err != nil {
		unpin()
		return nil, err
	}
	return unpin, nil
}

// PinHistory keeps all revisions, also later ones, until unpin is called. It waits for a forget that is under way.
func (e *Engine) PinHistory(ctx context.Context) (unpin func(), err error) {
	unpin = e.Container.Pin(container.PinHistory, container.LastPin)
	if err := e.awaitForgets(ctx, 0); err != nil {
		unpin()
		return nil, err
	}
	return unpin, nil
}

// PinAll keeps all revisions and payloads that there are now until unpin is called, for a caller
// that copies them. Later ones may still be forgotten.
func (e *Engine) PinAll(ctx context.Context) (unpin func(), err error) {
	return e.pinAllOf(ctx, func(*catalog.View) error { return nil })
}

// pinAllOf is PinAll, and also calls read with a view of the state that it has pinned.
func (e *Engine) pinAllOf(ctx context.Context, read func(*catalog.View) error) (unpin func(), err error) {
	pin := func(revision, payload int64) func() {
		history := e.Container.Pin(container.PinHistory, revision)
		payloads := e.Container.Pin(container.PinPayloads, payload)
		return func() {
			history()
			payloads()
		}
	}
	unpin = pin(container.LastPin, container.LastPin) // while it is not known how far they reach
	err = e.awaitForgets(ctx, 0)
	if err == nil {
		err = e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
			at, err := v.Position()
			if err != nil {
				return err
			}
			wider := unpin
			unpin = pin(at.Transaction, at.Payload)
			wider()
			return read(v)
		})
	}
	if err != nil {
		unpin()
		return nil, err
	}
	return unpin, nil
}

// awaitCopies waits, if the options are patient, until nobody holds a pin of PinAll. Pushes that follow each
// other closely would otherwise keep every pass from forgetting anything.
func (e *Engine) awaitCopies(ctx context.Context, o *ForgetOptions) {
	for polls := 0; o.Patient && polls < forgetPolls; polls++ {
		copies, _ := e.Container.Pins(container.PinHistory) // the decision reports an error
		if copies == nil || clock.Sleep(ctx, forgetPoll) != nil {
			return
		}
	}
}

// The number of a forget's pin is the first revision from which all stay, times forgetTurns, plus a
// count that tells one commit from the next. If any revision may go, it is the count alone.
const forgetTurns = 256

// forgetAnnouncer returns two functions, between whose calls new readers of earlier revisions than keepsFrom wait.
// With zero, all wait. A forget's plan calls announce before it looks at the pins. So no reader waits for a
// forget that is still in the line.
func (e *Engine) forgetAnnouncer(keepsFrom int64) (announce, end func()) {
	if keepsFrom >= container.LastPin/forgetTurns {
		keepsFrom = 0
	}
	unpin := func() {}
	announce = sync.OnceFunc(func() {
		unpin = e.Container.Pin(container.PinForget, keepsFrom*forgetTurns+e.forgets.Add(1)%forgetTurns)
	})
	return announce, func() { unpin() }
}

// awaitForgets waits for the commits of forgets that may have looked at the pins already, and may take a
// revision or a later one. Later commits see the caller's pin. It fails if one of them takes too long.
func (e *Engine) awaitForgets(ctx context.Context, revision int64) error {
	awaited, _ := e.Container.Pins(container.PinForget) // it fails only on a medium without locks, where nobody writes
	awaited = slices.DeleteFunc(awaited, func(pin container.PinRange) bool {
		return pin.First >= forgetTurns && pin.Last/forgetTurns <= revision
	})
	for polls := 0; len(awaited) > 0 && polls < forgetPolls; polls++ {
		if err := clock.Sleep(ctx, forgetPoll); err != nil {
			return err
		}
		now, _ := e.Container.Pins(container.PinForget)
		awaited = slices.DeleteFunc(awaited, func(was container.PinRange) bool {
			return !slices.ContainsFunc(now, func(is container.PinRange) bool { return is.First <= was.Last && was.First <= is.Last })
		})
	}
	if len(awaited) > 0 {
		return &status.Error{
			Status: status.Unavailable, Code: status.CodeInUse,
			Message: "a forget has been committing for 30 seconds, and may take this revision; its process may be stopped",
		}
	}
	return nil
}

// pins returns all that somebody needs: needs, tags, the states shared with replicas unless the
// file is being detached, and what readers in any process have pinned.
func (e *Engine) pins(v *catalog.View, now time.Time, detaching *detaching) ([]retain.Pin, error) {
	pins, err := storedNeeds(v, now)
	if err != nil {
		return nil, err
	}
	err = tree.Tags(v, func(t tree.Tag) bool {
		pins = append(pins, retain.Pin{First: t.Revision, Last: t.Revision, Reason: "tag " + t.Name, Firm: true})
		return true
	})
	if err != nil {
		return nil, err
	}
	bookmarks, err := e.Container.Bookmarks()
	if err != nil {
		return nil, err
	}
	if e.Catalog.IsLive() { // it never has commits to replay
		bookmarks = nil
	}
	for _, b := range bookmarks {
		if !detaching.takes(b) {
			pins = append(pins, retain.Pin{First: b.Revision, Last: b.Revision, Reason: reasonShared})
		}
	}
	read, err := e.readPins(container.PinRevision)
	if err != nil {
		return nil, err
	}
	copied, err := e.readPins(container.PinHistory)
	if err != nil {
		return nil, err
	}
	for _, r := range read {
		pins = append(pins, readerPin(r.First, r.Last))
	}
	for _, r := range copied {
		pins = append(pins, readerPin(0, r.Last))
	}
	return pins, nil
}

func readerPin(first, last int64) retain.Pin {
	return retain.Pin{First: first, Last: last, Reason: reasonRead, Brief: true}
}

// readPins returns the pins of a kind. For a dry run it does not matter if there are no locks.
func (e *Engine) readPins(kind container.PinKind) ([]container.PinRange, error) {
	pins, err := e.Container.Pins(kind)
	if e.Queue == nil {
		return pins, nil
	}
	return pins, err
}

// lastPinnedPayload returns the row up to which payloads are being copied, and whether any are.
func (e *Engine) lastPinnedPayload() (row int64, pinned bool, err error) {
	pins, err := e.readPins(container.PinPayloads)
	for _, r := range pins {
		row = max(row, r.Last)
	}
	return row, pins != nil, err
}
