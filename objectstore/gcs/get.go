package gcs

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/internal/wire"
)

// Get implements objectstore.Store, in one request. The bytes of a whole object
// are compared with its checksum as they are read.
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
		return nil, s.fail(objectstore.OpGet, path, err)
	}
	read := s.read
	if options.Head {
		read = s.head
	}
	result, err := read(ctx, path, options)
	if err != nil {
		return nil, s.fail(objectstore.OpGet, path, err)
	}
	return result, nil
}

// reading returns the parameters of a read. The answer is checked all the same:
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
	var found object
	if err := s.call(ctx, http.MethodGet, s.objectURL(path), reading(options), nil, &found); err != nil {
		return nil, err
	}
	meta := found.meta()
	meta.Path = path
	if err := options.Check(meta); err != nil {
		return nil, err
	}
	start, end, err := options.Range.Resolve(meta.Size)
	if err != nil {
		return nil, err
	}
	result := &objectstore.GetResult{Meta: meta, Attributes: found.attributes(), Start: start, End: end}
	if _, asked := objectstore.ExtensionOf[objectstore.AskChecksum](options.Extensions); asked {
		result.CRC = wire.CRC(crc.CRC32C, found.CRC32C)
	}
	return result, nil
}

func (s *Store) read(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	query := reading(options)
	query.Set("alt", "media")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.objectURL(path)+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	// Without this the service sends compressed objects decompressed.
	request.Header.Set("Accept-Encoding", "gzip")
	if options.Range != nil {
		request.Header.Set("Range", options.Range.String())
	}
	answer, err := s.send(request)
	if err != nil {
		return nil, err
	}
	result, err := s.result(path, answer, options)
	if err != nil {
		_ = answer.Body.Close()
		return nil, err
	}
	return result, nil
}

// result makes a result of an answer, whatever the server made of the range.
func (s *Store) result(path objectstore.Path, answer *http.Response, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	found, err := described(path, answer.Header)
	if err != nil {
		return nil, err
	}
	received := wire.Answer{Body: answer.Body, Length: answer.ContentLength, ContentRange: answer.Header.Get("Content-Range")}
	result, err := received.Result(found.meta(), options)
	if err != nil {
		return nil, err
	}
	if result.End-result.Start == result.Meta.Size && found.CRC32C != "" {
		result.Body = &verified{ReadCloser: result.Body, crc: newCRC32C(), want: found.CRC32C}
	}
	if options.Range == nil {
		result.CRC = wire.CRC(crc.CRC32C, found.CRC32C)
	}
	result.Attributes = found.attributes()
	return result, nil
}
