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

// open finds the database's identity and sets c.Bucket. It records damage for each copy of the genesis object that
// lacks that identity.
func (c *checker) open(ctx context.Context, store objectstore.Store) (err error) {
	first, errFirst := bucket.ReadGenesis(ctx, store, bucket.GenesisPath)
	spare, errSpare := bucket.ReadGenesis(ctx, store, bucket.SpareGenesisPath)
	for _, err := range []error{errFirst, errSpare} {
		if err != nil && !IsLostGenesis(err) {
			return err
		}
	}
	noSpare := errors.Is(errSpare, bucket.ErrNoDatabase) // not damage, since older releases write no spare copy
	if errFirst == nil && (noSpare || errSpare == nil && spare == first) {
		c.Bucket, err = bucket.OpenWithGenesis(store, first)
		return err
	}
	identity, inLog, err := identityInLog(ctx, store)
	right := first
	switch {
	case err != nil:
		return err
	case inLog && (errSpare == nil || !errors.Is(errFirst, bucketformat.ErrNewer)):
		right = bucketformat.Genesis{Identity: identity}
	case errFirst != nil && (errSpare != nil || bucket.CheckNoLog(ctx, store) == nil):
		return c.recordDamage(errFirst)
	case errFirst != nil:
		right = spare
	}
	if c.Bucket, err = bucket.OpenWithGenesis(store, right); err != nil {
		return err
	}
	if errFirst != nil || first != right {
		c.recordGenesisDamage(bucket.GenesisPath, errFirst)
	}
	if !noSpare && (errSpare != nil || spare != right) {
		c.recordGenesisDamage(bucket.SpareGenesisPath, errSpare)
	}
	return nil
}

// IsLostGenesis reports whether an error of reading the genesis object may mean that the object is lost or damaged.
// That includes ErrNewer, which one flipped bit can cause.
func IsLostGenesis(err error) bool {
	return errors.Is(err, bucket.ErrNoDatabase) || errors.Is(err, damage.Err) || errors.Is(err, bucketformat.ErrNewer)
}

// IsPlain reports whether the database is unencrypted, judging by the spare copy of the genesis object, or else by
// the log.
func IsPlain(ctx context.Context, store objectstore.Store) bool {
	spare, err := bucket.ReadGenesis(ctx, store, bucket.SpareGenesisPath)
	if err == nil {
		return !spare.Encrypted()
	}
	_, found, _ := identityInLog(ctx, store) // after an error, found is false
	return found
}

// recordGenesisDamage records that the copy of the genesis object at path is missing or wrong. cause is the error
// of reading it, or nil.
func (c *checker) recordGenesisDamage(path objectstore.Path, cause error) {
	c.BadGenesis = append(c.BadGenesis, path)
	switch {
	case errors.Is(cause, bucket.ErrNoDatabase):
		cause = damage.Errorf("%q in %s is missing: somebody deleted it", path, c.Bucket.Store)
	case cause == nil:
		cause = damage.Errorf("%q in %s names another one, and the log belongs to the database %s", path, c.Bucket.Store, c.Bucket.Identity)
	case !errors.Is(cause, damage.Err):
		cause = damage.Errorf("the two copies of the first object differ, and one claims: %w", cause)
	}
	_ = c.recordDamage(cause) // returns nil for a damage error
}

// identityInLog returns the database identity from the first readable batch, if there is one. It finds none in an
// encrypted log without the key.
func identityInLog(ctx context.Context, store objectstore.Store) (identity bucketformat.Identity, found bool, err error) {
	tries := 3
	for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
		if err != nil || tries == 0 {
			return identity, false, err
		}
		if _, ok := batchlog.ParsePath(meta.Path); !ok || meta.Size < bucketformat.MinBatchSize || meta.Size > bucketformat.MaxBatchSize {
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
