package engine

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// A guest of a shared file outlasts its holder.
//
// The problem: a holder may end at any moment. It takes the guest's drafts with it, and perhaps the
// answer to a commit.
//
// Invariants:
//
//   - The guest has a copy of each draft until that ends (guest_drafts.go).
//   - It sends a write again only when the file shows that the first one was not committed.
//   - It looks only once there is a new holder, which has settled the fate of the old one's last commit.
//
// Steps:
//
//  1. When the connection ends, the guest looks for the next holder, and tries to become it. Its
//     process then opens the file a second time, for writing, and makes all new calls there. The
//     first engine becomes a guest of the second, so what it has under way goes on undisturbed.
//  2. A draft is sent again before it is next used.
//  3. Edits without an answer are looked up by their receipt (guest_takeover.go). The proposal of a turn is
//     looked up by its id, time and facts.

// FindHolder returns once dial has succeeded. It may make this process the holder first. admitted is the
// least rank that the last holder admitted: its other guests may have that rank.
type FindHolder func(admitted container.Rank, dial func(context.Context) error) error

// link is a guest's connection to whichever process holds the file. It may be used concurrently.
type link struct {
	dial func(context.Context, container.Rank) (*peer, error)
	find FindHolder // nil if the guest ends with its holder
	work sync.WaitGroup

	mu     sync.Mutex
	holder *peer
	search *search // the one under way, or nil
	closed bool
}

// search is one look for the next holder.
type search struct {
	done chan struct{}
	err  error
}

// lost reports whether an error says that the holder has ended, and another may follow.
func (l *link) lost(err error) bool { return l.find != nil && errors.Is(err, holder.ErrEnded) }

// canLookUp reports whether a write has lost its holder, and the file will show what became of it.
func (g *guest) canLookUp(err error) bool { return g.link.lost(err) && !g.engine.Catalog.IsLive() }

// Orphaned reports whether the engine is a guest that can write no more, because it ends with its holder.
func (e *Engine) Orphaned() bool {
	if e.guest == nil || e.guest.link.find != nil {
		return false
	}
	to, _, _ := e.guest.link.state()
	return to.Ended()
}

// watch begins a search as soon as a connection ends, so that the file has a holder for commands too.
func (l *link) watch(to *peer) {
	l.work.Go(func() {
		<-to.Done()
		_, _, _ = l.state() // the next write searches again, and reports a failure
	})
}

// state returns the connection, or the search for the next one, which it begins if need be.
func (l *link) state() (*peer, *search, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.find == nil || !l.holder.Ended():
		return l.holder, nil, nil
	case l.closed:
		return nil, nil, commit.ErrClosed
	case l.search == nil:
		l.search = &search{done: make(chan struct{})}
		admitted := l.holder.Admits
		l.work.Go(func() { l.reconnect(admitted) })
	}
	return nil, l.search, nil
}

func (l *link) reconnect(admitted container.Rank) {
	var next *peer
	err := l.find(admitted, func(ctx context.Context) (err error) {
		next, err = l.dial(ctx, container.RankShared) // it has been admitted before
		return err
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.search.err = err
	close(l.search.done)
	l.search = nil
	switch {
	case err != nil:
	case l.closed:
		next.Close()
	default:
		l.holder.Close()
		l.holder = next
		l.watch(next)
	}
}

// connect returns the connection to the present holder, and waits for one if there is none.
func (l *link) connect(ctx context.Context) (*peer, error) {
	for {
		conn, search, err := l.state()
		if search == nil {
			return conn, err
		}
		select {
		case <-search.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if search.err != nil {
			return nil, search.err
		}
	}
}

// use calls fn with the connection, and with the next one whenever the holder ends under it.
func (l *link) use(ctx context.Context, fn func(*peer) error) error {
	for {
		conn, err := l.connect(ctx)
		if err != nil {
			return err
		}
		if err := fn(conn); !l.lost(err) {
			return err
		}
	}
}

// tell sends a message that needs no answer, and means nothing to a later holder.
func (l *link) tell(m *message) {
	l.mu.Lock()
	to := l.holder
	l.mu.Unlock()
	if !to.Ended() {
		to.SendOneWay(m)
	}
}

// ask makes a call that may be repeated, and that only holders know which take edits.
func (l *link) ask(ctx context.Context, m *message) (answer *message, err error) {
	err = l.use(ctx, func(to *peer) (err error) {
		if !to.hello.TakesEdits {
			return errOldHolder
		}
		answer, err = to.ask(ctx, m)
		return err
	})
	return answer, err
}

// Once a guest has been told to stop, its holder must answer so often and so soon.
const (
	leavingPoll     = 100 * time.Millisecond
	leavingPatience = 2 * time.Second
)

// Leaving keeps a holder that is stopped from holding up a guest's Close. Until stop is called, it hangs up
// on one that does not answer, which ends the calls that wait for it.
func (e *Engine) Leaving() (stop func()) {
	if e.guest == nil {
		return func() {}
	}
	now := make(chan struct{})
	close(now)
	return e.guest.link.onSilence(now, e.guest.link.close)
}

// Outlast returns the context for a write that is made even if ctx ends. It ends only when ctx has, and a
// guest's holder does not answer. A slow disk does not end it. The caller calls stop after the write.
func (e *Engine) Outlast(ctx context.Context) (_ context.Context, stop func()) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	if e.guest == nil {
		return later, cancel
	}
	unwatch := e.guest.link.onSilence(ctx.Done(), cancel)
	return later, func() {
		unwatch()
		cancel()
	}
}

// onSilence greets the holder again and again, from when begin is closed until stop is called. It calls giveUp
// if the holder does not answer.
func (l *link) onSilence(begin <-chan struct{}, giveUp func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() {
		select {
		case <-begin:
		case <-ctx.Done():
		}
		for clock.Sleep(ctx, leavingPoll) == nil {
			patient, cancel := context.WithTimeout(ctx, leavingPatience)
			to, _, _ := l.state()
			if to != nil {
				_, _ = to.ask(patient, &message{Op: opHello}) // any answer will do
			}
			if errors.Is(patient.Err(), context.DeadlineExceeded) {
				giveUp()
			}
			cancel()
		}
	})
	return func() {
		cancel()
		work.Wait()
	}
}

// close ends the connection, and waits for a search that is under way.
func (l *link) close() {
	l.mu.Lock()
	l.closed = true
	l.holder.Close()
	l.mu.Unlock()
	l.work.Wait()
}

// outcome finds out what became of a proposal that got no answer. It returns its revision, or
// holder.ErrEnded if it is to be made again. unique says that no other proposal has its time.
func (g *guest) outcome(ctx context.Context, p *commit.Proposal, unique bool) (int64, error) {
	if len(p.Facts) == 0 { // publishing and forgetting may be done twice
		return 0, holder.ErrEnded
	}
	if _, err := g.link.connect(ctx); err != nil {
		return 0, unknownOutcome(err)
	}
	var same bool
	err := g.engine.Catalog.Read(context.Background(), catalog.Live, func(v *catalog.View) (err error) {
		same, err = p.IsIn(v)
		return err
	})
	switch {
	case err != nil:
		return 0, unknownOutcome(err)
	case !same:
		return 0, holder.ErrEnded
	case !unique:
		return 0, unknownOutcome(errors.New("the log has an equal commit"))
	}
	return p.Next, nil
}

// newLease returns a lease that lives until end is called, or this process ends. See [catalog.Tx.SetLeased].
func (e *Engine) newLease() (lease int64, end func()) {
	// math/rand would not do: processes that load the C library after a fork all have the same seed.
	var random [8]byte
	_, _ = rand.Read(random[:]) // it never fails
	lease = 1 + int64(binary.LittleEndian.Uint64(random[:])%uint64(container.LastPin-1))
	return lease, e.Container.Pin(container.PinLease, lease)
}

// leases returns those of all processes that live.
func (e *Engine) leases() (all []int64, err error) {
	pins, err := e.readPins(container.PinLease)
	for _, pin := range pins {
		for lease := pin.First; lease <= pin.Last; lease++ {
			all = append(all, lease)
		}
	}
	return all, err
}

// endLeases removes what the other leases have left in the file.
func (e *Engine) endLeases(tx *catalog.Tx) error {
	living, err := e.leases()
	if err != nil {
		return err
	}
	return tx.EndLeases(living)
}

// receipt names the place where a holder notes, within its commit, that it has made a guest's change. If the
// holder ends before it has answered, the guest looks there.
type receipt struct {
	Lease int64
	// Slot is used by one change at a time, and Serial by only one ever.
	Slot, Serial int64

	first func(*catalog.Tx) error // called before a guest's first receipt; may be nil
}

// receipted is the value of a receipt.
type receipted struct {
	Serial, Revision         int64
	Entities                 []int64 // of the result's nodes
	Unfinished, Deduplicated bool
}

func (r *receipt) key() string { return "receipt/" + strconv.FormatInt(r.Slot, 10) }

func (r *receipt) write(p *commit.Plan, result *commit.Result) error {
	if r.first != nil {
		if err := r.first(p.Tx()); err != nil {
			return err
		}
	}
	value := receipted{r.Serial, p.Next(), make([]int64, len(result.Nodes)), result.Unfinished, result.Deduplicated}
	for i := range result.Nodes {
		value.Entities[i] = result.Nodes[i].Entity
	}
	text, _ := json.Marshal(value) // never fails for numbers
	return p.Tx().SetLeased(r.Lease, r.key(), string(text))
}

var errResultGone = errors.New("the write was committed, but what it made has since been removed and forgotten")

// read returns the result of the change, and whether it was made.
func (r *receipt) read(c *catalog.Catalog, describe bool) (result commit.Result, made bool, err error) {
	err = c.Read(context.Background(), catalog.Live, func(v *catalog.View) error {
		text, err := v.Leased(r.Lease, r.key())
		if err != nil || text == "" {
			return err
		}
		var value receipted
		if err := json.Unmarshal([]byte(text), &value); err != nil || value.Serial != r.Serial {
			return err
		}
		made = true
		result = commit.Result{Revision: value.Revision, Unfinished: value.Unfinished, Deduplicated: value.Deduplicated}
		if v.Readable(value.Revision) == nil { // otherwise the latest state is the nearest
			v = v.At(value.Revision)
		}
		for _, entity := range value.Entities {
			n, found, err := v.Node(entity)
			if err != nil {
				return err
			}
			if !found && entity != catalog.Root { // the zero node would stand for the root
				return errResultGone
			}
			result.Nodes = append(result.Nodes, n)
		}
		if describe {
			return result.Describe(v)
		}
		return nil
	})
	return result, made, err
}

// receipts hands out those of one guest. It may be used concurrently.
type receipts struct {
	lease int64

	mu            sync.Mutex
	free          []int64 // slots
	slots, serial int64
}

func (s *receipts) take() *receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.free) == 0 {
		s.free = append(s.free, s.slots)
		s.slots++
	}
	s.serial++
	r := &receipt{Lease: s.lease, Slot: s.free[len(s.free)-1], Serial: s.serial}
	s.free = s.free[:len(s.free)-1]
	return r
}

// giveBack frees the slot of a change that no holder can make any more.
func (s *receipts) giveBack(r *receipt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free = append(s.free, r.Slot)
}
