package slateformat

import (
	"context"
	"slices"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/objectstore"
)

// Root returns the other database's root. It is a valid path, whatever the manifest says.
func (e *ExternalDB) Root() objectstore.Path {
	root, err := objectstore.ParsePath(strings.Trim(e.Path, "/"))
	if err != nil {
		return encodePath(e.Path)
	}
	return root
}

// Resolver finds the database that owns each SST of a manifest: the external
// database that lists the SST, or else the manifest's own (RFC 0034, Manifest
// Processing). It may be used concurrently.
type Resolver struct {
	DatabaseRoot objectstore.Path
	External     map[ulid.ULID]objectstore.Path
}

// Resolver returns the resolver for a manifest of the database at root.
func (m *Manifest) Resolver(root objectstore.Path) *Resolver {
	r := &Resolver{DatabaseRoot: root}
	for i := range m.ExternalDBs {
		e := &m.ExternalDBs[i]
		if r.External == nil {
			r.External = make(map[ulid.ULID]objectstore.Path)
		}
		parent := e.Root()
		for _, id := range e.SSTIDs {
			r.External[id] = parent
		}
	}
	return r
}

// Root returns the root of the database that owns the SST. A [Locator] finds the SST's object.
func (r *Resolver) Root(id ulid.ULID) objectstore.Path {
	if root, ok := r.External[id]; ok {
		return root
	}
	return r.DatabaseRoot
}

// Locator finds the objects of SSTs. It asks the store once for the layout of each database that can have two, and
// so serves a short job. It belongs to one goroutine.
type Locator struct {
	head     Header
	sstRoots map[objectstore.Path]objectstore.Path // by root, those that the store has shown
}

// NewLocator returns a locator for the databases in a store.
func NewLocator(store objectstore.Store) *Locator {
	head := func(ctx context.Context, path objectstore.Path) (objectstore.ObjectMeta, error) {
		return objectstore.Head(ctx, store, path)
	}
	return &Locator{head, map[objectstore.Path]objectstore.Path{}}
}

// SSTPaths returns the path of each SST in a manifest of the database at root. If the store has the SSTs of a
// database in neither layout, their paths are those of the current SlateDB. Errors are the store's.
func (l *Locator) SSTPaths(ctx context.Context, m *Manifest, root objectstore.Path) (map[ulid.ULID]objectstore.Path, error) {
	resolver, byOwner := m.Resolver(root), map[objectstore.Path][]ulid.ULID{}
	for _, id := range m.SSTs() {
		byOwner[resolver.Root(id)] = append(byOwner[resolver.Root(id)], id)
	}
	paths := map[ulid.ULID]objectstore.Path{}
	for owner, ids := range byOwner {
		if err := l.locate(ctx, owner, ids); err != nil {
			return nil, err
		}
		sstRoot := l.candidates(owner)[0]
		for _, id := range ids {
			paths[id] = SSTPath(sstRoot, id)
		}
	}
	return paths, nil
}

// candidates returns the SST root of a database, or both that it may have.
func (l *Locator) candidates(root objectstore.Path) []objectstore.Path {
	if sstRoot, ok := l.sstRoots[root]; ok {
		return []objectstore.Path{sstRoot}
	}
	return SSTRoots(root)
}

// locate looks for some SSTs of a database, unless its SST root is known. It sorts ids.
func (l *Locator) locate(ctx context.Context, root objectstore.Path, ids []ulid.ULID) error {
	candidates := l.candidates(root)
	if len(candidates) == 1 {
		return nil
	}
	slices.SortFunc(ids, func(a, b ulid.ULID) int { return b.Compare(a) })
	sstRoot, found, err := FindSSTRoot(ctx, l.head, candidates, ids)
	if found {
		l.sstRoots[root] = sstRoot
	}
	return err
}
