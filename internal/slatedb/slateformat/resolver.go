package slateformat

import (
	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/objectstore"
)

// Resolver finds the objects of the SSTs of a manifest: an SST that an external
// database lists lies under that database's path, every other under the root of
// the manifest's own (RFC 0034, Manifest Processing). It may be used
// concurrently.
type Resolver struct {
	DatabaseRoot objectstore.Path
	External     map[ulid.ULID]objectstore.Path
}

// Resolver returns the resolver for a manifest of the database at root.
func (m *Manifest) Resolver(root objectstore.Path) *Resolver {
	r := &Resolver{DatabaseRoot: SSTRoot(root)}
	for i := range m.ExternalDBs {
		e := &m.ExternalDBs[i]
		if r.External == nil {
			r.External = make(map[ulid.ULID]objectstore.Path)
		}
		path := SSTRoot(objectstore.Path(e.Path))
		for _, id := range e.SSTIDs {
			r.External[id] = path
		}
	}
	return r
}

// Root returns the [SSTRoot] of the database that owns the SST.
func (r *Resolver) Root(id ulid.ULID) objectstore.Path {
	if root, ok := r.External[id]; ok {
		return root
	}
	return r.DatabaseRoot
}

// SSTPath returns the path of the SST's object.
func (r *Resolver) SSTPath(id ulid.ULID) objectstore.Path { return SSTPath(r.Root(id), id) }
