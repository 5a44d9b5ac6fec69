package storemount

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// window is how much of a stream is kept once it was read: the kernel asks for
	// what comes next in several requests, which arrive in any order.
	window = 4 << 20
	// minRange is the size of the first request for a program that seeks; one that
	// reads sequentially gets four times as much each time, and then all the rest.
	minRange = 1 << 20
	maxRange = 64 << 20
	// maxTries is how many times a broken stream is restarted for one read.
	maxTries = 3
)

// errChanged says that an object is no longer the version that a program opened.
var errChanged = errors.New("the object was replaced while it was read")

// objectReader reads an object that a program has open. Everything that it reads is of one version. Its methods may be
// called concurrently.
type objectReader struct {
	store objectstore.Store
	key   objectstore.Path
	meta  objectstore.ObjectMeta
	at    io.ReaderAt // random access to the whole object, if the store offers it
	// uncopied says that the store will keep a copy of the object if it is asked for all the rest.
	uncopied bool

	mu     sync.Mutex
	body   io.ReadCloser // the open stream, or nil
	cancel context.CancelFunc
	kept   []byte // the bytes most recently read from body
	head   int64  // body's position in the object, which is the end of kept
	end    int64  // the offset at which body ends
	size   int64  // the size of the next range to request
}

// isSameVersion reports whether two descriptions are of one version of an object.
func isSameVersion(a, b *objectstore.ObjectMeta) bool {
	return a.Size == b.Size && a.ETag == b.ETag && a.LastModified.Truncate(time.Second).Equal(b.LastModified.Truncate(time.Second))
}

// detachableContext returns a context for a call that outlives the request it began in, once
// kept was called. Until then the end of the request ends it.
func detachableContext(request context.Context) (ctx context.Context, kept func() bool, cancel context.CancelFunc) {
	ctx, cancel = context.WithCancel(context.WithoutCancel(request))
	return ctx, context.AfterFunc(request, cancel), cancel
}

// openReader opens the current version of an object.
func openReader(request context.Context, store objectstore.Store, key objectstore.Path) (*objectReader, error) {
	ctx, kept, cancel := detachableContext(request)
	result, err := store.Get(ctx, key, nil)
	if err != nil {
		cancel()
		return nil, err
	}
	kept()
	r := &objectReader{store: store, key: key, meta: result.Meta, body: result.Body, cancel: cancel, end: result.End, size: minRange}
	r.at, _ = result.Body.(io.ReaderAt)
	return r, nil
}

// openRangeReader opens an object that has no local copy, to be read in ranges. The store would
// download all of an object that is asked for whole, and a program may want only a few bytes.
func openRangeReader(request context.Context, store objectstore.Store, key objectstore.Path) (*objectReader, error) {
	meta, err := objectstore.Head(request, store, key)
	if err != nil {
		return nil, err
	}
	return &objectReader{store: store, key: key, meta: meta, size: minRange, uncopied: true}, nil
}

// readAt fills p, or as much of it as the object has.
func (r *objectReader) readAt(request context.Context, p []byte, offset int64) (int, error) {
	if offset >= r.meta.Size {
		return 0, nil
	}
	p = p[:min(int64(len(p)), r.meta.Size-offset)]
	if r.at != nil {
		n, err := r.at.ReadAt(p, offset)
		if n == len(p) {
			err = nil
		}
		return n, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for n := 0; n < len(p); {
		piece := p[n:min(len(p), n+window)]
		if err := r.readPiece(request, piece, offset+int64(n)); err != nil {
			return 0, err
		}
		n += len(piece)
	}
	return len(p), nil
}

// readPiece fills p, which must fit in the window, retrying if the connection breaks.
func (r *objectReader) readPiece(request context.Context, p []byte, offset int64) error {
	for try := 1; ; try++ {
		err := r.readStream(request, p, offset)
		if err == nil {
			return nil
		}
		r.closeStream()
		if try == maxTries || request.Err() != nil || !objectstore.IsTransient(err) {
			return err
		}
	}
}

// readStream fills p from the download in progress, which it advances or restarts as the offset
// requires.
func (r *objectReader) readStream(request context.Context, p []byte, offset int64) error {
	if err := request.Err(); err != nil {
		return err
	}
	end := offset + int64(len(p))
	from := r.head - int64(len(r.kept))
	switch {
	case r.body == nil || offset < from || offset > r.head+window:
		if r.body != nil && offset != r.head {
			r.size = minRange // the program has seeked
		}
		if err := r.openStream(request, offset); err != nil {
			return err
		}
	case offset > r.head:
		// The kernel's request for the bytes in between is still on its way.
		if err := r.readUpTo(request, offset); err != nil {
			return err
		}
	}
	if err := r.readUpTo(request, end); err != nil {
		return err
	}
	from = r.head - int64(len(r.kept))
	copy(p, r.kept[offset-from:])
	return nil
}

// readUpTo reads on up to an offset of the object.
func (r *objectReader) readUpTo(request context.Context, to int64) error {
	for r.head < to {
		if r.head == r.end {
			if err := r.requestNextRange(request); err != nil {
				return err
			}
		}
		n := min(to-r.head, r.end-r.head, window)
		if len(r.kept) > 2*window { // trim only now and then, since that copies the bytes
			r.kept = append(r.kept[:0], r.kept[len(r.kept)-window:]...)
		}
		had := len(r.kept)
		r.kept = append(r.kept, make([]byte, n)...)
		stop := context.AfterFunc(request, r.cancel)
		err := objectstore.ReadFull(r.body, r.kept[had:])
		stop()
		if err != nil {
			return err
		}
		r.head += n
	}
	return nil
}

// requestNextRange requests the object's next range, and keeps the bytes that are already buffered.
func (r *objectReader) requestNextRange(request context.Context) error {
	kept := r.kept
	if r.uncopied && r.head == minRange {
		r.size = maxRange // the program reads from the first byte on
	}
	if err := r.openStream(request, r.head); err != nil {
		return err
	}
	r.kept = kept
	return nil
}

// openStream asks for the object from an offset on.
func (r *objectReader) openStream(request context.Context, offset int64) error {
	r.closeStream()
	ctx, kept, cancel := detachableContext(request)
	// The open has confirmed this version, so a mirror need not ask its remote again for each range.
	options := &objectstore.GetOptions{IfMatch: r.meta.ETag, Extensions: objectstore.WithExtension(objectstore.Extensions{}, mirror.Confirmed{})}
	end := r.meta.Size
	if r.size < maxRange {
		end = min(end, offset+r.size)
		r.size *= 4
	}
	if !r.uncopied || offset > 0 || end < r.meta.Size { // a whole read is also the download
		options.Range = objectstore.Bounded(offset, end)
	}
	result, err := r.store.Get(ctx, r.key, options)
	if err != nil {
		cancel()
		return err
	}
	kept()
	r.body, r.cancel, r.head, r.end = result.Body, cancel, result.Start, result.End
	if !isSameVersion(&result.Meta, &r.meta) || r.head != offset || r.end != end {
		r.closeStream()
		return errChanged
	}
	return nil
}

// closeStream closes the download that the reader has in progress.
func (r *objectReader) closeStream() {
	if r.body == nil {
		return
	}
	r.cancel()
	_ = r.body.Close() // closing a reader loses nothing
	r.body, r.kept = nil, nil
}

func (r *objectReader) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closeStream()
}
