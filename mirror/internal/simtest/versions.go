package simtest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/objectstore"
)

// The mirror may drop a copy for an answer of the remote only if their ETags differ. If that answer
// was to a client's read or listing, it must.

// localCopy names one copy of a path. The zero value is none.
type localCopy struct {
	etag      string
	installed int
}

// listing is what a scan has seen of a path.
type listing struct {
	etag   string
	failed int // HEADs since
}

// copyOf returns the copy that reads get now. s.mu is held.
func (s *simulation) copyOf(l *life, ob *object) localCopy {
	if l.mirror == nil || !l.mirror.Handle().Contains(ob.path) {
		return localCopy{}
	}
	return localCopy{entries(l.mirror)[ob.path].ETag, ob.installed}
}

// shown is told of the ETag in an answer that the mirror gets. With compared, the mirror may compare
// it with its copy. It returns that copy if it differs.
func (s *simulation) shown(l *life, path objectstore.Path, etag string, compared bool) (stale localCopy) {
	if s.hasEnded(l) {
		return localCopy{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ob := s.object(path)
	if ob.answered != "" && ob.answered != etag {
		ob.allowed++ // a download may have begun with the other
	}
	ob.answered = etag
	local := s.copyOf(l, ob)
	if !compared || local.etag == "" || local.etag == etag {
		return localCopy{}
	}
	ob.allowed++
	ob.deleted = true // the version that is local was
	return local
}

// refute demands that a stale copy is gone by the next quiet moment.
func (s *simulation) refute(path objectstore.Path, stale localCopy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ob := s.object(path)
	ob.refuted = cmp.Or(stale, ob.refuted)
}

// checkDropped checks that a stale copy is gone. s.mu is held.
func (s *simulation) checkDropped(l *life, ob *object, stale localCopy) {
	if stale.etag != "" && s.life == l && !l.closing && !l.dead && s.copyOf(l, ob) == stale {
		s.fail(fmt.Sprintf("stale: the copy of %q with the ETag %s stays after an answer with another", ob.path, stale.etag))
	}
}

// witness tells the model of the outcome of a GET or HEAD. o is nil for a call of the mirror's own.
func (r *remote) witness(o *op, path objectstore.Path, options *objectstore.GetOptions, result *objectstore.GetResult, err error) {
	if o != nil && o.kind != opScan && errors.Is(err, objectstore.ErrNotFound) {
		r.s.shownGone(r.l, path)
	}
	switch {
	case err == nil:
		stale := r.s.shown(r.l, path, result.Meta.ETag, o != nil || options.Head)
		if o != nil && slices.Contains([]opKind{opGet, opHead, opReadMutable, opList}, o.kind) {
			r.s.refute(path, stale)
		}
	case errors.Is(err, objectstore.ErrPrecondition):
		r.s.shown(r.l, path, "not "+options.IfMatch, o != nil)
	case o != nil && o.kind == opList:
		r.s.shown(r.l, path, o.listed, true) // the listing counts if the HEAD that would decide fails
	case mayScan(o) && options.Head && !isDescribe(o, options) && errors.Is(err, errInjected):
		etag := r.s.scanHeadFailed(r.l, path)
		if etag != "" {
			r.s.shown(r.l, path, etag, true)
		}
	}
}

// shownGone is told that a client's call has found no object. A download that has seen one must
// start over: the mirror cannot tell which answer is the newer.
func (s *simulation) shownGone(l *life, path objectstore.Path) {
	if s.hasEnded(l) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now, running := progressOf(l.mirror.Handle().Stats(), path)
	if running && now.Size >= 0 {
		s.object(path).allowed++
	}
}

// mayScan reports whether a call for o may be a scan's. The periodic scan has no operation.
func mayScan(o *op) bool { return o == nil || o.kind == opScan }

// scanned is told of an object in a scan's listing.
func (s *simulation) scanned(l *life, object objectstore.ObjectMeta) {
	if s.hasEnded(l) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.object(object.Path).listed = listing{etag: object.ETag}
}

// scanHeadFailed counts a failure of the HEAD that would decide about a listed object. Once no
// retry is left the listing counts, and it returns that ETag, once.
func (s *simulation) scanHeadFailed(l *life, path objectstore.Path) (etag string) {
	if s.hasEnded(l) {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ob := s.object(path)
	if s.config.maxRetries.Or(objectstore.RetryForever).Allow(ob.listed.failed) {
		ob.listed.failed++
		return ""
	}
	etag = ob.listed.etag
	ob.listed = listing{}
	return etag
}

// showListed has a client's listing yield an object, by which time a stale copy must be gone.
func (r *remote) showListed(o *op, object objectstore.ObjectMeta, yield func() bool) bool {
	s := r.s
	o.listed = object.ETag
	stale := s.shown(r.l, object.Path, object.ETag, true)
	now, _ := objectstore.Head(context.Background(), s.store, object.Path)
	more := yield()
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.ETag == object.ETag && !o.canceled { // or the page is older than the copy
		s.checkDropped(r.l, s.object(object.Path), stale)
	}
	return more
}

// checkPair checks what a kill would leave just before an object file is renamed into place: never
// one version's bytes under another's metadata. s.mu is held.
func (s *simulation) checkPair(name string) {
	path := s.names[name]
	if !isMutable(path) {
		return
	}
	data, _ := s.disk.ReadFile(filepath.Join(root, name))
	text, _ := s.disk.ReadFile(filepath.Join(root, name+".meta"))
	var meta struct{ ETag string }
	have := versionOf(path, data)
	if have > 0 && json.Unmarshal(text, &meta) == nil && s.mutable(path).byETag[meta.ETag] != have {
		s.fail(fmt.Sprintf("bytes: a kill would leave version %d of %q under the ETag of another", have, path))
	}
}
