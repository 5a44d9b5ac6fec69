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

// Retention selects the objects that must be local. A mirror counts the selected objects that are missing, and
// downloads them in the background, retrying until they are local.
type Retention struct {
	// Keeps reports whether an object must be local. It is called concurrently, must be cheap, and must not call
	// the mirror.
	Keeps func(path objectstore.Path) bool
	// Prefixes are listed at Open and at the interval of the remote scan, to find the objects to keep. Without
	// prefixes, the mirror learns of objects only from the policy's fetches and from reads. An object that does not
	// exist in the remote then counts as missing for as long as Keeps selects it.
	Prefixes []string
}

// Warmth reports how far a mirror is from having local copies of all objects of its [Retention].
type Warmth struct {
	// Listed is true once all prefixes of the Retention have been listed completely at least once.
	Listed bool
	// Missing counts the known objects that must be kept but are not local. Failing counts the missing objects
	// whose last download failed.
	Missing, Failing int
	// Err is the error of the last listing, or else the last download error of a failing object. It is nil if there
	// is neither.
	Err error
	// Unmirrorable counts the objects that must be kept, but that the remote refuses to serve, for example because
	// they are archived or encrypted with a customer's key. They do not count as Missing, and are retried at the
	// interval of the remote scan. Refusal is the last such error. With a Retention that has no prefixes, such
	// objects count as Failing instead.
	Unmirrorable int
	Refusal      error
}

// Retention returns a value for Options.Retention that selects all objects under k.Prefix.
func (k *KeepAll) Retention() *Retention {
	prefix := k.Prefix
	return &Retention{Keeps: func(path objectstore.Path) bool { return hasPrefix(path, prefix) }, Prefixes: []string{prefix}}
}

// Retention returns a value for Options.Retention that selects the objects whose reads the rules route to a local
// copy.
func (r *Rules) Retention() *Retention {
	return &Retention{Keeps: r.keepsLocalCopy, Prefixes: r.prefixes()}
}

// keepsLocalCopy reports whether the rules route reads of path to a local copy.
func (r *Rules) keepsLocalCopy(path objectstore.Path) bool { return r.find(path).Read != ReadRemote }

// prefixes returns listing prefixes that cover every path that the rules keep. No returned prefix begins with
// another.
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
	// retentionInterval is how often the retention worker checks for missing objects to download.
	retentionInterval = time.Second
	// corruptObjectRetryDelay is the wait before retrying an object that is damaged in the remote. It is long because
	// each retry must download the whole object to detect the damage.
	corruptObjectRetryDelay = 15 * time.Minute
	// retentionLogInterval is the minimum time between warnings about objects that fail to download.
	retentionLogInterval = time.Minute
)

// retentionBackoff determines the pauses after failed downloads and listings.
var retentionBackoff = objectstore.Backoff{Init: retentionInterval, Max: 30 * time.Second}

// retentionWorker tracks which objects of a Retention are not local, and downloads them in the background. The
// methods of a nil retentionWorker do nothing. It may be used concurrently.
type retentionWorker struct {
	Retention
	m                *Mirror
	downloadSlots    chan struct{} // semaphore with one element for each download that the worker has started
	scanListedSignal chan struct{} // signaled after the scan has listed the prefixes; nil if the worker lists them itself
	goroutines       sync.WaitGroup

	mu               sync.Mutex
	missing          map[objectstore.Path]*missingObject
	failingDownloads failureCount
	refusedDownloads failureCount
	hasListed        bool
	listErr          error
}

// failureCount counts the missing objects whose last download ended in one class of failure, and keeps the latest
// such error.
type failureCount struct {
	count   int
	lastErr error
}

// missingObject is the download state of an object that must be kept but is not local.
type missingObject struct {
	failureCounter *failureCount // the count that includes this object; nil until a download fails
	err            error         // of the last failed download
	isDownloading  bool          // the retention worker has started a download
	backoffCount   int           // backoffs so far
	nextAttempt    time.Time     // the earliest time of the next download
	wasListed      bool
	listedSize     int64 // the object's size in the last listing
}

// clearFailure removes the object from the failureCount that includes it, if any.
func (a *missingObject) clearFailure() {
	if a.failureCounter == nil {
		return
	}
	a.failureCounter.count--
	if a.failureCounter.count == 0 {
		a.failureCounter.lastErr = nil
	}
	a.failureCounter = nil
}

func newRetentionWorker(m *Mirror, retention Retention) *retentionWorker {
	k := &retentionWorker{
		Retention: retention, m: m, downloadSlots: make(chan struct{}, maxWarmDownloads),
		missing: map[objectstore.Path]*missingObject{}, hasListed: len(retention.Prefixes) == 0,
	}
	if m.options.ScanAcrossFolders && !m.options.WithoutRemoteScan && !k.hasListed {
		k.scanListedSignal = make(chan struct{}, 1)
	}
	return k
}

// trackMissing records path as missing, if the Retention selects it and it has no local copy.
func (k *retentionWorker) trackMissing(path objectstore.Path) {
	k.update(path, func(*missingObject) {})
}

// wasListedWithOtherSize reports whether the last listing showed a missing object with a size that differs from the
// size in response.
func (k *retentionWorker) wasListedWithOtherSize(response objectstore.ObjectMeta) bool {
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.missing[response.Path]
	return a != nil && a.wasListed && a.listedSize != response.Size
}

// recordFailure records that a local copy of path could not be made, and schedules the next attempt.
func (k *retentionWorker) recordFailure(path objectstore.Path, err error) {
	if errors.Is(err, objectstore.ErrNotFound) && k.recordDeleted(path) {
		return
	}
	if errors.Is(err, ErrDiskStalled) { // a stall is not the object's fault, so retry as soon as the disk responds
		k.trackMissing(path)
		return
	}
	k.update(path, func(a *missingObject) {
		now := k.m.options.Clock.Now()
		a.clearFailure()
		a.failureCounter = &k.failingDownloads
		switch {
		case k.isPermanentRefusal(err):
			a.failureCounter = &k.refusedDownloads
			a.nextAttempt = now.Add(k.m.options.RemoteScanInterval)
		case errors.Is(err, download.ErrDamagedRemote):
			a.nextAttempt = now.Add(corruptObjectRetryDelay)
		case !now.Before(a.nextAttempt):
			a.nextAttempt = now.Add(retentionBackoff.Bound(a.backoffCount))
			a.backoffCount++
		}
		a.err = k.m.wrapError("fetch", path, err)
		a.failureCounter.count++
		a.failureCounter.lastErr = a.err
	})
}

// isPermanentRefusal reports whether the remote has refused an object for a reason that retrying will not fix. A
// permission error counts only if other objects have local copies. Otherwise the credentials are probably wrong.
func (k *retentionWorker) isPermanentRefusal(err error) bool {
	if len(k.Prefixes) == 0 || local.IsDiskError(err) {
		return false
	}
	copies, _, _ := k.m.local.Index.Totals()
	return errors.Is(err, objectstore.ErrArchived) || errors.Is(err, objectstore.ErrInvalidOption) ||
		errors.Is(err, objectstore.ErrInvalidPath) || errors.Is(err, objectstore.ErrUnsupported) ||
		errors.Is(err, objectstore.ErrPermissionDenied) && copies > 0
}

// update records path as missing and applies change to its state, if the Retention selects the path and it has no
// local copy.
func (k *retentionWorker) update(path objectstore.Path, change func(*missingObject)) {
	if k == nil || !k.Keeps(path) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.m.local.Contains(path) { // checked under k.mu, so that the untrack call of a concurrent installation comes later
		return
	}
	if k.missing[path] == nil {
		k.missing[path] = &missingObject{}
	}
	change(k.missing[path])
}

// recordDeleted records that the remote has no object at path, and reports whether the path has stopped counting as
// missing. Without prefixes, the path stays missing, since the policy has asked for it.
func (k *retentionWorker) recordDeleted(path objectstore.Path) bool {
	if k == nil || len(k.Prefixes) == 0 {
		return false
	}
	k.untrack(path)
	return true
}

// untrack removes path from the set of missing objects.
func (k *retentionWorker) untrack(path objectstore.Path) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.untrackLocked(path)
}

func (k *retentionWorker) untrackLocked(path objectstore.Path) {
	a := k.missing[path]
	if a != nil {
		a.clearFailure()
	}
	delete(k.missing, path)
}

// warmth returns the current counts of missing, failing and refused objects. It implements Handle.Warmth.
func (k *retentionWorker) warmth() Warmth {
	if k == nil {
		return Warmth{Listed: true}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return Warmth{
		Listed: k.hasListed, Missing: len(k.missing) - k.refusedDownloads.count,
		Failing: k.failingDownloads.count, Err: cmp.Or(k.listErr, k.failingDownloads.lastErr),
		Unmirrorable: k.refusedDownloads.count, Refusal: k.refusedDownloads.lastErr,
	}
}

// failures implements Handle.Failures.
func (k *retentionWorker) failures() map[objectstore.Path]error {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	errs := map[objectstore.Path]error{}
	for path, a := range k.missing {
		if a.failureCounter == &k.failingDownloads {
			errs[path] = a.err
		}
	}
	return errs
}

// run periodically downloads the missing objects, until ctx ends.
func (k *retentionWorker) run(ctx context.Context) {
	defer k.goroutines.Wait()
	if len(k.Prefixes) > 0 {
		k.goroutines.Go(func() { k.listLoop(ctx) })
	}
	clock := k.m.options.Clock
	var logged time.Time
	for clock.Sleep(ctx, retentionInterval) == nil {
		if w := k.warmth(); w.Err != nil && clock.Now().Sub(logged) >= retentionLogInterval {
			logged = clock.Now()
			k.m.logger.Warn("not all that is to be kept is local; trying again", "missing", w.Missing, "failing", w.Failing, "error", w.Err)
		}
		k.startDueDownloads(ctx)
	}
}

// listLoop lists the Retention's prefixes at once, then at the interval of the remote scan, and sooner after a
// failure. If the scan makes the listings, listLoop waits for them instead.
func (k *retentionWorker) listLoop(ctx context.Context) {
	o := &k.m.options
	for failures := 0; ; {
		if k.scanListedSignal == nil || failures > 0 {
			k.list(ctx, func(objectstore.ObjectMeta) {})
		} else {
			select {
			case <-k.scanListedSignal:
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return
		}
		k.mu.Lock()
		err := k.listErr
		k.mu.Unlock()
		k.startDueDownloads(ctx)
		wait := o.RemoteScanInterval
		switch {
		case err != nil:
			wait = min(wait, retentionBackoff.Bound(failures))
			failures++
		case o.WithoutRemoteScan:
			return
		case k.scanListedSignal != nil:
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

// listForScan lists the Retention's prefixes on behalf of the remote scan. The result is true for each local copy
// that the listing shows to be current. It is nil if the scan does not share these listings.
func (k *retentionWorker) listForScan(ctx context.Context) map[*local.Entry]bool {
	if k == nil || k.scanListedSignal == nil {
		return nil
	}
	current := map[*local.Entry]bool{}
	k.list(ctx, func(object objectstore.ObjectMeta) {
		if e := k.m.local.Index.Get(object.Path); e != nil {
			current[e] = k.m.updateTrustFromListing(scannedCopy{path: object.Path, entry: e}, &object)
		}
	})
	select {
	case k.scanListedSignal <- struct{}{}:
	default:
	}
	return current
}

// list lists the Retention's prefixes, records the objects that are missing, and calls visit for every listed
// object.
func (k *retentionWorker) list(ctx context.Context, visit func(objectstore.ObjectMeta)) {
	var failed error
	retry := k.m.retry.WithMaxRetries(download.DetachedRetries)
	for _, prefix := range k.Prefixes {
		for object, err := range k.m.list(ctx, retry, objectstore.ListOptions{Prefix: prefix}) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				failed = err
				break
			}
			visit(object)
			k.m.Compare(ctx, object) // drops a stale copy, so that it counts as missing
			k.update(object.Path, func(a *missingObject) { a.wasListed, a.listedSize = true, object.Size })
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hasListed, k.listErr = k.hasListed || failed == nil, failed
}

// startDueDownloads starts a background download for each missing object whose next attempt is due.
func (k *retentionWorker) startDueDownloads(ctx context.Context) {
	if k.m.local.Disk.Err() != nil {
		return
	}
	for _, path := range k.takeDuePaths() {
		select {
		case k.downloadSlots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		var f *download.Flight
		if k.Keeps(path) { // check again, since the wait for a slot may have been long
			f = k.m.downloads.Launch(path, download.Request{Background: true, Detached: true})
		}
		k.goroutines.Go(func() {
			if f != nil {
				<-f.Done() // needs no ctx, since Close ends all downloads
			}
			<-k.downloadSlots
			k.mu.Lock()
			defer k.mu.Unlock()
			if a := k.missing[path]; a != nil {
				a.isDownloading = false
			}
		})
	}
}

// takeDuePaths returns the sorted paths of the missing objects that are due, and flags them as downloading. It also
// stops tracking objects that the Retention has ceased to select.
func (k *retentionWorker) takeDuePaths() (paths []objectstore.Path) {
	now := k.m.options.Clock.Now()
	k.mu.Lock()
	for path, a := range k.missing {
		switch {
		case !k.Keeps(path):
			k.untrackLocked(path)
		case !a.isDownloading && !now.Before(a.nextAttempt):
			a.isDownloading = true
			paths = append(paths, path)
		}
	}
	k.mu.Unlock()
	slices.Sort(paths)
	return paths
}
