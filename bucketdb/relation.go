package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
)

// relation is how a file stands to a bucket from which it has not diverged.
type relation struct {
	*lineage.Relation
	log *bucket.View
}

// relate compares a file with the bucket. It returns [DivergedError] if they have diverged.
func relate(ctx context.Context, db database, b *bucket.Bucket) (*relation, error) {
	b.Near(lineage.BookmarkOf(db, placeOf(b)).Batch)
	var restarts batchlog.Restarts
	for {
		head, err := b.Head(ctx)
		if err != nil {
			return nil, err
		}
		r := &relation{log: b.View(head)}
		r.Relation, err = lineage.Relate(ctx, db, r.log, placeOf(b))
		if err == nil && r.Order == lineage.Ahead {
			return r, nil
		}
		// Another process may have forgotten the rows that were being compared.
		if other := checkForgets(ctx, db, r.Local); !errors.Is(other, errOvertaken) {
			return r, cmp.Or(err, other, divergence(r.Relation))
		}
		if !restarts.Allow(r.Local.Forgets) {
			return nil, restarts.GaveUp(errOvertaken)
		}
	}
}

// divergence returns the error of a relation in which the two have diverged, or nil.
func divergence(r *lineage.Relation) error {
	if r.Order != lineage.Diverged {
		return nil
	}
	return &DivergedError{Revision: r.Common, What: r.What, inexact: !r.Exact, mayBeBehind: r.MayBeBehind, own: &r.Own}
}

func placeOf(b *bucket.Bucket) uint64 { return replica.RemoteID(b.Identity[:]) }

// setBookmark notes that a file has been in the state after a batch, which may be nil. A file that
// cannot be written does not forget either, so a failure does not matter. An empty name leaves the
// one that the bookmark has.
func setBookmark(db database, b *bucket.Bucket, l *batchlog.Batch, seen check.Inventory, name string) {
	if l == nil {
		return
	}
	mark := replica.Bookmark{Remote: placeOf(b), State: l.Summary().Fingerprint, Batch: l.Number, PackTime: seen.Time, PackSum: seen.Sum}
	mark.Revision = l.After.Transaction // a forget keeps it, as the base of a replay
	old := lineage.BookmarkOf(db, mark.Remote)
	mark.Name = old.Name
	if name != "" {
		mark.Name = replica.RemoteID([]byte(name))
	}
	if seen != (check.Inventory{}) || old.Name != mark.Name || old.State != mark.State || old.Batch != mark.Batch || old.Revision != mark.Revision {
		_ = db.SetBookmark(mark)
	}
}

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
