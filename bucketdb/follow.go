package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// FollowOptions are the options of [Follow]. A nil pointer means the zero value.
type FollowOptions struct {
	PushOptions
	// Every is how often to look for something new; zero means a second. Looking
	// costs no request.
	Every time.Duration
	// Backoff says how long to wait after a push fails with a transient error.
	Backoff objectstore.Backoff
	// StopTimeout is how long Follow goes on after its context has ended, to push what is left. With
	// zero it returns at once, and the bucket may lack the last commits.
	StopTimeout time.Duration
	// Status is called when a push begins and when it ends, also when it failed.
	Status func(Status)
	// Sleep waits; nil means a real timer.
	Sleep func(ctx context.Context, d time.Duration) error
}

// Status says how far a bucket is behind a file that [Follow] pushes.
type Status struct {
	// Pushed is the latest revision that the bucket has, as far as is known.
	Pushed int64
	// Local is the file's latest revision.
	Local int64
	// Since is when the bucket was first seen to lack something; zero if it lacks
	// nothing.
	Since time.Time
	// Report says what the push did; it is nil when one begins.
	Report *Report
	// Err is why the push failed, or nil. Again reports that it will be retried.
	Err   error
	Again bool
}

// Follow pushes a file's commits until ctx ends, and returns ctx's error. The file may
// be open read-only while another process writes it. Follow retries after transient
// failures, mainly network errors. It returns permanent ones: the two have diverged,
// somebody else pushed, an object is damaged, the store refuses, or the file was replaced.
//
// With a StopTimeout it returns nil in place of ctx's error, once the bucket has all that the file
// had when ctx ended. Otherwise the error wraps ErrNotPushed.
func Follow(ctx context.Context, db *stardust.DB, store objectstore.Store, options *FollowOptions) error {
	f := pushLoop{db: db, options: options.normalize(), push: (&route{db: db, store: store}).push}
	return f.run(ctx)
}

func (o *FollowOptions) normalize() FollowOptions {
	var n FollowOptions
	if o != nil {
		n = *o
	}
	n.PushOptions = n.PushOptions.normalize()
	if n.Every <= 0 {
		n.Every = time.Second
	}
	if n.Sleep == nil {
		n.Sleep = clock.Sleep
	}
	return n
}

const (
	// auditEvery is how often a Follow looks for lost objects, which takes listing them all.
	auditEvery = 24 * time.Hour
	// briefFor is how long its pushes go on from one that has compared the bucket's keys, and tested the store.
	briefFor = time.Hour
	// lastPushPause is the time between the attempts at the last push.
	lastPushPause = 250 * time.Millisecond
)

// pushLoop is one Follow under way.
type pushLoop struct {
	db      *stardust.DB
	push    func(context.Context, *PushOptions) (*Report, error)
	options FollowOptions
	// persistent makes it try again after every failure that somebody can mend while it runs.
	persistent bool
	// confirms makes it look for lost objects after the last push.
	confirms bool
	// overtaken, if not nil, asks the bucket whether another writer has committed since the last push, and warns.
	overtaken func(context.Context) bool

	idle  time.Duration // since the bucket was last pushed to, or asked
	asked int           // how often it was asked

	pushed  replica.Position // what the last successful push reached at least
	keys    string           // the file's, when that push began; a change of keys is no commit
	began   bool             // there was one
	since   time.Time        // when something to push was first seen; zero when there is nothing
	audited time.Time        // when a push last looked for lost objects
	tested  time.Time        // when the last push began that was not brief
	failure error            // of the last push that came to its end
	current Status
}

func (f *pushLoop) run(ctx context.Context) error {
	if f.options.StopTimeout <= 0 {
		return f.follow(ctx, ctx)
	}
	// A push that is under way goes on, or a large one would have to send its packs again.
	work, cancel := clock.Linger(ctx, f.options.StopTimeout)
	defer cancel()
	err := f.follow(ctx, work)
	if ctx.Err() == nil {
		return err
	}
	return f.finish(work)
}

// follow pushes until ctx ends. The pushes themselves end with work.
func (f *pushLoop) follow(ctx, work context.Context) error {
	loop := poller{every: f.options.Every, sleep: f.options.Sleep, steady: true}
	loop.backoff = func(failures int) time.Duration { return f.options.Backoff.Delay(failures, rand.Float64()) }
	return loop.run(ctx, func(ctx context.Context) (pollResult, error) {
		err := f.look(work)
		switch {
		case work.Err() != nil:
			return pollFailed, work.Err()
		case err == nil:
			f.ask(ctx)
			return pollIdle, nil
		case f.current.Again:
			return pollFailed, nil
		}
		return pollFailed, err
	})
}

// ask lets a file that nobody writes notice another writer, at growing intervals. It stops asking once it has found one.
func (f *pushLoop) ask(ctx context.Context) {
	if f.overtaken != nil && f.idle >= pollWait(max(f.options.Every, time.Second), f.asked) {
		f.idle = 0
		f.asked++
		if f.overtaken(ctx) {
			f.overtaken = nil
		}
	}
	f.idle += f.options.Every
}

// finish makes the last push, and repeats it until ctx ends.
func (f *pushLoop) finish(ctx context.Context) error {
	f.persistent = false
	for ctx.Err() == nil {
		err := f.look(ctx)
		if err == nil {
			return f.confirm(ctx)
		}
		if !f.current.Again && ctx.Err() == nil {
			return fmt.Errorf("%w: %w", ErrNotPushed, err)
		}
		_ = f.options.Sleep(ctx, lastPushPause) // the loop looks at ctx
	}
	err := fmt.Errorf("%w within %v", ErrNotPushed, f.options.StopTimeout)
	if f.failure != nil {
		err = fmt.Errorf("%w: %w", err, f.failure)
	}
	return err
}

// confirm makes sure that the bucket still has what was pushed, since the file may be gone soon. A bucket that
// does not answer is only a problem: nothing is known to be missing.
func (f *pushLoop) confirm(ctx context.Context) error {
	if !f.confirms {
		return nil
	}
	options := f.options.PushOptions
	report, err := f.push(ctx, &options)
	switch {
	case err == nil:
	case errors.Is(err, ErrDamaged), parted(err), report.Progress != Progress{}:
		return fmt.Errorf("%w: %w", ErrNotPushed, err)
	case f.options.Problem != nil:
		f.options.Problem(fmt.Errorf("everything was pushed, but the bucket could not be checked for lost objects: %w", err))
	}
	return nil
}

// keysOfFile returns a text that changes with a file's keys.
func keysOfFile(db *stardust.DB) string {
	sealing := db.Sealing()
	if sealing == nil {
		return ""
	}
	var all strings.Builder
	for i := range sealing.Slots {
		all.WriteString(sealing.Slots[i].Fingerprint())
	}
	return all.String()
}

// look pushes when there is something new. After an error, f.current.Again says whether to try again.
func (f *pushLoop) look(ctx context.Context) error {
	local, err := f.db.Replica().Position(ctx)
	if err != nil {
		f.current.Again = false
		return err
	}
	keys := keysOfFile(f.db)
	if f.began && local == f.pushed && keys == f.keys {
		if err := f.db.Replica().CheckAtPath(); err != nil {
			f.current.Again = false
			return fmt.Errorf("%w, or follow the file that is there now", err)
		}
		return nil
	}
	now := f.options.Now()
	if f.since.IsZero() {
		f.since = now
	}
	f.current.Local, f.current.Report, f.current.Err, f.current.Again = local.Transaction, nil, nil, false
	f.tell()
	options := f.options.PushOptions
	options.unaudited = f.began && now.Sub(f.audited).Abs() < auditEvery
	options.brief = options.unaudited && keys == f.keys && now.Sub(f.tested).Abs() < briefFor
	report, err := f.push(ctx, &options)
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	f.current.Report, f.current.Err, f.failure = report, err, err
	if report.Revision > 0 {
		f.current.Pushed = report.Revision
	}
	if err == nil {
		f.began, f.pushed, f.keys, f.since = true, local, keys, time.Time{}
		f.idle = 0
		if !options.unaudited {
			f.audited = now
		}
		if !options.brief {
			f.tested = now
		}
		f.noteNewer(ctx, now)
	} else {
		f.current.Again = !lasting(err) || f.persistent && !parted(err)
	}
	f.tell()
	return err
}

// noteNewer counts the bucket as behind since a push began, if the file has changed during that push.
// Otherwise a bucket that never catches up would seem to, after each push.
func (f *pushLoop) noteNewer(ctx context.Context, began time.Time) {
	local, err := f.db.Replica().Position(ctx)
	if err == nil && local != f.pushed { // the next look reports an error
		f.since, f.current.Local = began, local.Transaction
	}
}

func (f *pushLoop) tell() {
	f.current.Since = f.since
	if f.options.Status != nil {
		f.options.Status(f.current)
	}
}

// lasting reports whether another push or pull would fail in the same way.
func lasting(err error) bool {
	for _, kind := range []error{
		ErrDiverged, ErrBehind, ErrOtherDatabase, ErrEncrypted, ErrDamaged, ErrNewer, objectstore.ErrUnsupported,
		objectstore.ErrPermissionDenied, objectstore.ErrUnauthenticated, objectstore.ErrInvalidPath, objectstore.ErrInvalidOption,
		stardust.StatusClosed, stardust.StatusEvaluationFailed, stardust.StatusInvalidArgument,
	} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}

// parted reports whether the bucket has a history that the file cannot continue.
func parted(err error) bool {
	return errors.Is(err, ErrDiverged) || errors.Is(err, ErrBehind) || errors.Is(err, ErrOtherDatabase)
}

// pollResult is what one look at a file or a bucket has found.
type pollResult int

const (
	pollIdle    pollResult = iota // nothing new
	pollChanged                   // something new
	pollFailed                    // an error that may pass
)

// poller is the loop of everything that keeps a file and a bucket in step.
type poller struct {
	every time.Duration
	sleep func(context.Context, time.Duration) error
	// steady keeps the pause at every while nothing fails. Otherwise it doubles after each idle poll, up to ten times.
	steady bool
	// backoff, if not nil, returns the pause after some earlier failures in a row. Otherwise it doubles likewise.
	backoff func(failures int) time.Duration
	// pauseFirst is for a caller that has just looked.
	pauseFirst bool
}

// run polls until a poll or a pause returns an error.
func (p poller) run(ctx context.Context, poll func(context.Context) (pollResult, error)) (err error) {
	if p.pauseFirst {
		err = p.sleep(ctx, p.every)
	}
	for fruitless := 0; err == nil; {
		var result pollResult
		result, err = poll(ctx)
		if err != nil {
			return err
		}
		fruitless++
		staysAlert := p.steady && result == pollIdle
		if result == pollChanged || staysAlert {
			fruitless = 0
		}
		pause := pollWait(p.every, fruitless)
		if result == pollFailed && p.backoff != nil {
			pause = p.backoff(fruitless - 1)
		}
		err = p.sleep(ctx, pause)
	}
	return err
}

// pollWait returns how long to wait for the next poll, after some in a row that found nothing.
func pollWait(every time.Duration, fruitless int) time.Duration {
	return clock.Backoff{Init: every, Max: 10 * every}.Wait(fruitless)
}
