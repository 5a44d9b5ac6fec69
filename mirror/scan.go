package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// scanner finds local copies of objects that others have deleted remotely (RFC
// 0034, Remote Scan) or that were overwritten there.
type scanner struct {
	m     *Mirror
	mu    sync.Mutex      // one scan at a time
	retry *source.Retrier // of that scan

	resultMu sync.Mutex
	result   ScanResult
}

// scanRetries bounds the retries of a call or a refetch in a periodic scan. The next scan tries
// again, and meanwhile a prefix or an object that keeps failing must not hold up the others.
const scanRetries = 10

// loop scans at once and then every interval, until ctx ends.
func (s *scanner) loop(ctx context.Context, interval time.Duration) {
	retry := s.m.retry.AtMost(scanRetries)
	for {
		if s.m.keeper != nil {
			s.m.local.ForgetVanished()
		}
		if result, err := s.scan(ctx, retry); err != nil && ctx.Err() == nil {
			s.m.logger.Warn("remote scan partly failed", "failed_prefixes", result.Failed, "error", err)
		}
		if s.m.options.Clock.Sleep(ctx, interval) != nil {
			return
		}
	}
}

// Scan makes one remote scan now: it removes the local copies of objects that
// are no longer in the remote, and refetches those that were overwritten. It
// returns what it did, and an error that joins those of the LIST and HEAD calls
// that failed; their local copies are left alone.
func (m *Mirror) Scan(ctx context.Context) (ScanResult, error) {
	leave, err := m.enter("scan", "")
	if err != nil {
		return ScanResult{}, err
	}
	defer leave()
	return m.scanner.scan(ctx, m.retry)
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
}

func (s *scanner) scan(ctx context.Context, retry *source.Retrier) (ScanResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retry = retry
	m := s.m
	result := ScanResult{Started: m.options.Clock.Now()}
	groups, count, err := s.snapshot(ctx)
	result.Local = count
	var errs error
	if err != nil {
		errs = m.fail("scan", "", local.Fail("list the directory", "", err))
	}
	for _, parent := range slices.Sorted(maps.Keys(groups)) {
		if ctx.Err() != nil {
			errs = errors.Join(errs, m.fail("scan", "", ctx.Err()))
			break
		}
		result.Prefixes++
		absent, changed, err := s.compare(ctx, parent, groups[parent])
		if err != nil {
			result.Failed++
			errs = errors.Join(errs, err)
			continue
		}
		result.Removed += s.remove(absent)
		for _, x := range absent {
			m.keeper.deleted(x.path)
		}
		for _, x := range changed {
			errs = errors.Join(errs, s.renew(ctx, x, &result))
			if ctx.Err() != nil {
				break
			}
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

// snapshot returns the local files by the parent of their object's path. It
// reads the directory, not the map, and it comes before every LIST: files are
// installed only after they exist remotely, so one that appears later is never
// taken for a deleted one.
func (s *scanner) snapshot(ctx context.Context) (groups map[string][]suspect, count int, err error) {
	d := s.m.local
	seen := map[local.FileName]bool{}
	nameless := map[local.FileName]bool{}
	groups = map[string][]suspect{}
	add := func(path objectstore.Path) {
		count++
		groups[path.Parent()] = append(groups[path.Parent()], suspect{path, d.Index.Get(path)})
	}
	for file, err := range d.FS.List(d.Dir) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return nil, count, err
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
	return groups, count, nil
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

// scanLeap is how many non-local objects a scan lists between two local ones before it
// begins a new list at the second: about a page.
const scanLeap = 1000

// compare returns the suspects under a parent that the remote doesn't list, and
// those that it lists as another version. It lists from the first local name to
// the last and holds no more than a page. Not every store lists in byte order, so a suspect that the
// list seems to pass over is asked for by name, as all are where listing is not allowed.
func (s *scanner) compare(ctx context.Context, parent string, suspects []suspect) (absent, changed []suspect, err error) {
	prefix := ""
	if parent != "" {
		prefix = parent + "/"
	}
	slices.SortFunc(suspects, func(a, b suspect) int { return strings.Compare(string(a.path), string(b.path)) })
	// A path may have files under both its plain and its hashed name, but is listed once.
	suspects = slices.CompactFunc(suspects, func(a, b suspect) bool { return a.path == b.path })
	judge := func(x suspect, listed *objectstore.ObjectMeta) error {
		if listed == nil {
			object, err := s.m.head(ctx, s.retry, x.path)
			if errors.Is(err, objectstore.ErrNotFound) {
				absent = append(absent, x)
				return nil
			} else if err != nil {
				return err
			}
			listed = &object
		}
		if x.differsFrom(listed) {
			changed = append(changed, x)
		}
		return nil
	}
	for from := 0; from < len(suspects); {
		next, err := s.listFrom(ctx, prefix, suspects, from, judge)
		if err != nil {
			return nil, nil, err
		}
		from = next
	}
	return absent, changed, nil
}

// listFrom makes one list that begins at suspect number next, and judges those
// that it passes. It returns the number of the suspect to continue with.
func (s *scanner) listFrom(ctx context.Context, prefix string, suspects []suspect, next int, judge func(suspect, *objectstore.ObjectMeta) error) (int, error) {
	options := objectstore.ListOptions{Prefix: prefix, Offset: justBefore(suspects[next].path)}
	first, others := next, 0
	for object, err := range s.m.list(ctx, s.retry, options) {
		if errors.Is(err, objectstore.ErrPermissionDenied) {
			break
		} else if err != nil {
			return 0, err
		}
		for ; next < len(suspects) && suspects[next].path < object.Path; next++ {
			others = 0
			if err := judge(suspects[next], nil); err != nil {
				return 0, err
			}
		}
		switch {
		case next == len(suspects):
			return next, nil
		case suspects[next].path == object.Path:
			others = 0
			if err := judge(suspects[next], new(object)); err != nil {
				return 0, err
			}
			if next++; next == len(suspects) {
				return next, nil
			}
		default:
			if others++; others >= scanLeap && next > first && justBefore(suspects[next].path) > string(object.Path) {
				return next, nil
			}
		}
	}
	for ; next < len(suspects); next++ {
		if err := judge(suspects[next], nil); err != nil {
			return 0, err
		}
	}
	return next, nil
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

// differsFrom reports whether the copy is of another version.
func (x suspect) differsFrom(object *objectstore.ObjectMeta) bool {
	return x.entry != nil && source.Differs(x.entry.Meta(x.path), *object)
}

// renew refetches a copy that was listed as another version, and counts it in result. It
// removes the copy only if that fails for good: a policy may rely on the path staying local.
func (s *scanner) renew(ctx context.Context, x suspect, result *ScanResult) error {
	m := s.m
	// Some stores spell an ETag differently in lists.
	object, err := m.head(ctx, s.retry, x.path)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
	case err != nil:
		return err
	case !x.differsFrom(&object) || m.local.Index.Get(x.path) != x.entry:
		return nil
	case !m.ordering.Idle(x.path):
		return nil // a refetch would undo a queued eviction; the next scan looks again
	default:
		m.logger.Warn("refetching overwritten object", "path", x.path)
		ctx, giveUp := context.WithCancelCause(ctx)
		defer giveUp(nil)
		f := m.downloads.Launch(x.path, download.Demand{Force: true})
		if s.retry.Max != m.retry.Max {
			// Only the scan leaves: whoever has joined the download keeps its retries.
			f.WhenFailing(scanRetries, giveUp)
		}
		if m.await(ctx, f) == nil {
			result.Refetched++
			return nil
		}
		if err := context.Cause(ctx); err != nil {
			return m.fail("scan", x.path, err)
		}
	}
	result.Removed += s.remove([]suspect{x})
	return nil
}

// remove removes local copies, each in its turn like an eviction, unless the
// snapshot's copy has been replaced. It waits for them and returns how many it
// removed.
func (s *scanner) remove(suspects []suspect) int {
	var wg sync.WaitGroup
	var mu sync.Mutex
	removed := 0
	for _, x := range suspects {
		wg.Add(1)
		s.m.evictions.enqueue(x.path, &eviction{guarded: true, only: x.entry, done: func(did bool, _ error) {
			defer wg.Done()
			if did {
				mu.Lock()
				removed++
				mu.Unlock()
				s.m.logger.Info("removing the local copy of a deleted or overwritten object", "path", x.path)
			}
		}})
	}
	wg.Wait() // each ends by itself, at Close too: they are the evictor's
	mu.Lock()
	defer mu.Unlock()
	return removed
}
