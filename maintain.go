package stardust

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/internal/engine"
)

// The pace of [DB.Maintain].
const (
	maintainPoll    = 250 * time.Millisecond // between looks for new commits
	maintainRest    = 4                      // times as long as it worked
	maintainRetry   = time.Minute            // at most, while something is left or fails
	maintainWarning = 10 * time.Minute       // between warnings
)

// MaintainOptions are the options of [DB.Maintain] and [DB.Expire]. A nil pointer means the
// zero value.
type MaintainOptions struct {
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Logger is told of Maintain's failures; nil means the database's.
	Logger *slog.Logger
}

// Expire applies the stored policy once, if there is one, and gives the space back. Unlike
// [DB.Forget], it also frees what a released [Scratch] held, and keeps revisions that a
// listing or an archive is reading. KeepWithin does not count a gap of most of a year between
// two commits, which a wrong clock may have made.
//
// With an upstream it ignores Unnamed, since other writers' uploads may be waiting for their
// names. It returns the errors of Forget and [DB.Compact].
func (db *DB) Expire(ctx context.Context, options *MaintainOptions) error {
	_, err := db.expire(ctx, orZero(options).Zone, 0)
	return err
}

// expire reports whether it left something that is still in use.
func (db *DB) expire(ctx context.Context, zone *time.Location, grace time.Duration) (left bool, err error) {
	err = db.run(ctx, "expire", func(ctx context.Context) error {
		o, err := db.Retention()
		if err = cmp.Or(err, db.writable()); err != nil || o == nil {
			return err
		}
		o.Zone = zone
		if policy := o.policy(); !policy.Empty() {
			left, err = db.engine.Expire(ctx, engine.ForgetOptions{Policy: policy, Unnamed: o.Unnamed, Grace: grace})
		}
		return err
	})
	return left, err
}

// Maintain calls [DB.Expire] whenever something may have expired, for at most a fifth of the
// time, until ctx ends or the database is closed. Calls under way are not disturbed: a revision
// stays for a second after the next one, and an upload has half an hour to get its name.
// Failures are logged, at most every ten minutes, and tried again.
//
// It returns nil when it ends, and StatusUnavailable at once on a read-only database.
func (db *DB) Maintain(ctx context.Context, options *MaintainOptions) error {
	const op = "maintain"
	ctx, end, err := db.task(ctx)
	if err != nil {
		return withOp(op, err)
	}
	if db.engine.Queue == nil {
		return withOp(op, end(db.writable()))
	}
	defer db.engine.Serve()()
	o := orZero(options)
	m := maintenance{db: db, zone: o.Zone, log: cmp.Or(o.Logger, db.options.Logger)}
	for rest := time.Duration(0); clock.Sleep(ctx, rest) == nil; {
		rest = max(maintainPoll, maintainRest*m.step(ctx))
	}
	return end(nil)
}

// maintenance is one Maintain under way.
type maintenance struct {
	db   *DB
	zone *time.Location
	log  *slog.Logger

	seen   *engine.Activity // before the last pass
	delay  time.Duration    // until the last pass is repeated without new activity; zero means never
	ended  time.Time        // of the last pass
	warned time.Time
}

// step makes a pass if one is due, and returns how long that took.
func (m *maintenance) step(ctx context.Context) time.Duration {
	now := m.db.options.Now
	began := now()
	activity, err := m.db.engine.Activity(ctx)
	if m.seen == nil || *m.seen != activity {
		m.delay = 0
	} else if m.delay == 0 || began.Sub(m.ended).Abs() < m.delay {
		return 0
	}
	left := false
	if err == nil {
		left, err = m.db.expire(ctx, m.zone, engine.Grace)
	}
	m.seen, m.ended = &activity, now()
	if left || err != nil {
		m.delay = min(max(2*m.delay, engine.Grace), maintainRetry)
	} else {
		m.delay = 0
	}
	if err != nil && ctx.Err() == nil {
		m.warn(err)
	}
	return min(m.ended.Sub(began), time.Hour) // the clock may have jumped
}

func (m *maintenance) warn(err error) {
	if m.warned.IsZero() || m.ended.Sub(m.warned).Abs() >= maintainWarning {
		m.log.Warn("cannot apply the retention policy", "path", m.db.engine.Container.Path(), "error", err)
		m.warned = m.ended
	}
}

// Scratch holds payloads that are uploaded only to become part of another, such as the parts of
// a multipart upload. No forget frees them while it holds them. After Release, or once the
// database was closed, [DB.Expire] frees those that no file names and nobody else uploaded.
// Its methods may be called concurrently.
type Scratch struct{ held *engine.Scratch }

// NewScratch returns a scratch that holds nothing yet.
func (db *DB) NewScratch() Scratch { return Scratch{db.engine.NewScratch()} }

// Context returns a context for [Tree.WithContext]: the scratch holds the uploads that
// finish with it.
func (s Scratch) Context(ctx context.Context) context.Context { return s.held.Context(ctx) }

// Release ends the scratch. It may be called again.
func (s Scratch) Release() { s.held.Release() }
