package payload

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/base/filesize"
	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Upload collects a payload's bytes in a buffer, cuts chunks off the buffer's front, and hands the chunks to a
// pipeline that hashes and stores them. Only one goroutine at a time may call methods other than Size.
//
// A payload that fits in one buffer, as most do, is handled within Finish and
// starts no goroutine.
//
// Only ErrClosed and ErrGone end an upload. After any other error the written bytes are retained. The call may be
// repeated once memory or disk space is available, or writes are no longer blocked.
type Upload struct {
	store *Store
	size  atomic.Int64

	buffer              *buffer // nil once the draft is complete, and after the upload has ended
	isReaderUsingBuffer bool    // a caller's io.Reader is filling the buffer
	isDigestFinal       bool    // Digest has hashed the spool, so no more writes are allowed

	pipeline *pipeline // nil until the first buffer is full
	draft    *Draft    // set once all chunks are stored
	err      error     // the error that ended the upload, or nil

	// These fields are used only by an upload from NewWaitingUpload.
	waitsForMemory bool
	spool          *spool.Spool  // holds the written bytes until the upload has a buffer
	heldSemaphore  slotSemaphore // the semaphore in which the upload holds a slot, or nil
}

// NewUpload begins an upload, and takes a small buffer for it. If the memory budget is exhausted, the error wraps
// ErrNoMemory.
func (s *Store) NewUpload(ctx context.Context) (*Upload, error) {
	b, err := s.memory.getUploadBuffer(ctx, smallBufferSize, "the upload's working buffer")
	if err != nil {
		return nil, err
	}
	return &Upload{store: s, buffer: b}, nil
}

// Size returns how many bytes were written so far. It may be called at any time.
func (u *Upload) Size() int64 { return u.size.Load() }

// NewBytes returns the total size of the chunks stored so far that the database did not have yet. It is valid while
// the upload is being written.
func (u *Upload) NewBytes() int64 {
	if u.pipeline == nil {
		return 0
	}
	return u.pipeline.draft.NewBytes()
}

// Err returns the error that ended the upload, or nil if the upload is still open.
func (u *Upload) Err() error { return u.err }

// freeSpace returns the unused part of the buffer, which is never empty: a full buffer is grown or flushed first.
// more is how many further bytes are known to come.
func (u *Upload) freeSpace(ctx context.Context, more int) ([]byte, error) {
	if u.err != nil {
		return nil, u.err
	}
	if u.isDigestFinal || u.draft != nil || u.pipeline != nil && u.pipeline.hasLastBuffer {
		return nil, newError(ErrClosed, "cannot write after Finish or Digest; finish the upload, or close it")
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if len(u.buffer.data) == cap(u.buffer.data) {
		var err error
		if cap(u.buffer.data) < largeBufferSize {
			err = u.grow(ctx, more)
		} else {
			err = u.flush(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return u.buffer.data[len(u.buffer.data):cap(u.buffer.data)], nil
}

// grow replaces the upload's buffer with a larger one that has the same bytes.
func (u *Upload) grow(ctx context.Context, more int) error {
	m := u.store.memory
	if whole := m.growToSlab(u.buffer); whole != nil {
		u.buffer = whole
		return nil
	}
	size := int64(largeBufferSize)
	if len(u.buffer.data)+more <= mediumBufferSize && cap(u.buffer.data) < mediumBufferSize {
		size = mediumBufferSize
	}
	next, err := m.getUploadBuffer(ctx, size, "the upload's working buffer")
	if err != nil {
		return err
	}
	next.data = append(next.data, u.buffer.data...)
	m.put(u.buffer)
	u.buffer = next
	return nil
}

// recordWrite extends the buffer over n bytes that were written to the slice from freeSpace.
func (u *Upload) recordWrite(n int) {
	u.buffer.data = u.buffer.data[:len(u.buffer.data)+n]
	if u.size.Add(int64(n))%yieldStepBytes < int64(n) && u.pipeline != nil {
		u.pipeline.throttle.run(func() {}) // filling the buffer uses a processor too, so yield here
	}
}

// Write appends p to the payload. After an error, the first n bytes are part of the payload, and the rest may be
// written again.
func (u *Upload) Write(ctx context.Context, p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, u.err
	}
	if err := filesize.Check(u.Size(), int64(len(p))); err != nil {
		return 0, err
	}
	if u.spool != nil && !u.isDigestFinal {
		return u.writeSpooled(ctx, p)
	}
	for n < len(p) {
		free, err := u.freeSpace(ctx, len(p)-n)
		if err != nil {
			return n, err
		}
		m := copy(free, p[n:])
		u.recordWrite(m)
		n += m
	}
	return n, nil
}

// ReadFrom appends the bytes of r until EOF, or until ctx ends. source is an error of r, which leaves the upload
// usable; err is an error of the upload. During its Read call, r may close the upload, directly or indirectly.
func (u *Upload) ReadFrom(ctx context.Context, r io.Reader) (total int64, source, err error) {
	for empty := 0; empty < 100; {
		n, source, err := u.readOnce(ctx, r)
		total += int64(n)
		if err == nil {
			err = filesize.Check(u.Size(), 0)
		}
		switch {
		case err != nil, source == io.EOF: // an io.Reader returns io.EOF unwrapped
			return total, nil, err
		case source != nil:
			return total, source, nil
		case n == 0:
			empty++
		default:
			empty = 0
		}
	}
	return total, io.ErrNoProgress, nil
}

// readOnce calls r.Read once, and appends the bytes to the payload.
func (u *Upload) readOnce(ctx context.Context, r io.Reader) (n int, source, err error) {
	if u.spool != nil {
		return u.readSpooled(ctx, r)
	}
	free, err := u.freeSpace(ctx, 0)
	if err != nil {
		return 0, nil, err
	}
	lent := u.buffer
	u.isReaderUsingBuffer = true
	n, source = readChecked(r, free)
	u.isReaderUsingBuffer = false
	if u.err != nil {
		u.store.memory.put(lent)
		return 0, nil, u.err
	}
	u.recordWrite(n)
	return n, source, nil
}

// readChecked calls r.Read, and returns an error if r reports an impossible count.
func readChecked(r io.Reader, p []byte) (int, error) {
	n, err := r.Read(p)
	if n < 0 || n > len(p) {
		return 0, errors.New("the reader returned an impossible count")
	}
	return n, err
}

// flush hands the full buffer to the pipeline, and takes the next buffer. The next buffer begins with the bytes
// that could not be cut into a chunk yet.
func (u *Upload) flush(ctx context.Context) error {
	if u.pipeline == nil {
		u.pipeline = u.store.newPipeline(ctx, u.buffer)
	}
	b, err := u.pipeline.flush(ctx, u.buffer)
	if err != nil {
		return err
	}
	u.buffer = b
	return nil
}

// Finish stores the remaining bytes, calls commit, and ends the upload. commit must run the draft's Publish within
// a transaction. The upload holds no buffer while commit runs. If commit fails, Finish may be called again.
func (u *Upload) Finish(ctx context.Context, commit func(*Draft) error) (Published, error) {
	if err := u.complete(ctx); err != nil {
		return Published{}, err
	}
	if err := commit(u.draft); err != nil {
		if errors.Is(err, ErrGone) {
			u.end(err)
		}
		return Published{}, err
	}
	u.draft.CloseAfterCommit()
	published := u.draft.published
	u.end(errFinished())
	return published, nil
}

func errFinished() error { return newError(ErrClosed, "the upload has finished") }

// Detach stores the remaining bytes, ends the upload, and returns its draft. The caller must either publish the
// draft and call CloseAfterCommit, or call Abandon.
func (u *Upload) Detach(ctx context.Context) (*Draft, error) {
	if err := u.complete(ctx); err != nil {
		return nil, err
	}
	d := u.draft
	d.chunkIndex = nil // free the index: the draft is complete, and an import holds thousands of drafts
	u.draft = nil
	u.end(errFinished())
	return d, nil
}

// Digest returns the payload's digest. No more bytes can be written afterwards. After an error, Digest may be
// called again.
func (u *Upload) Digest(ctx context.Context) (digest.Digest, error) {
	all, ok := u.inlineContent()
	if ok { // keep the content buffered, so that the commit request can inline it
		u.isDigestFinal = true
		return digest.Of(all), nil
	}
	err := u.makeDraft(u.waitContext(ctx))
	if err != nil {
		return digest.Digest{}, err
	}
	return u.draft.Digest(), nil
}

// complete stores the remaining bytes, and makes u.draft ready to be published.
func (u *Upload) complete(ctx context.Context) error {
	ctx = u.waitContext(ctx)
	err := u.makeDraft(ctx)
	if err != nil {
		return err
	}
	return u.draft.repairDuplicatePayload(ctx, nil)
}

// waitContext returns the context for the upload's requests for memory. For an upload from NewWaitingUpload, that
// context makes a request wait while the memory budget is full, instead of failing.
func (u *Upload) waitContext(ctx context.Context) context.Context {
	if u.waitsForMemory {
		return withWaitForMemory(ctx)
	}
	return ctx
}

// makeDraft stores the remaining bytes, which sets u.draft, and releases the upload's slot.
func (u *Upload) makeDraft(ctx context.Context) error {
	if err := u.storeRest(ctx); err != nil {
		if u.heldSemaphore == u.store.drainingSlots { // other uploads wait for this slot, and the caller may never retry
			u.end(err)
		}
		return err
	}
	u.releaseSlot()
	return nil
}

// storeRest stores the bytes that remain in the buffer or spool, sets u.draft, and frees the buffers.
func (u *Upload) storeRest(ctx context.Context) error {
	switch {
	case u.err != nil:
		return u.err
	case u.draft != nil:
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if u.spool != nil {
		all, ok := u.spool.Bytes()
		if ok {
			return u.storeWhole(ctx, all)
		}
		if err := u.drain(ctx); err != nil {
			return err
		}
	}
	if u.pipeline != nil {
		if u.pipeline.isFlushPending { // a flush failed half-way
			if err := u.flush(ctx); err != nil {
				return err
			}
		}
		d, err := u.pipeline.finish(ctx, u.buffer, u.Size())
		if err != nil {
			return err
		}
		u.draft, u.pipeline, u.buffer = d, nil, nil
		return nil
	}
	if err := u.storeWhole(ctx, u.buffer.data); err != nil {
		return err
	}
	u.store.memory.put(u.buffer)
	u.buffer = nil
	return nil
}

// storeWhole stores a payload that is entirely in memory, and sets u.draft.
func (u *Upload) storeWhole(ctx context.Context, data []byte) error {
	d := newDraft(u.store)
	if err := d.storeWhole(ctx, data); err != nil {
		d.Abandon()
		return err
	}
	u.draft = d
	return nil
}

// end frees the upload's memory, and also its records unless they were published. Later calls on the upload return
// err. A buffer that a caller's io.Reader is filling is freed when that Read returns.
func (u *Upload) end(err error) {
	if u.err != nil {
		return
	}
	u.err = err
	if u.pipeline != nil {
		u.pipeline.abandon(u.buffer, u.isReaderUsingBuffer)
	} else if u.buffer != nil && !u.isReaderUsingBuffer {
		u.store.memory.put(u.buffer)
	}
	if u.draft != nil {
		u.draft.Abandon()
	}
	u.buffer, u.pipeline, u.draft = nil, nil, nil
	u.releaseSlot()
}

// Close abandons the upload unless it has finished. It may be called again.
func (u *Upload) Close() { u.end(newError(ErrClosed, "the stream is closed")) }
