package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// Retention says which objects must be local. A mirror counts those that are not, and
// downloads them in the background, again and again, until they are.
type Retention struct {
	// Keeps reports whether an object must be local. It is called concurrently, and must be
	// cheap and not call the mirror.
	Keeps func(path objectstore.Path) bool
	// Prefixes are listed at Open and at the interval of the remote scan, to find such objects.
	// Without any, the mirror learns of them from the policy's fetches and from reads, and
	// one that the remote does not have stays missing as long as it is kept.
	Prefixes []string
}

// Warmth says how far a mirror is from having all objects of its [Retention].
type Warmth struct {
	// Listed says that the prefixes have been listed to their end, once at least.
	Listed bool
	// Missing objects are known to be kept and are not local. Failing are those of them whose
	// last download failed.
	Missing, Failing int
	// Err is why the last listing failed, or else the last download of a failing object.
	Err error
	// Unmirrorable objects are kept, but the remote refuses to give them: they are archived, say, or
	// encrypted with a customer's key. They are not Missing, and are tried again at the interval of
	// the scan. Refusal is the last such error. A retention without prefixes has none: an object
	// that its policy needs is failing instead.
	Unmirrorable int
	Refusal      error
}

// Retention returns what the policy keeps, for [Options].
func (k *KeepAll) Retention() *Retention {
	prefix := k.Prefix
	return &Retention{Keeps: func(path objectstore.Path) bool { return hasPrefix(path, prefix) }, Prefixes: []string{prefix}}
}

// Retention returns the objects whose reads the rules route to a local copy, for [Options].
func (r *Rules) Retention() *Retention {
	return &Retention{Keeps: r.keeps, Prefixes: r.prefixes()}
}

func (r *Rules) keeps(path objectstore.Path) bool { return r.find(path).Read != ReadRemote }

// prefixes returns prefixes of all that the rules keep, of which none begins with another.
func (r *Rules) prefixes() (prefixes []string) {
	var all []string
	for _, rule := range r.rules {
		literal := rule.Glob
		if i := strings.IndexAny(literal, `*?[{\`); i >= 0 {
			literal = literal[:i]
		}
		if len(rule.Prefix) > len(literal) {
			literal = rule.Prefix
		}
		if rule.Read != ReadRemote {
			all = append(all, literal)
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if n := len(prefixes); n == 0 || !strings.HasPrefix(prefix, prefixes[n-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

const (
	// keepInterval is how often the keeper looks for missing objects to download.
	keepInterval = time.Second
	// damagePause follows damage in the remote, which only whole downloads show.
	damagePause = 15 * time.Minute
	// keepLogInterval is how often failing objects are logged.
	keepLogInterval = time.Minute
)

// keepBackoff gives the pauses after failed downloads and listings.
var keepBackoff = objectstore.Backoff{Init: keepInterval, Max: 30 * time.Second}

// keeper knows which objects of a Retention are not local, and has them downloaded. The methods
// of a nil keeper do nothing. It may be used concurrently.
type keeper struct {
	Retention
	m       *Mirror
	window  chan struct{} // has an element for each download that the keeper waits for
	scanned chan struct{} // has an element once the scan has listed; nil if the keeper lists by itself
	work    sync.WaitGroup

	mu      sync.Mutex
	missing map[objectstore.Path]*absence
	failing setbacks
	refused setbacks
	listed  bool
	listErr error
}

// setbacks counts the missing objects whose last download has failed in one way.
type setbacks struct {
	count int
	last  error
}

// absence is what is known of a missing object.
type absence struct {
	among   *setbacks // nil before a failure
	awaited bool      // by the keeper
	pauses  int       // so far
	due     time.Time // of the next download
	listed  bool
	size    int64 // as it was listed
}

// clear takes the object out of its count.
func (a *absence) clear() {
	if a.among == nil {
		return
	}
	a.among.count--
	if a.among.count == 0 {
		a.among.last = nil
	}
	a.among = nil
}

func newKeeper(m *Mirror, retention Retention) *keeper {
	k := &keeper{
		Retention: retention, m: m, window: make(chan struct{}, warmWindow),
		missing: map[objectstore.Path]*absence{}, listed: len(retention.Prefixes) == 0,
	}
	if m.options.ScanAcrossFolders && !m.options.WithoutRemoteScan && !k.listed {
		k.scanned = make(chan struct{}, 1)
	}
	return k
}

// note records that path is missing, if it is kept and not local.
func (k *keeper) note(path objectstore.Path) { k.update(path, func(*absence) {}) }

// expectsOther reports whether a missing object was listed with another size than an answer has.
func (k *keeper) expectsOther(answer objectstore.ObjectMeta) bool {
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.missing[answer.Path]
	return a != nil && a.listed && a.size != answer.Size
}

// failed records that a copy of path could not be made.
func (k *keeper) failed(path objectstore.Path, err error) {
	if errors.Is(err, objectstore.ErrNotFound) && k.deleted(path) {
		return
	}
	if errors.Is(err, ErrDiskStalled) { // that says nothing of the object, which is due as soon as the disk answers
		k.note(path)
		return
	}
	k.update(path, func(a *absence) {
		now := k.m.options.Clock.Now()
		a.clear()
		a.among = &k.failing
		switch {
		case k.isLasting(err):
			a.among = &k.refused
			a.due = now.Add(k.m.options.RemoteScanInterval)
		case errors.Is(err, download.ErrDamagedRemote):
			a.due = now.Add(damagePause)
		case !now.Before(a.due):
			a.due = now.Add(keepBackoff.Bound(a.pauses))
			a.pauses++
		}
		a.among.count++
		a.among.last = k.m.fail("fetch", path, err)
	})
}

// isLasting reports whether the remote has refused an object for a reason that waiting does not remove.
// A denial counts only beside copies of other objects: otherwise it is the credentials that are wrong.
func (k *keeper) isLasting(err error) bool {
	if len(k.Prefixes) == 0 || local.IsFailure(err) {
		return false
	}
	copies, _, _ := k.m.local.Index.Totals()
	return errors.Is(err, objectstore.ErrArchived) || errors.Is(err, objectstore.ErrInvalidOption) ||
		errors.Is(err, objectstore.ErrInvalidPath) || errors.Is(err, objectstore.ErrUnsupported) ||
		errors.Is(err, objectstore.ErrPermissionDenied) && copies > 0
}

func (k *keeper) update(path objectstore.Path, change func(*absence)) {
	if k == nil || !k.Keeps(path) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.m.local.Contains(path) { // under the lock, so that the drop of a later copy comes after
		return
	}
	if k.missing[path] == nil {
		k.missing[path] = &absence{}
	}
	change(k.missing[path])
}

// deleted records that the remote has no object at path, and reports whether none is needed then.
func (k *keeper) deleted(path objectstore.Path) bool {
	if k == nil || len(k.Prefixes) == 0 {
		return false
	}
	k.drop(path)
	return true
}

// drop records that path is not missing.
func (k *keeper) drop(path objectstore.Path) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dropLocked(path)
}

func (k *keeper) dropLocked(path objectstore.Path) {
	a := k.missing[path]
	if a != nil {
		a.clear()
	}
	delete(k.missing, path)
}

func (k *keeper) warmth() Warmth {
	if k == nil {
		return Warmth{Listed: true}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return Warmth{
		Listed: k.listed, Missing: len(k.missing) - k.refused.count,
		Failing: k.failing.count, Err: cmp.Or(k.listErr, k.failing.last),
		Unmirrorable: k.refused.count, Refusal: k.refused.last,
	}
}

// run downloads what is missing until ctx ends.
func (k *keeper) run(ctx context.Context) {
	defer k.work.Wait()
	if len(k.Prefixes) > 0 {
		k.work.Go(func() { k.keepListing(ctx) })
	}
	clock := k.m.options.Clock
	var logged time.Time
	for clock.Sleep(ctx, keepInterval) == nil {
		if w := k.warmth(); w.Err != nil && clock.Now().Sub(logged) >= keepLogInterval {
			logged = clock.Now()
			k.m.logger.Warn("not all that is to be kept is local; trying again", "missing", w.Missing, "failing", w.Failing, "error", w.Err)
		}
		k.download(ctx)
	}
}

// keepListing lists the prefixes at once and at every remote scan, and sooner after a failure.
func (k *keeper) keepListing(ctx context.Context) {
	o := &k.m.options
	for failures := 0; ; {
		if k.scanned == nil || failures > 0 {
			k.list(ctx, func(objectstore.ObjectMeta) {})
		} else {
			select {
			case <-k.scanned:
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return
		}
		k.mu.Lock()
		err := k.listErr
		k.mu.Unlock()
		k.download(ctx)
		wait := o.RemoteScanInterval
		switch {
		case err != nil:
			wait = min(wait, keepBackoff.Bound(failures))
			failures++
		case o.WithoutRemoteScan:
			return
		case k.scanned != nil:
			failures = 0
			continue
		default:
			failures = 0
		}
		if o.Clock.Sleep(ctx, wait) != nil {
			return
		}
	}
}

// listForScan lists the prefixes if the scan shares their listings, and returns the copies that are current.
func (k *keeper) listForScan(ctx context.Context) map[*local.Entry]bool {
	if k == nil || k.scanned == nil {
		return nil
	}
	current := map[*local.Entry]bool{}
	k.list(ctx, func(object objectstore.ObjectMeta) {
		if e := k.m.local.Index.Get(object.Path); e != nil {
			current[e] = k.m.noteListed(suspect{path: object.Path, entry: e}, &object)
		}
	})
	select {
	case k.scanned <- struct{}{}:
	default:
	}
	return current
}

// list finds the missing objects under the prefixes, and shows every object to see.
func (k *keeper) list(ctx context.Context, see func(objectstore.ObjectMeta)) {
	var failed error
	retry := k.m.retry.AtMost(download.DetachedRetries)
	for _, prefix := range k.Prefixes {
		for object, err := range k.m.list(ctx, retry, objectstore.ListOptions{Prefix: prefix}) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				failed = err
				break
			}
			see(object)
			k.m.Compare(ctx, object) // a stale copy is a missing one
			k.update(object.Path, func(a *absence) { a.listed, a.size = true, object.Size })
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.listed, k.listErr = k.listed || failed == nil, failed
}

// download begins the downloads that are due.
func (k *keeper) download(ctx context.Context) {
	if k.m.local.Disk.Err() != nil {
		return
	}
	for _, path := range k.due() {
		select {
		case k.window <- struct{}{}:
		case <-ctx.Done():
			return
		}
		var f *download.Flight
		if k.Keeps(path) { // the window may have been full for long
			f = k.m.downloads.Launch(path, download.Demand{Background: true, Detached: true})
		}
		k.work.Go(func() {
			if f != nil {
				<-f.Done() // as all are at Close
			}
			<-k.window
			k.mu.Lock()
			defer k.mu.Unlock()
			if a := k.missing[path]; a != nil {
				a.awaited = false
			}
		})
	}
}

// due returns the missing objects to download now, in order, and drops those that are no longer kept.
func (k *keeper) due() (paths []objectstore.Path) {
	now := k.m.options.Clock.Now()
	k.mu.Lock()
	for path, a := range k.missing {
		switch {
		case !k.Keeps(path):
			k.dropLocked(path)
		case !a.awaited && !now.Before(a.due):
			a.awaited = true
			paths = append(paths, path)
		}
	}
	k.mu.Unlock()
	slices.Sort(paths)
	return paths
}
