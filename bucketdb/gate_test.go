package bucketdb

import (
	"context"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/objectstore"
)

// fate is the outcome of a call waiting at its gate.
type fate int

const (
	goesWell   fate = iota
	isLost          // the request never arrives
	loseAnswer      // it takes effect, and the answer is lost
	isLate          // a time-out is reported, and it arrives later, or never
	isRepeated      // the answer is lost, and the driver repeats the request by itself
	arrivesTwice
	isCut   // the body ends early
	isStale // the listing is out of date
	isFull  // the disk is full at commit
)

// call is a call at its gate.
type call struct {
	p     *process
	what  string
	grant chan fate
	task  string // tells equal calls of one process apart
	gone  bool   // it has passed, or its caller has given up
}

type taskKey struct{}

// gate blocks a process's call until the world releases it.
func (w *world) gate(ctx context.Context, p *process, what string) (fate, error) {
	c := &call{p: p, what: what, grant: make(chan fate)}
	c.task, _ = ctx.Value(taskKey{}).(string)
	w.mu.Lock()
	if p.killed {
		w.mu.Unlock()
		return 0, errKilled
	}
	w.waiting = append(w.waiting, c)
	w.mu.Unlock()
	select {
	case f := <-c.grant:
		return f, nil
	case <-p.dead:
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c.gone = true
	if p.killed {
		return 0, errKilled
	}
	return 0, ctx.Err()
}

// gated is the store of a world as one process sees it.
type gated struct {
	objectstore.Store
	w *world
	p *process
}

func (s *gated) fail(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.String(), Path: string(path), Err: err}
}

// doubt records that a call on the log failed.
func (s *gated) doubt(path objectstore.Path, failed bool) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.p.doubtful = s.p.doubtful || failed && (strings.HasPrefix(string(path), batchlog.Prefix) || path == batchlog.TrimPath)
}

// Put implements objectstore.Store.
func (s *gated) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	data, err := body.ReadAll()
	if err != nil {
		return nil, err
	}
	put := func() (*objectstore.PutResult, error) {
		result, err := s.Store.Put(context.Background(), path, objectstore.Bytes(data), options)
		if err == nil {
			s.w.touch(path)
		}
		return result, err
	}
	f, err := s.w.gate(ctx, s.p, "put "+string(path))
	s.doubt(path, f != goesWell || err != nil)
	if err != nil && s.w.live {
		// The request was already sent when its sender gave up or was killed.
		s.w.later(s.p, "put "+string(path), func() error { _, err := put(); return err })
	}
	if err != nil {
		return nil, s.fail(objectstore.OpPut, path, err)
	}
	lost := objectstore.Transient(errCut, 0)
	switch f {
	case isLost:
		return nil, s.fail(objectstore.OpPut, path, lost)
	case isLate:
		s.w.later(s.p, "put "+string(path), func() error { _, err := put(); return err })
		return nil, s.fail(objectstore.OpPut, path, context.DeadlineExceeded)
	case arrivesTwice:
		s.w.later(nil, "put "+string(path), func() error { _, err := put(); return err })
	case isRepeated:
		_, _ = put() // the response is lost
	}
	result, err := put()
	if err == nil && f == loseAnswer {
		return nil, s.fail(objectstore.OpPut, path, lost)
	}
	return result, err
}

// Get implements objectstore.Store.
func (s *gated) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	op := objectstore.OpGet
	if options != nil && options.Head {
		op = objectstore.OpHead
	}
	f, err := s.w.gate(ctx, s.p, op+" "+string(path))
	s.doubt(path, f != goesWell || err != nil)
	if err == nil && f == isLost {
		err = objectstore.Transient(errCut, 0)
	}
	if err != nil {
		return nil, s.fail(op, path, err)
	}
	result, err := s.Store.Get(context.Background(), path, options)
	if err == nil && f == isCut && result.Body != nil {
		inner := result.Body
		result.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(io.LimitReader(inner, int64(s.w.draw(300))), cutReader{}), inner}
	}
	return result, err
}

// cutReader fails like a broken connection.
type cutReader struct{}

func (cutReader) Read([]byte) (int, error) {
	return 0, objectstore.Transient(fmt.Errorf("%w: %w", errCut, io.ErrUnexpectedEOF), 0)
}

// Delete implements objectstore.Store.
func (s *gated) Delete(ctx context.Context, path objectstore.Path) error {
	f, err := s.w.gate(ctx, s.p, "delete "+string(path))
	if err != nil {
		return s.fail(objectstore.OpDelete, path, err)
	}
	remove := func() error {
		s.w.touch(path)
		return s.Store.Delete(context.Background(), path)
	}
	switch f {
	case isLost:
		return s.fail(objectstore.OpDelete, path, objectstore.Transient(errCut, 0))
	case isLate:
		s.w.later(nil, "delete "+string(path), remove)
		return s.fail(objectstore.OpDelete, path, context.DeadlineExceeded)
	case isRepeated:
		_ = remove() // the response is lost
	}
	err = remove()
	if f == loseAnswer {
		return s.fail(objectstore.OpDelete, path, objectstore.Transient(errCut, 0))
	}
	return err
}

// List implements objectstore.Store.
func (s *gated) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		f, err := s.w.gate(ctx, s.p, "list "+options.Prefix+" "+options.Offset)
		if err == nil && f == isLost {
			err = objectstore.Transient(errCut, 0)
		}
		if err != nil {
			yield(objectstore.ObjectMeta{}, s.fail(objectstore.OpList, objectstore.Path(options.Prefix), err))
			return
		}
		for i, meta := range s.w.listing(options, f == isStale) {
			if f == isCut && i > 1 {
				yield(objectstore.ObjectMeta{}, s.fail(objectstore.OpList, objectstore.Path(options.Prefix), objectstore.Transient(errCut, 0)))
				return
			}
			if strings.HasPrefix(string(meta.Path), options.Prefix) && string(meta.Path) > options.Offset && !yield(meta, nil) {
				return
			}
		}
	}
}
