package stardust

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
)

// PluginStream is an upload that writes one payload, or a reader of a published
// payload; see [Objects.Upload] and [Objects.Open]. An upload implements io.Writer and
// io.ReaderFrom, and publishes with Finish. A reader implements io.Reader, io.Seeker,
// io.ReaderAt and io.WriterTo. An unsupported operation returns StatusInvalidArgument.
//
// Calls on one stream are serialized, except that ReadAts run concurrently; separate
// streams run at the same time. Close it when done; after that, and after the database
// closes, every call but Close returns StatusClosed.
type PluginStream struct {
	db *DB
	// wasDeduplicated is set by a put whose payload was published already.
	wasDeduplicated atomic.Bool
	// ctx ends when the request's context (from Objects.WithContext) ends or the
	// database closes.
	ctx    context.Context //nolint:containedctx // io.Reader and io.Writer take no context
	cancel *func()         // cancels ctx; a pointer keeps PluginStream comparable
	// requestCtx is the context from Objects.WithContext. Unlike ctx, it does not end when the database closes.
	// Finish uses it, so DB.Close waits for a Finish in progress instead of canceling it.
	requestCtx context.Context //nolint:containedctx // Finish takes no context

	turnActivity *commit.Activity // idle tracker of the batch that opened the stream, or nil

	callLock streamCallLock
	// Exactly one of upload and reader is set.
	upload *payload.Upload
	reader *payload.Reader
}

// Interfaces that PluginStream implements.
var (
	_ io.Writer     = (*PluginStream)(nil)
	_ io.ReaderFrom = (*PluginStream)(nil)
	_ io.ReadSeeker = (*PluginStream)(nil)
	_ io.ReaderAt   = (*PluginStream)(nil)
	_ io.WriterTo   = (*PluginStream)(nil)
	_ io.Closer     = (*PluginStream)(nil)
)

// beginCall registers a call in progress, unless the database is closed or the stream's context has ended. After
// success the caller must call s.db.activeCalls.Done.
func (s *PluginStream) beginCall() error {
	if s == nil {
		return &Error{Status: StatusClosed, Message: "the stream is nil"}
	}
	s.turnActivity.Touch()
	if err := s.db.beginCall(); err != nil {
		return err
	}
	if err := s.ctx.Err(); err != nil {
		s.db.activeCalls.Done()
		return s.asError(err)
	}
	return nil
}

// withUpload calls fn with the stream's upload, excluding other calls on the stream. It fails if the stream is a
// reader.
func (s *PluginStream) withUpload(op string, fn func(*payload.Upload) error) error {
	if err := s.beginExclusiveCall(); err != nil {
		return withOp(op, err)
	}
	defer s.endExclusiveCall()
	if s.upload == nil {
		return withOp(op, invalidArgumentError("the stream reads a payload and cannot write one"))
	}
	return withOp(op, s.asError(fn(s.upload)))
}

// withReader calls fn with the stream's reader, excluding other calls on the stream except ReadAt. It fails if the
// stream is an upload.
func (s *PluginStream) withReader(op string, fn func(*payload.Reader) error) error {
	if err := s.beginExclusiveCall(); err != nil {
		return withOp(op, err)
	}
	defer s.endExclusiveCall()
	if s.reader == nil {
		return withOp(op, invalidArgumentError("the stream uploads a payload and cannot read one"))
	}
	return s.readError(op, fn(s.reader))
}

// readError converts a read's error to an *Error for the operation op. It returns io.EOF unchanged, since callers
// compare it with ==.
func (s *PluginStream) readError(op string, err error) error {
	if err == io.EOF { // only the unwrapped io.EOF means the end of the payload
		return err
	}
	return withOp(op, s.asError(err))
}

// asError converts err to an *Error. A cancellation becomes StatusClosed if the stream's context ended because the
// stream or the database was closed.
func (s *PluginStream) asError(err error) error {
	err = asError(err)
	if cause := asError(context.Cause(s.ctx)); errors.Is(err, StatusCanceled) && errors.Is(cause, StatusClosed) {
		return cause
	}
	return err
}

// Write appends bytes to the payload of an upload. It returns StatusIO when the disk fails or is full. It returns
// StatusOutOfMemory when the memory budget cannot supply a larger working buffer, or memory for the chunk list of a
// very large payload. That list takes 768 KiB for each 4096 chunks (about 4 GiB of content) after the first 4096.
// After these errors the first n bytes are part of the payload, and the upload is still usable: the rest may be
// written again once space or memory is free.
func (s *PluginStream) Write(p []byte) (n int, err error) {
	err = s.withUpload(opUploadWrite, func(u *payload.Upload) (err error) {
		n, err = u.Write(s.ctx, p)
		return err
	})
	return n, err
}

// ReadFrom appends everything that r yields. An error of r is returned unwrapped. The upload is still usable after
// an error of r, and after the errors described at Write.
//
// ReadFrom returns before the next read of r when the stream's context ends, or when the stream or the database is
// closed. A read of r that is in progress cannot be interrupted, and neither the stream's nor the database's Close
// waits for it.
//
// It returns StatusInvalidArgument when r is the database's own file, whose end an upload would never reach.
func (s *PluginStream) ReadFrom(r io.Reader) (n int64, err error) {
	if s.isDatabaseFile(r) {
		return 0, withOp(opUploadWrite, invalidArgumentError("the reader is the database itself"))
	}
	var source error
	err = s.withUpload(opUploadWrite, func(u *payload.Upload) (err error) {
		n, source, err = u.ReadFrom(s.ctx, interruptibleReader{s, r})
		if s.callLock.isDBClosed {
			return commit.ErrClosed
		}
		return err
	})
	if err == nil {
		err = source
	}
	return n, err
}

// Finish publishes the payload atomically and returns a document with digest,
// size and deduplicated, which says whether an equal payload was published
// already. The upload can only be closed afterwards.
//
// It returns StatusConflict while the database holds writes, StatusIO when the disk fails or is full,
// StatusCanceled when the stream's context ended, and StatusOutOfMemory when the chunk list of a very large payload
// does not fit in the memory budget. After these errors nothing is published and nothing is lost: Finish may be
// called again once writes are released, or space or memory is free. Whether more bytes may be written depends on
// how far Finish got; if not, Write fails.
func (s *PluginStream) Finish() (*Document, error) {
	published, err := s.finish()
	if err != nil {
		return nil, err
	}
	return published.document(), nil
}

func (s *PluginStream) finish() (published Published, err error) {
	err = s.withUpload(opUploadFinish, func(u *payload.Upload) error {
		if u.Err() == nil && s.db.engine().Queue.IsOnHold() {
			return commit.ErrHeld
		}
		p, err := u.Finish(s.requestCtx, func(d *payload.Draft) error { return s.db.engine().Publish(s.requestCtx, d) })
		published = Published(p)
		return err
	})
	return published, err
}

// Read reads from the stream's current position. Every chunk is verified against its digest first, so Read never
// returns a wrong byte. It returns StatusEvaluationFailed when stored bytes do not match, and StatusOutOfMemory
// when the chunk does not fit in the memory budget. At the end it returns io.EOF.
func (s *PluginStream) Read(p []byte) (n int, err error) {
	err = s.withReader(opOpenRead, func(r *payload.Reader) (err error) {
		n, err = r.Read(s.ctx, p)
		return err
	})
	return n, err
}

// WriteTo writes everything from the current position on to w, as io.Copy does. An error of w is returned
// unwrapped.
//
// WriteTo returns before the next write to w when the stream's context ends, or when the stream or the database is
// closed. A write to w that is in progress cannot be interrupted, and neither the stream's nor the database's Close
// waits for it.
func (s *PluginStream) WriteTo(w io.Writer) (n int64, err error) { return s.writeN(w, math.MaxInt64) }

func (s *PluginStream) writeN(w io.Writer, limit int64) (n int64, err error) {
	var target error
	err = s.withReader(opOpenRead, func(r *payload.Reader) (err error) {
		n, target, err = r.WriteN(s.ctx, interruptibleWriter{s, w}, limit)
		if s.callLock.isDBClosed {
			return commit.ErrClosed
		}
		return err
	})
	if err == nil {
		err = target
	}
	return n, err
}

// Seek moves the position of a reader, which may lie beyond the end. It returns
// StatusInvalidArgument for a negative position or another whence.
func (s *PluginStream) Seek(offset int64, whence int) (position int64, err error) {
	err = s.withReader(opOpenSeek, func(r *payload.Reader) (err error) {
		position, err = r.Seek(offset, whence)
		return err
	})
	return position, err
}

// ReadAt reads len(p) bytes at an offset, without moving the position, as io.ReaderAt specifies. Any number of
// calls may run at once on one stream. Sequential calls trigger read-ahead, but the stream holds no memory between
// calls.
func (s *PluginStream) ReadAt(p []byte, offset int64) (n int, err error) {
	if err := s.beginCall(); err != nil {
		return 0, withOp(opOpenRead, err)
	}
	defer s.db.activeCalls.Done()
	if s.reader == nil {
		return 0, withOp(opOpenRead, invalidArgumentError("the stream uploads a payload and cannot read one"))
	}
	n, err = s.reader.ReadAt(s.ctx, p, offset)
	return n, s.readError(opOpenRead, err)
}

// Size returns the payload's size in bytes: the full size for a reader, or the bytes
// written so far for an upload. It returns zero for a nil stream, and works after
// Close, too.
func (s *PluginStream) Size() int64 {
	switch {
	case s == nil || s.db == nil:
		return 0
	case s.reader != nil:
		return s.reader.Size()
	}
	return s.upload.Size()
}

// Close frees the stream's resources. An unfinished upload is abandoned: nothing is published and its space is
// reclaimed. Close cancels a call in progress, except for Finish, which it waits for. Close may be called more than
// once, even from the io.Reader or io.Writer that a call on the stream is using. It returns nil.
func (s *PluginStream) Close() error {
	if s != nil && s.db != nil {
		s.terminate()
		s.db.unregisterResource(s)
	}
	return nil
}

// isDatabaseFile reports whether r reads the stream's own database file, or one of its auxiliary files.
func (s *PluginStream) isDatabaseFile(r io.Reader) bool {
	file, ok := r.(interface{ Stat() (fs.FileInfo, error) })
	if !ok || s == nil || s.db == nil {
		return false
	}
	info, err := file.Stat()
	return err == nil && s.db.Owns(info)
}

// streamCallLock serializes the calls on a stream. A call may block forever in its caller's io.Reader or io.Writer, so
// Close must be able to proceed during that time. Close therefore gets exclusive use of the stream in either of two
// ways: by sending to callToken, or by taking the token out of callerIOToken.
type streamCallLock struct {
	// callToken contains a token while a call is in progress. callerIOToken contains a token while that call is
	// inside its caller's io.Reader or io.Writer.
	callToken, callerIOToken chan struct{}
	// isDBClosed is set if the database closed while the current call was inside its caller's io.Reader or
	// io.Writer. Only the current call accesses it.
	isDBClosed bool
}

func newStreamCallLock() streamCallLock {
	return streamCallLock{callToken: make(chan struct{}, 1), callerIOToken: make(chan struct{}, 1)}
}

// beginExclusiveCall registers a call in progress, and waits until the stream's previous call has ended. It fails
// if the stream or the database closes, or the stream's context ends. After success the caller must call
// endExclusiveCall.
func (s *PluginStream) beginExclusiveCall() error {
	if err := s.beginCall(); err != nil {
		return err
	}
	select {
	case s.callLock.callToken <- struct{}{}:
		return nil
	case <-s.ctx.Done():
		s.db.activeCalls.Done()
		return s.asError(s.ctx.Err())
	}
}

func (s *PluginStream) endExclusiveCall() {
	gone := s.callLock.isDBClosed
	s.callLock.isDBClosed = false
	<-s.callLock.callToken
	if !gone {
		s.db.activeCalls.Done()
	}
}

// beginCallerIO is called before the current call enters its caller's io.Reader or io.Writer. Until endCallerIO,
// the stream or the database can be closed without waiting for the call.
func (s *PluginStream) beginCallerIO() {
	s.callLock.callerIOToken <- struct{}{}
	s.db.activeCalls.Done()
}

// endCallerIO undoes beginCallerIO. It reports false if the database was closed meanwhile; the call must then
// return without using the database.
func (s *PluginStream) endCallerIO() bool {
	s.turnActivity.Touch()
	<-s.callLock.callerIOToken
	s.callLock.isDBClosed = s.db.beginCall() != nil
	return !s.callLock.isDBClosed
}

// terminate cancels the stream's context and frees its upload or reader. It waits for a call in progress, which
// returns soon because of the cancellation. It may be called more than once.
func (s *PluginStream) terminate() {
	(*s.cancel)()
	select {
	case s.callLock.callToken <- struct{}{}:
		s.closeReaderOrUpload()
		<-s.callLock.callToken
	case token := <-s.callLock.callerIOToken:
		s.closeReaderOrUpload()
		s.callLock.callerIOToken <- token
	}
}

func (s *PluginStream) closeReaderOrUpload() {
	if s.reader != nil {
		s.reader.Close()
	} else {
		s.upload.Close()
	}
}

// interruptibleReader wraps the io.Reader passed to ReadFrom, so that the stream or the database can be closed while a
// Read blocks.
type interruptibleReader struct {
	s *PluginStream
	r io.Reader
}

func (c interruptibleReader) Read(p []byte) (n int, err error) {
	c.s.beginCallerIO()
	defer func() {
		if !c.s.endCallerIO() {
			n, err = 0, commit.ErrClosed
		}
	}()
	return c.r.Read(p)
}

// interruptibleWriter wraps the io.Writer passed to WriteTo, so that the stream or the database can be closed while a
// Write blocks.
type interruptibleWriter struct {
	s *PluginStream
	w io.Writer
}

func (c interruptibleWriter) Write(p []byte) (n int, err error) {
	c.s.beginCallerIO()
	defer func() {
		if !c.s.endCallerIO() {
			err = commit.ErrClosed
		}
	}()
	return c.w.Write(p)
}

// newStream initializes s with a context that also ends when the database closes, and registers s so that DB.Close
// can end it. If the database is already closed, newStream frees s and returns an error.
func (v Tree) newStream(op string, s *PluginStream) (*PluginStream, error) {
	db := v.db
	s.db, s.requestCtx, s.callLock = db, v.context(), newStreamCallLock()
	ctx, cancel := context.WithCancelCause(s.requestCtx)
	stop := context.AfterFunc(db.ctx, func() { cancel(context.Cause(db.ctx)) })
	s.ctx = ctx
	s.cancel = new(func() {
		stop()
		cancel(payload.ErrClosed)
	})
	if err := db.registerResource(s); err != nil {
		s.terminate()
		return nil, withOp(op, err)
	}
	return s, nil
}

// openResource is a stream or a batch. DB.Close terminates the resources that callers have left open.
type openResource interface{ terminate() }

// registerResource registers a resource for DB.Close to terminate. It returns commit.ErrClosed if the database is
// already closed.
func (db *DB) registerResource(s openResource) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed.Load() {
		return commit.ErrClosed
	}
	db.openResources[s] = struct{}{}
	return nil
}

func (db *DB) unregisterResource(s openResource) {
	db.mu.Lock()
	defer db.mu.Unlock()
	delete(db.openResources, s)
}

// closeResources terminates the streams and batches that callers left open. By now no call can begin, and the only
// calls in progress are blocked in their caller's io.Reader or io.Writer.
func (db *DB) closeResources() {
	db.mu.Lock()
	streams := db.openResources
	db.openResources = nil
	db.mu.Unlock()
	for s := range streams {
		s.terminate()
	}
}
