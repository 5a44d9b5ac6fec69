package dbstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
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
		l := versionLister{store: s, bounds: bounds{options.Prefix, options.Offset}, yield: yield}
		if err := l.run(ctx); err != nil && !errors.Is(err, errStop) {
			yield(nil, s.fail(objectstore.OpVersions, objectstore.Path(options.Prefix), err))
		}
	}
}

// versionLister walks the histories of paths in the order of their keys.
type versionLister struct {
	bounds
	store *Store
	tree  stardust.Tree
	yield func([]objectstore.ObjectVersion, error) bool
}

func (l *versionLister) run(ctx context.Context) (err error) {
	if l.tree, err = l.store.view(ctx); err != nil {
		return err
	}
	base := l.base()
	if base != "" && checkPath(objectstore.Path(base)) != nil {
		return nil // no object was ever there
	}
	history, err := l.store.history(ctx, l.tree, objectstore.Path(base))
	switch {
	case errors.Is(err, stardust.StatusInvalidArgument), errors.Is(err, stardust.StatusNotFound):
		return nil // nor there
	case err != nil:
		return err
	}
	return l.walk(history, base)
}

// walk yields what has been beneath a path whose key is base. Directories are held back as
// in [lister.walk]; each held one's name begins with that of the one before.
func (l *versionLister) walk(in stardust.PathHistory, base string) error {
	if err := l.folder(base); err != nil {
		return err
	}
	var held []stardust.PathHistory
	hold := func(h stardust.PathHistory) {
		isDirectory := func(v stardust.PathVersion) bool { return v.Record.Kind == stardust.KindDirectory }
		if l.wantsBelow(base+h.Name+"/") && slices.ContainsFunc(h.Versions(), isDirectory) {
			held = append(held, h)
		}
	}
	release := func(before string) (err error) {
		for n := len(held) - 1; err == nil && n >= 0 && (before == "" || held[n].Name+"/" < before); n-- {
			err, held = l.walk(held[n], base+held[n].Name+"/"), held[:n]
		}
		return err
	}
	from := l.first(base)
	for _, name := range from.earlier() {
		if h, err := in.Resolve(name); err == nil {
			hold(h)
		} else if !errors.Is(err, stardust.StatusInvalidArgument) {
			return err
		}
	}
	for h, err := range in.Children(from.name) {
		if err != nil {
			return err
		}
		if beyond(base+h.Name, l.prefix) {
			break
		}
		if err := release(h.Name); err != nil {
			return err
		}
		if err := l.file(base+h.Name, h); err != nil {
			return err
		}
		hold(h)
	}
	return release("")
}

// folder yields the object "a/", if there is one.
func (l *versionLister) folder(key string) error {
	if !l.wantsObject(key) {
		return nil
	}
	record, err := l.store.find(l.tree, objectstore.Path(key))
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	meta, err := l.store.meta(l.tree, objectstore.Path(key), record)
	if err != nil {
		return err
	}
	return l.emit([]objectstore.ObjectVersion{{ObjectMeta: meta}})
}

// file yields the versions of the files that have had a key.
func (l *versionLister) file(key string, h stardust.PathHistory) error {
	if !l.wantsObject(key) {
		return nil
	}
	versions, err := l.store.versionsOf(l.tree, objectstore.Path(key), h)
	if err != nil {
		return err
	}
	list := make([]objectstore.ObjectVersion, len(versions))
	for i := range versions {
		list[i] = versions[i].ObjectVersion
	}
	return l.emit(list)
}

// pathVersion is a version of an object, with its record and a tree that has it.
type pathVersion struct {
	objectstore.ObjectVersion
	record stardust.Record
	tree   stardust.Tree
	// earlier are the records that it had before it was brought back.
	earlier []stardust.Record
}

// versionsOf returns the versions of the files that have had a key, the latest first, and a
// delete marker wherever none followed at once.
func (s *Store) versionsOf(now stardust.Tree, key objectstore.Path, h stardust.PathHistory) (list []pathVersion, _ error) {
	listed := make(map[string]int) // a version comes twice if it was brought back, or its directory was
	next := int64(0)               // when the version after this one came
	for _, v := range slices.Backward(h.Versions()) {
		if v.Record.Kind != stardust.KindFile {
			continue
		}
		then, err := s.db.KeptFrom(v.Since)
		if err != nil {
			return nil, err
		}
		meta, err := s.meta(then.Tree(), key, v.Record)
		if errors.Is(err, stardust.StatusNotFound) {
			continue // it was deleted meanwhile
		} else if err != nil {
			return nil, err
		}
		ended := v.Until != next
		next = v.Since
		if i, twice := listed[meta.Version]; twice {
			list[i].earlier = append(list[i].earlier, v.Record)
			continue
		}
		if ended {
			marker, err := s.meta(now, key, stardust.Record{Revision: v.Until})
			if err != nil {
				return nil, err
			}
			marker.ETag = ""
			list = append(list, pathVersion{ObjectVersion: objectstore.ObjectVersion{ObjectMeta: marker, DeleteMarker: true}})
		}
		listed[meta.Version] = len(list)
		list = append(list, pathVersion{ObjectVersion: objectstore.ObjectVersion{ObjectMeta: meta}, record: v.Record, tree: then.Tree()})
	}
	return list, nil
}

func (l *versionLister) emit(list []objectstore.ObjectVersion) error {
	if len(list) > 0 && len(list[0].Path) <= objectstore.MaxPathLength && !l.yield(list, nil) {
		return errStop
	}
	return nil
}

// top returns the path in the database of the directory that a request is confined to: the
// root of its grant if that lies within the store, or else the store's own.
func (s *Store) top(ctx context.Context) string {
	root := strings.Trim(path.Clean("/"+grant.From(ctx).Root), "/")
	if s.dir == "" || strings.HasPrefix(root, s.dir+"/") {
		return root
	}
	return s.dir
}

// history returns the history of a key beneath the directory that is the request's top now.
func (s *Store) history(ctx context.Context, tree stardust.Tree, key objectstore.Path) (stardust.PathHistory, error) {
	top := &grant.Grant{Root: s.top(ctx)}
	beneath, inside := top.Relative(s.in(key))
	if !inside {
		return stardust.PathHistory{}, objectstore.ErrPermissionDenied
	}
	directory, err := tree.Resolve(top.Root)
	if err != nil {
		return stardust.PathHistory{}, err
	}
	return tree.PathHistory(directory.Entity, beneath)
}

// version returns the version of an object that has an id, and a tree that has it.
func (s *Store) version(ctx context.Context, now stardust.Tree, path objectstore.Path, id string) (stardust.Tree, stardust.Record, error) {
	// Unless a directory above it was moved since, it is found without the history.
	digits, _, _ := strings.Cut(id, ".")
	revision, _ := strconv.ParseInt(digits, 10, 64) // or no version has the id
	if snapshot, err := s.db.KeptFrom(revision); err == nil {
		then := snapshot.Tree().WithContext(ctx)
		if record, err := s.find(then, path); err == nil && hasVersion(then, record, id) && s.sameRoot(ctx, then, now) {
			return then, record, nil
		}
	}
	history, err := s.history(ctx, now, path)
	if err != nil {
		return now, stardust.Record{}, err
	}
	for _, v := range slices.Backward(history.Versions()) {
		if isFolder(path) != (v.Record.Kind == stardust.KindDirectory) {
			continue
		}
		then, err := s.db.KeptFrom(v.Since)
		if err != nil {
			return now, stardust.Record{}, err
		}
		if tree := then.Tree().WithContext(ctx); hasVersion(tree, v.Record, id) {
			return tree, v.Record, nil
		}
	}
	return now, stardust.Record{}, fmt.Errorf("%w: the object has no version %q", objectstore.ErrNotFound, id)
}

// sameRoot reports whether a request's top is one directory in both trees. An earlier one of
// its name may have been somebody else's.
func (s *Store) sameRoot(ctx context.Context, then, now stardust.Tree) bool {
	was, err1 := then.Resolve(s.top(ctx))
	is, err2 := now.Resolve(s.top(ctx))
	return err1 == nil && err2 == nil && was.Entity == is.Entity
}
