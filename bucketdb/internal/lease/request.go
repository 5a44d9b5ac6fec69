package lease

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/objectstore"
)

// A lease request is an empty object. Its name has a writer's id, and the number of the last batch that this writer
// knew. The request is open until the log has a later batch with that id, so nobody needs permission to delete it.

const (
	// RequestPrefix is the path prefix of lease requests. It is under the probe prefix, so that the GC of every
	// release deletes requests after a day.
	RequestPrefix = bucket.ProbePrefix + "lease/"
	// The writer of every listRequestsEvery-th batch lists the lease requests.
	listRequestsEvery = 16
	// requestLifetimeBatches is the number of batches after which an open lease request expires.
	requestLifetimeBatches = 1024
	// grantTerm is the term of a lease granted to another writer. It is short, since that writer may have given up.
	grantTerm = 2 * time.Second
)

// requestState is what a writer knows about its own lease request and about those of other writers.
type requestState struct {
	sentAt   time.Time // when this writer last sent its open request, or zero
	isStored bool      // this writer's open request is in the bucket

	isListingDue       bool          // this writer should list the requests before its next batch
	leasedSinceListing time.Duration // how long this writer has held leases since it last listed the requests
	// lastBatch maps each writer to the number of its last batch. It is complete for the batches after
	// trackedAfter.
	lastBatch    map[bucketformat.Nonce]int64
	trackedAfter int64
}

// observe updates the state for a new head of the log. previous is the former head, and own is this writer's id.
func (r *requestState) observe(previous, head *batchlog.Batch, own bucketformat.Nonce) {
	n := batchlog.NumberOf(head)
	if r.lastBatch == nil || n != batchlog.NumberOf(previous)+1 {
		r.lastBatch, r.trackedAfter = make(map[bucketformat.Nonce]int64), n
		return
	}
	r.lastBatch[head.Writer] = n
	if head.Writer == own {
		r.sentAt, r.isStored = time.Time{}, false
		r.isListingDue = r.isListingDue || n%listRequestsEvery == 0
	}
	if n%listRequestsEvery == 0 {
		r.trackedAfter = max(r.trackedAfter, n-requestLifetimeBatches)
		maps.DeleteFunc(r.lastBatch, func(_ bucketformat.Nonce, last int64) bool { return last <= r.trackedAfter })
	}
}

// addLeaseTime makes a listing of the requests due once this writer has held leases for starvedWait in total. Long
// leases use few batches, so listRequestsEvery alone would trigger too late.
func (r *requestState) addLeaseTime(held time.Duration) {
	r.leasedSinceListing += held
	r.isListingDue = r.isListingDue || r.leasedSinceListing >= starvedWait
}

// waitsBehindLongLease reports whether this writer has an open request and is waiting for a long lease to end. If
// so, it makes a listing due: by racing for the next batch, the writer would overtake older requests.
func (w *Writer) waitsBehindLongLease() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	waits := w.requests.isStored && w.order.isLongLeasedToOther(w.bucket.ID)
	w.requests.isListingDue = w.requests.isListingDue || waits
	return waits
}

// requestIfStarved stores a lease request if this writer is starved, at most once per grantTerm. It ignores a
// failure, since the writer can still win a race.
func (w *Writer) requestIfStarved(ctx context.Context) {
	w.mu.Lock()
	id, c := w.bucket.ID, &w.contention
	waitsLong := w.order.isLeasedToOther(id) && now().Sub(c.began) >= starvedWait && !slices.Contains(w.order.busyWriters, id)
	starved := waitsLong || w.order.isLongLeasedToOther(id) || c.losses >= starvedLosses
	sends := starved && !w.order.isOwner(id) && now().Sub(w.requests.sentAt) >= grantTerm
	if sends {
		w.requests.sentAt = now()
	}
	path := requestPrefixFor(batchlog.NumberOf(w.order.head)) + "-" + hex.EncodeToString(id[:])
	w.mu.Unlock()
	if !sends {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, grantTerm)
	defer cancel()
	err := bucket.Create(ctx, w.bucket.Store, objectstore.Path(path), objectstore.Bytes(nil))
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.requests.isStored = !w.requests.sentAt.IsZero() // a grant may already have closed the request
	}
}

// grantRequest appends a lease on behalf of the oldest open request, if a listing is due. It grants nothing if that
// request is this writer's own.
func (w *Writer) grantRequest(ctx context.Context) error {
	w.mu.Lock()
	due, since := w.requests.isListingDue && !w.order.isOwner(w.bucket.ID), w.requests.trackedAfter
	if due {
		w.requests.isListingDue, w.requests.leasedSinceListing = false, 0
	}
	w.mu.Unlock()
	if !due {
		return nil
	}
	listing, cancel := context.WithTimeout(ctx, grantTerm)
	defer cancel()
	for meta, err := range w.bucket.Store.List(listing, &objectstore.ListOptions{Prefix: RequestPrefix, Offset: requestPrefixFor(since)}) {
		if err != nil {
			return err
		}
		writer, open := w.checkRequest(meta.Path)
		if open && writer == w.bucket.ID {
			return nil
		}
		if open {
			return w.appendEmpty(ctx, func(b *bucketformat.Batch) bool {
				b.Writer = writer
				b.SetLease(grantTerm)
				return !w.OwnsLease() // this writer's own request may have been granted during the listing
			})
		}
	}
	return nil
}

// checkRequest parses the lease request at path, and returns its writer and whether it is still open. If it is
// open, more may follow, so the next write lists the requests again.
func (w *Writer) checkRequest(path objectstore.Path) (writer bucketformat.Nonce, open bool) {
	digits, name, _ := strings.Cut(strings.TrimPrefix(string(path), RequestPrefix), "-")
	n, errNumber := strconv.ParseInt(digits, 10, 64)
	id, errID := hex.DecodeString(name)
	if errNumber != nil || errID != nil || len(id) != len(writer) {
		return writer, false
	}
	writer = bucketformat.Nonce(id)
	w.mu.Lock()
	defer w.mu.Unlock()
	open = w.requests.lastBatch[writer] <= n && n <= batchlog.NumberOf(w.order.head)
	w.requests.isListingDue = w.requests.isListingDue || open
	return writer, open
}

// requestPrefixFor returns the path prefix of the lease requests whose writers knew batch head as the last one.
func requestPrefixFor(head int64) string { return fmt.Sprintf("%s%020d", RequestPrefix, head) }
