package core

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// The methods that end in IfFree are for a language whose thread cannot be interrupted inside a call. Each admits work
// only if that work is short, and waits for no other writer, process or bucket.

// The most content, in bytes, and the most edits that count as short work.
const (
	maxShortContentSize = chunk.Min
	maxShortEdits       = 100
)

// AdmitIfFree returns a context under which one write of size bytes begins at once. leave is nil if that write would be long
// or would wait. Otherwise the caller calls leave after the write.
func (v Tree) AdmitIfFree(size int) (_ context.Context, leave func()) {
	if size > maxShortContentSize || !v.canWriteNow() {
		return nil, nil
	}
	return v.db.Engine().AdmitIfFree(v.Context())
}

// ExclusiveBatchIfFree begins an exclusive batch, or returns nil.
func (v Tree) ExclusiveBatchIfFree() *Batch {
	if !v.canWriteNow() {
		return nil
	}
	turn := v.db.Engine().TakeFreeTurn()
	if turn == nil {
		return nil
	}
	return v.NewBatch(BatchOptions{}, turn)
}

// AdmitIfFree lets the batch's next commit begin at once, or returns nil if that commit would be long or would wait. The
// caller calls leave after the commit.
func (b *Batch) AdmitIfFree() (leave func()) {
	if !b.hasShortCommit() || !b.tree.canWriteNow() {
		return nil
	}
	ctx, leave := b.tree.db.Engine().AdmitIfFree(b.turn.commitContext(b.tree.Context()))
	if leave != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.admission = ctx
	}
	return leave
}

// hasShortCommit reports whether the commit visits few nodes, and has little content to flush or to free.
func (b *Batch) hasShortCommit() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	checksDirectories := b.view != nil && len(b.view.staging.DirectoryChecks()) > 0
	if len(b.edits) > maxShortEdits || checksDirectories {
		return false
	}
	var contentSize int64
	for i := range b.edits {
		if b.edits[i].MayVisitManyNodes() {
			return false
		}
		contentSize += b.edits[i].Size
	}
	return contentSize <= maxShortContentSize
}

// canWriteNow reports whether the tree is writable, and its context has not ended.
func (v Tree) canWriteNow() bool { return v.CheckWritable() == nil && v.Context().Err() == nil }
