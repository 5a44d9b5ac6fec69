package dbstore

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	fileattributes "github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/objectstore"
)

// attributeVersioning is true for a bucket's directory once a client has enabled versioning.
const attributeVersioning = fileattributes.NameVersioning

// DeleteMarker implements s3.MarkerStore.
func (s *Store) DeleteMarker(ctx context.Context, path objectstore.Path) (id string, err error) {
	if isFolder(path) || check(ctx, path) != nil {
		return "", nil
	}
	tree, err := s.view(ctx)
	var history stardust.PathHistory
	if err == nil {
		history, err = s.history(ctx, tree, path)
	}
	if errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument) {
		return "", nil // nothing was ever there
	} else if err != nil {
		return "", s.fail(objectstore.OpVersions, path, err)
	}
	for v, err := range s.versionsOf(tree, path, history) {
		if err != nil || !v.DeleteMarker {
			return "", s.fail(objectstore.OpVersions, path, err)
		}
		return v.Version, nil
	}
	return "", nil
}

// EnableVersioning implements s3.MarkerStore. The database's root has no attributes to note it in.
func (s *Store) EnableVersioning(ctx context.Context) error {
	tree := s.db.Tree().WithContext(ctx)
	directory, err := s.root(tree)
	if err == nil && directory != 0 {
		err = s.replace(ctx, tree, stardust.Record{Entity: directory}, map[string]bool{attributeVersioning: true})
	}
	return s.fail(opSetting, "", err)
}

// VersioningEnabled implements s3.MarkerStore.
func (s *Store) VersioningEnabled(ctx context.Context) (bool, error) {
	tree := s.db.Tree().WithContext(ctx)
	directory, err := s.root(tree)
	if err != nil || directory == 0 {
		return false, s.fail(opSetting, "", err)
	}
	value, _, err := attribute(tree, directory, attributeVersioning)
	enabled, _ := value.Bool()
	return enabled, s.fail(opSetting, "", err)
}
