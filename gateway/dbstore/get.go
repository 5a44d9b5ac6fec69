package dbstore

import (
	"context"
	"io"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

// Get implements objectstore.Store. A version can be read by its id even after the object
// was replaced or deleted.
func (s *Store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	err := check(ctx, path)
	if err != nil {
		return nil, s.fail(objectstore.OpGet, path, err)
	}
	result, err := s.get(ctx, path, options)
	if err != nil {
		return nil, s.fail(objectstore.OpGet, path, err)
	}
	return result, nil
}

func (s *Store) get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	tree, record, err := s.at(ctx, path, options.Version)
	if err != nil {
		return nil, err
	}
	meta, err := s.meta(tree, path, record)
	if err != nil {
		return nil, err
	}
	if err := options.Check(meta); err != nil {
		return nil, err
	}
	start, end, err := options.Range.Resolve(meta.Size)
	if err != nil {
		return nil, err
	}
	result := &objectstore.GetResult{Meta: meta, Start: start, End: end}
	if result.Attributes, _, err = attributes(tree, record); err != nil {
		return nil, err
	}
	switch {
	case options.Head:
	case record.Kind != stardust.KindFile:
		result.Body = io.NopCloser(emptyReader{})
	default:
		reader, err := s.lanes.Open(ctx, tree, record.Digest)
		if err != nil {
			return nil, err
		}
		result.Body = &body{io.NewSectionReader(reader, start, end-start), reader, s.db, original{tree, record}}
	}
	return result, nil
}

// at returns the object as it is now, or as it was at a version.
func (s *Store) at(ctx context.Context, path objectstore.Path, version string) (stardust.Tree, stardust.Record, error) {
	now, err := s.view(ctx)
	if err != nil {
		return now, stardust.Record{}, err
	}
	record, err := s.find(now, path)
	if version == "" || err == nil && hasVersion(now, record, version) {
		return now, record, err
	}
	return s.version(ctx, now, path, version)
}

// emptyReader is the body of a directory.
type emptyReader struct{}

func (emptyReader) Read([]byte) (int, error) { return 0, io.EOF }
