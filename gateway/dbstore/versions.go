package dbstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// Versions implements objectstore.VersionedStore, from the history of each path:
// anything that removed a file from the path leaves a delete marker, including a move
// by another program. A directory has one version, and none once it is gone.
func (s *Store) Versions(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[[]objectstore.ObjectVersion, error] {
	if options == nil {
		options = &objectstore.ListOptions{}
	}
	return func(yield func([]objectstore.ObjectVersion, error) bool) {
		l := versionLister{store: s, keyRange: keyRange{options.Prefix, options.Offset}, yield: yield}
		l.page, _ = objectstore.ExtensionOf[s3store.VersionPage](options.Extensions)
		if err := l.run(ctx); err != nil && !errors.Is(err, errStop) {
			yield(nil, s.wrapError(storeop.Versions, objectstore.Path(options.Prefix), err))
		}
	}
}

// versionLister walks the histories of paths in the order of their keys.
type versionLister struct {
	keyRange
	store *Store
	tree  stardust.Tree
	yield func([]objectstore.ObjectVersion, error) bool
	page  s3store.VersionPage // zero if all versions are wanted
}

func (l *versionLister) run(ctx context.Context) (err error) {
	if l.tree, err = l.store.view(ctx); err != nil {
		return err
	}
	base := l.baseDirectoryKey()
	if base != "" && checkPath(objectstore.Path(base)) != nil {
		return nil // no object was ever there
	}
	history, err := l.store.history(ctx, l.tree, objectstore.Path(base))
	switch {
	case errors.Is(err, stardust.StatusInvalidArgument), errors.Is(err, stardust.StatusNotFound):
		return nil // no object was ever beneath the prefix
	case err != nil:
		return err
	}
	return l.walk(ctx, history, base)
}

// walk yields the versions of all files that have been beneath a path whose key is base.
// Directories are held back as in [lister.walk]; each held one's name begins with that of the one
// before.
func (l *versionLister) walk(ctx context.Context, in nodes.PathHistory, base string) error {
	if err := l.yieldFolder(base); err != nil {
		return err
	}
	var held []nodes.PathHistory
	hold := func(h nodes.PathHistory) error {
		if !l.wantsBelow(base + h.Name + "/") {
			return nil
		}
		whole, err := h.Newest(0)
		if slices.ContainsFunc(whole.Versions(), func(v nodes.PathVersion) bool { return v.Record.Kind == stardust.KindDirectory }) {
			held = append(held, h)
		}
		return err
	}
	release := func(before string) (err error) {
		for n := len(held) - 1; err == nil && n >= 0 && (before == "" || held[n].Name+"/" < before); n-- {
			err, held = l.walk(ctx, held[n], base+held[n].Name+"/"), held[:n]
		}
		return err
	}
	from := l.startIn(base)
	for _, name := range from.earlierDirectories() {
		h, err := in.Resolve(name)
		if err == nil {
			err = hold(h)
		}
		if err != nil && !errors.Is(err, stardust.StatusInvalidArgument) {
			return err
		}
	}
	for h, err := range in.Children(from.name) {
		if err != nil {
			return err
		}
		if isPastPrefix(base+h.Name, l.prefix) {
			break
		}
		if err := release(h.Name); err != nil {
			return err
		}
		if err := l.yieldFileVersions(ctx, base+h.Name, h); err != nil {
			return err
		}
		if err := hold(h); err != nil {
			return err
		}
	}
	return release("")
}

// yieldFolder yields the folder object of a directory, such as "a/", if there is one.
func (l *versionLister) yieldFolder(key string) error {
	if !l.wantsObject(key) {
		return nil
	}
	record, err := l.store.find(l.tree, objectstore.Path(key))
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	meta, err := l.store.objectMeta(l.tree, objectstore.Path(key), record)
	if err != nil {
		return err
	}
	return l.emit([]objectstore.ObjectVersion{{ObjectMeta: meta}})
}

// yieldFileVersions yields the versions of the files that have had a key.
func (l *versionLister) yieldFileVersions(ctx context.Context, key string, h nodes.PathHistory) (err error) {
	if !l.wantsObject(key) {
		return nil
	}
	var list []objectstore.ObjectVersion
	if l.page.From != "" && key == l.prefix {
		list, err = l.store.laterPage(ctx, objectstore.Path(key), l.page)
	} else {
		list, err = l.store.listVersions(l.tree, objectstore.Path(key), h, l.page.IsFull)
	}
	if err != nil {
		return err
	}
	return l.emit(list)
}

func (l *versionLister) emit(list []objectstore.ObjectVersion) error {
	if len(list) > 0 && len(list[0].Path) <= objectstore.MaxPathLength && !l.yield(list, nil) {
		return errStop
	}
	return nil
}

// An object's versions are a view of its path's history, which no client can change.
//
//   - Each record that a file had at the path is a version. Tagging a version, or bringing it
//     back, makes another record with the same id.
//   - Deleting a version marks its records at this path. The view leaves them out.
//   - Where no file followed a version at once, a delete marker does. It is shown with the newest
//     version before it that is not left out, unless that one was brought back later.

// pathVersion is a version of an object, with its latest record and a tree that has it.
type pathVersion struct {
	objectstore.ObjectVersion
	record stardust.Record
	tree   stardust.Tree
	since  int64 // the revision that brought the record to the path
}

// revisionSpan is the revisions in which a record was at a key.
type revisionSpan struct {
	from, until int64 // until is zero while the record is at the key
	deleted     bool
	repeated    bool // a later record has the same id
}

// markerFinder places the delete markers among a key's versions. It is given the spans of revisions
// in which records were at the key, the latest first.
type markerFinder struct {
	later   int64 // when the stay after this one began
	removal int64 // the revision of a delete marker that waits for a version to be shown with
}

// next takes the next older span of a key's history, and returns the revision of the delete marker
// that is listed with that span's version, or zero.
func (m *markerFinder) next(s revisionSpan) (marker int64) {
	if s.until != m.later {
		m.removal = s.until
	}
	m.later = s.from
	if s.repeated {
		m.removal = 0
	}
	if !s.deleted {
		marker = m.removal
		m.removal = 0
	}
	return marker
}

// deletedVersionMark returns the mark that says that a record was deleted as a version of a key.
func (s *Store) deletedVersionMark(key objectstore.Path, r stardust.Record) versionMark {
	return versionMark{Entity: r.Entity, Revision: r.Revision, Key: s.treePath(key)}
}

// versionsOf yields the records and delete markers that a key shows, the latest first.
func (s *Store) versionsOf(now stardust.Tree, key objectstore.Path, h nodes.PathHistory) iter.Seq2[pathVersion, error] {
	return func(yield func(pathVersion, error) bool) {
		seen := make(map[string]bool)
		var markers markerFinder
		for at, err := range reads.Backward(h) {
			if err != nil {
				yield(pathVersion{}, err)
				return
			}
			if at.Record.Kind != stardust.KindFile {
				continue
			}
			v, deleted, err := s.describeVersion(now, key, at)
			if errors.Is(err, stardust.StatusNotFound) {
				continue // the version was forgotten meanwhile
			}
			if err != nil {
				yield(v, err)
				return
			}
			removal := markers.next(revisionSpan{at.Since, at.Until, deleted, seen[v.Version]})
			seen[v.Version] = true
			if deleted {
				continue
			}
			if removal != 0 && !yield(s.deleteMarkerAt(now, key, removal)) {
				return
			}
			if !yield(v, nil) {
				return
			}
		}
	}
}

// describeVersion returns a record as a version of a key, and whether a client has deleted it.
func (s *Store) describeVersion(now stardust.Tree, key objectstore.Path, at nodes.PathVersion) (v pathVersion, deleted bool, err error) {
	then, err := s.db.KeptFrom(at.Since)
	if err != nil {
		return v, false, err
	}
	v = pathVersion{record: at.Record, tree: then.Tree(), since: at.Since}
	if v.ObjectMeta, err = s.objectMeta(v.tree, key, at.Record); err != nil {
		return v, false, err
	}
	deleted, err = s.isDeleted(now, key, at.Record, at.Since)
	return v, deleted, err
}

// isDeleted reports whether a client has deleted a record after it came to a key.
func (s *Store) isDeleted(now stardust.Tree, key objectstore.Path, r stardust.Record, since int64) (bool, error) {
	marked, err := markedAt(now, s.deletedVersionMark(key, r))
	return marked > since, err // a move of its directory may have brought the record back since the mark
}

// deleteMarkerAt returns the delete marker of a revision.
func (s *Store) deleteMarkerAt(now stardust.Tree, key objectstore.Path, revision int64) (pathVersion, error) {
	meta, err := s.objectMeta(now, key, stardust.Record{Revision: revision})
	meta.ETag = ""
	return pathVersion{ObjectMeta: meta, DeleteMarker: true}, err
}

// listVersions returns each version and delete marker of a key once, the latest first. isFull may be nil.
func (s *Store) listVersions(now stardust.Tree, key objectstore.Path, h nodes.PathHistory, isFull func([]objectstore.ObjectVersion) bool) (list []objectstore.ObjectVersion, _ error) {
	var shown []pathVersion // parallel to list
	index := make(map[string]int)
	for v, err := range s.versionsOf(now, key, h) {
		if err != nil {
			return nil, err
		}
		i, listed := index[v.Version]
		switch {
		case listed && shown[i].record != v.record: // an equal record came back with its directory, and keeps that later arrival
			shown[i].since = v.since
		case !listed:
			index[v.Version] = len(list)
			list, shown = append(list, v.ObjectVersion), append(shown, v)
		}
		if !listed && isFull != nil && isFull(list) {
			break
		}
	}
	for i := range list {
		arrived, err := s.times.Of(s.db, shown[i].since)
		if err != nil {
			return nil, err
		}
		if arrived.After(list[i].LastModified) {
			list[i].Arrived = arrived
		}
	}
	return list, nil
}

// laterPage returns the part of listVersions that a page asks for, without Arrived. It reads only the records that the
// key's cached history lacks, which for a client that goes from page to page are those of this page.
func (s *Store) laterPage(ctx context.Context, key objectstore.Path, page s3store.VersionPage) ([]objectstore.ObjectVersion, error) {
	l, release, err := s.cachedHistory(ctx, key)
	if err != nil {
		return nil, err
	}
	defer release()
	for {
		if from := l.listedAt(page.From); from != 0 || l.isWhole {
			list, err := l.list(ctx, cmp.Or(from, math.MaxInt64), page.IsFull)
			if err != nil || l.isWhole || page.IsFull(list) {
				return list, err
			}
		}
		if err := l.readOlder(ctx); err != nil {
			return nil, err
		}
	}
}

// requestRoot returns the path in the database of the directory that a request is confined to: the
// root of its grant if that lies within the store, or else the store's own.
func (s *Store) requestRoot(ctx context.Context) string {
	root := strings.Trim(path.Clean("/"+grant.From(ctx).Root), "/")
	if s.dir == "" || strings.HasPrefix(root, s.dir+"/") {
		return root
	}
	return s.dir
}

// history returns the history of a key, within the directory that the request is confined to now. It
// may have only the newest versions; see [reads.Backward].
func (s *Store) history(ctx context.Context, tree stardust.Tree, key objectstore.Path) (nodes.PathHistory, error) {
	return s.historyUpTo(ctx, tree, tree, key)
}

// historyUpTo is history without what came after the earlier tree then.
func (s *Store) historyUpTo(ctx context.Context, now, then stardust.Tree, key objectstore.Path) (nodes.PathHistory, error) {
	top := &grant.Grant{Root: s.requestRoot(ctx)}
	beneath, isWithin := top.Relative(s.treePath(key))
	if !isWithin {
		return nodes.PathHistory{}, objectstore.ErrPermissionDenied
	}
	directory, err := nodes.Resolve(now, top.Root)
	if err != nil {
		return nodes.PathHistory{}, err
	}
	if !grant.From(ctx).Bounded() {
		return reads.NewestAt(then, directory.Entity, beneath, reads.FirstVersions)
	}
	// What the directory held under another path was never in the grant's root.
	past, err := nodes.HistoryOfPath(then, 0, top.Root)
	if err != nil {
		return past, err
	}
	return past.Of(directory.Entity).NewestBeneath(reads.FirstVersions).Resolve(beneath)
}

// version returns the version of an object that has an id, and a tree that has it.
func (s *Store) version(ctx context.Context, now stardust.Tree, path objectstore.Path, id string) (stardust.Tree, stardust.Record, error) {
	// Unless a directory above the object has moved since, the version is found without reading the history.
	snapshot, err := s.db.KeptFrom(revisionOf(id))
	if err == nil {
		then := snapshot.Tree().WithContext(ctx)
		if record, err := s.find(then, path); err == nil && hasVersion(then, record, id) && s.sameRoot(ctx, then, now) {
			if marked, err := markedAt(now, s.deletedVersionMark(path, record)); marked == 0 {
				return then, record, err
			}
		}
	}
	history, err := s.history(ctx, now, path)
	if err != nil {
		return now, stardust.Record{}, err
	}
	for at, err := range reads.Backward(history) {
		if err != nil {
			return now, stardust.Record{}, err
		}
		if isFolder(path) != (at.Record.Kind == stardust.KindDirectory) {
			continue
		}
		v, deleted, err := s.describeVersion(now, path, at)
		if err != nil {
			return now, stardust.Record{}, err
		}
		if v.Version == id && !deleted {
			return v.tree.WithContext(ctx), v.record, nil
		}
	}
	return now, stardust.Record{}, fmt.Errorf("%w: the object has no version %q", objectstore.ErrNotFound, id)
}

// sameRoot reports whether the directory that a request is confined to is the same node in both
// trees. An earlier directory of that name may have been somebody else's.
func (s *Store) sameRoot(ctx context.Context, then, now stardust.Tree) bool {
	was, err1 := nodes.Resolve(then, s.requestRoot(ctx))
	is, err2 := nodes.Resolve(now, s.requestRoot(ctx))
	return err1 == nil && err2 == nil && was.Entity == is.Entity
}
