package backups

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
)

// parallelUploads is how many uploads run at a time; their commits share the wait for the disk.
const parallelUploads = 4

// Payloads publishes in one database those of another's payloads that it lacks. It returns the ones that it
// has left out for lack of their content, and the errors of reads and commits.
func Payloads(ctx context.Context, from, to *stardust.DB, digests []stardust.Digest) (expired map[stardust.Digest]bool, _ error) {
	group, failed := errgroup.WithContext(commit.WithReplayMetadata(ctx, nil))
	group.SetLimit(parallelUploads)
	var mu sync.Mutex
	expired = make(map[stardust.Digest]bool)
	begun := make(map[stardust.Digest]bool)
	for _, digest := range digests {
		if begun[digest] || failed.Err() != nil {
			continue
		}
		begun[digest] = true
		group.Go(func() error {
			err := copyPayload(from.Tree().WithContext(failed), to.Tree().WithContext(failed), digest)
			if !isForgotten(err) {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			expired[digest] = true
			return nil
		})
	}
	return expired, cmp.Or(group.Wait(), ctx.Err())
}

func copyPayload(from, to stardust.Tree, digest stardust.Digest) error {
	if _, err := to.Manifest(digest); !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	reader, err := from.Open(digest)
	if err != nil {
		return err
	}
	defer reader.Close()
	_, err = to.Publish(reader)
	return err
}

func isForgotten(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == stardust.CodeForgotten
}
