package sidecar

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

// warmState is the progress of the initial warming.
type warmState string

const (
	warming warmState = "warming"
	warmed  warmState = "warm"
	// idle: there is nothing to warm yet, because no database is known.
	idle warmState = "no database yet"
)

// warmth is the outcome of the latest attempt to warm.
type warmth struct {
	state warmState
	err   error // of an attempt that is repeated
}

// ready reports whether clients may be sent here.
func (w *warmth) ready() bool { return w.state != warming }

// warmPause is how long to wait before warming is tried again.
const warmPause = 5 * time.Second

// warmUp downloads what must be local before the sidecar is ready. It retries
// until that succeeds: an upstream that is down now will be up again.
func (s *Sidecar) warmUp(ctx context.Context) {
	for {
		state, err := s.warmOnce(ctx)
		if ctx.Err() != nil {
			return
		}
		s.warm.Store(&warmth{state, err})
		if err == nil {
			s.options.Logger.Info("ready", "state", string(state))
			close(s.ready)
			return
		}
		s.options.Logger.Warn("warming failed; will retry", "error", err)
		if (mirror.SystemClock{}).Sleep(ctx, warmPause) != nil {
			return
		}
	}
}

func (s *Sidecar) warmOnce(ctx context.Context) (warmState, error) {
	// Even with nothing to warm: a sidecar that is ready has reached its upstream.
	if err := s.reach(ctx); err != nil {
		return warming, err
	}
	switch {
	case s.database != nil:
		root := s.options.Database.Root
		if root == nil {
			return idle, nil
		}
		// Reading the manifest through the mirror makes its SSTs local.
		_, err := slatedb.LatestManifest(ctx, persistentLists{s.mirror}, *root)
		if errors.Is(err, slatedb.ErrNoDatabase) {
			return idle, nil
		}
		if err != nil {
			return warming, err
		}
	case s.options.Warm:
		if err := mirror.Warm(ctx, s.mirror.Handle(), s.options.WarmPrefix); err != nil {
			return warming, err
		}
	}
	return warmed, nil
}

// reach lists one object of the upstream. It is not retried here, so that the pages can show its error.
func (s *Sidecar) reach(ctx context.Context) error {
	if o := s.options.Mirror; !o.WithoutStallTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cmp.Or(o.StallTimeout, mirror.DefaultStallTimeout))
		defer cancel()
	}
	for _, err := range s.options.Upstream.List(ctx, nil) {
		return err
	}
	return nil
}

// persistentLists is a mirror whose lists survive stalled connections.
type persistentLists struct{ *mirror.Mirror }

// List implements objectstore.Store.
func (p persistentLists) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return p.Handle().ListRemote(ctx, options)
}

// state returns the progress of warming. A database that was made after the start is
// warm: its manifests passed through here.
func (s *Sidecar) state() warmState {
	state := s.warm.Load().state
	if state == idle && s.database != nil && s.database.Status().ManifestID != 0 {
		return warmed
	}
	return state
}
