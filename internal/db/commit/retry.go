package commit

import (
	"fmt"
	"strings"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A StreamGuard notices a second try that stores a used-up stream as an empty file. It cannot notice one that
// stores anything else for it, such as an empty archive. Only an exclusive batch is safe for uploads.
//
// The problem: the function of a transaction may read a stream that the library never sees. Its next call
// then gets nothing. But a file may also be empty rightly, because of what another writer has done.
//
// Invariants:
//
//   - A function that depends only on its batch stores the same whenever it reads the same revision.
//   - The try that is committed is the function's last call, so what that leaves in variables is true.
//
// Steps:
//
//  1. The model is the earliest try that has stored the most files with content. Its revision stays pinned.
//  2. A try with an empty file that the model lacks is not committed. A rehearsal follows: a try on the
//     model's revision, which is never committed.
//  3. If the rehearsal has more empty files than the model, the content came from outside the batch and is
//     gone. Paths and bytes are not compared, since they may have the time in them.
//  4. Otherwise the model is trusted, and the tries go on.

// StreamGuard compares the tries of one transaction. Its zero value is ready for use, by one goroutine at a time.
type StreamGuard struct {
	model *outline // nil before the first conflict
}

// Try is one try of a transaction, as the [StreamGuard] sees it. The zero value is the first try. A nil
// pointer stands for a batch that is never repeated. The lock of the try's batch guards a Try.
type Try struct {
	model     *outline // nil if there is none to compare with
	rehearsal bool
	repeat    bool     // its commit has asked for another try, without a conflict
	stored    *outline // once it has ended
}

// outline is what one try has stored.
type outline struct {
	empty           map[string]int // how many puts of a path were empty
	empties, filled int
	trusted         bool

	revision int64  // that it has read, if unpin is not nil
	unpin    func() // may be called again
}

func outlineOf(edits []Edit) *outline {
	o := &outline{empty: make(map[string]int)}
	nothing := digest.Of(nil)
	for i := range edits {
		switch e := &edits[i]; {
		case e.Verb != Put:
		case e.Digest == nothing:
			o.empty["/"+strings.Join(e.At.Names, "/")]++
			o.empties++
		default:
			o.filled++
		}
	}
	return o
}

func (o *outline) release() {
	if o != nil && o.unpin != nil {
		o.unpin()
	}
}

// emptiedSince returns the first path, by name, that is empty more often than in a model. It returns "" if there is none.
func (o *outline) emptiedSince(model *outline) (first string) {
	for path, count := range o.empty {
		if count > model.empty[path] && (first == "" || path < first) {
			first = path
		}
	}
	return first
}

// Check returns nil if a try with some edits may be committed.
func (t *Try) Check(edits []Edit) error {
	if t == nil || t.model == nil {
		return nil
	}
	now := outlineOf(edits)
	path := now.emptiedSince(t.model)
	if t.rehearsal && now.empties > t.model.empties {
		return &status.Error{Status: status.InvalidArgument, Code: status.CodeUsedUp, Message: fmt.Sprintf(
			"%s would be empty, since an earlier try has read its stream; read that before the transaction, "+
				"or use an exclusive transaction, which runs once", tree.Quote(path))}
	}
	if !t.rehearsal && path == "" {
		return nil
	}
	t.repeat = true
	return tree.Refuse(tree.Stale, "a file has become empty since an earlier try; run the transaction again")
}

// End records what the try has stored. It takes over the pin of the revision that the try has read.
// unpin is nil if the try has read nothing.
func (t *Try) End(edits []Edit, revision int64, unpin func()) {
	t.stored = outlineOf(edits)
	t.stored.revision, t.stored.unpin = revision, unpin
}

// AsksForRepeat reports whether [Try.Check] has asked for another try, although there was no conflict.
func (t *Try) AsksForRepeat() bool { return t != nil && t.repeat }

// IsRehearsal reports whether the try is a rehearsal, which is never committed.
func (t *Try) IsRehearsal() bool { return t != nil && t.rehearsal }

// PinnedRevision returns the past revision that a rehearsal must read. It reports false for a try that reads the latest.
func (t *Try) PinnedRevision() (revision int64, pinned bool) {
	if !t.IsRehearsal() || t.model.unpin == nil {
		return 0, false
	}
	return t.model.revision, true
}

// Next returns the try that follows one which has ended.
func (g *StreamGuard) Next(last *Try) Try {
	if g.model == nil || !last.repeat && last.stored.filled > g.model.filled {
		g.model.release()
		g.model, last.stored = last.stored, nil
	}
	last.stored.release()
	g.model.trusted = g.model.trusted || last.rehearsal && last.repeat
	if g.model.trusted {
		return Try{}
	}
	return Try{model: g.model, rehearsal: last.repeat}
}

// Close unpins the revisions of the model and of the last try. It may be called again.
func (g *StreamGuard) Close(last *Try) {
	last.stored.release()
	g.model.release()
}
