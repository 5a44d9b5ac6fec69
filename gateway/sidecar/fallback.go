package sidecar

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/eviction"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// fallbackStore hides local disk failures from the clients: it costs them only speed.
//
// A read that the mirror can't serve because its disk failed goes upstream.
//
// A write that the upstream has, but whose local part failed, is a success.
// Over S3 no answer says "it is stored, but something went wrong": a client
// that gets an error repeats the write, and a conditional one then fails
// against itself. Nothing is lost by saying yes: the first read downloads what
// isn't local.
type fallbackStore struct {
	*mirror.Mirror
	upstream objectstore.Store
	identity string // the identity that the mirror's directory records
	policy   mirror.Policy
	cache    *eviction.Cache // nil without a limit
	clock    mirror.Clock
	metrics  *metrics
	logger   *slog.Logger
}

var _ objectstore.MultipartStore = (*fallbackStore)(nil)

// Get implements objectstore.Store.
func (c *fallbackStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if source, ok := objectstore.ExtensionOf[writeRequestMark](options.Extensions); ok {
		return c.getForWrite(ctx, path, options, source)
	}
	result, err := c.serveReservedKey(ctx, path, options)
	if result == nil && err == nil {
		result, err = c.read(ctx, path, options)
	}
	if err != nil {
		return nil, withNotModifiedHeaders(err, options)
	}
	if isFromNetwork(result.Body) {
		result.Body = networkBody{result.Body}
	}
	return result, nil
}

// withNotModifiedHeaders adds to ErrNotModified the headers of a 304, for which the endpoint would make
// another call. Other errors pass, and so does a bucket's own 304.
func withNotModifiedHeaders(err error, options *objectstore.GetOptions) error {
	_, answered := errors.AsType[*s3pass.Error](err)
	object, described := errors.AsType[*mirror.NotModifiedError](err)
	switch {
	case answered || !errors.Is(err, objectstore.ErrNotModified):
		return err
	case described:
	case options.IfNoneMatch != "" && !strings.ContainsAny(options.IfNoneMatch, "*,"):
		object = &mirror.NotModifiedError{Meta: objectstore.ObjectMeta{ETag: options.IfNoneMatch}}
	default:
		return err
	}
	header := http.Header{"Etag": {`"` + object.Meta.ETag + `"`}}
	if !object.Meta.LastModified.IsZero() {
		header.Set("Last-Modified", object.Meta.LastModified.UTC().Format(http.TimeFormat))
	}
	if object.Attributes.CacheControl != "" {
		header.Set("Cache-Control", object.Attributes.CacheControl)
	}
	if object.Meta.Version != "" {
		header.Set("X-Amz-Version-Id", object.Meta.Version)
	}
	return &s3pass.Error{Status: http.StatusNotModified, Header: header, Err: err}
}

// read answers a client's GET or HEAD from the mirror. It reads from the upstream instead if the mirror's disk
// fails, or if a download fails before its first byte.
func (c *fallbackStore) read(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if slateformat.IsBoundary(path) {
		return c.upstream.Get(ctx, path, options) // even with WriteOnce, since a writer learns by it that it is fenced
	}
	result, err := c.Mirror.Get(ctx, path, options)
	if err == nil && isFromNetwork(result.Body) {
		if err := awaitFirstBytes(result); err != nil {
			return c.upstream.Get(ctx, path, options) // the client has seen nothing, so a newer version will do
		}
	}
	local, failed := errors.AsType[*mirror.Local](err)
	if !failed || ctx.Err() != nil {
		return result, err
	}
	c.metrics.fallbackReads.Inc()
	c.logger.Warn("local read failed; falling back to upstream", "path", path.String(), "error", local)
	return c.upstream.Get(ctx, path, options)
}

// isFromNetwork reports whether a body comes over the network, and not from a copy.
func isFromNetwork(body io.ReadCloser) bool {
	switch body.(type) {
	case nil, io.ReaderAt, objectstore.FileBody:
		return false
	}
	return true
}

// awaitFirstBytes reads ahead in the body of a result, and closes it if that fails. A read that shares
// a download cannot go on if the download fails and the object has been replaced.
func awaitFirstBytes(result *objectstore.GetResult) error {
	body := result.Body
	buffered := bufio.NewReaderSize(body, int(min(result.End-result.Start, networkBufferSize)))
	_, err := buffered.Peek(1)
	if err != nil && err != io.EOF {
		_ = body.Close() // closing a reader loses nothing
		return err
	}
	result.Body = struct {
		io.Reader
		io.Closer
	}{buffered, body}
	return nil
}

// networkBody is a body that comes over the network. The endpoint would wait for a full buffer
// of it, during which a client on a slow link sees silence and gives up.
type networkBody struct{ io.ReadCloser }

// networkBufferSize is the most that is read of a body from the network at a time.
const networkBufferSize = 256 << 10

// WriteN writes up to n bytes to w, each as soon as it has arrived. The last ones wait for
// the body's end, which may say that they are wrong.
func (b networkBody) WriteN(w io.Writer, n int64) (written int64, err error) {
	buffer := make([]byte, min(n, networkBufferSize))
	for written < n {
		got, err := b.Read(buffer[:min(n-written, int64(len(buffer)))])
		last := written+int64(got) == n
		if last && err == nil {
			_, err = b.Read(make([]byte, 1))
		}
		if err != nil && (err != io.EOF || !last) {
			return written, err
		}
		sent, err := w.Write(buffer[:got])
		if written += int64(sent); err != nil {
			return written, err
		}
	}
	return written, nil
}

// Put implements objectstore.Store.
func (c *fallbackStore) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	result, err := c.Mirror.Put(ctx, path, body, options)
	return c.acceptCommitted(path, result, err)
}

// CompleteMultipart implements objectstore.MultipartStore.
func (c *fallbackStore) CompleteMultipart(ctx context.Context, path objectstore.Path, id string, parts []objectstore.Part, options *objectstore.CompleteOptions) (*objectstore.PutResult, error) {
	result, err := c.Mirror.CompleteMultipart(ctx, path, id, parts, options)
	return c.acceptCommitted(path, result, err)
}

// acceptCommitted reports a write as successful if the upstream has stored it, and only its local
// copy has failed.
func (c *fallbackStore) acceptCommitted(path objectstore.Path, result *objectstore.PutResult, err error) (*objectstore.PutResult, error) {
	var local *mirror.WriteCommitted
	if !errors.As(err, &local) {
		return result, err
	}
	c.metrics.fallbackWrites.Inc()
	c.logger.Warn("write is durable upstream but not local; the first read will fetch it", "path", path.String(), "error", local.Source)
	return &local.Result, nil
}

// Programs that read the directory themselves (bindings/rust) have only an S3 client to ask the
// sidecar with. So it answers four kinds of keys itself; docs/design/formats-mirror.md has them.
const (
	identityKey   = ".stardust-mirror/identity"
	healPrefix    = ".stardust-mirror/heal/"
	refetchPrefix = ".stardust-mirror/refetch/"
	readsPrefix   = ".stardust-mirror/reads/"
)

// serveReservedKey answers a read of one of the keys that the sidecar itself serves, and returns nil and no error for any
// other.
func (c *fallbackStore) serveReservedKey(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	doubted, refetch := strings.CutPrefix(string(path), refetchPrefix)
	suspect, heal := strings.CutPrefix(string(path), healPrefix)
	report, isReport := strings.CutPrefix(string(path), readsPrefix)
	text := ""
	switch {
	case refetch:
		c.Doubt(objectstore.Path(doubted))
		return c.upstream.Get(ctx, objectstore.Path(doubted), options)
	case heal:
		// The check of a large copy may outlast the reader's patience.
		c.Heal(context.WithoutCancel(ctx), objectstore.Path(suspect))
	case isReport:
		c.countReads(report)
	case path == identityKey:
		text = c.identity
	default:
		return nil, nil
	}
	size := int64(len(text))
	return &objectstore.GetResult{
		Meta: objectstore.ObjectMeta{Path: path, Size: size, ETag: "sidecar", LastModified: c.clock.Now()},
		End:  size, Body: io.NopCloser(strings.NewReader(text)),
	}, nil
}

// reportedReadSize is how many bytes a reported read is taken to have: one block of an SST.
const reportedReadSize = 4 << 10

// countReads tells the policy of the reads that a program has made of the copies' files. The report is a folder, a slash,
// and a list of name=count with commas. Malformed items are ignored.
func (c *fallbackStore) countReads(report string) {
	slash := strings.LastIndexByte(report, '/')
	for item := range strings.SplitSeq(report[slash+1:], ",") {
		name, number, _ := strings.Cut(item, "=")
		count, err := strconv.ParseUint(number, 10, 32)
		path := objectstore.Path(report[:slash+1] + name)
		if err != nil || count == 0 || !c.Handle().Contains(path) {
			continue
		}
		_, _ = c.policy.ReadRoute(path, &objectstore.GetOptions{}) // a policy learns of a use by routing the read
		c.cache.Read(path, int64(count)-1, int64(count)*reportedReadSize)
	}
}
