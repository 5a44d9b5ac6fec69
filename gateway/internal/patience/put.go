package patience

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/memorywait"
)

// Put is [stardust.Tree.Put] of a body. interrupt ends a read of it that is under way,
// and may be nil. In addition to Put's errors, it returns ErrBusy and ErrSlow.
func (l *Lanes) Put(ctx context.Context, tree stardust.Tree, path string, body io.Reader, options *stardust.PutOptions, interrupt func()) (record stardust.Record, err error) {
	// What cannot succeed is refused before anything is read.
	if err := tree.CheckPut(path, options); err != nil {
		return record, err
	}
	err = l.Upload(ctx, tree, body, interrupt, func(upload *stardust.Upload) (err error) {
		record, err = tree.PutUpload(path, upload, options)
		return err
	})
	return record, err
}

// PutJoined is [stardust.Tree.PutJoined] in a lane, waiting for memory.
func (l *Lanes) PutJoined(ctx context.Context, tree stardust.Tree, path string, parts []stardust.Digest, options *stardust.PutOptions) (record stardust.Record, err error) {
	lanes := l.under(ctx).lanes
	lane, err := lanes.enter(ctx, nil)
	if err != nil {
		return record, err
	}
	defer lanes.leave(lane)
	err = memorywait.Retry(ctx, func() (err error) {
		record, err = tree.PutJoined(path, parts, options)
		return err
	})
	return record, err
}

// Interrupt returns a function that aborts a read of a request's body that is under
// way, for Put and Publish.
func Interrupt(w http.ResponseWriter) func() {
	control := http.NewResponseController(w)
	return func() { _ = control.SetReadDeadline(time.Now()) } //nolint:forbidigo // the network knows no other clock
}

// Publish uploads a payload that no file names yet.
func (l *Lanes) Publish(ctx context.Context, tree stardust.Tree, body io.Reader, interrupt func()) (published stardust.Published, err error) {
	err = l.Upload(ctx, tree, body, interrupt, func(upload *stardust.Upload) (err error) {
		published, err = upload.Finish()
		return err
	})
	return published, err
}

// Upload writes a body into an upload and calls finish, again if memory was short. interrupt
// and the errors are those of [Lanes.Put].
func (l *Lanes) Upload(ctx context.Context, tree stardust.Tree, body io.Reader, interrupt func(), finish func(*stardust.Upload) error) error {
	var upload *stardust.Upload
	err := memorywait.Retry(ctx, func() (err error) {
		upload, err = tree.Upload()
		return err
	})
	if err != nil {
		return err
	}
	defer func() { _ = upload.Close() }() // always nil
	s := l.under(ctx)
	if interrupt == nil {
		interrupt = s.interrupt
	}
	w := &writer{ctx: ctx, lanes: s.lanes, upload: upload, interrupt: interrupt}
	defer w.leave()
	if err := w.copy(body); err != nil {
		if w.lane != nil && w.lane.evicted.Load() {
			return ErrSlow
		}
		return err
	}
	return memorywait.Retry(ctx, func() error { return finish(upload) })
}

// writer writes into an upload, taking a lane once the body is large enough.
type writer struct {
	ctx       context.Context //nolint:containedctx // of the one call that it serves
	lanes     *Lanes
	upload    *stardust.Upload
	interrupt func()
	lane      *lane
}

// copy writes a body into the upload.
func (w *writer) copy(body io.Reader) error {
	buffer, release := w.lanes.buffer()
	defer release()
	for {
		var n int
		var err error
		if w.lane == nil {
			n, err = body.Read(buffer)
		} else {
			n, err = w.lane.read(body, buffer)
		}
		// When the body fails, the request's context has ended, too, and what counts
		// is why the body did.
		if n > 0 {
			if written := w.write(buffer[:n]); written != nil {
				return written
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (w *writer) write(p []byte) (err error) {
	if w.lane == nil && w.upload.Size()+int64(len(p)) > freeBytes {
		if w.lane, err = w.lanes.enter(w.ctx, w.interrupt); err != nil {
			return err
		}
	}
	if w.lane != nil && w.lane.evicted.Load() {
		return ErrSlow
	}
	_, err = memorywait.Write(w.ctx, w.upload, p)
	return err
}

func (w *writer) leave() {
	if w.lane != nil {
		w.lanes.leave(w.lane)
	}
}
