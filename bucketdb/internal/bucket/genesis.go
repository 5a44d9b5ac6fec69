package bucket

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/store/probe"
	"github.com/stardustdb/stardust/objectstore"
)

// ReadGenesis reads the genesis object, or its spare copy, at path. It returns ErrNoDatabase if the object does not
// exist.
func ReadGenesis(ctx context.Context, store objectstore.Store, path objectstore.Path) (bucketformat.Genesis, error) {
	data, _, err := objectstore.ReadAll(ctx, store, path)
	if errors.Is(err, objectstore.ErrNotFound) {
		return bucketformat.Genesis{}, fmt.Errorf("%w: %s has no object %q", ErrNoDatabase, store, path)
	}
	if err != nil {
		return bucketformat.Genesis{}, err
	}
	g, err := bucketformat.DecodeGenesis(data)
	if err != nil {
		return g, batchlog.DecodeError(store, path, err)
	}
	return g, nil
}

// Open opens the existing database, or returns ErrNoDatabase.
func Open(ctx context.Context, store objectstore.Store) (*Bucket, error) {
	g, err := ReadGenesis(ctx, store, GenesisPath)
	if err != nil {
		return nil, err
	}
	return OpenWithGenesis(store, g)
}

// OpenWithGenesis is like Open, for a caller that has already read the genesis object.
func OpenWithGenesis(store objectstore.Store, g bucketformat.Genesis) (*Bucket, error) {
	if g.Encrypted() {
		return nil, &status.Error{
			Status: status.InvalidArgument, Code: status.CodeKeyRequired,
			Message: fmt.Sprintf("the database in %s is encrypted; open it with bucketdb.Encrypt", store),
		}
	}
	return New(store, g.Identity), nil
}

// CheckNoLog returns a damage error if the store has any batch. Call it when the genesis object is missing, to tell
// an unused prefix from a damaged database.
func CheckNoLog(ctx context.Context, store objectstore.Store) error {
	// The log is always listed from an offset. A store that cannot do that is refused here, before anything is written.
	options := &objectstore.ListOptions{Prefix: batchlog.Prefix, Offset: string(batchlog.Path(0))}
	for meta, err := range store.List(ctx, options) {
		if err != nil {
			return err
		}
		if _, ok := batchlog.ParsePath(meta.Path); ok {
			return damage.Errorf("%s has %q but no %q: somebody deleted it", store, meta.Path, GenesisPath)
		}
	}
	return nil
}

// OpenOrCreate opens the database in a store, and creates it if there is none. It refuses a store that does not
// honor create-only writes.
func OpenOrCreate(ctx context.Context, store objectstore.Store) (*Bucket, error) {
	b, err := Open(ctx, store)
	switch {
	case err == nil:
		return b, b.CheckCreateOnly(ctx)
	case !errors.Is(err, ErrNoDatabase):
		return nil, err
	}
	if err := CheckNoLog(ctx, store); err != nil {
		return nil, err
	}
	if err := probe.CreateOnly(ctx, store, ""); errors.Is(err, objectstore.ErrUnsupported) {
		return nil, fmt.Errorf("%w; without them two writers could overwrite each other's commits. Use a store that has them, or copy a backup of the file there", err)
	} else if err != nil {
		return nil, err
	}
	g := bucketformat.Genesis{Identity: bucketformat.NewIdentity()}
	err = Create(ctx, store, GenesisPath, objectstore.Bytes(g.Encode()))
	// Whatever the response, use the stored object: an encrypted store has its own
	// identity, and another writer may have gotten there first.
	b, other := Open(ctx, store)
	switch {
	case other == nil:
		_ = Create(ctx, store, SpareGenesisPath, b.Genesis()) // if this fails, the next push or GC writes the spare copy
		return b, nil
	case err == nil, errors.Is(other, ErrOtherDatabase):
		return nil, other
	}
	return nil, err
}

// Genesis returns the bytes of the database's genesis object.
func (b *Bucket) Genesis() objectstore.Body {
	return objectstore.Bytes(bucketformat.Genesis{Identity: b.Identity}.Encode())
}

// CheckCreateOnly verifies that the store still honors create-only writes, since its settings may have changed
// after the first push. It tries to create the existing genesis object, which the store must refuse. If the store
// overwrites the object instead, the bytes are the same.
//
// It tries the spare copy of the genesis object first, and so restores that copy if it is missing.
func (b *Bucket) CheckCreateOnly(ctx context.Context) error {
	err := Create(ctx, b.Store, SpareGenesisPath, b.Genesis())
	if err == nil || errors.Is(err, objectstore.ErrPermissionDenied) {
		err = Create(ctx, b.Store, GenesisPath, b.Genesis())
	}
	switch {
	case errors.Is(err, objectstore.ErrAlreadyExists):
		return nil
	case errors.Is(err, objectstore.ErrPermissionDenied) && b.canCreate(ctx):
		return nil
	case err == nil:
		return fmt.Errorf("%w: %s overwrote %q, and cannot hold a database; if the bucket's versioning is on, suspend it: some servers then ignore the condition",
			objectstore.ErrNoCreateOnly, b.Store, GenesisPath)
	}
	return err
}

// canCreate reports whether the credentials can write a new object. Some stores check permissions before
// conditions, and so deny a create-only write of an existing object to credentials that may create but not
// overwrite.
func (b *Bucket) canCreate(ctx context.Context) bool {
	path := objectstore.Path(ProbePrefix + rand.Text())
	if err := Create(ctx, b.Store, path, objectstore.Bytes(nil)); err != nil {
		return false
	}
	_ = b.Store.Delete(ctx, path) // if this fails, a later GC deletes the probe
	return true
}

// Replica is a database file that may have recorded which bucket it replicates.
type Replica interface {
	Origin(ctx context.Context) (o replica.Origin, found bool, err error)
}

// CheckOrigin returns ErrOtherDatabase if file is a replica of a different database. The two might have the same
// content, which a comparison would show, but a wrong URL is more likely. A file without a recorded origin passes,
// since pushing to several buckets is normal.
func (b *Bucket) CheckOrigin(ctx context.Context, file Replica) error {
	o, found, err := file.Origin(ctx)
	if err == nil && found && o.Identity != [16]byte{} && o.Identity != b.Identity {
		err = fmt.Errorf("%w: it replicates %s, from %s, but %s holds %s", ErrOtherDatabase, bucketformat.Identity(o.Identity), o.URL, b.Store, b.Identity)
	}
	return err
}
