package slateformat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

// ErrNoDatabase says that no manifest lies under the root, so there is no database.
var ErrNoDatabase = errors.New("no SlateDB database here: there is no manifest")

// Stored is a metadata object as a listing shows it.
type Stored struct {
	ID   uint64
	Meta objectstore.ObjectMeta
}

// ListManifests yields the manifests of the database at root, ascending. A
// yielded error ends the list.
func ListManifests(ctx context.Context, store objectstore.Store, root objectstore.Path) iter.Seq2[Stored, error] {
	return ListNumbered(ctx, store.List, Name{Root: root, Kind: KindManifest}, false)
}

// ListCompactions yields the compactions objects of the database at root,
// ascending. A yielded error ends the list.
func ListCompactions(ctx context.Context, store objectstore.Store, root objectstore.Path) iter.Seq2[Stored, error] {
	return ListNumbered(ctx, store.List, Name{Root: root, Kind: KindCompactions}, false)
}

// lister is a Store's List.
type lister func(context.Context, *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error]

// ListNumbered lists the objects of one kind, all or those with a number
// greater than from's. It sorts them, since not every store lists in order.
func ListNumbered(ctx context.Context, list lister, from Name, after bool) iter.Seq2[Stored, error] {
	options := &objectstore.ListOptions{Prefix: string(InRoot(from.Root, from.Kind.Folder()+"/"))}
	if after {
		options.Offset = string(from.Path())
	}
	return func(yield func(Stored, error) bool) {
		var all []Stored
		for meta, err := range list(ctx, options) {
			if err != nil {
				yield(Stored{}, err)
				return
			}
			name, ok := ParseName(meta.Path)
			if !ok || name.Kind != from.Kind || name.Root != from.Root {
				continue // not SlateDB's
			}
			if !after || name.Number > from.Number {
				all = append(all, Stored{name.Number, meta})
			}
		}
		slices.SortFunc(all, func(a, b Stored) int { return cmp.Compare(a.ID, b.ID) })
		for _, stored := range all {
			if !yield(stored, nil) {
				return
			}
		}
	}
}

// ReadManifest reads and decodes a manifest of the database at root. Its ID is
// the one in its name.
func ReadManifest(ctx context.Context, store objectstore.Store, root objectstore.Path, id uint64) (*Manifest, error) {
	path := ManifestPath(root, id)
	data, _, err := objectstore.ReadAll(ctx, store, path)
	if err != nil {
		return nil, err
	}
	return DecodeManifestAt(path, id, data, DecodeManifest)
}

// DecodeManifestAt decodes a manifest and gives it the ID in its name.
func DecodeManifestAt(path objectstore.Path, id uint64, data []byte, decode func([]byte) (*Manifest, error)) (*Manifest, error) {
	m, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", string(path), err)
	}
	m.ID = id
	return m, nil
}

// ReadCompactions reads and decodes a compactions object of the database at
// root. Its ID is the one in its name.
func ReadCompactions(ctx context.Context, store objectstore.Store, root objectstore.Path, id uint64) (*Compactions, error) {
	path := CompactionsPath(root, id)
	data, _, err := objectstore.ReadAll(ctx, store, path)
	if err != nil {
		return nil, err
	}
	return DecodeCompactionsAt(path, id, data)
}

// DecodeCompactionsAt is [DecodeCompactions] for the object with an id, whose path an error names.
func DecodeCompactionsAt(path objectstore.Path, id uint64, data []byte) (*Compactions, error) {
	cs, err := DecodeCompactions(data)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", string(path), err)
	}
	cs.ID = id
	return cs, nil
}

// LatestManifest reads the newest manifest of the database at root. It returns
// ErrNoDatabase when there is none.
//
// Through a mirror with a slatedb.Policy this warms the mirror: when it returns, every
// selected SST of the manifest is local.
func LatestManifest(ctx context.Context, store objectstore.Store, root objectstore.Path) (*Manifest, error) {
	m, err := Latest(ctx, ListManifests(ctx, store, root), func(last Stored) (*Manifest, error) {
		return ReadManifest(ctx, store, root, last.ID)
	})
	if errors.Is(err, ErrNoDatabase) {
		return nil, fmt.Errorf("%w under %q in %v", err, string(root), store)
	}
	return m, err
}

// LatestCompactions reads the newest compactions object of the database at
// root. It returns nil when there is none, as in a database that never had a
// compactor.
func LatestCompactions(ctx context.Context, store objectstore.Store, root objectstore.Path) (*Compactions, error) {
	cs, err := Latest(ctx, ListCompactions(ctx, store, root), func(last Stored) (*Compactions, error) {
		return ReadCompactions(ctx, store, root, last.ID)
	})
	if errors.Is(err, ErrNoDatabase) {
		return nil, nil
	}
	return cs, err
}

// Latest reads the last of a list. A collector may have deleted it since, but
// only after a newer one was there, so the list is then read again. The error
// for an empty list is ErrNoDatabase.
func Latest[T any](ctx context.Context, list iter.Seq2[Stored, error], read func(Stored) (T, error)) (none T, _ error) {
	for previous := (Stored{}); ; {
		var last Stored
		for stored, err := range list {
			if err != nil {
				return none, err
			}
			last = stored
		}
		if last.Meta.Path == "" {
			return none, ErrNoDatabase
		}
		value, err := read(last)
		if !errors.Is(err, objectstore.ErrNotFound) || last.ID == previous.ID {
			return value, err
		}
		if err := ctx.Err(); err != nil {
			return none, err
		}
		previous = last
	}
}
