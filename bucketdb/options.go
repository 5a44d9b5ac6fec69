package bucketdb

import (
	"crypto/rand"
	"io"
	"runtime"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// Progress reports the progress of a Push, Pull or Clone. All numbers only grow, the
// totals included.
type Progress struct {
	Batches      int64 // written or applied
	Chunks       int64 // sent or received
	TotalChunks  int64 // upper bound on the total
	Bytes        int64 // of these chunks
	Transactions int64
}

// Report says what a Push, Pull or Clone did.
type Report struct {
	Progress
	// Payloads is how many payloads were written or applied.
	Payloads int64
	// Stored is how many bytes of packs were sent or received; chunks may be
	// compressed.
	Stored int64
	// Revision is the latest revision that both sides have now.
	Revision int64
	// Forgot reports that a forget was passed on.
	Forgot bool
	// Unpushed reports that a Pull found later revisions in the file than in the bucket.
	Unpushed bool
	// ForgottenSince reports that a Clone or Pull with At has left the file before a forget of the
	// bucket. The next Pull erases from the file what that has erased.
	ForgottenSince bool
	// Identity names the database in the bucket, in hexadecimal digits.
	Identity string
}

// PushOptions are the options of [Push]. A nil pointer means the zero value.
type PushOptions struct {
	// At stops at a revision: neither later ones nor content that only they name
	// are pushed. Zero means the latest.
	At int64
	// Workers is how many packs are sent at a time; zero means 4. Each takes up to
	// 40 MiB of memory.
	Workers int
	// Plain lets an encrypted file be pushed to an unencrypted database. Otherwise a
	// new database gets the file's keys; see [Encrypt].
	Plain bool
	// Place is the name that [RecordPush] was given for the store, if any. The file can then tell
	// which revision it keeps for that place.
	Place string
	// Progress is called now and then, one call at a time.
	Progress func(Progress)
	// Problem is called for nonfatal problems, such as a bundle of batches that is
	// damaged or could not be written, one call at a time.
	Problem func(error)
	// Now is the clock for the names of packs and the informational timestamps of
	// batches. Nil means time.Now. Nothing is ordered by it.
	Now func() time.Time

	// batchChunks and packSize, for tests, make batches and packs smaller. inBatch is
	// the maximum size of a pack embedded in its batch's object; negative means none.
	batchChunks, packSize, inBatch int
	// differenceBytes is the size of the rows from which a forget is sent as a snapshot.
	differenceBytes int
	// unaudited leaves out the search for lost objects.
	unaudited bool
	// brief lets a push trust what the one before it has learned of the bucket: its keys and settings.
	brief bool
	// presence is that of a Replicate, or nil.
	presence *presence
	// together lets the bucket take all commits or none.
	together bool
	// sizes are those of bundles; nil means the log's own.
	sizes []int64
	// compressor is that of a live database; with nil, each batch makes its own.
	compressor *bucketformat.Compressor
	// random is where names and nonces come from; nil means crypto/rand.
	random io.Reader
}

// maxDifference is the size in bytes of the rows from which a forget is sent as a whole state.
const maxDifference = 3 * batchBytes

// mostInBatch is the maximum size of a pack embedded in a batch's object. Such packs
// must fit into a bundle of 1,024 batches, and partial files read them needlessly.
const mostInBatch = 30 << 10

func (o *PushOptions) normalize() PushOptions {
	var n PushOptions
	if o != nil {
		n = *o
	}
	if n.Workers <= 0 {
		n.Workers = 4
	}
	if n.Now == nil {
		n.Now = time.Now //nolint:forbidigo // the one place where the clock comes in
	}
	if n.random == nil {
		n.random = rand.Reader
	}
	if n.batchChunks <= 0 {
		n.batchChunks = 16384
	}
	if n.packSize <= 0 {
		n.packSize = 32 << 20
	}
	if n.differenceBytes <= 0 {
		n.differenceBytes = maxDifference
	}
	if n.inBatch == 0 {
		n.inBatch = mostInBatch
	}
	return n
}

// PullOptions are the options of [Pull] and [Clone]. A nil pointer means the zero
// value.
type PullOptions struct {
	// At stops at a revision: the file is then as the database was at that time.
	// The file keeps its content without a name. So the pull fails if the bucket
	// forgot the revision before it got that content; use Clone then.
	// Zero means the latest.
	At int64
	// Workers is how many packs are received at a time; zero means the number of
	// processors, at least 4.
	Workers int
	// URL, if not empty, is noted in the file as its origin.
	URL string
	// Keep is how much of the content the file holds from now on.
	Keep Keep
	// Encryption applies to the new file that Clone or CloneFile creates. If it is nil,
	// the file gets the keys of an encrypted source and is otherwise unencrypted.
	Encryption *stardust.Encryption
	// Plain allows an unencrypted copy of an encrypted database.
	Plain bool
	// Problem is called, one call at a time, for nonfatal problems with the bucket,
	// such as a damaged bundle, whose batches are still in the log.
	Problem func(error)
	// Progress is called now and then, one call at a time.
	Progress func(Progress)

	// near, if not nil, is asked for chunks before the bucket.
	near database
	// forDirectory lets root give a new file to the owner of its directory.
	forDirectory bool
	// live marks a new file as live.
	live bool
	// forService lets a clone begin with the spare snapshot.
	forService bool
	// cached refuses a file that has more than the log, before anything changes it.
	cached bool
	// For tests: sizes of bundles, and how many batches, or bytes of a state's chunks, are
	// applied together.
	sizes                   []int64
	groupBatches, stepBytes int64
}

func (o *PullOptions) normalize() PullOptions {
	var n PullOptions
	if o != nil {
		n = *o
	}
	if n.Workers <= 0 {
		n.Workers = max(4, runtime.GOMAXPROCS(0))
	}
	if n.groupBatches <= 0 {
		n.groupBatches = 4096
	}
	if n.stepBytes <= 0 {
		n.stepBytes = 2 * groupBytes
	}
	return n
}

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
