package gcs

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"sync"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/internal/wire"
)

// maxRaces bounds how often a read starts over because the object was replaced between its two requests.
const maxRaces = 30

// Get implements objectstore.Store. A read of bytes makes two requests at the same time, since a download of the
// JSON API lacks the object's attributes. The bytes of a whole object are compared with its checksum as they are read.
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
	if _, asked := objectstore.ExtensionOf[objectstore.AskChecksum](options.Extensions); asked {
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

// read returns the bytes and the description of one generation of an object.
func (s *Store) read(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	for range maxRaces {
		found, answer, err := s.describeAndDownload(ctx, path, options)
		if err != nil {
			return nil, err
		}
		result, err := resultOf(found, answer, options)
		if err == nil {
			return result, nil
		}
		_ = answer.Body.Close()
		if !errors.Is(err, errOtherGeneration) {
			return nil, err
		}
	}
	return nil, objectstore.Transient(errOtherGeneration, 0)
}

var errOtherGeneration = errors.New("the object was replaced between its description and its download")

// describeAndDownload sends both requests of a read at the same time. The caller closes the answer's body.
func (s *Store) describeAndDownload(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*object, *http.Response, error) {
	var found *object
	var describeErr error
	var describing sync.WaitGroup
	describing.Go(func() { found, describeErr = s.description(ctx, path, options) })
	answer, err := s.download(ctx, path, options)
	describing.Wait()
	if err != nil {
		return nil, nil, err
	}
	if describeErr != nil {
		_ = answer.Body.Close()
		return nil, nil, describeErr
	}
	return found, answer, nil
}

// download asks for an object's bytes. The caller closes the answer's body.
func (s *Store) download(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*http.Response, error) {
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
	return s.send(request)
}

// resultOf joins an object's description with its download, whatever the server made of the range.
func resultOf(found *object, answer *http.Response, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	generation := answer.Header.Get("X-Goog-Generation")
	if !isGeneration(generation) {
		return nil, errors.New("the response has no object generation")
	}
	if generation != found.Generation {
		return nil, errOtherGeneration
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
