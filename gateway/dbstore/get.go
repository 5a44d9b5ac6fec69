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
	result, _, err := s.get(ctx, path, options, s.at)
	return result, s.fail(objectstore.OpGet, path, err)
}

// finder returns a record of an object's version, "" being the latest, and a tree that has it.
type finder func(ctx context.Context, path objectstore.Path, version string) (stardust.Tree, stardust.Record, error)

func (s *Store) get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, find finder) (_ *objectstore.GetResult, tags map[string]string, _ error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	if err := check(ctx, path); err != nil {
		return nil, nil, err
	}
	tree, record, err := find(ctx, path, options.Version)
	if err != nil {
		return nil, nil, err
	}
	meta, err := s.meta(tree, path, record)
	if err != nil {
		return nil, nil, err
	}
	if err := options.Check(meta); err != nil {
		return nil, nil, err
	}
	start, end, err := options.Range.Resolve(meta.Size)
	if err != nil {
		return nil, nil, err
	}
	result := &objectstore.GetResult{Meta: meta, Start: start, End: end}
	if result.Attributes, tags, err = attributes(tree, record); err != nil {
		return nil, nil, err
	}
	switch {
	case options.Head:
	case record.Kind != stardust.KindFile:
		result.Body = io.NopCloser(emptyReader{})
	default:
		reader, err := tree.Waiting().Open(record.Digest)
		if err != nil {
			return nil, nil, err
		}
		result.Body = &body{io.NewSectionReader(reader, start, end-start), reader, s.db, original{tree, record}}
	}
	return result, tags, nil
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
