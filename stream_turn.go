package stardust

import (
	"context"
	"io"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
)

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
