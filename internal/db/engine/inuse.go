package engine

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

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
