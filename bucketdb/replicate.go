package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// ConnectFunc opens the store of [Replicate], which calls end when it is done with it. It is called
// again after a failure, so that it can read new credentials, and never concurrently.
//
// db is the file, whose key may open the store; it is nil while there is none. patient says that the
// service cannot start without an answer, so the store should wait for an outage to end. Otherwise
// the store should give up soon.
type ConnectFunc func(ctx context.Context, db *stardust.DB, patient bool) (_ objectstore.Store, end func() error, _ error)

// ReplicateOptions are the options of [Replicate]. A nil pointer means the zero value.
type ReplicateOptions struct {
	// Follow says how the file is pushed. Its Place is recorded in the file, also as the origin of a
	// restored one. A StopTimeout of zero means 20 seconds.
	Follow FollowOptions
	// Live holds the file as a live database, as [Open] does, and lets whoever may write the file write to the
	// bucket. Each write is there before it returns, and several machines may run at once. Content is fetched
	// when it is read. The service must open the file with Shared, Guest or ReadOnly. Of Follow, Every is then
	// the pause between polls, and Status.Since says since when they have failed. It does not work on Windows.
	Live bool
	// Consistent and Keep are as in [LiveOptions], for all processes of the service. They need Live.
	Consistent bool
	Keep       Keep
	// Open has the keys and limits with which the file is opened; nil means none.
	Open *stardust.Options
	// Progress is that of the clone or pull at the start.
	Progress func(Progress)
	// Ready is called once the file is ready, before the service runs.
	Ready func(Start)
	// Replayed is called after each replay of the file's commits, before they are pushed. The original
	// file stays only if a conflict is LeftOut.
	Replayed func(*ReplayReport)
	// GCEvery is the pause between two runs of [GC]; zero means that none runs. The first follows the
	// first push, so that a service which restarts often has them too. With Live it comes within a minute.
	GCEvery time.Duration
	// GC has the options of those runs, which always Merge.
	GC *GCOptions
	// Collected is called with the result of each.
	Collected func(*GCReport, error)
}

// Replicate keeps the file of a service in a bucket. It makes the file ready, calls service, and
// follows the file's commits meanwhile. When service has returned, it pushes a last time. The service
// opens the file itself, in this process or in others.
//
//   - A missing file is cloned. If the store answers that it has nothing, the database begins there, and the
//     file is empty. After any other answer, or none, no file is made and the service does not run.
//   - A file that has never had a node counts as missing, unless the store has nothing.
//   - A file that is behind is pulled. One that has diverged stays as it is, with a [DivergedError].
//   - A file with commits is used as it is if the store does not answer within ten seconds. A store
//     that refuses the credentials, or lacks the bucket, is an error.
//
// While the service runs, a failed push is tried again, even after a refusal. But once a push meets
// another writer's commits, or the file was replaced, the service's context ends, and Replicate returns
// that cause. The context also ends with ctx. When service has returned, the file's own commits are
// put after the other writer's, as by [Replay], and pushed. While the service writes nothing, the
// bucket is asked for such commits after pauses that grow to ten seconds, or ten times Every if that is more.
// If there are any, Follow.Problem gets one warning, and the service goes on. Once another writer's commits were
// seen, writes fail with CodeNotWritten, and the first one ends the service's context.
//
// It returns the errors of [Clone] and [Pull] before the service runs. Afterwards it returns the
// service's error, joined with one that wraps ErrNotPushed if the last push failed, or if the bucket
// then lacks an object. It also wraps ErrLeftOut if the replay has left out a change. Status and Collected
// are called from goroutines of their own.
func Replicate(ctx context.Context, path string, connect ConnectFunc, service func(context.Context) error, options *ReplicateOptions) error {
	r := &replication{path: path, connector: connect, options: *cmp.Or(options, new(ReplicateOptions))}
	r.options.Follow = r.options.Follow.normalize()
	if r.options.Follow.StopTimeout <= 0 {
		r.options.Follow.StopTimeout = 20 * time.Second
	}
	if r.options.Live {
		return r.runLive(ctx, service)
	}
	if r.options.Consistent || r.options.Keep != 0 {
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Op: "replicate", Message: "Consistent and Keep need Live"}
	}
	r.presence.now = r.options.Follow.Now
	r.options.Follow.presence = &r.presence
	db, start, err := r.enter(ctx)
	if err != nil {
		return err
	}
	if r.options.Follow.Place != "" {
		r.problem(RecordPush(db, r.options.Follow.Place))
	}
	if r.options.Ready != nil {
		r.options.Ready(start)
	}
	failed, unpushed := r.serve(ctx, db, service)
	r.options.Follow.presence = nil
	closed := db.Close()
	if errors.Is(unpushed, ErrDiverged) || errors.Is(unpushed, ErrBehind) {
		unpushed = r.rescue(context.WithoutCancel(ctx), unpushed)
	}
	return cmp.Or(errors.Join(failed, unpushed), closed)
}

// replication is one Replicate under way.
type replication struct {
	path    string
	options ReplicateOptions

	connecting sync.Mutex
	connector  ConnectFunc

	// pushing is held during a push. route is the one that pushes use, or nil. disconnect ends its store.
	pushing    sync.Mutex
	route      *route
	disconnect func() error
	presence   presence
}

// serve calls the service, with the pushes and GCs beside it. It returns the errors of the service and of the pushes.
func (r *replication) serve(ctx context.Context, db *stardust.DB, service func(context.Context) error) (failed, unpushed error) {
	serving, stopService := context.WithCancelCause(ctx)
	defer stopService(nil)
	// The service still commits while it shuts down, so the pushes do not end with ctx.
	following, stopFollowing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopFollowing()

	var work sync.WaitGroup
	var collecting sync.Once
	var refused error
	fence := sync.OnceFunc(func() {
		isRefusing := db.Replica().Fence()
		work.Go(func() {
			refused = awaitRefusal(following, isRefusing)
			stopService(refused)
		})
	})
	f := pushLoop{db: db, options: r.options.Follow, persistent: true, confirms: true}
	f.push = func(ctx context.Context, options *PushOptions) (*Report, error) {
		report, err := r.push(ctx, db, options, following.Err() != nil)
		if err == nil && r.options.GCEvery > 0 {
			collecting.Do(func() { work.Go(func() { r.collect(following, db, 0) }) })
		}
		if parted(err) {
			fence()
		}
		return report, err
	}
	f.overtaken = func(ctx context.Context) bool { return r.overtaken(ctx, fence) }
	work.Go(func() {
		unpushed = f.run(following)
		r.leave(following)
		stopService(unpushed)
	})
	failed = service(serving)
	stopFollowing()
	work.Wait()
	if container.HasWriter(r.path) {
		r.problem(fmt.Errorf("a process still has %s open for writing; what it commits from now on is not pushed from here", r.path))
	}
	allPushed := unpushed == nil || errors.Is(unpushed, ErrBehind)
	if refused != nil && allPushed {
		return failed, refused
	}
	return failed, unpushed
}

// awaitRefusal returns ErrBehind once a fenced file refuses a commit, or nil when ctx ends.
func awaitRefusal(ctx context.Context, isRefusing func() bool) error {
	for !isRefusing() {
		if clock.Sleep(ctx, 100*time.Millisecond) != nil {
			return nil
		}
	}
	return ErrBehind
}

// push is Push to a store that is opened anew after each failure. The last push opens it anew too, since it
// must see what a restore would find.
func (r *replication) push(ctx context.Context, db *stardust.DB, options *PushOptions, isLast bool) (*Report, error) {
	r.pushing.Lock()
	defer r.pushing.Unlock()
	if isLast {
		r.dropStore()
	}
	if r.route == nil {
		store, end, err := r.connect(ctx, db, false)
		if err != nil {
			return new(Report), err
		}
		r.route, r.disconnect = &route{db: db, store: store}, end
	}
	r.presence.expires, r.presence.stopping = hasPolicy(db), isLast
	report, err := r.route.push(ctx, options)
	if err != nil {
		r.dropStore()
	}
	return report, err
}

// overtaken reports whether the log has got commits or content since the last push. If so, it calls fence, and warns.
// It takes one cheap read if the log has not grown.
func (r *replication) overtaken(ctx context.Context, fence func()) bool {
	if r.route == nil {
		return false
	}
	limited := silence.WithLimit(ctx, answerTimeout)
	defer limited.Stop()
	log := r.route.log
	head := log.Last
	more, err := log.Log.GoesOn(limited, head)
	if more {
		head, err = log.Head(limited)
	}
	if err != nil && ctx.Err() == nil {
		r.problem(fmt.Errorf("look for what others wrote: %w", err))
	}
	if err != nil || head == nil {
		return false
	}
	end := log.End()
	if head.After.Transaction > end.Transaction || head.After.Payload > end.Payload {
		fence()
		r.problem(errors.New("another machine has pushed, so the service reads an old state; a restart catches up, and a write here fails and stops the service"))
		return true
	}
	log.Last = head // it may be of a GC, or of a machine that arrives
	return false
}

// leave counts this machine out, if the last push has succeeded, and ends its store.
func (r *replication) leave(ctx context.Context) {
	if r.route != nil && r.route.log != nil && r.presence.expires {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
		defer cancel()
		_ = r.presence.leave(ctx, r.route.log) // as after a kill
	}
	r.dropStore()
}

// leaveTimeout is how long a machine tries to count itself out.
const leaveTimeout = 2 * time.Second

func hasPolicy(db *stardust.DB) bool {
	policies, _ := db.Retentions() // a file that cannot be read cannot be pushed either
	return len(policies) > 0
}

func (r *replication) newWriter(b *bucket.Bucket) *bucket.Writer {
	return b.NewWriter(r.options.Follow.Now, r.options.Follow.random)
}

func (r *replication) dropStore() {
	if r.route != nil {
		_ = r.disconnect() // every write has had its answer
		r.route = nil
	}
}

// collect runs GC after a first pause and then at intervals, until ctx ends.
func (r *replication) collect(ctx context.Context, db *stardust.DB, first time.Duration) {
	options := *cmp.Or(r.options.GC, new(GCOptions))
	options.Merge = true
	for pause := first; clock.Sleep(ctx, pause) == nil; pause = r.options.GCEvery {
		r.awaitPush()
		report := new(GCReport)
		err := r.inStore(ctx, db, false, func(store objectstore.Store) (err error) {
			report, err = GC(ctx, store, &options)
			return err
		})
		if ctx.Err() == nil && r.options.Collected != nil {
			r.options.Collected(report, err)
		}
	}
}

// awaitPush waits for the push under way. With a short Grace, a GC takes the packs of a push that began
// before the last GC ended, so a long push would never end. A later push does not wait for the GC.
func (r *replication) awaitPush() {
	r.pushing.Lock()
	defer r.pushing.Unlock()
}

// connect opens the store, with the keys of an encrypted file.
func (r *replication) connect(ctx context.Context, db *stardust.DB, patient bool) (_ objectstore.Store, end func() error, _ error) {
	r.connecting.Lock()
	defer r.connecting.Unlock()
	store, end, err := r.connector(ctx, db, patient)
	if err != nil || db == nil {
		return store, end, err
	}
	store, err = withKeysOf(ctx, store, db, r.options.Follow.Plain)
	if err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return store, end, nil
}

// inStore calls fn with a store of its own.
func (r *replication) inStore(ctx context.Context, db *stardust.DB, patient bool, fn func(objectstore.Store) error) error {
	store, end, err := r.connect(ctx, db, patient)
	if err != nil {
		return err
	}
	err = fn(store)
	return cmp.Or(err, end())
}

// open opens the file, which must exist. Only its holder can pull, so it never joins another.
func (r *replication) open(readOnly bool) (*stardust.DB, error) { return r.openAt(r.path, readOnly) }

func (r *replication) openAt(path string, readOnly bool) (*stardust.DB, error) {
	options := *cmp.Or(r.options.Open, new(stardust.Options))
	options.ReadOnly, options.MustExist = readOnly, true
	options.Shared, options.SharedOnly, options.Guest = false, false, false
	if r.options.Live {
		options.LockTimeout, options.Maintain = max(options.LockTimeout, liveLockTimeout), false
	}
	return stardust.Open(path, &options)
}

// problem reports an error that ends nothing, unless it is nil.
func (r *replication) problem(err error) {
	if err != nil && r.options.Follow.Problem != nil {
		r.options.Follow.Problem(err)
	}
}

// With Live, Replicate holds the file as a live database, and the service's processes are its guests.
//
// The file is marked as live, so that no guest takes over; see internal/db/engine/live.go. It gets the mark only
// while the bucket has all its commits, and cannot get ahead afterwards. So it may be lost at any time.

const (
	// liveTimeout is how long a call waits for a bucket that does not answer. Web servers end a worker after 30 seconds.
	liveTimeout = 10 * time.Second
	// The first GC waits, so that the early reads of a new machine get the bandwidth.
	liveFirstGC = time.Minute
	// liveLockTimeout outlasts the guests that open the file for a moment, to see whether it is live.
	liveLockTimeout = 5 * time.Second
)

// liveHolder is a Replicate with Live.
type liveHolder struct {
	*replication
	file *stardust.DB
	// These are nil until the bucket has answered.
	db       atomic.Pointer[DB]
	endStore func() error
}

func (r *replication) runLive(ctx context.Context, service func(context.Context) error) (err error) {
	if system.Windows {
		return &stardust.Error{Status: stardust.StatusUnavailable, Op: "replicate", Err: container.ErrNoGuests}
	}
	if r.options.Keep == KeepAll {
		return &stardust.Error{Status: stardust.StatusInvalidArgument, Op: "replicate", Message: "a live file fetches content when it is read, so it cannot keep all"}
	}
	var start Start
	if err := r.prepare(ctx, &start); err != nil {
		return err
	}
	h := &liveHolder{replication: r}
	if h.file, err = r.open(false); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, h.close()) }()
	if err := h.file.Replica().SetGuestsConsistent(ctx, r.options.Consistent); err != nil {
		return err
	}
	if start.Offline == nil {
		if err := h.attach(ctx); err != nil {
			return err
		}
	}
	dismiss, err := h.file.Replica().AcceptGuests()
	if err != nil {
		return err
	}
	if r.options.Ready != nil {
		r.options.Ready(start)
	}
	failed := h.serve(ctx, service)
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.options.Follow.StopTimeout)
	defer cancel()
	dismiss(ending)
	return errors.Join(failed, h.confirm(ending))
}

// attach syncs the file and the bucket, and sends the file's commits there from now on.
func (h *liveHolder) attach(ctx context.Context) error {
	kept, err := lazy.KeepOf(ctx, h.file.Replica())
	if err != nil {
		return err
	}
	store, end, err := h.connect(ctx, h.file, true)
	if err != nil {
		return err
	}
	follow := &h.options.Follow
	options := (&LiveOptions{
		URL: follow.Place, Keep: h.keepAfter(kept), Every: follow.Every, Timeout: liveTimeout,
		Problem: follow.Problem, Now: follow.Now, steady: true,
	}).normalize()
	db, err := goLive(ctx, h.file, store, &options)
	if err != nil {
		return errors.Join(err, end())
	}
	h.endStore = end
	h.db.Store(db)
	if h.file.Replica().IsLive() {
		return nil
	}
	return h.file.Replica().MakeLive(ctx)
}

// serve calls the service, and ends it early if the file can never take a write again.
func (h *liveHolder) serve(ctx context.Context, service func(context.Context) error) error {
	serving, stopService := context.WithCancelCause(ctx)
	defer stopService(nil)
	// The service still commits while it shuts down.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 2)
	var work sync.WaitGroup
	for _, task := range []func(context.Context) error{h.attachAndCollect, h.watch} {
		work.Go(func() {
			if err := task(background); err != nil && background.Err() == nil {
				ended <- err
				stopService(err)
			}
		})
	}
	failed := service(serving)
	stop()
	work.Wait()
	close(ended)
	return errors.Join(failed, <-ended)
}

// attachAndCollect waits for the end of an outage in which the service has started, and then runs the GCs.
func (h *liveHolder) attachAndCollect(ctx context.Context) error {
	if h.db.Load() == nil {
		errAttached := errors.New("attached")
		err := h.poller().run(ctx, func(ctx context.Context) (pollResult, error) {
			err := h.attach(ctx)
			if err != nil && isOutage(err) {
				return pollFailed, nil
			}
			return pollChanged, cmp.Or(err, errAttached)
		})
		if !errors.Is(err, errAttached) {
			return err
		}
	}
	if h.options.GCEvery > 0 {
		h.collect(ctx, h.file, min(h.options.GCEvery, liveFirstGC))
	}
	return nil
}

func (h *liveHolder) poller() poller {
	return poller{every: h.options.Follow.Every, sleep: clock.Sleep, steady: true, pauseFirst: true}
}

// watch reports the status until the file is moved. The bucket counts as behind while it does not answer the polls.
func (h *liveHolder) watch(ctx context.Context) error {
	follow := &h.options.Follow
	answered, polls := follow.Now(), int64(0)
	return h.poller().run(ctx, func(ctx context.Context) (pollResult, error) {
		if err := h.file.Replica().CheckAtPath(); err != nil {
			return pollFailed, err
		}
		at, _ := h.file.Replica().Position(ctx) // the polls report that error
		if db := h.db.Load(); db != nil && db.live.polls.Load() != polls {
			polls, answered = db.live.polls.Load(), follow.Now()
		}
		status := Status{Pushed: at.Transaction, Local: at.Transaction}
		if follow.Now().Sub(answered) > liveTimeout {
			status.Since = answered
		}
		if follow.Status != nil {
			follow.Status(status)
		}
		return pollIdle, nil
	})
}

// confirm makes sure that the bucket still has what was written, since the file may be gone soon.
func (h *liveHolder) confirm(ctx context.Context) error {
	db := h.db.Load()
	if db == nil {
		return nil
	}
	err := cmp.Or(db.live.rollback.refusal(), db.Audit(ctx))
	if errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: %w", ErrNotPushed, err)
	}
	if err != nil {
		h.problem(fmt.Errorf("every write was stored, but the bucket could not be checked for lost objects: %w", err))
	}
	return nil
}

func (h *liveHolder) close() error {
	db := h.db.Load()
	if db == nil {
		return h.file.Close()
	}
	return cmp.Or(db.Close(), h.endStore())
}

// # The problem
//
// Another machine has pushed, so the service's last commits no longer follow the log. The disk may be
// gone in seconds, the file may be large, and the other machine may push every second.
//
// # Steps
//
//  1. The commits are replayed into a replica without content, which takes the file's place, and is pushed.
//  2. If the other machine came first again, a lease asks it to wait, and step 1 is repeated.
//  3. Only then does the new file get the content, from the old one as far as that has it. After a kill,
//     the next start does that.

// overtakenError says that the service was stopped for another machine's commits, and that the bucket has its own too.
type overtakenError struct{ cause error }

func (e *overtakenError) Error() string {
	return "another machine has pushed; the bucket has the commits of both"
}
func (e *overtakenError) Unwrap() error { return e.cause }

// rescue gets the commits of a file that the bucket has overtaken into the bucket. ended is the error of the last push.
// It gives up once it has got nowhere for StopTimeout. A fixed deadline would strand the commits of a large file.
func (r *replication) rescue(ctx context.Context, ended error) error {
	limited := silence.WithLimit(ctx, r.options.Follow.StopTimeout)
	defer limited.Stop()
	var replays []*ReplayReport
	var restarts batchlog.Restarts
	var took time.Duration
	now := r.options.Follow.Now
	for {
		began := now()
		report, err := r.pushOrReplay(limited, took)
		switch {
		case report != nil && restarts.Allow(report.Revision):
			replays = append(replays, report)
			took = max(now().Sub(began), time.Second)
			limited.Reset()
		case report != nil:
			return fmt.Errorf("%w: %w", ErrNotPushed, restarts.GaveUp(ended))
		case err == nil, errors.Is(err, ErrBehind):
			limited.Reset()
			r.problem(r.afterReplays(limited, replays))
			return afterRescue(ended, replays)
		case !objectstore.IsTransient(err) || limited.Err() != nil:
			return fmt.Errorf("%w: %w; replaying them failed: %w", ErrNotPushed, ended, err)
		default:
			_ = r.options.Follow.Sleep(limited, lastPushPause) // the next attempt fails if it has ended
		}
	}
}

// afterRescue returns the error of a Replicate whose replays were pushed.
func afterRescue(ended error, replays []*ReplayReport) error {
	var originals []string
	for _, report := range replays {
		if report.Original != "" && !report.Superseded {
			originals = append(originals, report.Original)
		}
	}
	switch {
	case len(originals) > 0:
		return fmt.Errorf("%w: %w; keep %s until you have copied what you need", ErrNotPushed, ErrLeftOut, strings.Join(originals, " and "))
	case errors.Is(ended, ErrNotPushed):
		return nil // the service had ended by itself
	case len(replays) > 0 && !errors.Is(ended, ErrDiverged):
		ended = ErrDiverged // the service has committed while it shut down
	}
	return &overtakenError{ended}
}

// pushOrReplay pushes the file. If that has diverged, it replays, and returns the report of that.
// lost is how long the last replay took that then came too late, or zero.
func (r *replication) pushOrReplay(ctx context.Context, lost time.Duration) (report *ReplayReport, err error) {
	db, err := r.open(true)
	if err != nil {
		return nil, err
	}
	defer db.Close() // it is only read
	err = r.inStore(ctx, db, false, func(store objectstore.Store) error {
		push := r.options.Follow.PushOptions
		push.unaudited = true
		_, err := Push(ctx, db, store, &push)
		if !errors.Is(err, ErrDiverged) {
			return err
		}
		if lost > 0 {
			r.problem(leaseForRetry(ctx, store, lost))
		}
		options := ReplayOptions{PullOptions: PullOptions{Keep: Keep(lazy.Unfilled), Problem: push.Problem}, Database: r.options.Open}
		if err := db.Close(); err != nil {
			return err
		}
		replayed, err := Replay(ctx, r.path, store, &options)
		if err == nil {
			report = replayed
		}
		return err
	})
	if report != nil && r.options.Replayed != nil {
		r.options.Replayed(report)
	}
	return report, err
}

// afterReplays fills the file, and removes the old ones, which may have what is erased later. One
// stays if it alone has something.
func (r *replication) afterReplays(ctx context.Context, replays []*ReplayReport) (err error) {
	if len(replays) == 0 {
		return nil
	}
	err = r.fill(ctx, replays[0].Original)
	for _, report := range replays {
		if report.Superseded {
			err = errors.Join(err, system.Remove(report.Original))
		}
	}
	return err
}

// fill gives the file all content, from another file if that has it.
func (r *replication) fill(ctx context.Context, other string) error {
	near, err := r.openAt(other, true)
	if err != nil {
		return err
	}
	defer near.Close() // it is only read
	_, err = r.pull(ctx, &PullOptions{Keep: KeepAll, Problem: r.options.Follow.Problem, near: rowsOfFile(near)})
	return err
}
