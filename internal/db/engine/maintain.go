package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The pace of a [Maintenance].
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

// Handle is an open database as its [Maintenance] sees it. Its methods may be called concurrently.
type Handle interface {
	// Engine returns the present engine, which changes when a guest takes over as the holder.
	Engine() *Engine
	// CheckWritable returns an error if the database refuses writes.
	CheckWritable() error
	// Call runs fn as a call that Close cancels and waits for, and names op in fn's error.
	Call(ctx context.Context, op string, fn func(context.Context) error) error
}

// Maintenance schedules the passes that apply a database's stored retention policies, and finishes
// interrupted erases. One goroutine uses it at a time.
type Maintenance struct {
	db        Handle
	now       func() time.Time
	zone      *time.Location
	log       *slog.Logger
	announces bool   // it logs each new policy
	announced string // the last one

	// Of the last pass:
	seen   *Activity // before it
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

// NewMaintenance returns the maintenance of a database. The zone says when a day begins; nil means UTC.
func NewMaintenance(db Handle, zone *time.Location, log *slog.Logger) *Maintenance {
	e := db.Engine()
	return &Maintenance{db: db, now: e.options.Now, zone: zone, log: log.With("path", e.Container.Path())}
}

// Expire makes one pass at once, and returns its error.
func (m *Maintenance) Expire(ctx context.Context) error {
	_, err := m.expire(ctx, ForgetOptions{})
	return err
}

// Run makes passes until ctx ends, whenever this process has the maintenance job. The processes
// of a file compete for that job by a lock, which this one takes through file.
func (m *Maintenance) Run(ctx context.Context, file *container.Container) {
	defer m.db.Engine().Serve()()
	m.announces = true
	for rest := time.Duration(0); clock.Sleep(ctx, rest) == nil; {
		rest = maintainPoll
		if m.db.Engine().Orphaned() { // a guest without a holder must leave the job to the next holder
			continue
		}
		resign, elected := file.TakeJob(container.JobMaintain)
		if elected {
			m.run(commit.Unattended(ctx))
			resign()
		}
	}
}

// run makes passes until ctx ends, or this process can write no more.
func (m *Maintenance) run(ctx context.Context) {
	defer func() { m.db.Engine().Container.DropReserve() }()
	for rest := time.Duration(0); clock.Sleep(ctx, rest) == nil && !m.db.Engine().Orphaned(); {
		m.db.Engine().KeepReserve()
		m.finishWipe(ctx)
		took := m.step(ctx) // which includes its waits for pushes
		rest = max(maintainPoll, min(maintainShortRest*took, maintainShortCap))
	}
}

// step makes a pass if one is due, and returns how long that took.
func (m *Maintenance) step(ctx context.Context) time.Duration {
	began := m.now()
	activity, err := m.db.Engine().Activity(ctx)
	if !m.isDue(activity, began) {
		return 0
	}
	var x Expiry
	if err == nil {
		x, err = m.expire(ctx, ForgetOptions{Grace: Grace, Patient: true})
	}
	m.seen, m.ended, m.stored = &activity, m.now(), m.diskUse()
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
func (m *Maintenance) isDue(activity Activity, now time.Time) bool {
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
func (m *Maintenance) plan(x *Expiry, took time.Duration, failed bool) {
	m.rest, m.lasts = 0, 0
	if x.Choice != nil {
		m.rest = min(maintainRest*took, maintainLongestRest, x.Rules.ShortestWindow())
		m.lasts = x.Lasts
	}
	if x.InUse || failed {
		m.retry = clock.Backoff{Init: Grace, Max: maintainRetry}.Wait(m.repeats)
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

func (m *Maintenance) diskUse() int64 {
	_, stored, _ := m.db.Engine().Container.Sizes() // without it, only time makes a pass due
	return stored
}

// expire makes one pass.
func (m *Maintenance) expire(ctx context.Context, o ForgetOptions) (x Expiry, err error) {
	err = m.db.Call(ctx, "expire", func(ctx context.Context) error {
		var rules retain.Rules
		err := m.db.Engine().Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
			rules, err = tree.StoredRules(v)
			return err
		})
		err = cmp.Or(err, m.db.CheckWritable())
		if err != nil || rules.Empty() {
			return err
		}
		m.announce(rules)
		o.Zone, o.Unnamed = m.zone, rules.Unnamed
		x, err = m.db.Engine().Expire(ctx, o)
		if err == nil {
			m.warnOfSeries(ctx, x.Choice)
		}
		return err
	})
	m.report(&x)
	m.warnOfLostPuts(x.LostPuts)
	return x, err
}

func (m *Maintenance) announce(rules retain.Rules) {
	text := rules.Unattended().String()
	if m.announces && text != m.announced {
		m.log.Info("applying the retention policy", "policy", text)
		m.announced = text
	}
}

// report logs what a pass forgot, if anything.
func (m *Maintenance) report(x *Expiry) {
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

func (m *Maintenance) warn(message string, args ...any) {
	now := m.now()
	if m.warned.IsZero() || now.Sub(m.warned).Abs() >= maintainWarning {
		m.log.Warn(message, args...)
		m.warned = now
	}
}

// seriesWarning is what a maintenance knows of the series that keep more than their owner may expect.
type seriesWarning struct {
	next time.Time // of the next search
	ids  []string  // those of the last warning
}

// warnOfSeries tells of the series that keep deleted files, or pile up. The search for such files
// may cost more than a pass, so it takes its own rests.
func (m *Maintenance) warnOfSeries(ctx context.Context, choice *Choice) {
	last, began := &m.series, m.now()
	if began.Before(last.next) {
		return
	}
	deleted, err := m.db.Engine().FindDeleted(ctx, choice)
	if err != nil { // another forget may have come in between
		return
	}
	idle := make(map[int64]bool)
	for _, s := range choice.Series {
		if s.Idle {
			idle[s.Newest] = true
		}
	}
	var ids []string
	for i, s := range choice.Series {
		pilesUp := s.Idle && len(idle) >= retain.IdlePile
		if pilesUp || deleted[i] != "" {
			ids = append(ids, s.ID)
		}
	}
	rest := min(maintainRest*m.now().Sub(began), maintainWarning)
	if ids != nil && !slices.Equal(ids, last.ids) {
		deleted = slices.DeleteFunc(deleted, func(path string) bool { return path == "" })
		m.log.Warn("the retention policy keeps the last run of each series, with files that were deleted or replaced since; "+
			"end the series of jobs that have stopped (forget --end-series), and name the series of a job whose host or destination changes",
			"count", len(ids), "series", firstFew(ids), "deleted", firstFew(deleted))
		rest = maintainWarning
	}
	*last = seriesWarning{began.Add(rest), ids}
}

// warnOfLostPuts tells of deleted files that their owner may believe a series to keep.
func (m *Maintenance) warnOfLostPuts(paths []string) {
	if len(paths) > 0 {
		m.log.Warn("files that were deleted after a single put went for good; one put is no series, so name its series to keep it",
			"count", len(paths), "files", firstFew(paths))
	}
}

func firstFew(all []string) string { return strings.Join(all[:min(len(all), 3)], ", ") }

// wipePatience is how long a [Maintenance] leaves a wipe to the erase that has begun it.
const wipePatience = 4 * time.Second

// wiping is what a maintenance knows of a purge whose bytes are still in the file.
type wiping struct {
	looked   bool
	revision int64 // of the purge, or zero
	due      time.Time
	tries    int
}

// finishWipe compacts if an earlier process has left purged bytes, or an erase could not finish.
func (m *Maintenance) finishWipe(ctx context.Context) {
	w, now := &m.wipe, m.now()
	var pending catalog.PendingWipe
	err := m.db.Call(ctx, "maintain", func(ctx context.Context) error {
		return m.db.Engine().Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
			pending, err = v.PendingWipe()
			return err
		})
	})
	switch {
	case err != nil: // the pass meets it too
		return
	case !w.looked:
		*w = wiping{looked: true, revision: pending.Revision}
	case pending.Revision == 0:
		w.revision = 0
	case pending.Begun && pending.Revision != w.revision:
		*w = wiping{looked: true, revision: pending.Revision, due: now.Add(wipePatience)}
	}
	if w.revision == 0 || now.Before(w.due) {
		return
	}
	var report CompactReport
	err = m.db.Call(ctx, "compact", func(ctx context.Context) error {
		err := m.db.CheckWritable()
		if err == nil {
			report, err = m.db.Engine().Compact(ctx, false, nil)
		}
		return err
	})
	if err == nil && !report.Unerased {
		w.revision = 0
	}
	if err != nil && ctx.Err() == nil {
		m.warn("cannot erase the bytes of purged files", "error", err)
	}
	w.due = m.now().Add(clock.Backoff{Init: wipePatience, Max: maintainLongestRest}.Wait(w.tries))
	w.tries++
}

// Activity changes whenever something may have expired.
type Activity struct{ revision, released int64 }

// Activity returns the present one.
func (e *Engine) Activity(ctx context.Context) (a Activity, err error) {
	e.inUse.mu.Lock()
	a.released = e.inUse.released
	e.inUse.mu.Unlock()
	err = e.Catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		a.revision, err = v.LastRevision()
		return err
	})
	return a, err
}

// Expiry says what a pass of Expire did.
type Expiry struct {
	// Choice is nil if it could not look at the history.
	*Choice
	// Forgotten has the revisions that went, and Freed what went with them.
	Forgotten []retain.Commit
	Freed     Freed
	// LostPuts is that of a [ForgetReport].
	LostPuts []string
	// InUse says that something stays only while it is in use.
	InUse bool
	// Blocked says that a reader in another process keeps forgotten content from being reused.
	Blocked bool
}

// Expire is a forget by the stored rules that nobody watches, and a quick compaction if that freed
// anything. Of the options it takes Zone, Grace, Patient and Unnamed. The result is valid after an error too.
func (e *Engine) Expire(ctx context.Context, o ForgetOptions) (x Expiry, err error) {
	live := e.Catalog.IsLive() || e.Queue.HasUpstream()
	o.Unnamed = o.Unnamed && !live // other writers' uploads may be waiting for their names
	o.Stored, o.unattended = true, true
	err = x.forget(ctx, e, o)
	if e.compacted.Load() {
		return x, err
	}
	// Also after a failure: on a full disk, this makes the room that forgetting needs.
	report, failed := e.compact(ctx, compactOptions{quick: true, unattended: true}, nil)
	e.compacted.Store(failed == nil && !report.Waiting)
	x.InUse = x.InUse || report.Waiting
	x.Blocked = report.Blocked
	return x, errors.Join(err, failed)
}

// forget first looks whether anything is due, which makes no write wait.
func (x *Expiry) forget(ctx context.Context, e *Engine, o ForgetOptions) error {
	if err := e.UpdateNeeds(ctx); err != nil {
		return err
	}
	e.awaitCopies(ctx, &o)
	var released []digest.Digest
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		if x.Choice, err = e.choose(v, &o); err != nil {
			return err
		}
		released, err = e.released(v)
		return err
	})
	if err != nil {
		return err
	}
	x.InUse = x.Held > 0
	if !o.Unnamed && len(released) == 0 && x.keepsAll() {
		return nil
	}
	report, err := e.Forget(ctx, o)
	if report.Choice == nil {
		return err
	}
	x.Choice, x.Freed, x.LostPuts = report.Choice, report.Freed, report.LostPuts
	x.InUse = x.Held > 0 || x.Freed.Spared > 0
	if errors.Is(err, catalog.ErrOutdated) { // the next pass goes on
		x.InUse, err = true, nil
	}
	return cmp.Or(err, e.Catalog.Read(context.WithoutCancel(ctx), catalog.Live, x.findForgotten))
}

// findForgotten asks the tables, since a pass may have ended before its last step.
func (x *Expiry) findForgotten(v *catalog.View) error {
	gaps, err := v.Gaps()
	for i, commit := range x.Commits {
		if x.Reasons[i] == nil && gaps.Has(commit.ID) {
			x.Forgotten = append(x.Forgotten, commit)
		}
	}
	return err
}
