package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// remoteReader goes on with a read in the remote, in the version that the read began with. It is
// not safe for concurrent use.
type remoteReader struct {
	m          *Mirror
	object     objectstore.ObjectMeta
	end        int64 // of the read
	extensions objectstore.Extensions
	stall      time.Duration // zero means no limit
	cause      error         // why the read has come here; may be nil
	src        source
}

// read reads at an offset, from the GET that is open if that stands there. After an error the
// next read makes another GET. The bytes with which a GET fails its checksum are not returned.
func (r *remoteReader) read(ctx context.Context, p []byte, at int64) (int, error) {
	if r.src.body == nil || r.src.at != at {
		r.src.close()
		err := r.m.openRange(ctx, &r.src, r.object, span{at, r.end}, r.extensions, r.stall)
		if errors.Is(err, errReplaced) {
			// To the caller it is a connection that broke: another Get finds the new version.
			return 0, objectstore.Transient(fmt.Errorf("%w: %w", err, cmp.Or(r.cause, io.ErrUnexpectedEOF)), 0)
		}
		if err != nil {
			return 0, err
		}
	}
	n, err := r.src.readToEnd(p)
	if err != nil {
		r.src.close()
		if r.src.at == r.end {
			n = 0
		}
	}
	return n, err
}

func (r *remoteReader) close() { r.src.close() }

// openRange makes src a GET of some bytes of one version. The error is errReplaced if the remote
// no longer has that version.
func (m *Mirror) openRange(ctx context.Context, src *source, object objectstore.ObjectMeta, bytes span, extensions objectstore.Extensions, stall time.Duration) error {
	options := &objectstore.GetOptions{Range: objectstore.Bounded(bytes.from, bytes.to), Extensions: extensions}
	if isStrong(object.ETag) {
		options.IfMatch = object.ETag
	}
	result, err := src.open(ctx, m.witness, object.Path, options, stall)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return fmt.Errorf("%w: %w", errReplaced, objectstore.ErrNotFound)
	case isChanged(err):
		return errReplaced
	case err != nil:
		return err
	case result.Body == nil || !sameVersion(object, result.Meta) || result.Start != bytes.from || result.End != bytes.to:
		src.close()
		return errReplaced
	}
	return nil
}

// isStrong reports whether an ETag stands for exactly one sequence of bytes.
func isStrong(etag string) bool { return etag != "" && !strings.HasPrefix(etag, "W/") }

// sameVersion reports whether bytes of the two may be put together.
func sameVersion(a, b objectstore.ObjectMeta) bool {
	return a.ETag == b.ETag && a.Size == b.Size && (a.ETag != "" || a.LastModified.Equal(b.LastModified))
}
