package dbstore

import (
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

// Tags implements objectstore.TagReader.
func (s *Store) Tags(ctx context.Context, path objectstore.Path) (map[string]string, error) {
	_, tags, err := s.get(ctx, path, &objectstore.GetOptions{Head: true}, s.at)
	return tags, s.fail(objectstore.OpTags, path, err)
}

// GetTagged implements s3.TagStore.
func (s *Store) GetTagged(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, map[string]string, error) {
	result, tags, err := s.get(ctx, path, options, s.lastTagged)
	return result, tags, s.fail(objectstore.OpGet, path, err)
}

// lastTagged is at, but of the records that tagging made of one version, it returns the last.
func (s *Store) lastTagged(ctx context.Context, path objectstore.Path, version string) (stardust.Tree, stardust.Record, error) {
	tree, record, err := s.at(ctx, path, version)
	if err != nil || version == "" {
		return tree, record, err
	}
	history, err := s.db.Tree().WithContext(ctx).History(record.Entity)
	for _, later := range history {
		if later.Revision <= record.Revision {
			continue
		}
		then, err := s.db.KeptFrom(later.Revision)
		if err != nil || later.Parent != record.Parent || later.Name != record.Name || !hasVersion(then.Tree(), later.Record, version) {
			return tree, record, err
		}
		tree, record = then.Tree().WithContext(ctx), later.Record
	}
	return tree, record, err
}

// SetTags implements s3.TagStore, as one commit.
func (s *Store) SetTags(ctx context.Context, path objectstore.Path, tags map[string]string) (version string, err error) {
	if len(tags) == 0 {
		tags = nil
	}
	err = check(ctx, path)
	if err == nil {
		err = s.db.RetryInTurn(ctx, func(ctx context.Context) (_ bool, err error) {
			version, err = s.setTags(ctx, path, tags)
			return isStale(err), err
		})
	}
	return version, s.fail(objectstore.OpTags, path, err)
}

func (s *Store) setTags(ctx context.Context, path objectstore.Path, tags map[string]string) (version string, err error) {
	tree, record, err := s.at(ctx, path, "")
	if err != nil {
		return "", err
	}
	meta, err := s.meta(tree, path, record)
	if err != nil {
		return "", err
	}
	members := map[string]any{
		"stardust/tags": tags,
		attributeETag:   keptETag{ETag: meta.ETag, SHA256: record.Digest.String(), Version: meta.Version, Time: meta.LastModified},
	}
	if isFolder(path) {
		members[attributeFolder] = true // or a child would hide it, and its tags
	}
	return meta.Version, s.replace(ctx, tree, record, members)
}
