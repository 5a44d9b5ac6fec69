package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
)

const (
	// maxTerm bounds the wait for one lease, whatever it asks for.
	maxTerm = time.Minute
	// A slot is how long a busy writer is waited for. It may be farther from the bucket than the waiter.
	minSlot, tripsInSlot = 150 * time.Millisecond, 4
	// maxSlots bounds the wait when many busy writers stop at once.
	maxSlots = 3
	// maxBusy bounds the list of busy writers, which only shrinks when one of them writes again.
	maxBusy = 64
	// minPause lies between two reads of the log, for stores that answer at once.
	minPause = time.Millisecond
)

// order is what the log says about the next writer. All writers derive the same from it.
type order struct {
	head *batchlog.Batch // nil for an empty log
	seen time.Time       // when this process got it
	// leasedSince is when it got the lease that the head renews, or else the head.
	leasedSince time.Time
	// repeated says that the head's writer also wrote the batch before.
	repeated bool
	// busy has the writers that expect to write again at once. The first wrote least recently.
	busy []bucketformat.Nonce
}

func (o *order) observe(head *batchlog.Batch) {
	previous := o.head
	o.head, o.seen = head, now()
	if head == nil {
		return
	}
	o.repeated = previous == nil || previous.Writer == head.Writer
	followsOwnLease := o.repeated && previous != nil && previous.Lease() > 0
	if !followsOwnLease {
		o.leasedSince = o.seen
	}
	position := slices.Index(o.busy, head.Writer)
	switch {
	case position < 0:
	case followsOwnLease:
		o.busy = slices.Delete(o.busy, position, position+1)
	default: // those before it have let their slots pass
		o.busy = slices.Delete(o.busy, 0, position+1)
	}
	if !head.IsIdle() {
		o.busy = append(o.busy[max(0, len(o.busy)-maxBusy):], head.Writer)
	}
}

func (o *order) isOwner(writer bucketformat.Nonce) bool {
	return o.head != nil && o.head.Writer == writer && o.head.Lease() > 0
}

func (o *order) isLeasedToOther(writer bucketformat.Nonce) bool {
	return o.head != nil && o.head.Writer != writer && now().Sub(o.seen) < min(o.head.Lease(), maxTerm)
}

// isLongLeasedToOther reports whether another writer has a long lease: one that has lasted starvedWait or more.
func (o *order) isLongLeasedToOther(writer bucketformat.Nonce) bool {
	return o.isLeasedToOther(writer) && now().Sub(o.leasedSince) >= starvedWait
}

// ahead returns how many batches of others should come before this writer's, and when to ask for them.
// waited is how long it has waited so far.
func (w *Writer) ahead(waited time.Duration) (batches int, pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	o, id := &w.order, w.bucket.ID
	if o.isLeasedToOther(id) {
		return 1, minPause + min(waited/8, w.slot()/3)
	}
	position, silence := slices.Index(o.busy, id), now().Sub(o.seen)
	if position <= 0 || o.isOwner(id) || silence >= time.Duration(min(position, maxSlots))*w.slot() {
		return 0, 0
	}
	// Each earlier writer needs a round trip, so all but the last can be slept through.
	return position, max(minPause, time.Duration(position-1)*w.trip-silence)
}

// isKeptWaiting reports whether another writer has renewed its lease although this one had waited for that for MaxWait.
func (w *Writer) isKeptWaiting(began time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	o := &w.order
	waited := min(o.seen.Sub(began), o.seen.Sub(o.leasedSince))
	return w.MaxWait > 0 && waited >= w.MaxWait && o.isLeasedToOther(w.bucket.ID)
}

// expectsNoBatch reports whether reading the log before an append would likely find nothing.
func (w *Writer) expectsNoBatch() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	o, id := &w.order, w.bucket.ID
	if o.head == nil || w.contest.lostAfter == o.head {
		return false
	}
	writesAlone := o.head.Writer == id && o.repeated && now().Sub(o.seen) < w.slot()
	return writesAlone || o.isOwner(id)
}

// IsActive reports whether the log has grown within the last few round trips.
func (w *Writer) IsActive() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return now().Sub(w.order.seen) < w.slot()
}

// Trip returns how long an append takes on average, or zero before the first.
func (w *Writer) Trip() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.trip
}

func (w *Writer) noteTrip(took time.Duration) {
	took = min(took, time.Second) // a longer one was retried, or had packs
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trip = (3*cmp.Or(w.trip, took) + took) / 4
}

// slot needs w.mu.
func (w *Writer) slot() time.Duration { return max(minSlot, tripsInSlot*w.trip) }
