package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// scanner finds local copies of objects that other clients have deleted or overwritten in the remote (RFC 0034,
// Remote Scan).
//
// It lists each folder that has copies, or with Options.ScanAcrossFolders all folders together. A copy that the
// listing does not confirm is checked individually with a HEAD, and is hidden from reads at once if it is stale.
// Removals and downloads follow later, and do not delay the remaining checks.
type scanner struct {
	m     *Mirror
	mu    sync.Mutex      // allows one scan at a time
	retry *source.Retrier // the retry policy of the running scan

	resultMu sync.Mutex
	result   ScanResult
}

// maxScanRetries limits the retries of each remote call in a periodic scan. A prefix or object that keeps failing
// must not hold up the others, and the next scan tries it again.
const maxScanRetries = 10

// loop scans at once and then every interval, until ctx ends.
func (s *scanner) loop(ctx context.Context, interval time.Duration) {
	retry := s.m.retry.WithMaxRetries(maxScanRetries)
	for {
		if s.m.retention != nil {
			s.m.local.DropVanishedEntries()
		}
		result, err := s.scan(ctx, retry, s.m.retention.listForScan(ctx), false)
		if err != nil && ctx.Err() == nil {
			s.m.logger.Warn("remote scan partly failed", "failed_prefixes", result.Failed, "error", err)
		}
		if s.m.options.Clock.Sleep(ctx, interval) != nil {
			return
		}
	}
}

// Scan runs one remote scan now. It removes the local copies of objects that the remote has deleted or denies
// access to, and downloads overwritten objects again, except under an [LRU] with Options.StreamMisses. The returned error joins the first failed call of each
// prefix. Copies that Scan could not check are left alone.
func (m *Mirror) Scan(ctx context.Context) (ScanResult, error) {
	leave, err := m.beginCall("scan", "")
	if err != nil {
		return ScanResult{}, err
	}
	defer leave()
	return m.scanner.scan(ctx, m.retry, nil, true)
}

func (s *scanner) lastResult() ScanResult {
	s.resultMu.Lock()
	defer s.resultMu.Unlock()
	return s.result
}

// scannedCopy is a local copy that a scan has found in the directory and must check against the remote.
type scannedCopy struct {
	path  objectstore.Path
	entry *local.Entry // nil if the files exist but the index has no entry
	// isListedAsOtherVersion is true if the remote's listing showed another version of the object.
	isListedAsOtherVersion bool
}

// scanFindings collects the removals and downloads for the stale copies that one scan has found. Those copies are
// already hidden from reads.
type scanFindings struct {
	removals  []objectstore.Path
	refetches []*download.Flight
}

// scan checks all local copies against the remote, except those for which listed is true, since a listing has just
// confirmed them. If awaitRefetches is true, scan also waits for the downloads that it has started.
func (s *scanner) scan(ctx context.Context, retry *source.Retrier, listed map[*local.Entry]bool, awaitRefetches bool) (ScanResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retry = retry
	m := s.m
	result := ScanResult{Started: m.options.Clock.Now()}
	copies, err := s.listLocalCopies(ctx)
	result.Local = len(copies)
	copies = slices.DeleteFunc(copies, func(x scannedCopy) bool { return listed[x.entry] })
	slices.SortFunc(copies, func(a, b scannedCopy) int { return strings.Compare(string(a.path), string(b.path)) })
	// A path may have files under both its plain and its hashed name, but needs only one check.
	copies = slices.CompactFunc(copies, func(a, b scannedCopy) bool { return a.path == b.path })
	var errs error
	if err != nil {
		errs = m.wrapError("scan", "", local.WrapError("list the directory", "", err))
	}
	var found scanFindings
	checkAll := func(unconfirmed []scannedCopy, err error) {
		result.Prefixes++
		for _, x := range unconfirmed {
			err = cmp.Or(err, s.checkWithHead(ctx, x, &found))
		}
		if err != nil {
			result.Failed++
			errs = errors.Join(errs, err)
		}
	}
	if m.options.ScanAcrossFolders && !m.remoteRejectsListOffsets.Load() && len(copies) > 0 {
		var unconfirmed []scannedCopy
		unconfirmed, copies = s.compareAcrossFolders(ctx, copies)
		checkAll(unconfirmed, nil)
	}
	groups := map[string][]scannedCopy{}
	for _, x := range copies {
		groups[x.path.Parent()] = append(groups[x.path.Parent()], x)
	}
	for _, parent := range slices.Sorted(maps.Keys(groups)) {
		if ctx.Err() != nil {
			errs = errors.Join(errs, m.wrapError("scan", "", ctx.Err()))
			break
		}
		checkAll(s.compareFolder(ctx, parent, groups[parent]))
	}
	result.Removed, result.Refetched = s.remove(found.removals), len(found.refetches)
	if awaitRefetches {
		failed, err := countFailures(ctx, found.refetches)
		result.Removed += failed
		result.Refetched -= failed
		if err != nil {
			errs = errors.Join(errs, m.wrapError("scan", "", err))
		}
	}
	result.Finished = m.options.Clock.Now()
	addToCounter(&m.counters.ScanRemoved, int64(result.Removed))
	if errs != nil {
		addToCounter(&m.counters.ScanFailures, 1)
	}
	m.logger.Debug("remote scan", "local", result.Local, "prefixes", result.Prefixes, "removed", result.Removed)
	s.resultMu.Lock()
	s.result = result
	s.resultMu.Unlock()
	return result, errs
}

// countFailures waits for the flights, and returns how many of them failed. The only error is ctx.Err().
func countFailures(ctx context.Context, flights []*download.Flight) (failed int, _ error) {
	for _, f := range flights {
		select {
		case <-f.Done():
		case <-ctx.Done():
			return failed, ctx.Err()
		}
		if f.Err() != nil {
			failed++
		}
	}
	return failed, nil
}

// listLocalCopies returns the copies whose files are in the directory, including files without an index entry. The
// scan calls it before any listing of the remote. Files are installed only after their objects exist remotely, so a
// copy that appears later is never mistaken for the copy of a deleted object.
func (s *scanner) listLocalCopies(ctx context.Context) (copies []scannedCopy, err error) {
	d := s.m.local
	seen := map[local.FileName]bool{}
	nameless := map[local.FileName]bool{}
	add := func(path objectstore.Path) {
		copies = append(copies, scannedCopy{path: path, entry: d.Index.Get(path)})
	}
	for file, err := range d.FS.List(d.Dir) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
		kind, name, _ := local.Classify(file.Name)
		if !file.Regular || kind != local.ObjectFile && kind != local.MetaFile || seen[name] {
			continue
		}
		seen[name] = true
		path, ok := d.Layout.PathOf(name)
		if !ok {
			if path, ok = s.readPath(ctx, name); !ok {
				nameless[name] = true
				continue
			}
		}
		add(path)
	}
	// A hashed file name does not reveal its path, and the .meta file may be damaged. Such a copy is still served,
	// even after a restart from the startup index, so look up its path in the in-memory index.
	if len(nameless) > 0 {
		for _, x := range d.Index.All() {
			if nameless[d.Layout.Name(x.Path, true)] {
				add(x.Path)
			}
		}
	}
	return copies, nil
}

// readPath reads the object path from a copy's .meta file, for file names that do not reveal the path. A file whose
// path is in neither its .meta file nor the index is left for the next startup to remove.
func (s *scanner) readPath(ctx context.Context, name local.FileName) (objectstore.Path, bool) {
	d := s.m.local
	data, err := d.Files.ReadFile(ctx, d.Join(name.Meta()), local.MaxMetaSize)
	if err != nil {
		return "", false
	}
	path, _, err := local.DecodeMeta(data)
	if err != nil || name != d.Layout.Name(path, true) && name != d.Layout.Name(path, false) {
		return "", false
	}
	return path, true
}

// differsFrom reports whether the local copy is of another version than object.
func (x scannedCopy) differsFrom(object *objectstore.ObjectMeta) bool {
	return x.entry != nil && source.Differs(x.entry.Meta(x.path), *object)
}

// checkWithHead checks one copy with a HEAD, and hides the copy if it is stale. A listing alone is not proof, since
// some stores format ETags differently in listings. But if the HEAD fails, a listing that showed another version
// decides.
func (s *scanner) checkWithHead(ctx context.Context, x scannedCopy, found *scanFindings) error {
	m := s.m
	object, err := m.head(ctx, s.retry, x.path)
	switch {
	// S3 returns 403 for a deleted object if the caller lacks permission to list.
	case errors.Is(err, objectstore.ErrNotFound), errors.Is(err, objectstore.ErrPermissionDenied):
		if x.entry != nil {
			m.discard(x.path, discardReason{cause: causeDeletedByOthers, entry: x.entry})
		}
		found.removals = append(found.removals, x.path)
		return nil
	case err == nil && !x.differsFrom(&object):
		m.local.Index.SetTrust(x.entry, local.Trusted)
	case err == nil, x.isListedAsOtherVersion && ctx.Err() == nil:
		idle := m.pathQueues.IsIdle(x.path) // on a busy path, a download could cancel a waiting eviction
		if m.discard(x.path, overwrittenReason(x.entry)).hadCopy && idle && m.downloadsUnasked(x.path) {
			found.addRefetch(m.downloads.Launch(x.path, download.Request{Background: true, Detached: true}))
		}
	}
	return err
}

// addRefetch records the download of an overwritten object. flight is nil if the new version is already local.
func (f *scanFindings) addRefetch(flight *download.Flight) {
	if flight != nil {
		f.refetches = append(f.refetches, flight)
	}
}

// remove queues an eviction for each path, which deletes the path's files unless the path has a new copy. It waits
// for the evictions, and returns how many of them succeeded.
func (s *scanner) remove(paths []objectstore.Path) int {
	var wg sync.WaitGroup
	var removed atomic.Int64
	for _, path := range paths {
		wg.Add(1)
		s.m.evictions.enqueue(path, &queuedEviction{skipsIfIndexed: true, onDone: func(did bool, _ error) {
			defer wg.Done()
			if did {
				removed.Add(1)
				s.m.logger.Info("removing the local copy of a deleted object", "path", path)
			}
		}})
	}
	wg.Wait() // needs no ctx: the evictor ends every eviction, even during Close
	return int(removed.Load())
}

// A scan checks local copies against a listing of the remote. It merges the two in path order, and holds only one
// page of the listing at a time. To skip a long run of objects that have no copies, it starts a new listing at a
// later offset. Not every store lists in byte order, so an object that the listing appears to skip may still exist.

// listPageSize is the assumed number of objects in one page of a remote listing.
const listPageSize = 1000

// compareFolder lists the folder parent, and returns the copies that the listing does not confirm. It may return
// copies together with an error. If the remote denies the listing, it returns all unchecked copies too, and no
// error.
func (s *scanner) compareFolder(ctx context.Context, parent string, copies []scannedCopy) ([]scannedCopy, error) {
	if parent != "" {
		parent += "/"
	}
	unconfirmed, rest, err := s.compareWithListing(ctx, objectstore.ListOptions{Prefix: parent}, copies)
	if errors.Is(err, objectstore.ErrPermissionDenied) {
		return append(unconfirmed, rest...), nil
	}
	return unconfirmed, err
}

// compareAcrossFolders is like compareFolder, but lists the deepest folder that contains all copies. After a
// failure it returns the unchecked copies as rest, for listing folder by folder. The remote may allow listing only
// those folders, or may reject start offsets.
func (s *scanner) compareAcrossFolders(ctx context.Context, copies []scannedCopy) (unconfirmed, rest []scannedCopy) {
	prefix, last := string(copies[0].path), string(copies[len(copies)-1].path)
	for !strings.HasPrefix(last, prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	prefix = prefix[:strings.LastIndexByte(prefix, '/')+1]
	options := objectstore.ListOptions{Prefix: prefix, Extensions: objectstore.WithExtension(objectstore.Extensions{}, requireListOffset{})}
	unconfirmed, rest, _ = s.compareWithListing(ctx, options, copies)
	return unconfirmed, rest
}

// compareWithListing merges the sorted copies with a listing, and returns the copies that the listing does not
// confirm. After an error, rest has the copies that were not reached.
func (s *scanner) compareWithListing(ctx context.Context, options objectstore.ListOptions, copies []scannedCopy) (unconfirmed, rest []scannedCopy, err error) {
	report := func(x scannedCopy, listed *objectstore.ObjectMeta) {
		x.isListedAsOtherVersion = listed != nil && x.differsFrom(listed)
		if !s.m.updateTrustFromListing(x, listed) {
			unconfirmed = append(unconfirmed, x)
		}
	}
	for len(copies) > 0 && err == nil {
		copies, err = s.listFrom(ctx, options, copies, report)
	}
	return unconfirmed, copies, err
}

// updateTrustFromListing reports whether the listing shows the version of the copy x. listed is nil if the listing
// lacks the object. It also updates the copy's trust level, so that reads benefit before the scan has sent its
// HEAD.
func (m *Mirror) updateTrustFromListing(x scannedCopy, listed *objectstore.ObjectMeta) bool {
	switch {
	case listed == nil:
		m.local.Index.SetTrust(x.entry, local.Unconfirmed)
		return false
	case x.differsFrom(listed):
		m.local.Index.SetTrust(x.entry, local.Suspect)
		return false
	case m.local.Index.TrustOf(x.path) != local.Suspect: // only a HEAD can clear Suspect
		m.local.Index.SetTrust(x.entry, local.Trusted)
	}
	return true
}

// listFrom runs one listing that starts at the first copy, and calls report for each copy that the listing reaches
// or passes. It returns the remaining copies.
func (s *scanner) listFrom(ctx context.Context, options objectstore.ListOptions, copies []scannedCopy, report func(scannedCopy, *objectstore.ObjectMeta)) ([]scannedCopy, error) {
	next, count, others := 0, 0, 0
	options.Offset = offsetJustBefore(copies[0].path)
	for object, err := range s.m.list(ctx, s.retry, options) {
		if err != nil {
			return copies[next:], err
		}
		count++
		others++
		for ; next < len(copies) && copies[next].path < object.Path; next++ {
			others = 0
			report(copies[next], nil)
		}
		if next < len(copies) && copies[next].path == object.Path {
			others = 0
			report(copies[next], new(object))
			next++
		}
		if next == len(copies) {
			return nil, nil
		}
		maySkipAhead := others >= listPageSize
		if s.m.options.ScanAcrossFolders && !s.m.remoteRejectsListOffsets.Load() {
			maySkipAhead = count%listPageSize == 0 // at a page boundary, a new listing costs the same as the next page
		}
		if maySkipAhead && next > 0 && offsetJustBefore(copies[next].path) > string(object.Path) {
			return copies[next:], nil
		}
	}
	for _, x := range copies[next:] {
		report(x, nil)
	}
	return nil, nil
}

// offsetJustBefore returns a listing offset that sorts before path, with few other paths in between.
func offsetJustBefore(path objectstore.Path) string {
	_, size := utf8.DecodeLastRuneInString(string(path))
	stem := string(path[:len(path)-size])
	if size == 1 {
		switch c := path[len(path)-1]; {
		case '0' < c && c <= '9', 'A' < c && c <= 'Z', 'a' < c && c <= 'z':
			return stem + string(rune(c-1))
		}
	}
	return stem
}
