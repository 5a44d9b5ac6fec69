package stardust

import (
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// The methods that end in IfFree are for a language whose thread cannot be interrupted inside a call. Each does its work
// only if the work is short, and waits for no other writer, process or bucket. Otherwise it does nothing, and says so.

// The most content, in bytes, and the most edits that count as short work.
const (
	maxShortContentSize = chunk.Min
	maxShortEdits       = 100
)

// WriteFileIfFree is [Tree.WriteFile], or does nothing and reports false.
func (i treeInside) WriteFileIfFree(path string, data []byte, options *PutOptions) (_ Record, isFree bool, _ error) {
	v := i.v
	if len(data) > maxShortContentSize || !v.canWriteNow() {
		return Record{}, false, nil
	}
	ctx, leave := v.db.engine().AdmitIfFree(v.context())
	if leave == nil {
		return Record{}, false, nil
	}
	defer leave()
	r, err := v.WithContext(ctx).WriteFile(path, data, options)
	return r, true, err
}

// ExclusiveBatchIfFree begins an exclusive batch, or returns nil.
func (i treeInside) ExclusiveBatchIfFree() *Batch {
	v := i.v
	if !v.canWriteNow() {
		return nil
	}
	turn := v.db.engine().TakeFreeTurn()
	if turn == nil {
		return nil
	}
	return v.newBatch(BatchOptions{}, turn)
}

// CommitIfFree is [Batch.Commit], or does nothing and reports false.
func (i batchInside) CommitIfFree() (_ BatchResult, isFree bool, _ error) {
	b := i.b
	if !b.hasShortCommit() || !b.tree.canWriteNow() {
		return BatchResult{}, false, nil
	}
	ctx, leave := b.tree.db.engine().AdmitIfFree(b.turn.commitContext(b.tree.context()))
	if leave == nil {
		return BatchResult{}, false, nil
	}
	defer leave()
	result, err := b.commitWith(ctx)
	return result, true, err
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
func (v Tree) canWriteNow() bool { return v.checkWritable() == nil && v.context().Err() == nil }
