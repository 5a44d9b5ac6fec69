package download

import (
	"context"
	"slices"
)

// maxResting bounds the downloads that back off without a slot. When more fail, it is
// the remote that fails and not some objects, and further downloads would only add to its load.
const maxResting = 64

// rest gives up the caller's slot while it backs off, and returns the function that waits for
// another.
func (d *Queue) rest(ctx context.Context) (resume func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.resting >= maxResting {
		return func() {}
	}
	d.resting++
	d.busy--
	d.hire()
	return func() { d.resume(ctx) }
}

// resume takes a slot after a rest. When ctx ends it takes one beyond the limit, since its
// caller makes no further call.
func (d *Queue) resume(ctx context.Context) {
	turn := make(chan struct{})
	d.mu.Lock()
	d.resuming = append(d.resuming, turn)
	d.hire()
	d.mu.Unlock()
	select {
	case <-turn:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resting--
	if i := slices.Index(d.resuming, turn); i >= 0 {
		d.resuming = slices.Delete(d.resuming, i, i+1)
		d.busy++
	}
}
