package mirror

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// Other clients may overwrite an object. The mirror does not ask before it reads a copy, but it
// uses every answer of the remote that passes:
//
//   - The answer to a GET or HEAD is proof. A copy or draft that contradicts it is dropped before the
//     caller gets the answer.
//   - An entry of a listing is a hint, and so is a caller's If-Match. Some stores spell an ETag
//     differently in listings, and a page may be older than the copy. A HEAD decides.

const (
	// confirmations is how many HEADs are made at a time for one listing.
	confirmations = 16
	// maxDropped bounds the paths that are remembered as dropped.
	maxDropped = 100_000
)

// witness is the remote as reads call it: it compares each answer with what is local.
type witness struct {
	objectstore.Store
	m *Mirror
}

// Get implements objectstore.Store.
func (w witness) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	m := w.m
	before := m.local.Index.Get(path)
	result, err := w.Store.Get(ctx, path, options)
	if options.Version != "" {
		return result, err
	}
	// The draft comes first: it may be installed until it is retired.
	d := m.drafts.find(path)
	if err == nil {
		if d != nil {
			d.compare(result.Meta)
		}
		if e := m.local.Index.Get(path); e != nil && differs(e.Meta(path), result.Meta) {
			m.dropOverwritten(path, e)
		}
		return result, nil
	}
	if d != nil {
		if version, ok := d.version(); ok && refutes(err, options, version) {
			d.retire()
		}
	}
	// A copy that has appeared since the call began may be newer than the refusal.
	switch {
	case before == nil || !refutes(err, options, before.Meta(path)):
	case !errors.Is(err, objectstore.ErrNotFound):
		m.dropOverwritten(path, before)
	case m.remove(path, before):
		bump(&m.counters.StaleCopies, 1)
		m.keeper.deleted(path)
	}
	return nil, err
}

// differs reports whether two descriptions of an object show different versions.
func differs(a, b objectstore.ObjectMeta) bool {
	return a.Size != b.Size || a.ETag != "" && b.ETag != "" && a.ETag != b.ETag ||
		a.Version != "" && b.Version != "" && a.Version != b.Version
}

// refutes reports whether the remote's error shows that it does not have a version.
func refutes(err error, options *objectstore.GetOptions, version objectstore.ObjectMeta) bool {
	switch {
	case errors.Is(err, objectstore.ErrPrecondition):
		return options.IfMatch != "" && objectstore.MatchETag(options.IfMatch, version.ETag)
	case errors.Is(err, objectstore.ErrNotModified):
		return options.IfNoneMatch != "" && !objectstore.MatchETag(options.IfNoneMatch, version.ETag)
	}
	return errors.Is(err, objectstore.ErrNotFound)
}

// confirm asks the remote for the version of an object, which drops what differs.
func (m *Mirror) confirm(ctx context.Context, path objectstore.Path) (*objectstore.GetResult, error) {
	call := watch(ctx, m.options.StallTimeout)
	defer call.Stop()
	result, err := m.witness.Get(call, path, &objectstore.GetOptions{Head: true})
	return result, explainStall(call, err)
}

// Compare tells the mirror what the remote has said of some objects in an answer that went past it,
// such as a listing. It returns once no read gets another version from a copy or a download. Where
// one differs, it asks the remote again; if that fails, the copy is dropped all the same. The
// mirror's own List and Get compare by themselves.
func (m *Mirror) Compare(ctx context.Context, objects ...objectstore.ObjectMeta) {
	var asking *errgroup.Group
	for _, object := range objects {
		d, e := m.drafts.find(object.Path), m.local.Index.Get(object.Path)
		doubted := e != nil && differs(e.Meta(object.Path), object)
		if d != nil {
			version, known := d.version()
			if !known {
				d.compare(object)
			}
			doubted = doubted || known && differs(version, object)
		}
		if !doubted {
			continue
		}
		if asking == nil {
			asking = new(errgroup.Group)
			asking.SetLimit(confirmations)
		}
		asking.Go(func() error {
			if _, err := m.confirm(ctx, object.Path); !isGone(err) && ctx.Err() == nil {
				m.drafts.retire(object.Path)
				if e := m.local.Index.Get(object.Path); e != nil && differs(e.Meta(object.Path), object) {
					m.dropOverwritten(object.Path, e)
				}
			}
			return nil
		})
	}
	if asking != nil {
		_ = asking.Wait() // none fails
	}
}

// CompareETag is [Mirror.Compare] for the answer to a GET or HEAD of the latest version, which needs
// no second question. etag is empty if the remote has no object.
func (m *Mirror) CompareETag(path objectstore.Path, etag string) {
	if d := m.drafts.find(path); d != nil {
		version, _ := d.version()
		if version.ETag != etag || etag == "" {
			d.retire()
		}
	}
	if e := m.local.Index.Get(path); e != nil && !e.IsOf(etag) {
		m.dropOverwritten(path, e)
	}
}

// Revalidate asks the remote about an object that has a copy, and drops a copy that is stale. grown
// reports that the object is longer than the copy was. A deleted object is no error. Without a
// copy it makes no call. It may be called concurrently.
func (m *Mirror) Revalidate(ctx context.Context, path objectstore.Path) (grown bool, err error) {
	e := m.local.Index.Get(path)
	if e == nil {
		return false, nil
	}
	now, err := m.confirm(ctx, path)
	if errors.Is(err, objectstore.ErrNotFound) {
		return false, nil
	}
	return err == nil && now.Meta.Size > e.Size, err
}

func (m *Mirror) dropOverwritten(path objectstore.Path, e *local.Entry) {
	if m.drop(path, e) {
		bump(&m.counters.StaleCopies, 1)
		m.logger.Warn("dropping local copy of overwritten object", "path", path)
	}
}

// drop gives up a copy that is stale or damaged, and reports whether it was still the path's. The
// policy has not asked for that, so even a ReadLocal of the path reads through until it is local
// again. Without StreamMisses any read would wait for the whole object, so its download begins.
func (m *Mirror) drop(path objectstore.Path, e *local.Entry) bool {
	if m.local.Index.Get(path) != e {
		return false
	}
	idle := m.ordering.idle(path) // or a download would cancel an eviction that waits
	m.dropped.add(path)
	if !m.remove(path, e) {
		return false
	}
	if idle && !m.options.StreamMisses {
		m.prefetch([]objectstore.Path{path})
	}
	return true
}

// remove hides a copy from reads at once, and has its files removed in their turn. It reports
// whether it was still the path's copy.
func (m *Mirror) remove(path objectstore.Path, e *local.Entry) bool {
	if !m.gate.enter() {
		return false // the directory may be another mirror's by now
	}
	defer m.gate.leave()
	if !m.local.Forget(path, e) {
		return false
	}
	m.evictions.enqueue(path, &eviction{binding: true, guarded: true})
	return true
}

// pathSet is a bounded set of paths. The zero value is empty. It may be used concurrently.
type pathSet struct {
	mu    sync.Mutex
	paths map[objectstore.Path]bool
}

func (s *pathSet) add(path objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.paths == nil || len(s.paths) >= maxDropped {
		s.paths = map[objectstore.Path]bool{}
	}
	s.paths[path] = true
}

func (s *pathSet) remove(path objectstore.Path) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.paths, path)
}

func (s *pathSet) has(path objectstore.Path) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.paths[path]
}
