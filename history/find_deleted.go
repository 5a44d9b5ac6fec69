package history

import (
	"cmp"
	"iter"
	"sync"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

// DeletedMatch is a path that [FindDeleted] has found.
type DeletedMatch struct {
	DeletedPath
	// Snapshot is the first kept revision that has this version.
	Snapshot *stardust.Snapshot
}

// FindDeleted yields those paths of [Deleted] whose last version [stardust.Tree.Find] would match. The options may be nil, and
// must have neither OrderBy nor After. It ends at the first error, which is one of those two calls'.
func FindDeleted(tree stardust.Tree, top string, filter stardust.Filter, options *stardust.FindOptions) iter.Seq2[DeletedMatch, error] {
	return func(yield func(DeletedMatch, error) bool) {
		if err := findDeleted(tree, top, filter, cmp.Or(options, new(stardust.FindOptions)), yield); err != nil {
			yield(DeletedMatch{}, err)
		}
	}
}

func findDeleted(tree stardust.Tree, top string, filter stardust.Filter, o *stardust.FindOptions, yield func(DeletedMatch, error) bool) error {
	if o.OrderBy != "" || o.After != "" {
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Message: "deleted files come in the order of their paths, and have no cursors"}
	}
	query, err := nodes.ParseFilter(filter, o)
	if err != nil {
		return err
	}
	count := 0
	for gone, err := range Deleted(tree, top) {
		if err != nil {
			return err
		}
		snapshot := sync.OnceValues(func() (*stardust.Snapshot, error) { return (*stardust.DB)(core.Tree(tree).DB()).KeptFrom(gone.Since) })
		matches, err := query.Matches(top, gone.Path, &gone.Record, func() (stardust.Tree, error) {
			then, err := snapshot()
			if err != nil {
				return stardust.Tree{}, err
			}
			return then.Tree().WithContext(core.Tree(tree).Context()), nil
		})
		if err != nil {
			return err
		}
		if !matches {
			continue
		}
		then, err := snapshot()
		if count++; err != nil || !yield(DeletedMatch{gone, then}, nil) || count == o.Limit {
			return err
		}
	}
	return nil
}
