package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/stardustdb/stardust/objectstore"
)

var (
	errTakenBack = errors.New("the download began again after some of its bytes were read")
	errReplaced  = errors.New("the object was replaced or deleted while it was read")
)

// follower is the Body of a read of an object that is being downloaded. It reads the growing
// file, then the installed copy, and the remote wherever neither has the next bytes. All are
// of the version that the result describes. Close may be called during a Read.
type follower struct {
	m          *Mirror
	f          *flight
	ctx        context.Context //nolint:containedctx // that of the Get whose body this is
	cancel     context.CancelFunc
	meta       objectstore.ObjectMeta
	extensions objectstore.Extensions

	watcher  sync.WaitGroup
	unfollow func() // may be called again
	// busy has an element while the fields below are in use, which may last for a remote call.
	busy    chan struct{}
	at, end int64         // of the object
	rest    io.ReadCloser // yields [at, end) from the copy or the remote; may be nil
	local   bool          // the copy was tried
	resets  int           // of the file when it was first read; -1 before
	parted  bool          // the file is not to be read any more
	failure error         // of the copy
	closed  bool
}

// follow returns the Body of a result that f is downloading. It takes over a hold of f.
func (m *Mirror) follow(ctx context.Context, f *flight, result *objectstore.GetResult, options *objectstore.GetOptions) *follower {
	f.growing.follow(1)
	ctx, cancel := context.WithCancel(ctx)
	r := &follower{
		m: m, f: f, ctx: ctx, cancel: cancel, meta: result.Meta, extensions: options.Extensions,
		at: result.Start, end: result.End, resets: -1, busy: make(chan struct{}, 1),
	}
	r.unfollow = sync.OnceFunc(func() { f.growing.follow(-1) })
	r.watcher.Go(r.watch)
	return r
}

func (r *follower) lock() (unlock func()) {
	r.busy <- struct{}{}
	return func() { <-r.busy }
}

// watch opens the rest of the object elsewhere as soon as the download ends or another operation
// waits for its path, even if nobody reads just then. Then it lets the download go.
func (r *follower) watch() {
	defer r.f.leave(nil, r.m.ordering.cancel)
	defer r.unfollow()
	ended := r.f.growing.ended()
	select {
	case <-r.ctx.Done():
		return
	case <-ended:
	case <-r.f.yielded:
		if r.part(false) {
			return
		}
	}
	select { // the remote has another version by now, or fails
	case <-r.ctx.Done():
	case <-ended:
		r.part(true)
	}
}

// part opens the rest of the object without the download, in the copy if that has ended, and
// reports whether it could.
func (r *follower) part(ended bool) bool {
	defer r.lock()()
	if r.at == r.end || r.ctx.Err() != nil {
		return true
	}
	if ended {
		r.openCopy()
	}
	r.parted = r.rest != nil || r.openRemote() == nil
	return r.parted
}

func (r *follower) Read(p []byte) (int, error) {
	defer r.lock()()
	switch {
	case r.closed:
		return 0, errClosedBody
	case r.at == r.end:
		return 0, io.EOF
	case len(p) == 0:
		return 0, nil
	}
	n, err := r.read(p[:min(int64(len(p)), r.end-r.at)])
	r.at += int64(n)
	switch {
	case err == nil, err == io.EOF && r.at == r.end:
		return n, nil
	case err == io.EOF:
		err = io.ErrUnexpectedEOF
	}
	return n, r.m.fail("read", r.f.path, err)
}

func (r *follower) read(p []byte) (int, error) {
	for patient := true; ; {
		if err := r.ctx.Err(); err != nil {
			return 0, err
		}
		now, changed := r.f.growing.look()
		if r.resets >= 0 && now.resets != r.resets {
			return 0, r.broken(errTakenBack)
		}
		if now.over {
			r.openCopy()
		}
		usable := !now.over && !r.parted && (now.file == nil || r.isOf(now.meta))
		if usable && r.at < now.length {
			if n := r.readFile(p, now); n > 0 {
				return n, nil
			}
		}
		if r.rest != nil {
			n, err := r.rest.Read(p)
			if n > 0 || !isLocalFailure(err) {
				return n, err
			}
			r.failure = err
			r.closeRest()
		}
		if usable && patient && !now.halted && r.at-now.length <= maxLead {
			patient = awaitChange(r.ctx, changed)
		} else if err := r.openRemote(); err != nil {
			return 0, err
		}
	}
}

func (r *follower) isOf(meta objectstore.ObjectMeta) bool {
	return meta.ETag == r.meta.ETag && meta.Size == r.meta.Size && (meta.ETag != "" || meta.LastModified.Equal(r.meta.LastModified))
}

// readFile reads from the growing file. It returns 0 if that was closed or overwritten meanwhile.
func (r *follower) readFile(p []byte, now growth) int {
	p = p[:min(int64(len(p)), now.length-r.at)]
	n, _ := now.file.ReadAt(p, r.at)
	if after, _ := r.f.growing.look(); n < len(p) || after.resets != now.resets {
		return 0
	}
	r.resets = now.resets
	r.closeRest()
	return n
}

// openCopy goes on in the installed copy, if there is one.
func (r *follower) openCopy() {
	if r.local {
		return
	}
	r.local = true
	result, err := r.m.serve(r.ctx, r.f.path, &objectstore.GetOptions{Range: objectstore.Bounded(r.at, r.end)})
	switch {
	case result == nil || err != nil:
		r.failure = err
	case r.isOf(result.Meta):
		r.closeRest()
		r.rest = result.Body
		r.unfollow() // healing the copy would wait for the download's turn to end
	default:
		_ = result.Body.Close()
	}
}

// openRemote goes on in the remote.
func (r *follower) openRemote() error {
	result, err := r.m.remote.Get(r.ctx, r.f.path, &objectstore.GetOptions{
		Range: objectstore.Bounded(r.at, r.end), Extensions: r.extensions,
	})
	if err == nil && r.isOf(result.Meta) && result.Start == r.at && result.End == r.end {
		r.rest = result.Body
		return nil
	}
	if err == nil {
		_ = result.Body.Close()
	} else if !isChanged(err) && !errors.Is(err, objectstore.ErrNotFound) {
		return err
	}
	return r.broken(errReplaced)
}

// broken returns the error of a body that cannot go on, as if its own connection had broken.
func (r *follower) broken(reason error) error {
	now, _ := r.f.growing.look()
	return objectstore.Transient(fmt.Errorf("%w: %w", reason, cmp.Or(r.failure, now.failure, io.ErrUnexpectedEOF)), 0)
}

func (r *follower) closeRest() {
	if r.rest != nil {
		_ = r.rest.Close() // it was only read
		r.rest = nil
	}
}

func (r *follower) Close() error {
	r.cancel()
	r.watcher.Wait()
	defer r.lock()()
	r.closed = true
	r.closeRest()
	return nil
}
