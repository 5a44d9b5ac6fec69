package bucketdb

import (
	"sync"

	"github.com/stardustdb/stardust/internal/db/replica"
)

// tally keeps the Report of a push, pull or copy, and tells its progress. It may be used concurrently.
type tally struct {
	mu       sync.Mutex
	report   *Report
	progress func(Progress) // may be nil
}

// chunk counts a chunk of a size, which took stored bytes on the way.
func (t *tally) chunk(size, stored int64) {
	t.update(func(r *Report) {
		r.Chunks++
		r.Bytes += size
		r.Stored += stored
	})
}

// committed counts an update from a position, which came in some batches.
func (t *tally) committed(from replica.Position, u *update, batches int64) {
	payloads, transactions := int64(len(u.rows.Payloads)), int64(len(u.rows.Records))
	if u.state != nil {
		payloads, transactions = u.state.Count(from)
	}
	t.update(func(r *Report) {
		r.Batches += batches
		r.Payloads += payloads
		r.Transactions += transactions
		r.Revision = u.to.Transaction
		r.Forgot = r.Forgot || u.to.Forgets > 0 && (u.state != nil || u.rows.Removal != nil)
	})
}

// expect notes that at most so many more chunks will come.
func (t *tally) expect(chunks int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.report.TotalChunks = max(t.report.TotalChunks, t.report.Chunks+chunks)
}

func (t *tally) update(change func(*Report)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(t.report)
	if t.progress != nil {
		t.progress(t.report.Progress)
	}
}
