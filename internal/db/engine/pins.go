package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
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

// settingNeeds, followed by a reason, names the setting that lists the needs with that reason.
const settingNeeds = "needs/"

// Need is a revision that something outside the database refers to, until some time.
type Need struct {
	Revision int64     `json:"revision"`
	Until    time.Time `json:"until"`
}

// needs has the sources of needs that this process knows.
type needs struct {
	mu      sync.Mutex // held while they are asked and their answers stored
	sources map[*needSource]bool
}

type needSource struct {
	reason string
	ask    func() []Need
	unpins []func() // of an engine that cannot store its needs
}

// AddNeeds has ask consulted by UpdateNeeds, and so before every forget, until remove is called.
// Its last answer stays in the file, for the forgets of later processes.
func (e *Engine) AddNeeds(reason string, ask func() []Need) (remove func()) {
	n, source := e.needs, &needSource{reason: reason, ask: ask}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sources == nil {
		n.sources = make(map[*needSource]bool)
	}
	n.sources[source] = true
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.sources, source)
		source.pin(e, nil)
	}
}

// UpdateNeeds asks the sources, and stores the answers that have changed. An engine that does not
// hold the file pins their revisions: it may be read-only, or have a holder of an earlier release.
func (e *Engine) UpdateNeeds(ctx context.Context) error {
	n := e.needs
	n.mu.Lock()
	defer n.mu.Unlock()
	for source := range n.sources {
		list := source.ask()
		if e.Queue == nil || e.guest != nil {
			source.pin(e, list)
		} else {
			source.pin(e, nil) // those of the guest that it succeeds
		}
		if e.Queue == nil {
			continue
		}
		err := e.storeNeeds(ctx, source.reason, list)
		if err != nil && !errors.Is(err, errOldHolder) {
			return err
		}
	}
	return nil
}

// pin replaces the source's pins.
func (s *needSource) pin(e *Engine, list []Need) {
	old := s.unpins
	s.unpins = nil
	for _, need := range list {
		s.unpins = append(s.unpins, e.Pin(need.Revision))
	}
	for _, unpin := range old {
		unpin()
	}
}

func (e *Engine) storeNeeds(ctx context.Context, reason string, list []Need) error {
	name, value := settingNeeds+reason, ""
	if len(list) > 0 {
		text, err := json.Marshal(list)
		if err != nil {
			return err
		}
		value = string(text)
	}
	var old string
	err := e.Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		old, err = v.Setting(name)
		return err
	})
	if err != nil || old == value {
		return err
	}
	if e.guest != nil {
		_, err = e.guest.link.ask(ctx, &message{Op: opNeeds, Reason: reason, Needs: list})
		return err
	}
	_, err = e.Queue.Commit(ctx, commit.Write{Local: true, Plan: func(p *commit.Plan) error {
		if value == "" {
			return p.Tx().RemoveSetting(name)
		}
		return p.Tx().SetSetting(name, value)
	}})
	return err
}

// storedNeeds returns the needs that have not ended, as pins.
func storedNeeds(v *catalog.View, now time.Time) (pins []retain.Pin, err error) {
	err = v.Settings(settingNeeds, func(reason, value string) error {
		var list []Need
		if err := json.Unmarshal([]byte(value), &list); err != nil {
			return fmt.Errorf("%w: setting %q: %w", catalog.ErrCorrupt, settingNeeds+reason, err)
		}
		for _, need := range list {
			if now.Before(need.Until) {
				pins = append(pins, retain.Pin{First: need.Revision, Last: need.Revision, Reason: reason, Brief: true})
			}
		}
		return nil
	})
	return pins, err
}

// A payload that was published without a name is expected to get one for at least namingTime,
// or until namingCount others have followed.
const (
	namingTime  = 30 * time.Minute
	namingCount = 1 << 16
)

// inUse has the payloads that calls under way need, although no file names them.
type inUse struct {
	mu       sync.Mutex
	released int64 // counts the scratches that ended
	// serving counts the callers of Serve. While there are any, in a guest and in a live database, fresh and
	// older have the payloads that wait for a name, each with the first revision that could give it.
	serving      int
	fresh, older map[digest.Digest]int64
	freshSince   time.Time
}

// Serve says that the engine has clients whom a forget must not surprise: until end is called,
// it spares the payloads that were just uploaded.
func (e *Engine) Serve() (end func()) {
	u := e.inUse
	u.mu.Lock()
	defer u.mu.Unlock()
	u.serving++
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.serving--; u.serving == 0 {
			u.fresh, u.older = nil, nil
		}
	}
}

// age drops the payloads that have waited too long for a name. u.mu is held.
func (u *inUse) age(now time.Time) {
	if u.fresh == nil || len(u.fresh) >= namingCount || now.Sub(u.freshSince) > namingTime {
		u.older, u.fresh, u.freshSince = u.fresh, make(map[digest.Digest]int64), now
	}
}

// waiting returns the payloads that may wait for a name.
func (u *inUse) waiting(now time.Time) map[digest.Digest]int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.age(now)
	since := make(map[digest.Digest]int64)
	maps.Copy(since, u.older)
	maps.Copy(since, u.fresh)
	return since
}

// await adds to them.
func (u *inUse) await(since map[digest.Digest]int64, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.age(now)
	maps.Copy(u.fresh, since)
}

// Scratch holds temporary payloads, under a lease: so it holds them against the forgets of every process.
// Its methods may be called concurrently.
type Scratch struct {
	use   *inUse
	lease int64
	end   func()
}

type scratchKey struct{}

// heldKey, followed by a digest in hexadecimal, is what a scratch keeps under its lease.
const heldKey = "held/"

// NewScratch returns a scratch that holds nothing yet.
func (e *Engine) NewScratch() *Scratch {
	s := &Scratch{use: e.inUse}
	s.lease, s.end = e.newLease()
	return s
}

// Context returns a context whose uploads the scratch holds.
func (s *Scratch) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, scratchKey{}, s)
}

// Release lets the payloads expire. It may be called again.
func (s *Scratch) Release() {
	s.end()
	s.use.mu.Lock()
	defer s.use.mu.Unlock()
	s.use.released++
}

// scratchOf returns the lease of a context's scratch, if that is of this database, or zero.
func (e *Engine) scratchOf(ctx context.Context) int64 {
	s, ok := ctx.Value(scratchKey{}).(*Scratch)
	if !ok || s.use != e.inUse {
		return 0
	}
	return s.lease
}

// notePublished records why a payload is about to be published without a name. scratch is the lease of
// the one that holds it, or zero. Content that anybody else has published is not temporary.
func (e *Engine) notePublished(p *commit.Plan, d digest.Digest, scratch int64) error {
	u := e.inUse
	u.mu.Lock()
	if scratch != 0 {
		u.released++ // it may have ended
	} else if u.serving > 0 || e.guest != nil || e.Queue.HasUpstream() { // see DepartForOthers
		u.age(e.options.Now())
		u.fresh[d] = p.Next()
	}
	u.mu.Unlock()
	if e.guest != nil {
		e.guest.write.Scratch = scratch
		return nil
	}
	if scratch != 0 {
		if err := p.Tx().SetLeased(scratch, heldKey+d.String(), "1"); err != nil {
			return err
		}
		if _, found, err := p.Tx().Payload(d); err != nil || found {
			return err
		}
	}
	return p.Tx().SetTemporary(d, scratch != 0)
}

// scratched returns the payloads that the scratches of all processes hold.
func (e *Engine) scratched(v *catalog.View) (map[digest.Digest]bool, error) {
	held := make(map[digest.Digest]bool)
	leases, err := e.leases()
	for i := 0; i < len(leases) && err == nil; i++ {
		var keys []string
		keys, err = v.LeasedKeys(leases[i], heldKey)
		for _, key := range keys {
			d, _ := digest.Parse(key) // the row has a checksum
			held[d] = true
		}
	}
	return held, err
}

// awaited returns the rows of the payloads that a scratch holds, and of those that wait for
// a name. If among is not nil, it looks only at the payloads in it.
func (e *Engine) awaited(v *catalog.View, among map[digest.Digest]bool) (held, waiting map[int64]digest.Digest, err error) {
	u := e.inUse
	scratched, err := e.scratched(v)
	if err != nil {
		return nil, nil, err
	}
	since := u.waiting(e.options.Now())
	u.mu.Lock()
	if u.serving == 0 {
		since = nil
	}
	u.mu.Unlock()
	if among != nil {
		maps.DeleteFunc(scratched, func(d digest.Digest, _ bool) bool { return !among[d] })
		maps.DeleteFunc(since, func(d digest.Digest, _ int64) bool { return !among[d] })
	}
	held, waiting = make(map[int64]digest.Digest), make(map[int64]digest.Digest)
	for d := range scratched {
		if p, found, err := v.Payload(d); err != nil {
			return nil, nil, err
		} else if found {
			held[p.ID] = d
		}
	}
	for d, revision := range since {
		p, found, err := v.Payload(d)
		named := false
		if found && err == nil {
			named, err = v.NamedSince(p.ID, revision)
		}
		switch {
		case err != nil:
			return nil, nil, err
		case named:
			u.named(d, revision)
		case found:
			waiting[p.ID] = d
		}
	}
	return held, waiting, nil
}

// named ends the wait for a payload's name, unless it was published again.
func (u *inUse) named(d digest.Digest, since int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if delete(u.older, d); u.fresh[d] == since {
		delete(u.fresh, d)
	}
}

// released returns the temporary payloads that no scratch holds.
func (e *Engine) released(v *catalog.View) ([]digest.Digest, error) {
	all, err := v.Temporaries()
	held, failed := e.scratched(v)
	return slices.DeleteFunc(all, func(d digest.Digest) bool { return held[d] }), cmp.Or(err, failed)
}
