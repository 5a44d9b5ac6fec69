package bucketdb

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/stardustdb/stardust"
)

// A database may be replaced or deleted only if its successor has all of its data, except what a forget has removed.
// Package lineage finds what only the old one has: the commits after the common revision, and some payloads.
// If there is any, a pull refuses, and a cache sets its replica aside. A replay and a repair carry it over first.

// splitOwn returns those of a database's own payloads that no file names, and all that a successor needs.
// Both leave out the parts of unfinished uploads, which any forget takes.
func splitOwn(ctx context.Context, db *stardust.DB, own []stardust.Digest) (unnamed, needed []stardust.Digest, _ error) {
	published, err := db.Replica().Unnamed(ctx, 0)
	needed = slices.DeleteFunc(slices.Clone(own), func(d stardust.Digest) bool {
		forGood, isUnnamed := published[d]
		return isUnnamed && !forGood
	})
	return slices.DeleteFunc(slices.Clone(own), func(d stardust.Digest) bool { return !published[d] }), needed, err
}

// hasPayloads reports whether a successor has each of some payloads that can still be read from the old database.
func hasPayloads(ctx context.Context, old, successor *stardust.DB, digests []stardust.Digest) (bool, error) {
	for _, d := range digests {
		_, err := successor.Tree().WithContext(ctx).Manifest(d)
		if err == nil {
			continue
		}
		if !errors.Is(err, stardust.StatusNotFound) {
			return false, err
		}
		reader, err := old.Tree().WithContext(ctx).Open(d)
		if err == nil {
			_, err = io.Copy(io.Discard, reader)
			_ = reader.Close() // it was only read
		}
		if !hasCode(err, stardust.CodeForgotten) {
			return false, err
		}
	}
	return true, nil
}
