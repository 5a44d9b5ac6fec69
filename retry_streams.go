package stardust

import (
	"fmt"
	"strings"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// This guard notices a second try that stores a used-up stream as an empty file. It cannot notice one that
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

// try is what a batch of a [Retry] knows of the others. The batch's lock guards it.
type try struct {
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

func outlineOf(edits []commit.Edit) *outline {
	o := &outline{empty: make(map[string]int)}
	nothing := digest.Of(nil)
	for i := range edits {
		switch e := &edits[i]; {
		case e.Verb != commit.Put:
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

// check returns nil if a try with some edits may be committed.
func (t *try) check(edits []commit.Edit) error {
	if t == nil || t.model == nil {
		return nil
	}
	now := outlineOf(edits)
	path := now.emptiedSince(t.model)
	if t.rehearsal && now.empties > t.model.empties {
		return &Error{Status: StatusInvalidArgument, Code: CodeUsedUp, Message: fmt.Sprintf(
			"%s would be empty, since an earlier try has read its stream; read that before the transaction, "+
				"or use an exclusive transaction, which runs once", tree.Quote(path))}
	}
	if !t.rehearsal && path == "" {
		return nil
	}
	t.repeat = true
	return conflict(CodeStaleRevision, "a file has become empty since an earlier try; run the transaction again")
}

// end notes what a try has stored, and takes over the pin of its view, which may be nil.
func (t *try) end(edits []commit.Edit, view *batchView) {
	t.stored = outlineOf(edits)
	if view != nil {
		t.stored.revision, t.stored.unpin = view.snapshot.at, view.unpin
	}
}

// follow returns the try that comes after one which has ended.
func (r *Retry) follow(last *try) try {
	if r.model == nil || !last.repeat && last.stored.filled > r.model.filled {
		r.model.release()
		r.model, last.stored = last.stored, nil
	}
	last.stored.release()
	r.model.trusted = r.model.trusted || last.rehearsal && last.repeat
	if r.model.trusted {
		return try{}
	}
	return try{model: r.model, rehearsal: last.repeat}
}
