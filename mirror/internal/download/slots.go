package download

import (
	"context"
	"slices"
)

// maxBackingOff limits how many downloads may release their slots while they back off. If more downloads fail, the
// remote as a whole is failing, and starting further downloads would only add to its load.
const maxBackingOff = 64

// releaseSlotForBackoff frees the caller's download slot for the duration of a backoff. The caller then calls
// resume, which waits for a slot again.
func (d *Queue) releaseSlotForBackoff(ctx context.Context) (resume func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.backingOffCount >= maxBackingOff {
		return func() {}
	}
	d.backingOffCount++
	d.usedSlots--
	d.startWorkerIfNeeded()
	return func() { d.reacquireSlot(ctx) }
}

// reacquireSlot waits for a download slot after a backoff. If ctx ends first, it takes a slot beyond the limit,
// which is harmless since the caller makes no further remote call.
func (d *Queue) reacquireSlot(ctx context.Context) {
	granted := make(chan struct{})
	d.mu.Lock()
	d.slotWaiters = append(d.slotWaiters, granted)
	d.startWorkerIfNeeded()
	d.mu.Unlock()
	select {
	case <-granted:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.backingOffCount--
	if i := slices.Index(d.slotWaiters, granted); i >= 0 {
		d.slotWaiters = slices.Delete(d.slotWaiters, i, i+1)
		d.usedSlots++
	}
}
