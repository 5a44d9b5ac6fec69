package engine

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/digest"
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
	held     map[digest.Digest]int // by how many scratches
	released int64                 // counts the scratches that ended
	// serving counts the callers of Serve. While there are any, and in a live database, fresh and
	// older have the payloads that wait for a name, each with the first revision that could give it.
	serving      int
	fresh, older map[digest.Digest]int64
	freshSince   time.Time
}

// Serve says that the engine has clients whom a forget must not surprise: until end is called,
// it spares the payloads that were just uploaded.
func (e *Engine) Serve() (end func()) {
	u := &e.inUse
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

func addCount[K comparable](counts *map[K]int, key K, n int) {
	if *counts == nil {
		*counts = make(map[K]int)
	}
	if (*counts)[key] += n; (*counts)[key] == 0 {
		delete(*counts, key)
	}
}

// age drops the payloads that have waited too long for a name. u.mu is held.
func (u *inUse) age(now time.Time) {
	if u.fresh == nil || len(u.fresh) >= namingCount || now.Sub(u.freshSince) > namingTime {
		u.older, u.fresh, u.freshSince = u.fresh, make(map[digest.Digest]int64), now
	}
}

// Scratch holds temporary payloads. Its methods may be called concurrently.
type Scratch struct {
	use     *inUse
	digests []digest.Digest // guarded by use.mu, as is ended
	ended   bool
}

type scratchKey struct{}

// NewScratch returns a scratch that holds nothing yet.
func (e *Engine) NewScratch() *Scratch { return &Scratch{use: &e.inUse} }

// Context returns a context whose uploads the scratch holds.
func (s *Scratch) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, scratchKey{}, s)
}

// Release lets the payloads expire. It may be called again.
func (s *Scratch) Release() {
	s.use.mu.Lock()
	defer s.use.mu.Unlock()
	for _, d := range s.digests {
		addCount(&s.use.held, d, -1)
	}
	s.digests, s.ended = nil, true
	s.use.released++
}

// notePublished records why a payload is about to be published without a name. Content that
// anybody else has published is not temporary.
func (e *Engine) notePublished(ctx context.Context, p *commit.Plan, d digest.Digest) error {
	if e.guest != nil {
		return nil // its holder does
	}
	u := &e.inUse
	s, _ := ctx.Value(scratchKey{}).(*Scratch)
	temporary := s != nil && s.use == u
	u.mu.Lock()
	switch {
	case temporary && s.ended:
		u.released++
	case temporary:
		s.digests = append(s.digests, d)
		addCount(&u.held, d, 1)
	case u.serving > 0 || e.Queue.HasUpstream(): // see DepartForOthers
		u.age(e.options.Now())
		u.fresh[d] = p.Next()
	}
	u.mu.Unlock()
	if temporary {
		if _, found, err := p.Tx().Payload(d); err != nil || found {
			return err
		}
	}
	return p.Tx().SetTemporary(d, temporary)
}

// awaited returns the rows of the payloads that a scratch holds, and of those that wait for
// a name.
func (e *Engine) awaited(v *catalog.View) (held, waiting map[int64]digest.Digest, err error) {
	u := &e.inUse
	u.mu.Lock()
	u.age(e.options.Now())
	scratched, since := slices.Collect(maps.Keys(u.held)), make(map[digest.Digest]int64)
	if u.serving > 0 {
		maps.Copy(since, u.older)
		maps.Copy(since, u.fresh)
	}
	u.mu.Unlock()
	held, waiting = make(map[int64]digest.Digest), make(map[int64]digest.Digest)
	for _, d := range scratched {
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
	e.inUse.mu.Lock()
	defer e.inUse.mu.Unlock()
	return slices.DeleteFunc(all, func(d digest.Digest) bool { return e.inUse.held[d] > 0 }), err
}
