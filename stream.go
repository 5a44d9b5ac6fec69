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
	// deduplicated is set by a put whose payload was published already.
	deduplicated atomic.Bool
	// ctx ends when the request's context (from Objects.WithContext) ends or the
	// database closes.
	ctx    context.Context //nolint:containedctx // see above
	cancel *func()         // a pointer keeps the type comparable
	// request is the context of Objects.WithContext alone. A Finish that is under
	// way when the database closes is waited for.
	request context.Context //nolint:containedctx // see above

	activity *commit.Activity // of its batch, or nil

	turn turn
	// Exactly one of the two is set.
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

// begin marks a call as under way; the caller defers s.db.calls.Done.
func (s *PluginStream) begin() error {
	if s == nil {
		return &Error{Status: StatusClosed, Message: "the stream is nil"}
	}
	s.activity.Touch()
	if err := s.db.enter(); err != nil {
		return err
	}
	if err := s.ctx.Err(); err != nil {
		s.db.calls.Done()
		return s.asError(err)
	}
	return nil
}

// write runs fn on the upload, one call at a time.
func (s *PluginStream) write(op string, fn func(*payload.Upload) error) error {
	if err := s.enter(); err != nil {
		return withOp(op, err)
	}
	defer s.leave()
	if s.upload == nil {
		return withOp(op, invalid("the stream reads a payload and cannot write one"))
	}
	return withOp(op, s.asError(fn(s.upload)))
}

// read runs fn on the reader, one call at a time.
func (s *PluginStream) read(op string, fn func(*payload.Reader) error) error {
	if err := s.enter(); err != nil {
		return withOp(op, err)
	}
	defer s.leave()
	if s.reader == nil {
		return withOp(op, invalid("the stream uploads a payload and cannot read one"))
	}
	return s.readError(op, fn(s.reader))
}

// readError is withOp, except for io.EOF, which callers compare with ==.
func (s *PluginStream) readError(op string, err error) error {
	if err == io.EOF { // only the bare value means the end
		return err
	}
	return withOp(op, s.asError(err))
}

// asError gives an error its status: closed, if the stream's context ended
// because the stream or the database was closed.
func (s *PluginStream) asError(err error) error {
	err = asError(err)
	if cause := asError(context.Cause(s.ctx)); errors.Is(err, StatusCanceled) && errors.Is(cause, StatusClosed) {
		return cause
	}
	return err
}

// Write appends bytes to the payload of an upload. It returns StatusIO when the
// disk fails or is full, and StatusOutOfMemory when the memory budget has no room
// for a larger working buffer, or for the list of a very large payload's chunks:
// 768 KiB for each 4096 of them, about 4 GiB, after the first. The first n bytes
// are part of the payload then, and the rest may be written again when there is
// room: the upload stays as it is.
func (s *PluginStream) Write(p []byte) (n int, err error) {
	err = s.write(opUploadWrite, func(u *payload.Upload) (err error) {
		n, err = u.Write(s.ctx, p)
		return err
	})
	return n, err
}

// ReadFrom appends everything that r yields. An error of r is returned as it is
// and leaves the upload usable, as do those of Write.
//
// It ends before the next read of r when the stream's context ends, or the
// stream or the database is closed. A read under way cannot be interrupted;
// neither Close waits for it.
//
// It returns StatusInvalidArgument when r is the database's own file, whose end
// an upload would never reach.
func (s *PluginStream) ReadFrom(r io.Reader) (n int64, err error) {
	if s.readsItself(r) {
		return 0, withOp(opUploadWrite, invalid("the reader is the database itself"))
	}
	var source error
	err = s.write(opUploadWrite, func(u *payload.Upload) (err error) {
		n, source, err = u.ReadFrom(s.ctx, callersReader{s, r})
		if s.turn.gone {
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
// It returns StatusConflict while the database holds writes, StatusIO when the disk
// fails or is full, StatusCanceled when the stream's context ended, and
// StatusOutOfMemory when the memory budget has no room for the list of a very large
// payload's chunks. Nothing is published then and nothing is lost: Finish may be called
// again, when writes are released or there is room. Whether more may be written depends
// on how far Finish got; Write fails if not.
func (s *PluginStream) Finish() (*Document, error) {
	published, err := s.finish()
	if err != nil {
		return nil, err
	}
	return published.document(), nil
}

func (s *PluginStream) finish() (published Published, err error) {
	err = s.write(opUploadFinish, func(u *payload.Upload) error {
		if u.Err() == nil && s.db.engine().Queue.Held() {
			return commit.ErrHeld
		}
		p, err := u.Finish(s.request, func(d *payload.Draft) error { return s.db.engine().Publish(s.request, d) })
		published = Published(p)
		return err
	})
	return published, err
}

// Read reads from the stream's position on. Every chunk is verified against its
// digest first: it returns StatusEvaluationFailed when stored bytes do not
// match, and never a wrong byte, and StatusOutOfMemory when the memory budget has
// no room for the chunk. At the end it returns io.EOF.
func (s *PluginStream) Read(p []byte) (n int, err error) {
	err = s.read(opOpenRead, func(r *payload.Reader) (err error) {
		n, err = r.Read(s.ctx, p)
		return err
	})
	return n, err
}

// WriteTo writes everything from the position on to w, as io.Copy does. An
// error of w is returned as it is.
//
// It ends before the next write to w when the stream's context ends, or the
// stream or the database is closed. A write under way cannot be interrupted;
// neither Close waits for it.
func (s *PluginStream) WriteTo(w io.Writer) (n int64, err error) { return s.writeN(w, math.MaxInt64) }

func (s *PluginStream) writeN(w io.Writer, limit int64) (n int64, err error) {
	var target error
	err = s.read(opOpenRead, func(r *payload.Reader) (err error) {
		n, target, err = r.WriteN(s.ctx, callersWriter{s, w}, limit)
		if s.turn.gone {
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
	err = s.read(opOpenSeek, func(r *payload.Reader) (err error) {
		position, err = r.Seek(offset, whence)
		return err
	})
	return position, err
}

// ReadAt reads len(p) bytes at an offset, without moving the position, as io.ReaderAt
// specifies. Any number may run at once on one stream. Calls that follow each other through
// the payload are read ahead for, but hold no memory in between.
func (s *PluginStream) ReadAt(p []byte, offset int64) (n int, err error) {
	if err := s.begin(); err != nil {
		return 0, withOp(opOpenRead, err)
	}
	defer s.db.calls.Done()
	if s.reader == nil {
		return 0, withOp(opOpenRead, invalid("the stream uploads a payload and cannot read one"))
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

// Close frees what the stream uses. An unfinished upload is abandoned: nothing is
// published and its space is reclaimed. Close ends a call under way, except a Finish,
// for which it waits. It may be called again, also by a reader or writer that a call
// uses, and returns nil.
func (s *PluginStream) Close() error {
	if s != nil && s.db != nil {
		s.shut()
		s.db.untrack(s)
	}
	return nil
}

// readsItself reports whether a reader is a file of the stream's own database.
func (s *PluginStream) readsItself(r io.Reader) bool {
	file, ok := r.(interface{ Stat() (fs.FileInfo, error) })
	if !ok || s == nil || s.db == nil {
		return false
	}
	info, err := file.Stat()
	return err == nil && s.db.Owns(info)
}

// turn lets one call of a stream at a time do its work. While that call waits for its
// caller's own reader or writer, which may take forever, Close may go ahead: whoever
// has a token of either kind has exclusive use of the stream.
type turn struct {
	// work holds a token while a call is under way; away holds one while the call is
	// inside its caller's reader or writer.
	work, away chan struct{}
	// gone says that the database closed while the call was away. Only that call uses
	// it.
	gone bool
}

func newTurn() turn { return turn{work: make(chan struct{}, 1), away: make(chan struct{}, 1)} }

// enter marks a call as under way and waits for its turn, unless the stream or
// the database closes, or the stream's context ends. The caller calls leave.
func (s *PluginStream) enter() error {
	if err := s.begin(); err != nil {
		return err
	}
	select {
	case s.turn.work <- struct{}{}:
		return nil
	case <-s.ctx.Done():
		s.db.calls.Done()
		return s.asError(s.ctx.Err())
	}
}

func (s *PluginStream) leave() {
	gone := s.turn.gone
	s.turn.gone = false
	<-s.turn.work
	if !gone {
		s.db.calls.Done()
	}
}

// stepOut allows the stream or the database to be closed during the call.
func (s *PluginStream) stepOut() {
	s.turn.away <- struct{}{}
	s.db.calls.Done()
}

// stepIn undoes stepOut. It reports false when the database closed meanwhile; then the
// call must return without using the database.
func (s *PluginStream) stepIn() bool {
	s.activity.Touch()
	<-s.turn.away
	s.turn.gone = s.db.enter() != nil
	return !s.turn.gone
}

// shut frees what the stream holds, once. It waits for a call under way, which
// ends soon since its context has ended.
func (s *PluginStream) shut() {
	(*s.cancel)()
	select {
	case s.turn.work <- struct{}{}:
		s.free()
		<-s.turn.work
	case token := <-s.turn.away:
		s.free()
		s.turn.away <- token
	}
}

func (s *PluginStream) free() {
	if s.reader != nil {
		s.reader.Close()
	} else {
		s.upload.Close()
	}
}

// callersReader is a caller's reader, to which a call steps out.
type callersReader struct {
	s *PluginStream
	r io.Reader
}

func (c callersReader) Read(p []byte) (n int, err error) {
	c.s.stepOut()
	defer func() {
		if !c.s.stepIn() {
			n, err = 0, commit.ErrClosed
		}
	}()
	return c.r.Read(p)
}

// callersWriter is a caller's writer, to which a call steps out.
type callersWriter struct {
	s *PluginStream
	w io.Writer
}

func (c callersWriter) Write(p []byte) (n int, err error) {
	c.s.stepOut()
	defer func() {
		if !c.s.stepIn() {
			err = commit.ErrClosed
		}
	}()
	return c.w.Write(p)
}

// newStream gives a stream its context, which also ends with the database, and
// registers it, so that Close can end it. A database that closed meanwhile closes
// the stream at once.
func (v Tree) newStream(op string, s *PluginStream) (*PluginStream, error) {
	db := v.db
	s.db, s.request, s.turn = db, v.context(), newTurn()
	ctx, cancel := context.WithCancelCause(s.request)
	stop := context.AfterFunc(db.ctx, func() { cancel(context.Cause(db.ctx)) })
	s.ctx = ctx
	s.cancel = new(func() {
		stop()
		cancel(payload.ErrClosed)
	})
	if err := db.track(s); err != nil {
		s.shut()
		return nil, withOp(op, err)
	}
	return s, nil
}

// resource is a stream or a batch, which its caller may leave open.
type resource interface{ shut() }

// track has Close end a resource, unless the database has closed already.
func (db *DB) track(s resource) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed.Load() {
		return commit.ErrClosed
	}
	db.streams[s] = struct{}{}
	return nil
}

func (db *DB) untrack(s resource) {
	db.mu.Lock()
	defer db.mu.Unlock()
	delete(db.streams, s)
}

// closeStreams ends the streams that were left open. No call is under way any
// more, except those that wait for their caller's reader or writer, and none
// can begin.
func (db *DB) closeStreams() {
	db.mu.Lock()
	streams := db.streams
	db.streams = nil
	db.mu.Unlock()
	for s := range streams {
		s.shut()
	}
}
