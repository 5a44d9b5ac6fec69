package bucketdb

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// A process that opens the database on a new disk, before it is restored, makes a blank file: one that
// has never had a node, but may have a policy. Beside a bucket's database, that counts as missing.

// isTaken reports whether another process keeps Live from holding the file.
func (r *replication) isTaken() bool { return r.options.Live && container.HasWriter(r.path) }

// replaceBlank restores over a blank file. If the bucket has nothing to restore, it returns why the file cannot be used.
func (r *replication) replaceBlank(ctx context.Context, unusable error, start *Start) error {
	return r.inStore(ctx, nil, true, func(store objectstore.Store) error {
		b, err := openUnlessEmpty(ctx, store)
		if refusal := cmp.Or(unusable, err); b == nil && (refusal != nil || !r.isTaken()) {
			return refusal
		}
		if r.path, err = system.Resolve(r.path); err != nil {
			return err
		}
		if err := r.discardBlank(ctx); err != nil {
			return err
		}
		return r.restore(ctx, store, start)
	})
}

// discardBlank removes the file. It moves it first, since no write succeeds after that, and keeps it
// if a process may have written since it was found blank.
func (r *replication) discardBlank(ctx context.Context) error {
	aside, sides := r.path+".early-"+rand.Text()[:8], append([]string{""}, container.AllSideSuffixes()...)
	held := container.HasWriter(r.path)
	for _, side := range sides {
		err := os.Rename(r.path+side, aside+side)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	blank := false
	if db, err := r.openAt(aside, true); err == nil {
		blank, _ = db.Replica().IsBlank(ctx) // or else it stays
		_ = db.Close()                       // it was only read
	}
	if held || !blank {
		r.problem(fmt.Errorf("a process opened %s before it was restored, and made the file that is now %s; "+
			"start that process again, unless it has the option shared and release 0.8 or later, and has not written", r.path, aside))
		return nil
	}
	for _, side := range sides {
		_ = os.Remove(aside + side) // it is in nobody's way
	}
	return nil
}
