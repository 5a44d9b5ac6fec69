package lease

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

var self, rival, distant = bucketformat.Nonce{1}, bucketformat.Nonce{2}, bucketformat.Nonce{3}

// scriptedLog is a log of leases, which all run out.
type scriptedLog struct {
	writer    *Writer
	owners    []bucketformat.Nonce
	rivalWins bool // the next race
}

// newScriptedLog returns a log whose writer is due to list these requests, the oldest first.
func newScriptedLog(t *testing.T, requests ...bucketformat.Nonce) *scriptedLog {
	to := bucket.New(memory.New(nil), bucketformat.Identity{}).NewWriter(time.Now, rand.Reader)
	to.ID = self
	l := new(scriptedLog)
	l.writer = NewWriter(l, to)
	l.writer.requests.addLeaseTime(starvedWait)
	for _, id := range requests {
		l.lease(rival)
		path := requestPrefixFor(int64(len(l.owners))) + "-" + hex.EncodeToString(id[:])
		kit.Must(t, bucket.Create(t.Context(), to.Store, objectstore.Path(path), objectstore.Bytes(nil)))
	}
	return l
}

func (l *scriptedLog) lease(owner bucketformat.Nonce) {
	l.owners = append(l.owners, owner)
	b := &bucketformat.Batch{Number: int64(len(l.owners)), Writer: owner}
	b.SetLease(time.Second)
	l.writer.Observe(&batchlog.Batch{Batch: b})
}

func (*scriptedLog) Read(context.Context, int) error { return nil }

func (*scriptedLog) CatchUp(context.Context) error { return nil }

func (l *scriptedLog) Append(_ context.Context, _ *bucket.Writer, b *bucketformat.Batch) error {
	if l.rivalWins {
		l.rivalWins = false
		l.lease(rival)
		return bucket.ErrNumberTaken
	}
	l.lease(b.Writer)
	return nil
}

// mustAcquireAfter takes a lease, and checks who gets one meanwhile.
func (l *scriptedLog) mustAcquireAfter(t *testing.T, others ...bucketformat.Nonce) {
	t.Helper()
	<-time.After(time.Second) // the last lease runs out
	before := len(l.owners)
	kit.Must(t, l.writer.Acquire(t.Context(), Term))
	got := l.owners[before:]
	if !slices.Equal(got, append(others, self)) {
		t.Errorf("the leases went to %x", got)
	}
}

func TestAGrantThatLosesItsRaceIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newScriptedLog(t, distant)
		l.rivalWins = true
		l.mustAcquireAfter(t, rival, distant)
	})
}

func TestAWriterGrantsOnlyRequestsThatAreOlderThanItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newScriptedLog(t, distant, self).mustAcquireAfter(t, distant)
		newScriptedLog(t, self, distant).mustAcquireAfter(t)
	})
}

// grantingStore gives the writer a lease while it lists the requests.
type grantingStore struct {
	objectstore.Store
	log *scriptedLog
}

func (s grantingStore) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	s.log.lease(self)
	return s.Store.List(ctx, options)
}

func TestAWriterKeepsALeaseThatIsGrantedDuringItsListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newScriptedLog(t, self, distant)
		l.writer.bucket.Store = grantingStore{l.writer.bucket.Store, l}
		l.mustAcquireAfter(t, self)
	})
}
