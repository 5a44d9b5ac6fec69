package stardust

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// The pace of [DB.Maintain].
const (
	maintainPoll = 250 * time.Millisecond // between looks for new commits
	// After a pass it rests so many times as long as the pass took.
	maintainRest        = 400
	maintainLongestRest = 10 * time.Minute // or the shortest window
	// If the file has grown by this part since the last pass, it takes only the short rest.
	maintainGrowth    = 8
	maintainShortRest = 4
	maintainShortCap  = time.Minute      // bounds that short rest
	maintainRetry     = time.Minute      // at most, while something is in use or fails
	maintainWarning   = 10 * time.Minute // between warnings
)

// MaintainOptions are the options of [DB.Maintain] and [DB.Expire]. A nil pointer means the
// zero value.
type MaintainOptions struct {
	// Zone says when a day begins; nil means UTC.
	Zone *time.Location
	// Logger is told what is forgotten, of series that keep deleted files, of deleted files that no series
	// has kept, and of Maintain's failures. Nil means the database's.
	Logger *slog.Logger
}

// Expire applies the stored policies once, if there are any, logs what went, and gives the space
// back. Unlike [DB.Forget], it gives a policy without KeepWithin one of [UnattendedWindow]. Of the
// runs before that window, KeepWithin keeps only those of imports that have stopped.
//
// With an upstream it ignores Unnamed, since other writers' uploads may be waiting for their
// names. It returns the errors of Forget and [DB.Compact].
func (db *DB) Expire(ctx context.Context, options *MaintainOptions) error {
	_, err := db.newMaintenance(options).expire(ctx, engine.ForgetOptions{})
	return err
}

// Maintain calls [DB.Expire] whenever something may have expired, until ctx ends or the database is
// closed. Passes follow each other so slowly that they take a small part of the time, but at least
// every ten minutes, and sooner while the file grows quickly. Calls under way are not disturbed: a
// revision stays for a second after the next one, and an upload has half an hour to get its name.
// Failures are logged, at most every ten minutes, and tried again.
//
// It also finishes a [DB.Erase] that was cut short, or whose bytes a reader has kept. At its start it
// erases the bytes of any purge that was not followed by [DB.Compact].
//
// Meanwhile it keeps 4 MiB of the volume in reserve, so that removing, forgetting and compacting
// work when the volume is full.
//
// Several processes may call it on one file, holder or guests. One of them does the work, and another
// goes on when that one stops.
//
// It returns nil when it ends, and StatusUnavailable at once on a read-only database.
func (db *DB) Maintain(ctx context.Context, options *MaintainOptions) error {
	const op = "maintain"
	ctx, end, err := db.task(ctx)
	if err != nil {
		return withOp(op, err)
	}
	if db.engine().Queue == nil {
		return withOp(op, end(db.writable()))
	}
	defer db.engine().Serve()()
	m := db.newMaintenance(options)
	m.announces = true
	for rest := time.Duration(0); clock.Sleep(ctx, rest) == nil; {
		rest = maintainPoll
		if db.engine().Orphaned() { // it must leave the job to the next holder
			continue
		}
		resign, elected := db.opened.Container.TakeJob(container.JobMaintain)
		if elected {
			m.run(commit.Unattended(ctx))
			resign()
		}
	}
	return end(nil)
}

// maintenance is one Maintain or Expire under way.
type maintenance struct {
	db        *DB
	zone      *time.Location
	log       *slog.Logger
	announces bool   // it logs each new policy
	announced string // the last one

	// Of the last pass:
	seen   *engine.Activity // before it
	ended  time.Time
	stored int64         // the file's use of the disk after it, in bytes
	rest   time.Duration // until the next may begin
	retry  time.Duration // until it is repeated for what was in use, or failed; zero means never
	lasts  time.Duration // until more is due without a commit; zero means never

	repeats int // counts the passes in a row that are to be repeated
	blocked int // counts the passes in a row that a reader kept from reusing space
	warned  time.Time

	wipe   wiping
	series seriesWarning
}

func (db *DB) newMaintenance(options *MaintainOptions) *maintenance {
	o := orZero(options)
	return &maintenance{db: db, zone: o.Zone, log: cmp.Or(o.Logger, db.options.Logger).With("path", db.engine().Container.Path())}
}

// run makes passes until ctx ends, or this process can write no more.
func (m *maintenance) run(ctx context.Context) {
	defer func() { m.db.engine().Container.DropReserve() }()
	for rest := time.Duration(0); clock.Sleep(ctx, rest) == nil && !m.db.engine().Orphaned(); {
		m.db.engine().KeepReserve()
		m.finishWipe(ctx)
		took := m.step(ctx) // which includes its waits for pushes
		rest = max(maintainPoll, min(maintainShortRest*took, maintainShortCap))
	}
}

// step makes a pass if one is due, and returns how long that took.
func (m *maintenance) step(ctx context.Context) time.Duration {
	now := m.db.options.Now
	began := now()
	activity, err := m.db.engine().Activity(ctx)
	if !m.isDue(activity, began) {
		return 0
	}
	var x engine.Expiry
	if err == nil {
		x, err = m.expire(ctx, engine.ForgetOptions{Grace: engine.Grace, Patient: true})
	}
	m.seen, m.ended, m.stored = &activity, now(), m.diskUse()
	took := min(m.ended.Sub(began), time.Hour) // the clock may have jumped
	m.plan(&x, took, err != nil)
	switch {
	case err != nil && ctx.Err() == nil:
		m.warn("cannot apply the retention policy", "error", err)
	case m.blocked > 1:
		m.warn("forgotten content keeps its space until another process ends a read; it may be stopped")
	}
	return took
}

// isDue reports whether a pass may find something to do, and the rest after the last one is over.
func (m *maintenance) isDue(activity engine.Activity, now time.Time) bool {
	if m.seen == nil {
		return true
	}
	waited := now.Sub(m.ended).Abs()
	passed := func(d time.Duration) bool { return d > 0 && waited >= d }
	if *m.seen == activity && !passed(m.retry) && !passed(m.lasts) {
		return false
	}
	return waited >= m.rest || m.diskUse()-m.stored > m.stored/maintainGrowth
}

// plan sets when the next pass is due.
func (m *maintenance) plan(x *engine.Expiry, took time.Duration, failed bool) {
	m.rest, m.lasts = 0, 0
	if x.Choice != nil {
		m.rest = min(maintainRest*took, maintainLongestRest, x.Rules.ShortestWindow())
		m.lasts = x.Lasts
	}
	if x.InUse || failed {
		m.retry = clock.Backoff{Init: engine.Grace, Max: maintainRetry}.Wait(m.repeats)
		m.repeats++
	} else {
		m.retry, m.repeats = 0, 0
	}
	if x.Blocked {
		m.blocked++
	} else {
		m.blocked = 0
	}
}

func (m *maintenance) diskUse() int64 {
	_, stored, _ := m.db.engine().Container.Sizes() // without it, only time makes a pass due
	return stored
}

// expire makes one pass.
func (m *maintenance) expire(ctx context.Context, o engine.ForgetOptions) (x engine.Expiry, err error) {
	err = m.db.run(ctx, "expire", func(ctx context.Context) error {
		rules, err := m.db.storedRules()
		if err = cmp.Or(err, m.db.writable()); err != nil || rules.Empty() {
			return err
		}
		m.announce(rules)
		o.Zone, o.Unnamed = m.zone, rules.Unnamed
		x, err = m.db.engine().Expire(ctx, o)
		if err == nil {
			m.warnOfSeries(ctx, x.Choice)
		}
		return err
	})
	m.report(&x)
	m.warnOfLostPuts(x.LostPuts)
	return x, err
}

func (m *maintenance) announce(rules retain.Rules) {
	text := rules.Unattended().String()
	if m.announces && text != m.announced {
		m.log.Info("applying the retention policy", "policy", text)
		m.announced = text
	}
}

// report logs what a pass forgot, if anything.
func (m *maintenance) report(x *engine.Expiry) {
	gone := x.Forgotten
	if len(gone) == 0 && x.Freed.Payloads+x.Freed.Chunks == 0 {
		return
	}
	log := m.log.With("policy", x.Rules.Unattended().String(), "revisions", len(gone))
	if len(gone) > 0 {
		first, last := gone[0], gone[len(gone)-1]
		log = log.With("first", first.ID, "firstTime", first.Time, "last", last.ID, "lastTime", last.Time)
	}
	log.Info("forgot what the retention policy does not keep", "versions", x.Freed.Versions, "payloads", x.Freed.Payloads, "bytes", x.Freed.ChunkBytes)
}

func (m *maintenance) warn(message string, args ...any) {
	now := m.db.options.Now()
	if m.warned.IsZero() || now.Sub(m.warned).Abs() >= maintainWarning {
		m.log.Warn(message, args...)
		m.warned = now
	}
}
