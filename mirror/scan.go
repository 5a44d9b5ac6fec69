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

// scanner finds local copies of objects that others have deleted remotely (RFC
// 0034, Remote Scan) or that were overwritten there.
//
// It lists each folder that has copies, or with Options.ScanAcrossFolders all of them together.
// A copy that the listing does not confirm is judged alone, by a
// HEAD, and is hidden from reads at once if it is stale. Removals and downloads follow, and no judgment
// waits for them.
type scanner struct {
	m     *Mirror
	mu    sync.Mutex      // one scan at a time
	retry *source.Retrier // of that scan

	resultMu sync.Mutex
	result   ScanResult
}

// scanRetries bounds the retries of a call in a periodic scan. The next scan tries again, and
// meanwhile a prefix or an object that keeps failing must not hold up the others.
const scanRetries = 10

// loop scans at once and then every interval, until ctx ends.
func (s *scanner) loop(ctx context.Context, interval time.Duration) {
	retry := s.m.retry.AtMost(scanRetries)
	for {
		if s.m.keeper != nil {
			s.m.local.ForgetVanished()
		}
		result, err := s.scan(ctx, retry, s.m.keeper.listForScan(ctx), false)
		if err != nil && ctx.Err() == nil {
			s.m.logger.Warn("remote scan partly failed", "failed_prefixes", result.Failed, "error", err)
		}
		if s.m.options.Clock.Sleep(ctx, interval) != nil {
			return
		}
	}
}

// Scan makes one remote scan now: it removes the local copies of objects that are no longer in the
// remote or that it denies, and refetches those that were overwritten. It returns what it did, and an
// error that has the first failed call of each prefix. Copies that it could not judge are left alone.
func (m *Mirror) Scan(ctx context.Context) (ScanResult, error) {
	leave, err := m.enter("scan", "")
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

// suspect is a local file as the snapshot found it.
type suspect struct {
	path  objectstore.Path
	entry *local.Entry // nil: the map has lost track of it
	// listedOther says that the listing has shown another version.
	listedOther bool
}

// findings are the stale copies of one scan, which are hidden already.
type findings struct {
	removals  []objectstore.Path
	refetches []*download.Flight
}

// scan makes one scan, of all copies but those that were just listed.
// awaitRefetches has it end only with the downloads that it has begun.
func (s *scanner) scan(ctx context.Context, retry *source.Retrier, listed map[*local.Entry]bool, awaitRefetches bool) (ScanResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retry = retry
	m := s.m
	result := ScanResult{Started: m.options.Clock.Now()}
	suspects, err := s.snapshot(ctx)
	result.Local = len(suspects)
	suspects = slices.DeleteFunc(suspects, func(x suspect) bool { return listed[x.entry] })
	slices.SortFunc(suspects, func(a, b suspect) int { return strings.Compare(string(a.path), string(b.path)) })
	// A path may have files under both its plain and its hashed name, but is listed once.
	suspects = slices.CompactFunc(suspects, func(a, b suspect) bool { return a.path == b.path })
	var errs error
	if err != nil {
		errs = m.fail("scan", "", local.Fail("list the directory", "", err))
	}
	var found findings
	judgeAll := func(doubted []suspect, err error) {
		result.Prefixes++
		for _, x := range doubted {
			err = cmp.Or(err, s.judge(ctx, x, &found))
		}
		if err != nil {
			result.Failed++
			errs = errors.Join(errs, err)
		}
	}
	if m.options.ScanAcrossFolders && !m.refusesOffsets.Load() && len(suspects) > 0 {
		var doubted []suspect
		doubted, suspects = s.compareAcrossFolders(ctx, suspects)
		judgeAll(doubted, nil)
	}
	groups := map[string][]suspect{}
	for _, x := range suspects {
		groups[x.path.Parent()] = append(groups[x.path.Parent()], x)
	}
	for _, parent := range slices.Sorted(maps.Keys(groups)) {
		if ctx.Err() != nil {
			errs = errors.Join(errs, m.fail("scan", "", ctx.Err()))
			break
		}
		judgeAll(s.compareFolder(ctx, parent, groups[parent]))
	}
	result.Removed, result.Refetched = s.remove(found.removals), len(found.refetches)
	if awaitRefetches {
		failed, err := countFailures(ctx, found.refetches)
		result.Removed += failed
		result.Refetched -= failed
		if err != nil {
			errs = errors.Join(errs, m.fail("scan", "", err))
		}
	}
	result.Finished = m.options.Clock.Now()
	bump(&m.counters.ScanRemoved, int64(result.Removed))
	if errs != nil {
		bump(&m.counters.ScanFailures, 1)
	}
	m.logger.Debug("remote scan", "local", result.Local, "prefixes", result.Prefixes, "removed", result.Removed)
	s.resultMu.Lock()
	s.result = result
	s.resultMu.Unlock()
	return result, errs
}

// countFailures waits for downloads. The error is that of ctx.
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

// snapshot returns the local files. It
// reads the directory, not the map, and it comes before every LIST: files are
// installed only after they exist remotely, so one that appears later is never
// taken for a deleted one.
func (s *scanner) snapshot(ctx context.Context) (suspects []suspect, err error) {
	d := s.m.local
	seen := map[local.FileName]bool{}
	nameless := map[local.FileName]bool{}
	add := func(path objectstore.Path) {
		suspects = append(suspects, suspect{path: path, entry: d.Index.Get(path)})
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
	// A copy with a hashed name is served even if its .meta file is damaged, also after a
	// start from the index.
	if len(nameless) > 0 {
		for _, x := range d.Index.All() {
			if nameless[d.Layout.Name(x.Path, true)] {
				add(x.Path)
			}
		}
	}
	return suspects, nil
}

// readPath returns the path in a .meta file, for names that don't tell it. A
// file that neither it nor the map knows is left to the next startup.
func (s *scanner) readPath(ctx context.Context, name local.FileName) (objectstore.Path, bool) {
	d := s.m.local
	data, err := d.Files.ReadFile(ctx, d.Join(name.Meta()), local.MaxMeta)
	if err != nil {
		return "", false
	}
	path, _, err := local.DecodeMeta(data)
	if err != nil || name != d.Layout.Name(path, true) && name != d.Layout.Name(path, false) {
		return "", false
	}
	return path, true
}

// differsFrom reports whether the copy is of another version.
func (x suspect) differsFrom(object *objectstore.ObjectMeta) bool {
	return x.entry != nil && source.Differs(x.entry.Meta(x.path), *object)
}

// judge asks for one object by name, and hides its copy if that is stale. A listing alone does not
// decide, since some stores spell an ETag differently there. But it counts if the HEAD fails.
func (s *scanner) judge(ctx context.Context, x suspect, found *findings) error {
	m := s.m
	object, err := m.head(ctx, s.retry, x.path)
	switch {
	// To those who may not list, S3 says 403 for a deleted object.
	case errors.Is(err, objectstore.ErrNotFound), errors.Is(err, objectstore.ErrPermissionDenied):
		if x.entry != nil {
			m.discard(x.path, reason{cause: deletedByOthers, of: x.entry})
		}
		found.removals = append(found.removals, x.path)
		return nil
	case err == nil && !x.differsFrom(&object):
		m.local.Index.SetTrust(x.entry, local.Trusted)
	case err == nil, x.listedOther && ctx.Err() == nil:
		idle := m.ordering.Idle(x.path) // or a download would cancel an eviction that waits
		if m.discard(x.path, overwritten(x.entry)).had && idle {
			found.refetch(m.downloads.Launch(x.path, download.Demand{Background: true, Detached: true}))
		}
	}
	return err
}

// refetch adds a download, which is nil if the new version is local already.
func (f *findings) refetch(flight *download.Flight) {
	if flight != nil {
		f.refetches = append(f.refetches, flight)
	}
}

// remove removes the files of paths that have no copy, each in its turn like an eviction. It waits
// for them and returns how many it removed.
func (s *scanner) remove(paths []objectstore.Path) int {
	var wg sync.WaitGroup
	var removed atomic.Int64
	for _, path := range paths {
		wg.Add(1)
		s.m.evictions.enqueue(path, &eviction{guarded: true, done: func(did bool, _ error) {
			defer wg.Done()
			if did {
				removed.Add(1)
				s.m.logger.Info("removing the local copy of a deleted object", "path", path)
			}
		}})
	}
	wg.Wait() // each ends by itself, at Close too: they are the evictor's
	return int(removed.Load())
}

// A scan checks some copies, its suspects, against a listing of the remote. It merges the two in the order of their
// paths, and holds one page of the listing at a time. To skip a long stretch without suspects, it starts a new listing.
// Not every store lists in byte order, so a suspect that the listing passes over may still exist.

// scanPage is how many objects a page of a listing has.
const scanPage = 1000

// compareFolder returns the suspects under a parent that the remote does not list as they are, also beside
// an error. Where listing is not allowed, all are returned.
func (s *scanner) compareFolder(ctx context.Context, parent string, suspects []suspect) ([]suspect, error) {
	if parent != "" {
		parent += "/"
	}
	doubted, rest, err := s.compare(ctx, objectstore.ListOptions{Prefix: parent}, suspects)
	if errors.Is(err, objectstore.ErrPermissionDenied) {
		return append(doubted, rest...), nil
	}
	return doubted, err
}

// compareAcrossFolders is compareFolder for the folder that has all suspects. After a failure it returns the
// rest, to be listed by their own folders: the remote may allow only those, or no offsets.
func (s *scanner) compareAcrossFolders(ctx context.Context, suspects []suspect) (doubted, rest []suspect) {
	prefix, last := string(suspects[0].path), string(suspects[len(suspects)-1].path)
	for !strings.HasPrefix(last, prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	prefix = prefix[:strings.LastIndexByte(prefix, '/')+1]
	options := objectstore.ListOptions{Prefix: prefix, Extensions: objectstore.WithExtension(objectstore.Extensions{}, needsOffset{})}
	doubted, rest, _ = s.compare(ctx, options, suspects)
	return doubted, rest
}

// compare returns the suspects that are not listed as they are, and after an error those that it has not reached.
func (s *scanner) compare(ctx context.Context, options objectstore.ListOptions, suspects []suspect) (doubted, rest []suspect, err error) {
	note := func(x suspect, listed *objectstore.ObjectMeta) {
		x.listedOther = listed != nil && x.differsFrom(listed)
		if !s.m.noteListed(x, listed) {
			doubted = append(doubted, x)
		}
	}
	for len(suspects) > 0 && err == nil {
		suspects, err = s.listFrom(ctx, options, suspects, note)
	}
	return doubted, suspects, err
}

// noteListed reports whether a listing has a copy's version; listed is nil if it lacks the object. It
// sets the trust in the copy, so that reads need not wait for the scan's judgment.
func (m *Mirror) noteListed(x suspect, listed *objectstore.ObjectMeta) bool {
	switch {
	case listed == nil:
		m.local.Index.SetTrust(x.entry, local.Unconfirmed)
		return false
	case x.differsFrom(listed):
		m.local.Index.SetTrust(x.entry, local.Suspect)
		return false
	case m.local.Index.TrustOf(x.path) != local.Suspect: // only a HEAD ends that
		m.local.Index.SetTrust(x.entry, local.Trusted)
	}
	return true
}

// listFrom makes one list that begins at the first suspect, and notes those that it passes. It
// returns the others.
func (s *scanner) listFrom(ctx context.Context, options objectstore.ListOptions, suspects []suspect, note func(suspect, *objectstore.ObjectMeta)) ([]suspect, error) {
	next, count, others := 0, 0, 0
	options.Offset = justBefore(suspects[0].path)
	for object, err := range s.m.list(ctx, s.retry, options) {
		if err != nil {
			return suspects[next:], err
		}
		count++
		others++
		for ; next < len(suspects) && suspects[next].path < object.Path; next++ {
			others = 0
			note(suspects[next], nil)
		}
		if next < len(suspects) && suspects[next].path == object.Path {
			others = 0
			note(suspects[next], new(object))
			next++
		}
		if next == len(suspects) {
			return nil, nil
		}
		mayLeap := others >= scanPage
		if s.m.options.ScanAcrossFolders && !s.m.refusesOffsets.Load() {
			mayLeap = count%scanPage == 0 // the next page costs a call either way
		}
		if mayLeap && next > 0 && justBefore(suspects[next].path) > string(object.Path) {
			return suspects[next:], nil
		}
	}
	for _, x := range suspects[next:] {
		note(x, nil)
	}
	return nil, nil
}

// justBefore returns a string that sorts before a path, with few paths between.
func justBefore(path objectstore.Path) string {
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
