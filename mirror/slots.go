package mirror

import (
	"context"
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// maxResting bounds the downloads that back off without a slot. When more fail, it is
	// the remote that fails and not some objects, and further downloads would only add to its load.
	maxResting = 64
	// maxImmediate bounds the downloads that run beside the slots because a read follows them.
	maxImmediate = 64
)

// launchNow has path downloaded at once, whether or not a slot is free. It returns nil if the
// download must wait all the same, or is not needed.
func (d *downloader) launchNow(path objectstore.Path) *flight {
	f := d.launch(path, demand{background: true, detached: true})
	if f == nil || d.ordering.only(path) != f {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.immediate >= maxImmediate {
		return nil
	}
	d.immediate++
	d.wg.Go(func() {
		d.run(f, false) // which does nothing if a worker has begun it
		d.mu.Lock()
		defer d.mu.Unlock()
		d.immediate--
	})
	return f
}

// rest gives up the caller's slot while it backs off, and returns the function that waits for
// another.
func (d *downloader) rest(ctx context.Context) (resume func()) {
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
func (d *downloader) resume(ctx context.Context) {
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
