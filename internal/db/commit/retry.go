package commit

import (
	"fmt"
	"strings"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A ConsumedStreamDetector detects a retried transaction that stores an empty file because an earlier try consumed the
// input stream. It cannot detect a retry that stores other wrong content, such as an empty archive. So the manual
// advises storing an upload before the transaction.
//
// The problem: a transaction's function may read a stream that the library never sees. The next call of the
// function then reads nothing. But a file may also be empty legitimately, because of what another writer has done.
//
// Invariants:
//
//   - A function that depends only on its batch stores the same files whenever it reads the same revision.
//   - The committed try is the function's last call, so the values that this call leaves in variables are correct.
//
// Steps:
//
//  1. The baseline is the earliest try that stored the most non-empty files. The revision that it read stays
//     pinned.
//  2. A try that stores an empty file which the baseline did not store is not committed. A rehearsal follows: a try
//     on the baseline's revision, which is never committed.
//  3. If the rehearsal stores more empty files than the baseline, the content came from outside the batch and has
//     been consumed. Paths and bytes are not compared, since they may contain the current time.
//  4. Otherwise the function is trusted, and the tries continue without checks.

// ConsumedStreamDetector compares the tries of one transaction, to detect a retry that reads an already consumed
// stream. The zero value is ready to use. It is not safe for concurrent use.
type ConsumedStreamDetector struct {
	baseline *putSummary // nil before the first conflict
}

// TransactionTry is the [ConsumedStreamDetector]'s state for one try of a transaction. The zero value is the first
// try. A nil *TransactionTry means a batch that is never retried. The lock of the try's batch guards a TransactionTry.
type TransactionTry struct {
	baseline        *putSummary // the earlier try to compare with, or nil
	isComparisonRun bool
	needsRetry      bool        // Check has asked for another try, although there was no conflict
	stored          *putSummary // what this try stored; set by End
}

// putSummary counts the empty and non-empty files that one try of a transaction has stored.
type putSummary struct {
	emptyByPath               map[string]int // for each path, the number of puts with empty content
	emptyCount, nonEmptyCount int
	isTrusted                 bool

	revision int64  // the revision that the try read; valid only if unpin is not nil
	unpin    func() // releases the pin on the revision; may be called more than once
}

func summarizePuts(edits []Edit) *putSummary {
	o := &putSummary{emptyByPath: make(map[string]int)}
	nothing := digest.Of(nil)
	for i := range edits {
		switch e := &edits[i]; {
		case e.Verb != Put:
		case e.Digest == nothing:
			o.emptyByPath["/"+strings.Join(e.At.Names, "/")]++
			o.emptyCount++
		default:
			o.nonEmptyCount++
		}
	}
	return o
}

func (o *putSummary) release() {
	if o != nil && o.unpin != nil {
		o.unpin()
	}
}

// firstNewlyEmptyPath returns the first path, in sort order, that has more empty puts in o than in baseline. It
// returns "" if there is none.
func (o *putSummary) firstNewlyEmptyPath(baseline *putSummary) (first string) {
	for path, count := range o.emptyByPath {
		if count > baseline.emptyByPath[path] && (first == "" || path < first) {
			first = path
		}
	}
	return first
}

// Check returns nil if the try, which made the given edits, may be committed.
func (t *TransactionTry) Check(edits []Edit) error {
	if t == nil || t.baseline == nil {
		return nil
	}
	now := summarizePuts(edits)
	path := now.firstNewlyEmptyPath(t.baseline)
	if t.isComparisonRun && now.emptyCount > t.baseline.emptyCount {
		return &status.Error{Status: status.InvalidArgument, Code: status.CodeUsedUp, Message: fmt.Sprintf(
			"%s would be empty, since an earlier try has read its stream; store the content first, "+
				"and only name it in the transaction", tree.Quote(path))}
	}
	if !t.isComparisonRun && path == "" {
		return nil
	}
	t.needsRetry = true
	return tree.Refuse(tree.Stale, "a file has become empty since an earlier try; run the transaction again")
}

// End records what the try has stored. It takes ownership of the pin on the revision that the try has read, which
// unpin releases. unpin is nil if the try has read nothing.
func (t *TransactionTry) End(edits []Edit, revision int64, unpin func()) {
	t.stored = summarizePuts(edits)
	t.stored.revision, t.stored.unpin = revision, unpin
}

// NeedsRetry reports whether [TransactionTry.Check] has asked for another try, although there was no conflict.
func (t *TransactionTry) NeedsRetry() bool { return t != nil && t.needsRetry }

// IsComparisonRun reports whether the try is a rehearsal: a try that reruns the function on an earlier revision for
// comparison, and is never committed.
func (t *TransactionTry) IsComparisonRun() bool { return t != nil && t.isComparisonRun }

// PinnedRevision returns the past revision that a rehearsal must read. pinned is false for a try that reads the
// latest revision.
func (t *TransactionTry) PinnedRevision() (revision int64, pinned bool) {
	if !t.IsComparisonRun() || t.baseline.unpin == nil {
		return 0, false
	}
	return t.baseline.revision, true
}

// Next returns the try that follows last, which must have ended.
func (g *ConsumedStreamDetector) Next(last *TransactionTry) TransactionTry {
	if g.baseline == nil || !last.needsRetry && last.stored.nonEmptyCount > g.baseline.nonEmptyCount {
		g.baseline.release()
		g.baseline, last.stored = last.stored, nil
	}
	last.stored.release()
	g.baseline.isTrusted = g.baseline.isTrusted || last.isComparisonRun && last.needsRetry
	if g.baseline.isTrusted {
		return TransactionTry{}
	}
	return TransactionTry{baseline: g.baseline, isComparisonRun: last.needsRetry}
}

// Close unpins the revisions that the baseline try and the last try have read. It may be called more than once.
func (g *ConsumedStreamDetector) Close(last *TransactionTry) {
	last.stored.release()
	g.baseline.release()
}
