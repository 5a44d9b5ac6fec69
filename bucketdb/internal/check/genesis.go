package check

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/objectstore"
)

// open finds the database's identity, and reports the copies of the first object that lack it.
func (c *checker) open(ctx context.Context, store objectstore.Store) (err error) {
	first, errFirst := bucket.ReadGenesis(ctx, store, bucket.GenesisPath)
	spare, errSpare := bucket.ReadGenesis(ctx, store, bucket.SpareGenesisPath)
	for _, err := range []error{errFirst, errSpare} {
		if err != nil && !IsLostGenesis(err) {
			return err
		}
	}
	noSpare := errors.Is(errSpare, bucket.ErrNoDatabase) // earlier releases write none
	if errFirst == nil && (noSpare || errSpare == nil && spare == first) {
		c.Bucket, err = bucket.OpenAs(store, first)
		return err
	}
	identity, inLog, err := identityInLog(ctx, store)
	right := first
	switch {
	case err != nil:
		return err
	case inLog && (errSpare == nil || !errors.Is(errFirst, bucketformat.ErrNewer)):
		right = bucketformat.Genesis{Identity: identity}
	case errFirst != nil && (errSpare != nil || bucket.CheckUnused(ctx, store) == nil):
		return c.found(errFirst)
	case errFirst != nil:
		right = spare
	}
	if c.Bucket, err = bucket.OpenAs(store, right); err != nil {
		return err
	}
	if errFirst != nil || first != right {
		c.foundInGenesis(bucket.GenesisPath, errFirst)
	}
	if !noSpare && (errSpare != nil || spare != right) {
		c.foundInGenesis(bucket.SpareGenesisPath, errSpare)
	}
	return nil
}

// IsLostGenesis reports whether an error of reading the first object may be damage to it. One
// flipped bit can make it look like that of a newer version.
func IsLostGenesis(err error) bool {
	return errors.Is(err, bucket.ErrNoDatabase) || errors.Is(err, damage.Err) || errors.Is(err, bucketformat.ErrNewer)
}

// IsPlain reports whether the spare of the first object, or else the log, shows a database to be unencrypted.
func IsPlain(ctx context.Context, store objectstore.Store) bool {
	spare, err := bucket.ReadGenesis(ctx, store, bucket.SpareGenesisPath)
	if err == nil {
		return !spare.Encrypted()
	}
	_, found, _ := identityInLog(ctx, store) // an error shows nothing
	return found
}

func (c *checker) foundInGenesis(path objectstore.Path, cause error) {
	c.BadGenesis = append(c.BadGenesis, path)
	switch {
	case errors.Is(cause, bucket.ErrNoDatabase):
		cause = damage.Errorf("%q in %s is missing: somebody deleted it", path, c.Bucket.Store)
	case cause == nil:
		cause = damage.Errorf("%q in %s names another one, and the log belongs to the database %s", path, c.Bucket.Store, c.Bucket.Identity)
	case !errors.Is(cause, damage.Err):
		cause = damage.Errorf("the two copies of the first object differ, and one claims: %w", cause)
	}
	_ = c.found(cause) // damage is noted, not returned
}

// identityInLog returns the identity in the first batch that can be read, if there is one. It
// finds none in an encrypted log without its key.
func identityInLog(ctx context.Context, store objectstore.Store) (identity bucketformat.Identity, found bool, err error) {
	tries := 3
	for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
		if err != nil || tries == 0 {
			return identity, false, err
		}
		if _, ok := batchlog.Number(meta.Path); !ok || meta.Size < bucketformat.MinSize || meta.Size > bucketformat.MaxSize {
			continue
		}
		data, _, err := objectstore.ReadAll(ctx, store, meta.Path)
		if err != nil && !errors.Is(err, damage.Err) {
			return identity, false, err
		}
		if b, err := bucketformat.Decode(data); err == nil {
			return b.Identity, true, nil
		}
		tries--
	}
	return identity, false, nil
}
