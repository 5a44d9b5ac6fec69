package mirror

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// A draft that nobody uses is kept for draftTimeout, since the next range may be asked for.
	draftTimeout = time.Minute
	// maxIdleDrafts bounds those drafts: each has an open file.
	maxIdleDrafts = 64
	// answerTimeout is how long a read waits for the first byte of another's GET, before it asks
	// the remote itself. It is a third of the time after which SlateDB's client gives up.
	answerTimeout = 10 * time.Second
)

// drafts are the drafts of a mirror. They may be used concurrently.
type drafts struct {
	m       *Mirror
	feeding sync.WaitGroup // the goroutines of the feeds of reads

	mu      sync.Mutex
	current map[objectstore.Path]*draft // those that are not retired
	all     map[*draft]bool
	idle    []*draft // those without users, the oldest first
	closed  bool
}

func newDrafts(m *Mirror) *drafts {
	return &drafts{m: m, current: map[objectstore.Path]*draft{}, all: map[*draft]bool{}}
}

// acquire returns the draft of a path, a blank one if it has none. The caller releases it.
func (t *drafts) acquire(path objectstore.Path) *draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.current[path]
	switch {
	case d != nil:
		t.idle = slices.DeleteFunc(t.idle, func(other *draft) bool { return other == d })
	case t.closed:
		d = &draft{m: t.m, path: path, state: draftFailed, retired: true, failure: objectstore.ErrClosed}
	default:
		d = &draft{m: t.m, path: path, room: reservation{m: t.m}}
		t.current[path], t.all[d] = d, true
	}
	d.users++
	return d
}

// share adds a user to a draft that the caller has acquired.
func (t *drafts) share(d *draft) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d.users++
}

// join is acquire for a caller that wants the whole object. It first waits for the answer to another
// such caller's GET. If the draft is not useful then, the caller makes a GET of its own. With lead,
// others wait for that one, until the caller calls [draft.answered].
func (t *drafts) join(ctx context.Context, path objectstore.Path, useful func(*draft) bool) (d *draft, lead bool) {
	d = t.acquire(path)
	for {
		var limit time.Duration
		var retired bool
		d.change(func() {
			now := t.m.options.Clock.Now()
			retired = d.retired
			switch {
			case retired:
			case !d.askedAt.IsZero():
				limit = d.askedAt.Add(answerTimeout).Sub(now)
			case d.state == draftInstalling:
				limit = answerTimeout
			case !useful(d):
				d.askedAt, lead = now, true
			}
		})
		if retired { // the GET has failed, or its object is not kept: each asks for itself
			t.release(d)
			return t.acquire(path), false
		}
		if limit <= 0 || !d.await(ctx, limit, func() bool { return d.retired || d.askedAt.IsZero() && d.state != draftInstalling }) {
			return d, lead
		}
	}
}

// answered ends the wait for the GET that join had its caller make with ctx.
func (d *draft) answered(ctx context.Context) {
	if ctx.Err() == nil && d.holds(func() bool { return d.state == draftBlank }) {
		d.retire()
	}
	d.change(func() { d.askedAt = time.Time{} })
}

// release ends a use of a draft. The last user discards it, unless a later read or a download
// that is in line may go on with it.
func (t *drafts) release(d *draft) {
	awaited := !t.m.ordering.idle(d.path)
	keep := d.holds(func() bool { return d.usable() && (d.worthKeeping || awaited) })
	var unused *draft
	t.mu.Lock()
	d.users--
	switch {
	case d.users > 0:
	case keep && t.current[d.path] == d:
		d.idleSince = t.m.options.Clock.Now()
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
	t.discard(unused)
}

// remove takes a retired draft out of the table.
func (t *drafts) remove(d *draft) {
	t.mu.Lock()
	idle := slices.Contains(t.idle, d)
	t.forget(d)
	t.mu.Unlock()
	if idle {
		t.discard(d)
	}
}

// forget makes sure that a draft gets no new users. t.mu is held.
func (t *drafts) forget(d *draft) {
	if t.current[d.path] == d {
		delete(t.current, d.path)
	}
	t.idle = slices.DeleteFunc(t.idle, func(other *draft) bool { return other == d })
}

// discard frees a draft that has no users and gets none. d may be nil.
func (t *drafts) discard(d *draft) {
	if d == nil {
		return
	}
	d.discard()
	if d.copy != nil {
		_ = t.m.local.Files.Release(d.copy) // it was only read
	}
	if d.spare != nil {
		_ = d.spare.Close() // likewise
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.all, d)
}

// find returns the draft of a path, or nil.
func (t *drafts) find(path objectstore.Path) *draft {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current[path]
}

// retire retires the draft of a path, if it has one.
func (t *drafts) retire(path objectstore.Path) {
	if d := t.find(path); d != nil {
		d.retire()
	}
}

// retireIdle retires the drafts that have had no users for a time, and reports whether there were any.
func (t *drafts) retireIdle(atLeast time.Duration) bool {
	since := t.m.options.Clock.Now().Add(-atLeast)
	t.mu.Lock()
	old := slices.DeleteFunc(slices.Clone(t.idle), func(d *draft) bool { return d.idleSince.After(since) })
	t.mu.Unlock()
	for _, d := range old {
		d.retire()
	}
	return len(old) > 0
}

// expire retires the drafts that nobody has come back for, until ctx ends.
func (t *drafts) expire(ctx context.Context) {
	for t.m.options.Clock.Sleep(ctx, draftTimeout) == nil {
		t.retireIdle(draftTimeout)
	}
}

// countIdle returns how many drafts have no users.
func (t *drafts) countIdle() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.idle)
}

// close stops all feeds and removes the temporary files. No download runs any more.
func (t *drafts) close() {
	t.mu.Lock()
	t.closed = true
	all := slices.SortedFunc(maps.Keys(t.all), func(a, b *draft) int { return strings.Compare(string(a.path), string(b.path)) })
	t.mu.Unlock()
	for _, d := range all {
		d.fail(objectstore.ErrClosed)
	}
	t.feeding.Wait()
	for _, d := range all {
		d.await(context.Background(), 0, func() bool { return d.state != draftStaging })
		d.discard()
	}
}
