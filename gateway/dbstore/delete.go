package dbstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/objectstore"
)

// Delete implements objectstore.Store. History keeps the object's versions.
func (s *Store) Delete(ctx context.Context, path objectstore.Path) error {
	return s.DeleteMatching(ctx, path, "*")
}

// DeleteMatching implements objectstore.ConditionalDeleter: the condition is checked
// within the commit.
func (s *Store) DeleteMatching(ctx context.Context, path objectstore.Path, etag string) error {
	_, err := s.remove(ctx, path, etag)
	return s.fail(objectstore.OpDelete, path, err)
}

// DeleteVersioned implements objectstore.VersionedStore: the marker's id has the revision
// that removed the file.
func (s *Store) DeleteVersioned(ctx context.Context, path objectstore.Path, etag string) (marker string, err error) {
	entity, err := s.remove(ctx, path, etag)
	if err != nil || isFolder(path) {
		return "", s.fail(objectstore.OpDelete, path, err)
	}
	// The object is deleted even if its history cannot be read, or was just forgotten.
	if versions, err := s.db.Tree().History(entity); err == nil {
		marker = versionOf(stardust.Record{Revision: versions[len(versions)-1].Until})
	}
	return marker, nil
}

// remove deletes an object and returns its entity.
func (s *Store) remove(ctx context.Context, path objectstore.Path, etag string) (int64, error) {
	entity, err := s.removeKnown(ctx, path, etag)
	if !errors.Is(classify(err), objectstore.ErrNotFound) && !errors.Is(err, objectstore.ErrPrecondition) {
		return entity, err
	}
	err = history.CatchUp(ctx, s.db) // another machine may just have written it
	if err != nil {
		return 0, err
	}
	return s.removeKnown(ctx, path, etag)
}

// removeKnown is remove for an object that this replica has.
func (s *Store) removeKnown(ctx context.Context, path objectstore.Path, etag string) (int64, error) {
	if err := check(ctx, path); err != nil {
		return 0, err
	}
	var entity int64
	err := s.db.RetryInTurn(ctx, func(ctx context.Context) (_ bool, err error) {
		entity, err = s.removeOnce(ctx, path, etag)
		return isStale(err), err
	})
	return entity, err
}

// removeOnce is one try of removeKnown. Its error has CodeStaleRevision if the object was written meanwhile.
func (s *Store) removeOnce(ctx context.Context, path objectstore.Path, etag string) (int64, error) {
	tree, err := s.tree(ctx)
	if err != nil {
		return 0, err
	}
	record, err := s.latest(ctx, path)
	if err != nil {
		return 0, err
	}
	if !objectstore.MatchETag(etag, record.etag) {
		return 0, fmt.Errorf("%w: ETag is %q, not %q", objectstore.ErrPrecondition, record.etag, etag)
	}
	err = deleteUnchanged(tree, s.in(path), record.Record)
	switch {
	case err == nil:
		s.removeEmptyParents(ctx, tree, s.in(path))
	case isCode(err, stardust.CodeNotEmpty):
		err = s.deleteFolderObject(ctx, tree, record.Record, s.in(path))
	}
	return record.Entity, err
}

// deleteUnchanged deletes a path if it still has the node of a record, unchanged.
func deleteUnchanged(tree stardust.Tree, in string, seen stardust.Record) error {
	return tree.Delete(in, &stardust.DeleteOptions{ExpectedRevision: seen.Revision, ExpectedEntity: seen.Entity})
}

func isStale(err error) bool { return isCode(err, stardust.CodeStaleRevision) }

func isCode(err error, code string) bool {
	own, ok := errors.AsType[*stardust.Error](err)
	return ok && own.Code == code
}
