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

// A request is an empty object. Its name has a writer's id, and the number of the head that this writer knew.
// It is open until the log has a later batch with that id. So nobody needs the right to delete it.

const (
	// RequestPrefix lies among the probes, which the GC of every release deletes after a day.
	RequestPrefix = bucket.ProbePrefix + "lease/"
	// The writer of every listEvery-th batch lists the requests.
	listEvery = 16
	// requestBatches is for how many batches a request stays open.
	requestBatches = 1024
	// grantTerm is that of a lease for another writer, which may have given up meanwhile.
	grantTerm = 2 * time.Second
)

// requests is what a writer knows about its own request, and about those of others.
type requests struct {
	sent   time.Time // when it last sent its own open request, or zero
	stored bool      // that request is in the bucket

	due    bool          // it should list them before its next batch
	leased time.Duration // how long it has had leases since it last did
	// lastBatch has the number of each writer's last batch. It is complete for those after since.
	lastBatch map[bucketformat.Nonce]int64
	since     int64
}

func (r *requests) observe(previous, head *batchlog.Batch, own bucketformat.Nonce) {
	n := batchlog.NumberOf(head)
	if r.lastBatch == nil || n != batchlog.NumberOf(previous)+1 {
		r.lastBatch, r.since = make(map[bucketformat.Nonce]int64), n
		return
	}
	r.lastBatch[head.Writer] = n
	if head.Writer == own {
		r.sent, r.stored = time.Time{}, false
		r.due = r.due || n%listEvery == 0
	}
	if n%listEvery == 0 {
		r.since = max(r.since, n-requestBatches)
		maps.DeleteFunc(r.lastBatch, func(_ bucketformat.Nonce, last int64) bool { return last <= r.since })
	}
}

// noteLease makes a listing due once this writer has held leases for starvedWait in all.
// Long leases take few batches, so listEvery alone would come too late.
func (r *requests) noteLease(held time.Duration) {
	r.leased += held
	r.due = r.due || r.leased >= starvedWait
}

// waitsInLine reports whether this writer has an open request and waits for a long lease to end.
// If so, it makes a listing due: by racing for the next batch, the writer would overtake older requests.
func (w *Writer) waitsInLine() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	waits := w.requests.stored && w.order.isLongLeasedToOther(w.bucket.ID)
	w.requests.due = w.requests.due || waits
	return waits
}

// requestIfStarved leaves a request, and repeats it now and then. If that fails, the writer can still win a race.
func (w *Writer) requestIfStarved(ctx context.Context) {
	w.mu.Lock()
	id, c := w.bucket.ID, &w.contest
	waitsLong := w.order.isLeasedToOther(id) && now().Sub(c.began) >= starvedWait && !slices.Contains(w.order.busy, id)
	starved := waitsLong || w.order.isLongLeasedToOther(id) || c.losses >= starvedLosses
	sends := starved && !w.order.isOwner(id) && now().Sub(w.requests.sent) >= grantTerm
	if sends {
		w.requests.sent = now()
	}
	path := requestsFrom(batchlog.NumberOf(w.order.head)) + "-" + hex.EncodeToString(id[:])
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
		w.requests.stored = !w.requests.sent.IsZero() // a grant may have closed it already
	}
}

// grantRequest appends a lease for the oldest open request, if it is time to look for one.
// If that request is this writer's own, it grants none.
func (w *Writer) grantRequest(ctx context.Context) error {
	w.mu.Lock()
	due, since := w.requests.due && !w.order.isOwner(w.bucket.ID), w.requests.since
	if due {
		w.requests.due, w.requests.leased = false, 0
	}
	w.mu.Unlock()
	if !due {
		return nil
	}
	listing, cancel := context.WithTimeout(ctx, grantTerm)
	defer cancel()
	for meta, err := range w.bucket.Store.List(listing, &objectstore.ListOptions{Prefix: RequestPrefix, Offset: requestsFrom(since)}) {
		if err != nil {
			return err
		}
		writer, open := w.accept(meta.Path)
		if open && writer == w.bucket.ID {
			return nil
		}
		if open {
			return w.appendEmpty(ctx, func(b *bucketformat.Batch) bool {
				b.Writer = writer
				b.SetLease(grantTerm)
				return !w.Owns() // its own request may have been granted during the listing
			})
		}
	}
	return nil
}

// accept returns the writer of a request, and whether that is open. More may follow, so the next write lists them again.
func (w *Writer) accept(path objectstore.Path) (writer bucketformat.Nonce, open bool) {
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
	w.requests.due = w.requests.due || open
	return writer, open
}

// requestsFrom returns how the names of the requests for a head begin.
func requestsFrom(head int64) string { return fmt.Sprintf("%s%020d", RequestPrefix, head) }
