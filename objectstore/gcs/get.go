package gcs

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// Get implements objectstore.Store, usually in one request. The bytes of a whole object are compared with its checksum
// as they are read.
//
// A read of bytes has the attributes that the service sends as headers. There, the CacheControl "private, max-age=0"
// looks like none, and a public object without one has "public, max-age=3600". A Head has them as they are stored.
func (s *Store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	err := check(ctx, path)
	if err == nil && options.Range != nil {
		// A range that is malformed whatever the object's size is not sent.
		_, _, err = options.Range.Resolve(math.MaxInt64)
	}
	if err == nil && options.Version != "" && !isGeneration(options.Version) {
		err = fmt.Errorf("%w: %q is not a generation", objectstore.ErrNotFound, options.Version)
	}
	if err != nil {
		return nil, s.fail(storeop.Get, path, err)
	}
	read := s.read
	if options.Head {
		read = s.head
	}
	result, err := read(ctx, path, options)
	if err != nil {
		return nil, s.fail(storeop.Get, path, err)
	}
	return result, nil
}

// reading returns the parameters of a request for a description. The answer is checked all the same:
// only conditions on one generation can be sent, and servers may ignore them.
func reading(options *objectstore.GetOptions) url.Values {
	query := url.Values{}
	if options.Version != "" {
		query.Set("generation", options.Version)
	}
	if isGeneration(options.IfMatch) {
		query.Set("ifGenerationMatch", options.IfMatch)
	}
	if isGeneration(options.IfNoneMatch) {
		query.Set("ifGenerationNotMatch", options.IfNoneMatch)
	}
	return query
}

func (s *Store) head(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	found, err := s.description(ctx, path, options)
	if err != nil {
		return nil, err
	}
	meta := found.meta()
	if err := options.Check(meta); err != nil {
		return nil, err
	}
	start, end, err := options.Range.Resolve(meta.Size)
	if err != nil {
		return nil, err
	}
	result := &objectstore.GetResult{Meta: meta, Attributes: found.attributes(), Start: start, End: end}
	if _, asked := objectstore.ExtensionOf[s3pass.AskChecksum](options.Extensions); asked {
		result.CRC = wire.CRC(crc.CRC32C, found.CRC32C)
	}
	return result, nil
}

// description asks the service for its description of an object.
func (s *Store) description(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*object, error) {
	var found object
	err := s.call(ctx, http.MethodGet, s.objectURL(path), reading(options), nil, &found)
	if err != nil {
		return nil, err
	}
	found.Name = string(path)
	return &found, nil
}
