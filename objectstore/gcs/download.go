package gcs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// defaultCacheControl is what the XML API says of a private object that has no such attribute.
const defaultCacheControl = "private, max-age=0"

// read downloads through the XML API, since only that sends an object's attributes with its bytes.
func (s *Store) read(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	address := s.xmlBase + "/" + url.PathEscape(string(path))
	if options.Version != "" {
		address += "?" + url.Values{"generation": {options.Version}}.Encode()
	}
	answer, err := s.download(ctx, address, options)
	if s.mayLackXML(err) {
		return s.describeAndRead(ctx, path, options)
	}
	if err != nil {
		return nil, err
	}
	s.hasXML.Store(true)
	if answer.Header.Get("Age") != "" && options.Version == "" { // Google's cache may have a public object's old bytes
		_ = answer.Body.Close()
		return s.describeAndRead(ctx, path, options)
	}
	return resultOf(describedBy(path, answer.Header), answer, options)
}

// mayLackXML reports whether a download's error may only say that the server has no XML API. An emulator often has it
// under another host name, and its objects must not seem absent.
func (s *Store) mayLackXML(err error) bool {
	refused, ok := errors.AsType[*answerError](err)
	return ok && !refused.isXML && !s.hasXML.Load() && (refused.status == http.StatusNotFound || refused.status == http.StatusNotImplemented)
}

// describeAndRead reads through the JSON API: first the description, and then the bytes of that generation.
func (s *Store) describeAndRead(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	found, err := s.description(ctx, path, options)
	if err != nil {
		return nil, err
	}
	query := url.Values{"alt": {"media"}, "generation": {found.Generation}}
	answer, err := s.download(ctx, s.objectURL(path)+"?"+query.Encode(), options) //nolint:bodyclose // resultOf takes the body
	if errors.Is(classify(err), objectstore.ErrNotFound) {
		return nil, objectstore.Transient(errors.New("the object was replaced between its description and its download"), 0)
	}
	if err != nil {
		return nil, err
	}
	return resultOf(found, answer, options)
}

// download asks for an object's bytes. The caller closes the answer's body.
func (s *Store) download(ctx context.Context, address string, options *objectstore.GetOptions) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept-Encoding", "gzip") // or the service sends compressed objects decompressed
	request.Header.Set("Cache-Control", "no-cache")
	if isGeneration(options.IfMatch) { // the API has no such header for IfNoneMatch; resultOf checks all conditions
		request.Header.Set("X-Goog-If-Generation-Match", options.IfMatch)
	}
	if options.Range != nil {
		request.Header.Set("Range", options.Range.String())
	}
	return s.send(request)
}

// describedBy returns what the headers of the XML API say of an object, except for its size.
func describedBy(path objectstore.Path, header http.Header) *object {
	found := &object{
		Name: string(path), Generation: header.Get("X-Goog-Generation"), Metadata: map[string]string{},
		ContentType: header.Get("Content-Type"), ContentEncoding: header.Get("Content-Encoding"),
		ContentDisposition: header.Get("Content-Disposition"), ContentLanguage: header.Get("Content-Language"),
	}
	found.Updated, _ = http.ParseTime(header.Get("Last-Modified")) // the zero time says that it is not known
	if header.Get("Cache-Control") != defaultCacheControl {
		found.CacheControl = header.Get("Cache-Control")
	}
	for name, values := range header {
		key, isMetadata := strings.CutPrefix(name, "X-Goog-Meta-")
		if isMetadata {
			found.Metadata[key] = strings.Join(values, ",")
		}
	}
	for hash := range strings.SplitSeq(strings.Join(header.Values("X-Goog-Hash"), ","), ",") {
		sum, isCRC := strings.CutPrefix(strings.TrimSpace(hash), "crc32c=")
		if isCRC {
			found.CRC32C = sum
		}
	}
	return found
}

// lengthOf returns the length of a download's body, or -1 if the answer does not tell. Over HTTP/1.1, Google sends a
// large gzip object in chunks, and gives only its stored length. That length does not fit a range, or a body that was
// decompressed on its way.
func lengthOf(answer *http.Response) int64 {
	encoding := func(header string) string { return cmp.Or(answer.Header.Get(header), "identity") }
	isAsStored := answer.StatusCode == http.StatusOK && encoding("Content-Encoding") == encoding("X-Goog-Stored-Content-Encoding")
	stored, err := strconv.ParseInt(answer.Header.Get("X-Goog-Stored-Content-Length"), 10, 64)
	if answer.ContentLength >= 0 || !isAsStored || err != nil {
		return answer.ContentLength
	}
	return stored
}

// resultOf joins an object's description with its download, whatever the server made of the range. After an error it
// closes the answer's body.
func resultOf(found *object, answer *http.Response, options *objectstore.GetOptions) (_ *objectstore.GetResult, err error) {
	defer func() {
		if err != nil {
			_ = answer.Body.Close()
		}
	}()
	generation := answer.Header.Get("X-Goog-Generation")
	if !isGeneration(generation) {
		return nil, errors.New("the response has no object generation")
	}
	if generation != found.Generation {
		return nil, objectstore.Transient(fmt.Errorf("asked for generation %s, the response has %s", found.Generation, generation), 0)
	}
	received := wire.Answer{Body: answer.Body, Length: lengthOf(answer), ContentRange: answer.Header.Get("Content-Range")}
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
