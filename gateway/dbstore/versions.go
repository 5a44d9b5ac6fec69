package dbstore

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/stardustdb/stardust"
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
	versions, err := l.store.allVersions(l.tree, objectstore.Path(key), h)
	if err != nil {
		return err
	}
	list := make([]objectstore.ObjectVersion, len(versions))
	for i := range versions {
		list[i] = versions[i].ObjectVersion
	}
	return l.emit(list)
}

func (l *versionLister) emit(list []objectstore.ObjectVersion) error {
	if len(list) > 0 && len(list[0].Path) <= objectstore.MaxPathLength && !l.yield(list, nil) {
		return errStop
	}
	return nil
}
