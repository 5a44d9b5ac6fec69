package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
)

const (
	// maxTerm is the longest wait for one lease, whatever term the lease states.
	maxTerm = time.Minute
	// A slot is how long others wait for a busy writer: roundTripsPerSlot round trips, but at least minSlot. That
	// writer may be farther from the bucket than the waiter.
	minSlot, roundTripsPerSlot = 150 * time.Millisecond, 4
	// maxSlots is the most slots that a writer waits, in case many busy writers stop at once.
	maxSlots = 3
	// maxBusyWriters limits the list of busy writers, which only shrinks when one of them writes again.
	maxBusyWriters = 64
	// minPause is the shortest pause between two reads of the log, for stores that answer instantly.
	minPause = time.Millisecond
)

// writerOrder tracks which writer should append next. It is derived from the log, so all writers agree on it.
type writerOrder struct {
	head       *batchlog.Batch // nil for an empty log
	headSeenAt time.Time       // when this process first saw head
	// leasedSince is when this process first saw the lease that head renews. If head renews none, it equals
	// headSeenAt.
	leasedSince time.Time
	// isSameWriterAgain is true if the head's writer also wrote the previous batch.
	isSameWriterAgain bool
	// busyWriters lists the writers that expect to write again at once, with the one that wrote least recently
	// first.
	busyWriters []bucketformat.Nonce
}

// observe updates the order for a new head of the log.
func (o *writerOrder) observe(head *batchlog.Batch) {
	previous := o.head
	o.head, o.headSeenAt = head, now()
	if head == nil {
		return
	}
	o.isSameWriterAgain = previous == nil || previous.Writer == head.Writer
	followsOwnLease := o.isSameWriterAgain && previous != nil && previous.LeaseTerm() > 0
	if !followsOwnLease {
		o.leasedSince = o.headSeenAt
	}
	position := slices.Index(o.busyWriters, head.Writer)
	switch {
	case position < 0:
	case followsOwnLease:
		o.busyWriters = slices.Delete(o.busyWriters, position, position+1)
	default: // the writers before this one have missed their slots
		o.busyWriters = slices.Delete(o.busyWriters, 0, position+1)
	}
	if !head.IsIdle() {
		o.busyWriters = append(o.busyWriters[max(0, len(o.busyWriters)-maxBusyWriters):], head.Writer)
	}
}

func (o *writerOrder) isOwner(writer bucketformat.Nonce) bool {
	return o.head != nil && o.head.Writer == writer && o.head.LeaseTerm() > 0
}

func (o *writerOrder) isLeasedToOther(writer bucketformat.Nonce) bool {
	return o.head != nil && o.head.Writer != writer && now().Sub(o.headSeenAt) < min(o.head.LeaseTerm(), maxTerm)
}

// isLongLeasedToOther reports whether another writer holds a lease that has lasted at least starvedWait.
func (o *writerOrder) isLongLeasedToOther(writer bucketformat.Nonce) bool {
	return o.isLeasedToOther(writer) && now().Sub(o.leasedSince) >= starvedWait
}

// batchesAhead returns how many batches of other writers should precede this writer's, and how long to pause before
// reading them. waited is how long this writer has waited so far.
func (w *Writer) batchesAhead(waited time.Duration) (batches int, pause time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	o, id := &w.order, w.bucket.ID
	if o.isLeasedToOther(id) {
		return 1, minPause + min(waited/8, w.slotDuration()/3)
	}
	position, silence := slices.Index(o.busyWriters, id), now().Sub(o.headSeenAt)
	if position <= 0 || o.isOwner(id) || silence >= time.Duration(min(position, maxSlots))*w.slotDuration() {
		return 0, 0
	}
	// Each earlier writer needs one round trip, so sleep through all but the last of them.
	return position, max(minPause, time.Duration(position-1)*w.roundTrip-silence)
}

// hasExceededMaxWait reports whether another writer has renewed its lease after this writer, waiting since began,
// had already waited MaxWait for that lease.
func (w *Writer) hasExceededMaxWait(began time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	o := &w.order
	waited := min(o.headSeenAt.Sub(began), o.headSeenAt.Sub(o.leasedSince))
	return w.MaxWait > 0 && waited >= w.MaxWait && o.isLeasedToOther(w.bucket.ID)
}

// expectsNoBatch reports whether reading the log before an append would likely find nothing.
func (w *Writer) expectsNoBatch() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	o, id := &w.order, w.bucket.ID
	if o.head == nil || w.contention.headAtLastLoss == o.head {
		return false
	}
	writesAlone := o.head.Writer == id && o.isSameWriterAgain && now().Sub(o.headSeenAt) < w.slotDuration()
	return writesAlone || o.isOwner(id)
}

// IsLogActive reports whether the log has grown within the last few round trips.
func (w *Writer) IsLogActive() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return now().Sub(w.order.headSeenAt) < w.slotDuration()
}

// RoundTrip returns how long an append takes on average, or zero before the first append.
func (w *Writer) RoundTrip() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.roundTrip
}

func (w *Writer) recordRoundTrip(took time.Duration) {
	took = min(took, time.Second) // a longer append was retried, or also uploaded packs
	w.mu.Lock()
	defer w.mu.Unlock()
	w.roundTrip = (3*cmp.Or(w.roundTrip, took) + took) / 4
}

// slotDuration returns how long to wait for one busy writer. The caller holds w.mu.
func (w *Writer) slotDuration() time.Duration { return max(minSlot, roundTripsPerSlot*w.roundTrip) }
