package storemount

import (
	"context"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Copies says which objects a store reads from local disk, as a mirror.Handle does. Its methods
// are called concurrently.
type Copies interface {
	Contains(path objectstore.Path) bool
	Entries() iter.Seq[objectstore.ObjectMeta]
}

// listTimeout is how long a lookup waits for the store's list, if the local copies have the name.
const listTimeout = time.Second

// findWithFallback looks up a name beneath a prefix. If the store's list fails or is slow, it answers from the local
// copies, which may be nil.
func findWithFallback(ctx context.Context, store objectstore.Store, copies Copies, prefix, name string) (dirEntry, bool, error) {
	if copies == nil {
		return findEntry(ctx, store, prefix, name)
	}
	listing, cancel := context.WithCancel(ctx)
	defer cancel()
	slow := time.AfterFunc(listTimeout, func() {
		if copies.Contains(objectstore.Path(prefix+name)) || hasCopyUnder(copies, prefix+name+"/") {
			cancel()
		}
	})
	found, ok, err := findEntry(listing, store, prefix, name)
	slow.Stop()
	if err == nil || ctx.Err() != nil {
		return found, ok, err
	}
	if hasCopyUnder(copies, prefix+name+"/") {
		return dirEntry{name: name, directory: true}, true, nil
	}
	if key := objectstore.Path(prefix + name); copies.Contains(key) {
		meta, err := objectstore.Head(ctx, store, key)
		return dirEntry{name: name, object: meta}, err == nil, err
	}
	if errors.Is(err, context.Canceled) { // the copy has just gone
		return findEntry(ctx, store, prefix, name)
	}
	return dirEntry{}, false, err
}

func hasCopyUnder(copies Copies, prefix string) bool {
	for meta := range copies.Entries() {
		if strings.HasPrefix(string(meta.Path), prefix) {
			return true
		}
	}
	return false
}
