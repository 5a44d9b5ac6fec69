package stardust

// Transact calls fn with a new batch, and commits that if fn returns nil. It returns fn's error, or
// what [Batch.Commit] returns. That may be a conflict: see [Tree.Exclusively] and [Tree.Atomically].
func (v Tree) Transact(fn func(*Batch) error) (BatchResult, error) { return v.NewBatch(nil).run(fn) }

// Exclusively is [Tree.Transact] with a batch that has [BatchOptions.Exclusive]. It calls fn once, while all
// other writers of this machine wait. If the batch does not get its turn, it does not call fn.
func (v Tree) Exclusively(fn func(*Batch) error) (BatchResult, error) {
	b := v.NewBatch(&BatchOptions{Exclusive: true})
	if err := b.Err(); err != nil {
		return BatchResult{}, err
	}
	return b.run(fn)
}

// Atomically is [Tree.Transact] that calls fn again, with a new batch, when another writer has changed what
// the batch depends on. So fn must have no other effects than its edits. The call that is committed is always the last.
//
// The first try locks nothing. A later one waits for its turn, and other writers then wait for it for at most two seconds.
// It yields sooner to a write whose deadline is near.
//
// A reader that one call of fn has read is used up in the next. For an upload, use [Tree.Exclusively], which runs once.
//
// It returns the last conflict, of CodeStaleRevision, once the deadline of the tree's context has come. It
// returns one at once that is not [Batch.Retryable].
func (v Tree) Atomically(fn func(*Batch) error) (BatchResult, error) {
	retry := v.NewRetry()
	defer retry.Close()
	var failure error
	for {
		b, err := retry.Next(failure)
		if err != nil {
			return BatchResult{}, err
		}
		result, err := b.run(fn)
		if err == nil {
			return result, nil
		}
		failure = err
	}
}

// run calls fn, commits the batch if that returns nil, and closes it.
func (b *Batch) run(fn func(*Batch) error) (BatchResult, error) {
	defer func() { _ = b.Close() }() // always nil
	if err := fn(b); err != nil {
		return BatchResult{}, err
	}
	return b.Commit()
}
