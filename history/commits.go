package history

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
)

const (
	// maxScopeVersions bounds the versions that Commits reads to find a scope's revisions.
	// For a scope with more, it goes through the log.
	maxScopeVersions = 20_000
	// logPage is how many transactions are in memory when going through the log backward.
	logPage = 128
)

// Commit is a transaction with what it did.
type Commit struct {
	Transaction stardust.Transaction
	Changes     Changes
}

// Commits yields the commits before a revision that may have changed a scope, the newest first.
// Those that did not have no changes; they are yielded so that the caller can bound the work,
// which for a scope of few versions does not depend on what was committed elsewhere.
//
// It ends at the first error, which is one of [stardust.DB.Transactions] or [ChangesOf]. It is
// safe for concurrent use.
func Commits(ctx context.Context, db *stardust.DB, before int64, options *ChangesOptions) iter.Seq2[Commit, error] {
	return func(yield func(Commit, error) bool) {
		transactions := backward(ctx, db, before)
		if options != nil && absolute(options.Scope.Path) != "" {
			revisions, all, err := revisionsBeneath(db.Tree().WithContext(ctx), options.Scope.Path)
			if err != nil {
				yield(Commit{}, err)
				return
			}
			if all {
				n, _ := slices.BinarySearch(revisions, before)
				transactions = backwardAmong(db, revisions[:n])
			}
		}
		for t, err := range transactions {
			c := Commit{Transaction: t}
			if err == nil {
				c.Changes, err = ChangesOf(ctx, db, &t, options)
			}
			if !yield(c, err) || err != nil {
				return
			}
		}
	}
}

// revisionsBeneath returns the revisions that began or ended a version at or beneath a path, in
// order, and whether those are all.
func revisionsBeneath(tree stardust.Tree, path string) (revisions []int64, all bool, err error) {
	tree, unpin, err := tree.Pin()
	if err != nil {
		return nil, false, err
	}
	defer unpin()
	top, err := tree.PathHistory(0, path)
	found, read := make(map[int64]bool), 0
	for stack := []stardust.PathHistory{top}; err == nil && len(stack) > 0; {
		past := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		versions := past.Versions()
		for _, v := range versions {
			found[v.Since], found[v.Until] = true, true
		}
		if !slices.ContainsFunc(versions, isDirectory) {
			continue
		}
		for child, err := range past.Children("") {
			if read += len(child.Versions()); err != nil || read > maxScopeVersions {
				return nil, false, err
			}
			stack = append(stack, child)
		}
	}
	delete(found, 0)
	return slices.Sorted(maps.Keys(found)), err == nil, err
}

func isDirectory(v stardust.PathVersion) bool { return v.Record.Kind == stardust.KindDirectory }

// transaction returns that of a revision; its ID is zero if the log has none.
func transaction(db *stardust.DB, revision int64) (stardust.Transaction, error) {
	for t, err := range db.Transactions(revision) {
		if err != nil || t.ID == revision {
			return t, err
		}
		break
	}
	return stardust.Transaction{}, nil
}

// backwardAmong yields the transactions of some revisions, the last first.
func backwardAmong(db *stardust.DB, revisions []int64) iter.Seq2[stardust.Transaction, error] {
	return func(yield func(stardust.Transaction, error) bool) {
		for _, revision := range slices.Backward(revisions) {
			if t, err := transaction(db, revision); (err != nil || t.ID != 0) && !yield(t, err) {
				return
			}
		}
	}
}

// backward yields the transactions before a revision, the last first.
func backward(ctx context.Context, db *stardust.DB, before int64) iter.Seq2[stardust.Transaction, error] {
	return func(yield func(stardust.Transaction, error) bool) {
		// Entities take numbers too, and forgetting leaves gaps, so a span may be empty.
		for end, span := before, int64(logPage); end > 1; {
			from := max(1, end-span)
			var page []stardust.Transaction
			for t, err := range db.Transactions(from) {
				if err == nil {
					err = ctx.Err()
				}
				if err != nil {
					yield(t, err)
					return
				}
				if t.ID >= end {
					break
				}
				if page = append(page, t); len(page) > logPage {
					from, page = page[0].ID+1, page[1:]
				}
			}
			for _, t := range slices.Backward(page) {
				if !yield(t, nil) {
					return
				}
			}
			if end, span = from, span*2; len(page) > logPage/2 {
				span = logPage
			}
		}
	}
}
