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
	"github.com/stardustdb/stardust/internal/inside"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// ConnectFunc opens the store for [Replicate], which calls end when it is done with the store. The function is
// called again after a failure, so that it can read new credentials, and never concurrently.
//
// db is the file, whose key may open the store; it is nil while the file does not exist. patient is true if the
// service cannot start without an answer, so the store should wait for an outage to end. Otherwise the store should
// give up soon.
type ConnectFunc func(ctx context.Context, db *stardust.DB, patient bool) (_ objectstore.Store, end func() error, _ error)

// ReplicateOptions are the options of [Replicate]. A nil pointer means the zero value.
type ReplicateOptions struct {
	// Follow configures how the file is pushed. Its Place is recorded in the file as a remote, and as the origin of
	// a restored file. A StopTimeout of zero means 20 seconds.
	Follow FollowOptions
	// Live holds the file open as a live database, as [Open] does, and lets any process that may write the file
	// write to the bucket. Each write is in the bucket before it returns, and several machines may run at once.
	// Content is fetched when it is read. The service must open the file with Shared, Guest or ReadOnly.
	// Follow.Every is then the pause between polls, and Status.Since is the time since which polls have failed.
	// Live does not work on Windows.
	Live bool
	// Consistent and Keep mean the same as in [LiveOptions], and apply to all processes of the service. They
	// require Live.
	Consistent bool
	Keep       Keep
	// Open has the keys and limits with which the file is opened; nil means none.
	Open *stardust.Options
	// Progress reports the progress of the clone or pull at the start.
	Progress func(Progress)
	// Ready is called once the file is ready, before the service runs.
	Ready func(Start)
	// Replayed is called after each replay of the file's commits, before they are pushed. The original file is kept
	// only if the replay left out a conflicting change.
	Replayed func(*ReplayReport)
	// GCEvery is the pause between two runs of [GC]; zero means that GC never runs. The first run follows the first
	// push, so that GC also runs for a service that restarts often. With Live, the first run comes within a minute.
	GCEvery time.Duration
	// GC holds the options for the periodic runs of [GC]. Merge is always set.
	GC *GCOptions
	// Collected is called with the result of each periodic run of [GC].
	Collected func(*GCReport, error)
}

// Replicate keeps the database file of a service in a bucket. It makes the file ready, calls service, and pushes
// the file's commits meanwhile. When service has returned, it pushes a last time. The service opens the file
// itself, in this process or in others.
//
//   - A missing file is cloned. If the store answers that it has nothing, a database is created there, and the file
//     is empty. After any other answer, or none, no file is made and the service does not run.
//   - A file that has never had a node counts as missing, unless the store has nothing.
//   - A file that is behind is pulled. A file that has diverged is left unchanged, with a [DivergedError].
//   - A file with commits is used as it is if the store does not answer within ten seconds. A store that refuses
//     the credentials, or lacks the bucket, is an error.
//
// While the service runs, a failed push is retried, even if access was denied. But once a push meets another
// writer's commits, or the file was replaced, the service's context ends, and Replicate returns that cause. The
// context also ends with ctx. When service has returned, the file's own commits are put after the other writer's,
// as by [Replay], and pushed.
//
// While the service writes nothing, the bucket is checked for another writer's commits after pauses that grow to
// ten seconds, or ten times Every if that is more. If there are any, Follow.Problem gets one warning, and the
// service continues. Once another writer's commits were seen, writes fail with CodeNotWritten, and the first failed
// write ends the service's context.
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
	r.machineRegistration.now = r.options.Follow.Now
	r.options.Follow.machineRegistration = &r.machineRegistration
	db, start, err := r.prepareAndOpen(ctx)
	if err != nil {
		return err
	}
	if r.options.Follow.Place != "" {
		r.reportProblem(RecordPush(db, r.options.Follow.Place))
	}
	if r.options.Ready != nil {
		r.options.Ready(start)
	}
	failed, unpushed := r.serve(ctx, db, service)
	r.options.Follow.machineRegistration = nil
	closed := db.Close()
	if errors.Is(unpushed, ErrDiverged) || errors.Is(unpushed, ErrBehind) {
		unpushed = r.replayAndPush(context.WithoutCancel(ctx), unpushed)
	}
	return cmp.Or(errors.Join(failed, unpushed), closed)
}

// replication holds the state of one call of Replicate.
type replication struct {
	path    string
	options ReplicateOptions

	connectMu sync.Mutex
	connector ConnectFunc

	// pushMu is held during a push. session holds the connection that pushes use, or is nil. disconnect closes that
	// session's store.
	pushMu              sync.Mutex
	session             *pushSession
	disconnect          func() error
	machineRegistration machineRegistration
}

// serve runs the service, with pushes and GCs in the background. It returns the service's error and the pushes'
// error.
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
		isRefusing := inside.Of(db).Replica().Fence()
		work.Go(func() {
			refused = awaitRefusedCommit(following, isRefusing)
			stopService(refused)
		})
	})
	f := pushLoop{db: db, options: r.options.Follow, retriesAllErrors: true, auditsAtEnd: true}
	f.push = func(ctx context.Context, options *PushOptions) (*Report, error) {
		report, err := r.push(ctx, db, options, following.Err() != nil)
		if err == nil && r.options.GCEvery > 0 {
			collecting.Do(func() { work.Go(func() { r.runGCLoop(following, db, 0) }) })
		}
		if isHistoryConflict(err) {
			fence()
		}
		return report, err
	}
	f.detectOtherWriter = func(ctx context.Context) bool { return r.detectOtherWriter(ctx, fence) }
	work.Go(func() {
		unpushed = f.run(following)
		r.deregisterAndDisconnect(following)
		stopService(unpushed)
	})
	failed = service(serving)
	stopFollowing()
	work.Wait()
	if container.HasWriter(r.path) {
		r.reportProblem(fmt.Errorf("a process still has %s open for writing; what it commits from now on is not pushed from here", r.path))
	}
	allPushed := unpushed == nil || errors.Is(unpushed, ErrBehind)
	if refused != nil && allPushed {
		return failed, refused
	}
	return failed, unpushed
}

// awaitRefusedCommit returns ErrBehind once the fenced file has refused a commit of the service, or nil when ctx ends.
func awaitRefusedCommit(ctx context.Context, isRefusing func() bool) error {
	for !isRefusing() {
		if clock.Sleep(ctx, 100*time.Millisecond) != nil {
			return nil
		}
	}
	return ErrBehind
}

// push pushes the file, and reconnects to the store after each failure. The last push reconnects too, since it must
// see what a restore would find.
func (r *replication) push(ctx context.Context, db *stardust.DB, options *PushOptions, isLast bool) (*Report, error) {
	r.pushMu.Lock()
	defer r.pushMu.Unlock()
	if isLast {
		r.dropStore()
	}
	if r.session == nil {
		store, end, err := r.connect(ctx, db, false)
		if err != nil {
			return new(Report), err
		}
		r.session, r.disconnect = &pushSession{db: db, store: store}, end
	}
	r.machineRegistration.hasRetentionPolicy, r.machineRegistration.isStopping = hasRetentionPolicy(db), isLast
	report, err := r.session.push(ctx, options)
	if err != nil {
		r.dropStore()
	}
	return report, err
}

// detectOtherWriter reports whether another writer has added commits or payloads to the log since the last push. If
// so, it calls fence and warns. It takes one cheap read if the log has not grown.
func (r *replication) detectOtherWriter(ctx context.Context, fence func()) bool {
	if r.session == nil {
		return false
	}
	limited := silence.WithLimit(ctx, startupResponseTimeout)
	defer limited.Stop()
	log := r.session.log
	head := log.Last
	more, err := log.Log.HasBatchAfter(limited, head)
	if more {
		head, err = log.Head(limited)
	}
	if err != nil && ctx.Err() == nil {
		r.reportProblem(fmt.Errorf("look for what others wrote: %w", err))
	}
	if err != nil || head == nil {
		return false
	}
	end := log.End()
	if head.After.Transaction > end.Transaction || head.After.Payload > end.Payload {
		fence()
		r.reportProblem(errors.New("another machine has pushed, so the service reads an old state; a restart catches up, and a write here fails and stops the service"))
		return true
	}
	log.Last = head // the new batches have no commits: they are from a GC, or a machine that started
	return false
}

// deregisterAndDisconnect removes this machine from the log's count of running machines, if the last push has
// succeeded. It then closes the store.
func (r *replication) deregisterAndDisconnect(ctx context.Context) {
	if r.session != nil && r.session.log != nil && r.machineRegistration.hasRetentionPolicy {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deregisterTimeout)
		defer cancel()
		_ = r.machineRegistration.deregister(ctx, r.session.log) // a failure leaves the machine counted, as a kill would
	}
	r.dropStore()
}

// deregisterTimeout is how long a stopping machine tries to remove itself from the log's count of running machines.
const deregisterTimeout = 2 * time.Second

// hasRetentionPolicy reports whether db has a retention policy, and so may forget revisions by itself.
func hasRetentionPolicy(db *stardust.DB) bool {
	policies, _ := db.Retentions() // a file that cannot be read cannot be pushed either
	return len(policies) > 0
}

func (r *replication) newWriter(b *bucket.Bucket) *bucket.Writer {
	return b.NewWriter(r.options.Follow.Now, r.options.Follow.random)
}

func (r *replication) dropStore() {
	if r.session != nil {
		_ = r.disconnect() // no write is pending, so an error loses nothing
		r.session = nil
	}
}

// runGCLoop runs GC after the delay first, and then every GCEvery, until ctx ends.
func (r *replication) runGCLoop(ctx context.Context, db *stardust.DB, first time.Duration) {
	options := *cmp.Or(r.options.GC, new(GCOptions))
	options.Merge = true
	for pause := first; clock.Sleep(ctx, pause) == nil; pause = r.options.GCEvery {
		r.awaitPush()
		report := new(GCReport)
		err := r.withStore(ctx, db, false, func(store objectstore.Store) (err error) {
			report, err = GC(ctx, store, &options)
			return err
		})
		if ctx.Err() == nil && r.options.Collected != nil {
			r.options.Collected(report, err)
		}
	}
}

// awaitPush waits for the running push, if any, before a GC starts. With a short Grace, a GC deletes the packs of a
// push that began before the last GC ended, so a long push would never finish. A later push does not wait for the
// GC.
func (r *replication) awaitPush() {
	r.pushMu.Lock()
	defer r.pushMu.Unlock()
}

// connect opens the store through the ConnectFunc. If db is encrypted, it wraps the store with db's keys.
func (r *replication) connect(ctx context.Context, db *stardust.DB, patient bool) (_ objectstore.Store, end func() error, _ error) {
	r.connectMu.Lock()
	defer r.connectMu.Unlock()
	store, end, err := r.connector(ctx, db, patient)
	if err != nil || db == nil {
		return store, end, err
	}
	store, err = encryptWithKeysOf(ctx, store, db, r.options.Follow.Plain)
	if err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return store, end, nil
}

// withStore opens a separate connection to the store, calls fn with it, and closes it.
func (r *replication) withStore(ctx context.Context, db *stardust.DB, patient bool, fn func(objectstore.Store) error) error {
	store, end, err := r.connect(ctx, db, patient)
	if err != nil {
		return err
	}
	err = fn(store)
	return cmp.Or(err, end())
}

// open opens the file, which must exist. It never opens it as a guest of another process, since only the primary
// process can pull.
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

// reportProblem passes a nonfatal error to Follow.Problem. It ignores nil.
func (r *replication) reportProblem(err error) {
	if err != nil && r.options.Follow.Problem != nil {
		r.options.Follow.Problem(err)
	}
}

// With Live, Replicate holds the file open as a live database, and the service's processes write through it as
// guests.
//
// The file is flagged as live, so that no guest takes over as the holder; see internal/db/engine/live.go. The flag
// is set only while the bucket has all of the file's commits, and the file cannot get ahead afterwards. So losing
// the file at any time loses no data.

const (
	// liveRequestTimeout is how long a call waits for a bucket that does not answer. It is short, since web servers
	// kill a worker after 30 seconds.
	liveRequestTimeout = 10 * time.Second
	// liveFirstGCDelay delays the first GC, so that the early reads of a new machine get the bandwidth.
	liveFirstGCDelay = time.Minute
	// liveLockTimeout is the least time to wait for the file's lock. Guests hold that lock briefly to see whether
	// the file is live.
	liveLockTimeout = 5 * time.Second
)

// liveReplication holds the state of a Replicate with the Live option, which keeps the file open as the primary
// process.
type liveReplication struct {
	*replication
	file *stardust.DB
	// db and closeStore are nil until the bucket has answered for the first time.
	db         atomic.Pointer[DB]
	closeStore func() error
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
	h := &liveReplication{replication: r}
	if h.file, err = r.open(false); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, h.close()) }()
	if err := inside.Of(h.file).Replica().SetGuestsConsistent(ctx, r.options.Consistent); err != nil {
		return err
	}
	if start.Offline == nil {
		if err := h.attach(ctx); err != nil {
			return err
		}
	}
	dismiss, err := inside.Of(h.file).Replica().AcceptGuests()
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
	return errors.Join(failed, h.auditBeforeShutdown(ending))
}

// attach syncs the file and the bucket, and sends the file's commits there from now on.
func (h *liveReplication) attach(ctx context.Context) error {
	kept, err := lazy.KeepOf(ctx, inside.Of(h.file).Replica())
	if err != nil {
		return err
	}
	store, end, err := h.connect(ctx, h.file, true)
	if err != nil {
		return err
	}
	follow := &h.options.Follow
	options := (&LiveOptions{
		URL: follow.Place, Keep: h.wantedKeepSetting(kept), Every: follow.Every, Timeout: liveRequestTimeout,
		Problem: follow.Problem, Now: follow.Now, hasFixedInterval: true,
	}).normalize()
	db, err := attachToBucket(ctx, h.file, store, &options)
	if err != nil {
		return errors.Join(err, end())
	}
	h.closeStore = end
	h.db.Store(db)
	if inside.Of(h.file).Replica().IsLive() {
		return nil
	}
	return inside.Of(h.file).Replica().MakeLive(ctx)
}

// serve runs the service, and cancels its context if the file can never accept a write again.
func (h *liveReplication) serve(ctx context.Context, service func(context.Context) error) error {
	serving, stopService := context.WithCancelCause(ctx)
	defer stopService(nil)
	// The service still commits while it shuts down, so the background tasks do not end with ctx.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 2)
	var work sync.WaitGroup
	for _, task := range []func(context.Context) error{h.attachAndRunGC, h.reportStatusLoop} {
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

// attachAndRunGC attaches the file to the bucket, if the service has started during an outage, retrying until the
// outage ends. It then runs the periodic GCs.
func (h *liveReplication) attachAndRunGC(ctx context.Context) error {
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
		h.runGCLoop(ctx, h.file, min(h.options.GCEvery, liveFirstGCDelay))
	}
	return nil
}

func (h *liveReplication) poller() poller {
	return poller{interval: h.options.Follow.Every, sleep: clock.Sleep, hasFixedInterval: true, sleepsBeforeFirstPoll: true}
}

// reportStatusLoop reports the status periodically, and returns an error if the file is moved or replaced. The bucket counts
// as behind while it does not answer the polls.
func (h *liveReplication) reportStatusLoop(ctx context.Context) error {
	follow := &h.options.Follow
	answered, polls := follow.Now(), int64(0)
	return h.poller().run(ctx, func(ctx context.Context) (pollResult, error) {
		if err := inside.Of(h.file).Replica().CheckAtPath(); err != nil {
			return pollFailed, err
		}
		at, _ := inside.Of(h.file).Replica().Position(ctx) // the live database's own polls report any error
		status := Status{Pushed: at.Transaction, Local: at.Transaction}
		db := h.db.Load()
		if db != nil {
			counters := &db.live.counters
			status.Commits, status.FailedCommits, status.FailedReads = counters.commits.Load(), counters.failedCommits.Load(), counters.failedReads.Load()
		}
		if db != nil && db.live.successfulPolls.Load() != polls {
			polls, answered = db.live.successfulPolls.Load(), follow.Now()
		}
		if follow.Now().Sub(answered) > liveRequestTimeout {
			status.Since = answered
		}
		if follow.Status != nil {
			follow.Status(status)
		}
		return pollIdle, nil
	})
}

// auditBeforeShutdown checks that the bucket still has everything that was written, since the file may soon be gone.
func (h *liveReplication) auditBeforeShutdown(ctx context.Context) error {
	db := h.db.Load()
	if db == nil {
		return nil
	}
	err := cmp.Or(db.live.rollbackDetector.errIfRolledBack(), db.Audit(ctx))
	if errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: %w", ErrNotPushed, err)
	}
	if err != nil {
		h.reportProblem(fmt.Errorf("every write was stored, but the bucket could not be checked for lost objects: %w", err))
	}
	return nil
}

func (h *liveReplication) close() error {
	db := h.db.Load()
	if db == nil {
		return h.file.Close()
	}
	return cmp.Or(db.Close(), h.closeStore())
}

// # The problem
//
// Another machine has pushed, so the service's last commits cannot be appended to the log. The disk may be gone in
// seconds, the file may be large, and the other machine may push every second.
//
// # Steps
//
//  1. The commits are replayed into a new replica without content, which replaces the file and is pushed.
//  2. If the other machine has pushed first again, a lease asks it to wait, and step 1 is repeated.
//  3. Only then does the new file get its content, from the old file where possible. After a kill, the next start
//     fetches the content.

// otherWriterError means that the service was stopped because another machine pushed, and that the bucket now has
// both machines' commits.
type otherWriterError struct{ cause error }

func (e *otherWriterError) Error() string {
	return "another machine has pushed; the bucket has the commits of both"
}
func (e *otherWriterError) Unwrap() error { return e.cause }

// replayAndPush gets the file's unpushed commits into the bucket after another machine has pushed, by replaying
// them. ended is the error of the last push. It gives up once it has made no progress for StopTimeout. A fixed
// deadline would strand the commits of a large file.
func (r *replication) replayAndPush(ctx context.Context, ended error) error {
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
			return fmt.Errorf("%w: %w", ErrNotPushed, restarts.GiveUpError(ended))
		case err == nil, errors.Is(err, ErrBehind):
			limited.Reset()
			r.reportProblem(r.cleanUpAfterReplays(limited, replays))
			return errorAfterReplays(ended, replays)
		case !objectstore.IsTransient(err) || limited.Err() != nil:
			return fmt.Errorf("%w: %w; replaying them failed: %w", ErrNotPushed, ended, err)
		default:
			_ = r.options.Follow.Sleep(limited, finalPushRetryDelay) // if the context has ended, the next attempt fails
		}
	}
}

// errorAfterReplays returns the result of Replicate once the replayed commits were pushed. ended is the error that
// had ended the regular pushes.
func errorAfterReplays(ended error, replays []*ReplayReport) error {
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
	return &otherWriterError{ended}
}

// pushOrReplay pushes the file. If the file has diverged, it replays the file instead, and returns the replay's
// report. lost is the duration of the previous replay, which another writer then overtook, or zero.
func (r *replication) pushOrReplay(ctx context.Context, lost time.Duration) (report *ReplayReport, err error) {
	db, err := r.open(true)
	if err != nil {
		return nil, err
	}
	defer db.Close() // nothing is written through this handle
	err = r.withStore(ctx, db, false, func(store objectstore.Store) error {
		push := r.options.Follow.PushOptions
		push.skipsAudit = true
		_, err := Push(ctx, db, store, &push)
		if !errors.Is(err, ErrDiverged) {
			return err
		}
		if lost > 0 {
			r.reportProblem(acquireLeaseForRetry(ctx, store, lost))
		}
		options := ReplayOptions{PullOptions: PullOptions{Keep: Keep(lazy.KeepUnfilled), Problem: push.Problem}, Database: r.options.Open}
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

// cleanUpAfterReplays fetches the new file's content, and deletes the old files, which may hold content that is
// erased later. It keeps an old file that has something which the new file lacks.
func (r *replication) cleanUpAfterReplays(ctx context.Context, replays []*ReplayReport) (err error) {
	if len(replays) == 0 {
		return nil
	}
	err = r.fetchAllContent(ctx, replays[0].Original)
	for _, report := range replays {
		if report.Superseded {
			err = errors.Join(err, system.Remove(report.Original))
		}
	}
	return err
}

// fetchAllContent gives the file all its content. It copies from the file at path other where possible, and downloads the
// rest.
func (r *replication) fetchAllContent(ctx context.Context, other string) error {
	near, err := r.openAt(other, true)
	if err != nil {
		return err
	}
	defer near.Close() // nothing is written through this handle
	_, err = r.pull(ctx, &PullOptions{Keep: KeepAll, Problem: r.options.Follow.Problem, localSource: newFileDatabase(near)})
	return err
}
