package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/crypt"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/objectstore"
)

// Error codes for writes to a [DB], in addition to those of the stardust package.
const (
	// CodeUnknownOutcome, with StatusIO: an attempt got no answer, so the write's
	// outcome is unknown. If it succeeded, it becomes visible once the bucket responds.
	CodeUnknownOutcome = "unknown_outcome"
	// CodeNotWritten, with StatusIO: the bucket did not accept the write, and never
	// will.
	CodeNotWritten = "not_written"
	// CodeNotHere, with StatusIO: the write took place, and others see it, but this
	// file could not store it, for instance on a full disk. It arrives later, as
	// others' writes do.
	CodeNotHere = "not_here"
)

// LiveOptions are the options of [Open]. A nil pointer means the zero value.
type LiveOptions struct {
	// Database holds the options for the file, which cannot be read-only.
	Database *stardust.Options
	// URL, if not empty, is recorded in a new file as its origin.
	URL string
	// Keep is how much of the content the file holds from now on.
	Keep Keep
	// Consistent lets every read of the latest state see every write that any machine has acknowledged.
	// Each then waits for a request, which concurrent reads share. In an outage it fails with CodeNotLocal.
	Consistent bool
	// Every is how often to poll for other writers' commits; zero means a second. While
	// there are none, the interval doubles, up to ten times Every.
	Every time.Duration
	// Changed is called when other writers' commits arrive, with the latest revision,
	// one call at a time. It may read. A write may be waiting for it, so it must leave writes to another goroutine.
	Changed func(revision int64)
	// Timeout is how long a write waits for the bucket; zero means a minute. Time in which the
	// drivers for S3, Google and Azure move bytes does not count. A write also waits that long, but at least
	// 30 seconds, for another machine's exclusive batch. It then fails with [stardust.CodeWritesHeld].
	Timeout time.Duration
	// Linger is how long a write waits for others to share its batch, so that fewer and
	// larger batches are written. Writes that arrive while a batch is in flight always
	// share the next; zero adds no wait.
	Linger time.Duration
	// Plain, Problem and Now are as in PushOptions.
	Plain   bool
	Problem func(error)
	Now     func() time.Time
	// Sleep waits; nil means a real timer.
	Sleep func(ctx context.Context, d time.Duration) error

	sizes  []int64 // of bundles, for tests
	cached bool    // as in PullOptions
	steady bool    // the polls slow down only while they fail
}

// push returns the options for pushes.
func (o *LiveOptions) push() PushOptions {
	return (&PushOptions{Problem: o.Problem, Now: o.Now, sizes: o.sizes}).normalize()
}

// pull returns the options for pulls.
func (o *LiveOptions) pull() PullOptions {
	return (&PullOptions{URL: o.URL, Keep: o.Keep, Encryption: o.Database.Encryption, Problem: o.Problem, sizes: o.sizes, cached: o.cached}).normalize()
}

// DB is a database that stores every commit in the bucket before the write returns.
// Others may write to the same bucket: each write sees the effects of all earlier ones,
// as if there were one database. Reads use the local file, which has everything unless
// Keep says otherwise, and show other writers' commits once they have arrived; see
// [DB.Sync] and LiveOptions.Consistent. Transactions and conditions see the latest state.
type DB struct {
	*stardust.DB
	live *live
	stop context.CancelFunc
	work sync.WaitGroup
}

// Open opens the database in a store for reading and writing, using the file at path as
// its replica. A missing file is cloned; if the store has no database, the file starts
// one, unless it is a replica of another (ErrNoDatabase).
// Open first syncs the file and the bucket. The file is an ordinary database that
// also opens without the bucket; the next Open pushes any writes made that way, unless
// others have written in the meantime.
//
// A write returns once the bucket has it. Writes that wait at the same time share a
// batch. A write that comes after somebody else's is retried on top of it, and may then
// be refused, for example because of an expected revision. Errors of StatusIO with
// CodeNotWritten and CodeUnknownOutcome say what became of a write that the bucket did
// not acknowledge. An exclusive transaction makes the writes of all machines wait.
//
// It returns the errors of Clone, Pull and Push: ErrDiverged when each has something
// that the other lacks. Close it when done.
func Open(ctx context.Context, store objectstore.Store, path string, options *LiveOptions) (*DB, error) {
	o := options.normalize()
	if o.Database.ReadOnly {
		return nil, errors.New("a live database cannot be read-only; Track keeps a replica up to date that only reads")
	}
	if o.Database.Shared {
		return nil, errors.New("a live database cannot be shared; give each process a file of its own, and they share the bucket")
	}
	if err := provide(ctx, store, path, &o); err != nil {
		return nil, err
	}
	inner, err := stardust.Open(path, unmaintained(*o.Database))
	if err != nil {
		return nil, err
	}
	if store, err = withKeysOf(ctx, store, inner, o.Plain); err != nil {
		return nil, errors.Join(err, inner.Close())
	}
	db, err := goLive(ctx, inner, store, &o)
	if err != nil {
		return nil, errors.Join(err, inner.Close())
	}
	return db, nil
}

// goLive syncs an open file with the bucket, and sends its commits there from now on.
func goLive(ctx context.Context, inner *stardust.DB, store objectstore.Store, o *LiveOptions) (*DB, error) {
	db := &DB{DB: inner, live: newLive(rowsOfFile(inner), o)}
	db.live.reclaim = newReclaimer(inner)
	if err := db.live.attach(ctx, store); err != nil {
		db.live.content.Close()
		return nil, err
	}
	if err := syncKeys(ctx, inner, store, o.Problem); err != nil {
		db.live.bucket.Tell(err) // writes do not depend on it
	}
	inner.Replica().SetConsistent(o.Consistent)
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	db.stop = stop
	db.work.Go(func() { db.live.poll(background) })
	if o.Database.Maintain {
		db.work.Go(func() { _ = inner.Maintain(background, &stardust.MaintainOptions{Zone: time.Local}) }) // fails only if it is closed already
	}
	return db, nil
}

// unmaintained returns the options for a file that has yet to go live. Nothing may expire before it has caught up with its bucket.
func unmaintained(options stardust.Options) *stardust.Options {
	options.Maintain = false
	return &options
}

func (o *LiveOptions) normalize() LiveOptions {
	var n LiveOptions
	if o != nil {
		n = *o
	}
	if n.Database == nil {
		n.Database = new(stardust.Options)
	}
	if n.Every <= 0 {
		n.Every = time.Second
	}
	if n.Timeout <= 0 {
		n.Timeout = time.Minute
	}
	if n.Sleep == nil {
		n.Sleep = clock.Sleep
	}
	return n
}

// provide clones a file that is missing, when there is anything to clone.
func provide(ctx context.Context, store objectstore.Store, path string, o *LiveOptions) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	pull := o.pull()
	pull.forService = true
	_, err := Clone(ctx, store, path, &pull)
	if errors.Is(err, ErrNoDatabase) {
		return nil // this file starts the database
	}
	return err
}

// Sync fetches other writers' commits so far, making them visible to reads.
func (db *DB) Sync(ctx context.Context) error { return db.Replica().CatchUp(ctx) }

// Audit looks for lost objects as a [Push] does, which takes listing the packs and the log. It returns
// ErrDamaged if one that a clone needs is missing. A job calls it after its writes: they do not send
// content again that the bucket should have, and so succeed even if that is lost.
func (db *DB) Audit(ctx context.Context) error {
	l := db.live
	limited := l.withTimeout(ctx)
	defer limited.Stop()
	head := l.follower.last.Load()
	seen, err := audit(limited, l.file, l.bucket, head)
	if err == nil {
		l.bookmark(ctx, head, seen)
	}
	return advise(err, pullRights)
}

// bookmark is setBookmark, unless the file lacks the batch: a commit may fail here after the bucket took it.
// A bookmark would then pass off the file's next own commits for that batch.
func (l *live) bookmark(ctx context.Context, last *batchlog.Batch, seen check.Inventory) {
	at, err := l.file.Position(ctx)
	if err == nil && last != nil && at.Reaches(last.After) {
		setBookmark(l.file, l.bucket, last, seen, "")
	}
}

// Close closes the database like [stardust.DB.Close]. Every write that returned is in
// the bucket. If a bundle is due after these writes, Close first writes it, for
// at most Timeout; a failure of that goes to Problem.
func (db *DB) Close() error {
	db.stop()
	db.work.Wait()
	db.live.finish(context.Background())
	db.live.content.Close()
	db.live.bookmark(context.Background(), db.live.follower.last.Load(), check.Inventory{})
	err := db.DB.Close()
	db.live.awaitRelease()
	return err
}

// live is the upstream of an open database: see [commit.Upstream]. live.go writes, and follower.go reads.
type live struct {
	file    committing
	options *LiveOptions
	push    PushOptions
	pull    PullOptions
	bucket  *bucket.Bucket
	writer  *bucket.Writer // has this machine's id, and names packs
	content *lazy.Fetcher

	follower *follower
	uploader uploader
	lease    *lease.Writer
	log      liveLog
	rollback rollbackCheck

	// reserved is held by the turn or the group that renews this machine's lease.
	reserved      *semaphore.Weighted
	lostRace      bool // in the last attempt
	sharedCatchUp sharedCatchUp
	announcing    sync.Mutex // held while Changed runs

	polls   atomic.Int64           // counts those that succeeded
	outage  atomic.Pointer[outage] // nil if the last read of the log has succeeded
	wrote   atomic.Bool            // it has appended a batch
	reclaim *reclaimer             // gives back the space of others' forgets; may be nil
	bundled int64                  // bundles are handled up to here; used by poll, then by finish
}

func newLive(file committing, o *LiveOptions) *live {
	l := &live{file: file, options: o, push: o.push(), pull: o.pull(), reserved: semaphore.NewWeighted(1)}
	l.uploader = uploader{live: l, packs: newUploadedPacks(), borrow: file.Borrow, reserve: semaphore.NewWeighted(reservePacks)}
	l.log.live, l.sharedCatchUp.running = l, semaphore.NewWeighted(1)
	return l
}

// attach syncs the file and the bucket, and routes commits to the bucket.
func (l *live) attach(ctx context.Context, store objectstore.Store) error {
	pull, err := l.sync(ctx, store)
	if err == nil && l.push.compressor == nil {
		l.push.compressor, err = bucketformat.NewCompressor()
	}
	if err != nil {
		return err
	}
	l.bucket, l.writer = pull.bucket, pull.bucket.NewWriter(l.push.Now, l.push.random)
	l.bucket.Again, l.writer.Last = bucket.Again, pull.head
	l.lease = lease.NewWriter(&l.log, l.writer)
	l.lease.MaxWait = max(commit.MaxWait, l.options.Timeout)
	l.follower = newFollower(pull, pull.head)
	l.follower.db, l.follower.observe = l.file.following(), l.lease.Observe
	l.follower.forgot.Store(pull.report.Forgot)
	l.bundled = l.follower.number()
	l.rollback.bucket, l.rollback.polled = l.bucket, pull.head
	l.rollback.gapless.Store(max(0, l.bundled-1))
	if err := l.fetch(ctx); err != nil {
		return err
	}
	l.follower.partial = l.content.IsPartial()
	return l.file.Attach(ctx, l, &l.uploader)
}

// sync pulls and pushes until the file ends with a batch: the head of the puller that it returns.
// Others may have written since.
func (l *live) sync(ctx context.Context, store objectstore.Store) (*puller, error) {
	var restarts batchlog.Restarts
	pull := newPuller(l.file, l.pull)
	for restarts.Allow(batchlog.NumberOf(pull.head)) {
		pulled := advise(pull.run(ctx, store), pullRights)
		if pulled == nil && pull.local == endOf(pull.head) {
			return pull, advise(pull.bucket.CheckCreateOnly(ctx), pushRights)
		}
		if err := l.mayBegin(ctx, pulled); err != nil {
			return nil, err
		}
		push := newPusher(l.file, l.push)
		err := advise(push.run(ctx, store), pushRights)
		if err != nil && !errors.Is(err, ErrBehind) {
			return nil, err
		}
		needsKeep := pulled != nil && l.pull.Keep != 0 // which only a pull applies
		if err == nil && push.log.End() == push.goal && !needsKeep {
			pull.bucket, pull.head = push.log.Bucket, push.log.Last
			return pull, nil
		}
	}
	return nil, restarts.GaveUp(errBetween)
}

// awaitRelease waits until the last turn has given up its lease.
func (l *live) awaitRelease() {
	_ = l.reserved.Acquire(context.Background(), 1) // it never fails
	l.reserved.Release(1)
}

// fetch lets reads of the database go to its bucket.
func (l *live) fetch(ctx context.Context) (err error) {
	if l.file.file() == nil {
		return nil // rows in memory have all content
	}
	l.content, err = lazy.Start(ctx, l.file.file(), lazy.Options{
		Open:    func(context.Context) (*bucket.Bucket, error) { return l.bucket, nil },
		Exactly: crypt.Exactly, Advise: adviseReader, Timeout: l.options.Timeout, Problem: l.bucket.Tell, BoundWrites: true,
	})
	return err
}

// mayBegin returns nil if a pull succeeded, or failed only because the file is to start the
// database. A replica starts none: more likely the URL is wrong, or a disk is not mounted.
func (l *live) mayBegin(ctx context.Context, pulled error) error {
	if !errors.Is(pulled, ErrNoDatabase) {
		return pulled
	}
	origin, _, err := l.file.Origin(ctx)
	if err == nil && origin.Identity != [16]byte{} {
		err = fmt.Errorf("%w, and the file is a replica of %s; to move the database here, push the file and clone it", pulled, cmp.Or(origin.URL, "another bucket"))
	}
	return err
}

// A live commit takes effect when the bucket has its batch. The commit queue drives it:
//
//  1. The write's content has gone through the uploader.
//  2. Begin waits until this machine is next, and then keeps the follower from changing the file.
//  3. The queue plans a group of writes in a transaction. Append sends its new rows as a batch.
//  4. The queue commits the transaction. If it does not although the bucket has the batch, Recover applies that.
//  5. End lets the follower go on. After a lost race the queue returns to step 2.
//
// A turn, such as an exclusive transaction, calls Reserve first. Other machines then wait until its commit.

// Reserve implements commit.Upstream.
func (l *live) Reserve(ctx context.Context, wanted func() bool) (release func(), err error) {
	if err := l.reserved.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	if err := l.lease.Acquire(ctx, lease.Term); err != nil {
		l.reserved.Release(1)
		return nil, cmp.Or(ctx.Err(), notWritten(err))
	}
	stop := make(chan struct{})
	go func() {
		defer l.reserved.Release(1) // for which Close waits
		l.lease.Renew(stop, wanted)
	}()
	return func() {
		l.lease.Finish()
		close(stop)
	}, nil
}

// attempt implements commit.Attempt.
type attempt struct {
	*live
	caughtUp bool // Begin has read to the end of the log
	lost     bool // another writer came first
	stop     chan struct{}
	renewing sync.WaitGroup
	// applyUnconfirmed is set if the PUT has succeeded, but the bucket did not confirm the previous batch.
	// It applies the new batch to the file, and returns the error of its writes.
	applyUnconfirmed func(context.Context) error
}

// Begin implements commit.Upstream.
func (l *live) Begin(ctx context.Context) (commit.Attempt, error) {
	if !l.lostRace {
		_ = clock.Sleep(ctx, l.linger()) // Await reports a canceled ctx
	}
	l.lostRace = false
	catchUps := l.log.catchUps.Load()
	err := l.rollback.refusal()
	if err == nil {
		err = l.lease.Await(ctx)
	}
	if err == nil {
		err = l.follower.rows.Acquire(ctx, 1)
	}
	if err != nil {
		return nil, notWritten(err)
	}
	a := &attempt{live: l, caughtUp: l.log.catchUps.Load() > catchUps, stop: make(chan struct{})}
	if l.lease.Owns() && l.reserved.TryAcquire(1) { // the lease is this group's own, and not a turn's
		a.renewing.Go(func() {
			defer l.reserved.Release(1)
			l.lease.Renew(a.stop, func() bool { return true })
		})
	}
	return a, nil
}

// linger returns how long a write waits for others to share its batch. Callers that have shared the last one get
// a moment to write again, since a write that just misses a round trip waits for two.
func (l *live) linger() time.Duration {
	last := l.follower.last.Load()
	if last == nil || len(last.Rows.Records) < 2 {
		return l.options.Linger
	}
	return max(l.options.Linger, min(l.lease.Trip()/50, 2*time.Millisecond))
}

// Append is a push of what the transaction has added, read from within it.
func (a *attempt) Append(tx *catalog.Tx, group commit.Group) (appended bool, err error) {
	ctx := a.withTimeout(context.Background()) // each caller of the group has a context of its own
	defer ctx.Stop()
	p := newPusher(a.file.within(tx), a.push)
	p.goal, p.uploaded = group.After, a.uploader.packs
	p.wrote = func(b *batchlog.Batch) {
		a.content.Pushed(tx, b)
		ctx.Reset()
	}
	p.put = func(ctx context.Context, b *bucketformat.Batch) error {
		a.lease.NameNextWriter(b, group.TurnGoesOn || b.After != group.After)
		isWhole := b.Before == group.Before && b.After == group.After && !b.Removes()
		return a.log.append(ctx, p.log, b, isWhole)
	}
	err = a.lease.Append(ctx, func(to *bucket.Writer) error {
		p.log = to
		switch {
		case group.Before != to.End(): // a commit has failed here that the bucket has
			return bucket.ErrTaken
		case group.After != group.Before:
			return p.send(ctx, group.Before, p.beginBatch)
		case group.Early && a.caughtUp:
			return nil
		}
		return a.confirmLatest(ctx, to.Last)
	})
	a.lost = errors.Is(err, bucket.ErrTaken)
	if errors.As(err, new(unconfirmedError)) {
		a.applyUnconfirmed = a.saveUnconfirmed(p, err)
		return true, err
	}
	return err == nil && group.After != group.Before, outcome(err)
}

// confirmLatest returns bucket.ErrTaken if the log has a batch after last.
func (a *attempt) confirmLatest(ctx context.Context, last *batchlog.Batch) (err error) {
	more := false
	unconfirmed := a.rollback.confirmDuring(ctx, last, func() {
		err = a.bucket.Retry(ctx, func() (err error) {
			more, err = a.bucket.Log.GoesOn(ctx, last)
			return err
		})
	})
	if more {
		err = bucket.ErrTaken
	}
	return cmp.Or(unconfirmed, err)
}

// saveUnconfirmed copies the batch that was just written out of its transaction, which fails. The file must
// get it all the same, since only a file with all batches can mend the log. The bucket may have lost its packs.
func (a *attempt) saveUnconfirmed(p *pusher, cause error) (apply func(context.Context) error) {
	ctx, b, saved := context.Background(), p.log.Last, a.follower.db.draft()
	var err error
	for _, c := range b.Rows.Chunks {
		err = cmp.Or(err, p.db.read(ctx, c, func(data []byte) error { return saved.Add(ctx, c, data) }))
	}
	return func(ctx context.Context) error {
		defer saved.Close()
		if a.follower.partial {
			saved.Leave(lazy.LocationsIn(b))
		}
		if err == nil {
			err = saved.Apply(ctx, b.Before, b.After, b.Rows.Pages())
		}
		const message = "the bucket took the write, but did not confirm the commits before it; " +
			"if it has lost those, check --repair brings them back with this one"
		return commitError(CodeUnknownOutcome, message, advise(errors.Join(cause, err), pushRights))
	}
}

// Recover applies the group's batch like that of another writer.
func (a *attempt) Recover() error {
	ctx := a.withTimeout(context.Background())
	defer ctx.Stop()
	if a.applyUnconfirmed != nil {
		defer func() { a.applyUnconfirmed = nil }()
		return a.applyUnconfirmed(ctx)
	}
	err := a.bucket.Retry(ctx, func() error { return a.follower.compareAndPull(ctx) })
	if err == nil {
		return nil
	}
	const message = "the write is in the bucket, but could not be applied to this file yet; check for free space, and do not repeat the write"
	return commitError(CodeNotHere, message, advise(err, pullRights))
}

// End ends a lease that the group has left unused.
func (a *attempt) End() {
	a.lostRace = a.lost
	if !a.lost {
		a.lease.Finish()
	}
	a.follower.rows.Release(1)
	close(a.stop)
	a.renewing.Wait()
}

// outcome says what became of a group whose append has returned an error, or nil.
func outcome(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bucket.ErrTaken):
		return commit.ErrUpstreamAhead
	case errors.Is(err, ErrUnknown):
		const message = "the bucket left a request unanswered, so the write may or may not have succeeded; check once it responds"
		return commitError(CodeUnknownOutcome, message, err)
	}
	return notWritten(err)
}

func notWritten(err error) error {
	if errors.Is(err, lease.ErrHeld) {
		return &stardust.Error{Status: stardust.StatusConflict, Code: stardust.CodeWritesHeld, Op: "commit", Message: err.Error()}
	}
	return commitError(CodeNotWritten, "the bucket did not accept the write", advise(err, pushRights))
}

func commitError(code, message string, cause error) error {
	return &stardust.Error{Status: stardust.StatusIO, Code: code, Op: "commit", Message: message, Err: cause}
}

const (
	// confirmedFor is how long after a rollback check an append needs no other.
	confirmedFor = 100 * time.Millisecond
	// carefulAppends is how many of its first appends a process checks beforehand. So a short command leaves
	// nothing in a bucket that has gone back.
	carefulAppends = 3
)

// liveLog implements lease.Log for a live database. It reads through the follower, and checks each append for a rollback.
type liveLog struct {
	live      *live
	appends   atomic.Int64              // that were tried
	catchUps  atomic.Int64              // that have succeeded
	confirmed atomic.Pointer[time.Time] // when the last of those ended; nil once an append has used it
}

func (g *liveLog) Read(ctx context.Context, window int) error {
	return g.live.follow(ctx, func(ctx context.Context) error {
		_, err := g.live.follower.read(ctx, window)
		return err
	})
}

// CatchUp also makes the rollback check of the append that follows.
func (g *liveLog) CatchUp(ctx context.Context) error {
	l := g.live
	err := l.follow(ctx, func(ctx context.Context) (err error) {
		unconfirmed := l.rollback.confirmDuring(ctx, l.follower.last.Load(), func() { err = l.follower.catchUp(ctx) })
		return cmp.Or(unconfirmed, err)
	})
	if err == nil {
		g.catchUps.Add(1)
		g.confirmed.Store(new(time.Now())) //nolint:forbidigo // how long ago, whatever the time is
	}
	return err
}

func (g *liveLog) Append(ctx context.Context, to *bucket.Writer, b *bucketformat.Batch) error {
	limited := g.live.withTimeout(ctx)
	defer limited.Stop()
	return g.append(limited, to, b, true)
}

// unconfirmedError says that a batch was written, but may lie behind a gap in the log.
type unconfirmedError struct{ error }

func (e unconfirmedError) Unwrap() error { return e.error }

// append writes a batch, and succeeds only if the log still has the one before it.
//
// It checks that first, so that a refusal leaves nothing behind. On a busy log, that round trip would lose it
// every race. So with mayHurry it then checks during the PUT, and may return an unconfirmedError.
func (g *liveLog) append(ctx context.Context, to *bucket.Writer, b *bucketformat.Batch, mayHurry bool) (err error) {
	l := g.live
	if err := l.rollback.refusal(); err != nil {
		return err
	}
	put := func() {
		err = to.Append(ctx, b)
		if err == nil {
			l.follower.advance(to.Last)
			l.wrote.Store(true)
		}
	}
	confirmed := g.confirmed.Swap(nil)
	hurries := g.appends.Add(1) > carefulAppends && mayHurry && l.lease.IsActive()
	var unconfirmed error
	switch {
	case confirmed != nil && time.Since(*confirmed) < confirmedFor:
		put()
	case hurries:
		unconfirmed = l.rollback.confirmDuring(ctx, to.Last, put)
	default:
		err = l.rollback.confirm(ctx, to.Last)
		if err == nil {
			put()
		}
	}
	if err == nil && unconfirmed != nil {
		return unconfirmedError{unconfirmed}
	}
	if errors.Is(err, bucket.ErrTaken) {
		return cmp.Or(unconfirmed, err)
	}
	return err
}

// Upkeep is the bundles that a live database writes beside its commits.

// finish does the upkeep that is due, once polling has ended. Without it, writers that
// close before their first poll, as commands do, would never do any.
func (l *live) finish(ctx context.Context) {
	if !l.wrote.Load() || l.rollback.refusal() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, l.options.Timeout)
	defer cancel()
	if err := l.bundles(ctx); err != nil {
		l.bucket.Tell(fmt.Errorf("every write is in the bucket, but a bundle, which only saves time, is not: %w", err))
	}
}

// mostIdleLooks is how many looks at the bucket may pass before an unfinished compaction is tried again.
const mostIdleLooks = 64

// reclaimer gives back the space of what others have forgotten, in a file that stays open. After a purge it
// leaves no byte of that. Only one goroutine may call afterLook.
type reclaimer struct {
	db *stardust.DB
	// pause is how many looks lie between two tries, or zero if nothing is left to do. looks counts them.
	pause, looks int
}

func newReclaimer(db *stardust.DB) *reclaimer {
	r := &reclaimer{db: db}
	if mustWipe(context.Background(), db) { // an earlier process has left that
		r.pause = 1
	}
	return r
}

// afterLook compacts if a forget has come. If that fails, or a reader keeps purged bytes, later calls try again.
func (r *reclaimer) afterLook(ctx context.Context, forgot bool) error {
	r.looks++
	if !forgot && (r.pause == 0 || r.looks < r.pause) {
		return nil
	}
	r.looks = 0
	r.pause = min(max(2*r.pause, 1), mostIdleLooks)
	wipes := mustWipe(ctx, r.db)
	report, err := r.db.Compact(ctx, &stardust.CompactOptions{Quick: !wipes})
	if err != nil {
		return fmt.Errorf("give back the space of what was forgotten: %w", err)
	}
	if !wipes || !report.Unerased {
		r.pause = 0
	}
	return nil
}

// wipe compacts a file if it may have bytes of what was purged. Other free space is simply used again.
func wipe(ctx context.Context, db *stardust.DB) {
	if mustWipe(ctx, db) {
		_, _ = db.Compact(ctx, nil) // or else the next process does it
	}
}

// mustWipe reports whether a file may still have bytes of what was purged.
func mustWipe(ctx context.Context, db *stardust.DB) bool {
	pending, err := db.Replica().PendingWipe(ctx)
	return err != nil || pending.Revision != 0
}

// bundles writes the missing bundles when the log has passed a multiple of their size.
func (l *live) bundles(ctx context.Context) error {
	n, size := l.follower.number(), l.bucket.Log.BundleSizes[0]
	if n/size <= l.bundled/size {
		return nil
	}
	if err := l.bucket.Log.WriteBundles(ctx, l.follower.last.Load().Base.Number, l.bundled, n); err != nil {
		return err
	}
	l.bundled = n
	return nil
}
