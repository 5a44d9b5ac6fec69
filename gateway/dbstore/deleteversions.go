package dbstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

var _ objectstore.VersionDeleter = (*Store)(nil)

// DeleteVersions implements objectstore.VersionDeleter, with [stardust.DB.ForgetVersions], and
// gives the space back. A call costs about as much as a forget, however many versions it names.
//
// A version that a tag shows, or that another program moved to its key, is refused with
// ErrPermissionDenied. A delete marker
// goes only as the latest version, or with the version before it.
func (s *Store) DeleteVersions(ctx context.Context, versions map[objectstore.Path][]string) map[objectstore.Path]error {
	failures := make(map[objectstore.Path]error)
	going := make(map[objectstore.Path][]stardust.Record)
	s.retiring.Lock()
	defer s.retiring.Unlock()
	for path, ids := range versions {
		var err error
		if going[path], err = s.retire(ctx, path, ids); err != nil {
			failures[path] = s.fail(objectstore.OpDelete, path, err)
			delete(going, path)
		}
	}
	all := slices.Concat(slices.Collect(maps.Values(going))...)
	if len(all) == 0 {
		return failures
	}
	report, err := s.db.ForgetVersions(ctx, all)
	if err != nil {
		for path := range going {
			failures[path] = s.fail(objectstore.OpDelete, path, err)
		}
	} else if report.Chunks > 0 {
		_, _ = s.db.Compact(ctx, &stardust.CompactOptions{Quick: true}) // or the next one gives the space back
	}
	return failures
}

// retire makes the newest version that stays the current one, and returns the records to forget.
func (s *Store) retire(ctx context.Context, path objectstore.Path, ids []string) ([]stardust.Record, error) {
	if err := check(ctx, path); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(ids, func(id string) bool { return !isVersionID(id) }); i >= 0 {
		return nil, fmt.Errorf("%w: %.64q is no version id", objectstore.ErrNotFound, ids[i])
	}
	for {
		going, err := s.retireOnce(ctx, path, ids)
		if !isStale(err) && !errors.Is(classify(err), objectstore.ErrAlreadyExists) { // or it was written meanwhile
			return going, err
		}
	}
}

func (s *Store) retireOnce(ctx context.Context, path objectstore.Path, ids []string) (going []stardust.Record, err error) {
	now, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	if isFolder(path) { // it has one version, and no history
		if folder, err := s.find(now, path); err != nil || !slices.ContainsFunc(ids, func(id string) bool { return hasVersion(now, folder, id) }) {
			return nil, nil
		}
		_, err := s.remove(ctx, path, "*")
		return nil, err
	}
	history, err := s.history(ctx, now, path)
	if errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument) {
		return nil, nil // nothing was ever there
	} else if err != nil {
		return nil, err
	}
	all, err := s.versionsOf(now, path, history)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	goes := func(v pathVersion) bool { return slices.Contains(ids, v.Version) }
	top := slices.IndexFunc(all, func(v pathVersion) bool { return !goes(v) })
	returns := top > 0 && !all[top].DeleteMarker
	for i, v := range all {
		switch {
		case v.DeleteMarker && goes(v) && top >= 0 && i > top && !goes(all[i+1]):
			return nil, fmt.Errorf("%w: a delete marker goes only as the latest version, or with the one before it", objectstore.ErrUnsupported)
		case !v.DeleteMarker && goes(v):
			going = append(append(going, v.record), v.earlier...)
		}
	}
	var current stardust.Record
	if !all[0].DeleteMarker {
		current = all[0].record
	}
	if err := s.db.CheckForgetVersions(ctx, slices.DeleteFunc(slices.Clone(going), func(r stardust.Record) bool { return r == current })); err != nil {
		return nil, errDenied(err)
	}
	if current.Entity != 0 && top != 0 {
		if err := s.checkCurrent(current); err != nil {
			return nil, err
		}
	}
	live := s.db.Tree().WithContext(ctx)
	switch {
	case returns:
		err = s.bringBack(live, path, all[top], current)
	case top != 0 && current.Entity != 0:
		if err = live.Remove(current.Entity, current.Revision); err == nil {
			s.removeEmptyParents(ctx, live, s.in(path))
		}
	}
	return going, err
}

// checkCurrent is CheckForgetVersions for a current version, before a commit ends it.
func (s *Store) checkCurrent(current stardust.Record) error {
	tags, err := s.db.Tags()
	if err != nil {
		return err
	}
	own, err := s.db.Tree().History(current.Entity)
	if err != nil {
		return err
	}
	if n := len(own); n > 1 && (own[n-2].Parent != current.Parent || own[n-2].Name != current.Name) {
		return errDenied(errors.New("the version began with a move"))
	}
	if slices.ContainsFunc(tags, func(t stardust.Tag) bool { return t.Revision >= current.Revision }) {
		return errDenied(errors.New("the version is kept by a tag"))
	}
	return nil
}

func errDenied(why error) error {
	if own, ok := errors.AsType[*stardust.Error](why); ok && own.Status != stardust.StatusInvalidArgument {
		return why
	}
	return fmt.Errorf("%w: %s", objectstore.ErrPermissionDenied, why.Error())
}

// bringBack writes an earlier version as the current one, with its id, time and ETag.
func (s *Store) bringBack(live stardust.Tree, path objectstore.Path, v pathVersion, current stardust.Record) error {
	attributes, err := v.tree.AttributesToCopy(v.record.Entity, true)
	if err != nil {
		return err
	}
	members := map[string]any{"stardust/http": nil, "stardust/metadata": nil, "stardust/tags": nil}
	var own map[string]json.RawMessage
	text, err := attributes.JSON()
	if err == nil {
		err = json.Unmarshal(text, &own)
	}
	if err != nil {
		return err
	}
	for name, value := range own {
		members[name] = value
	}
	members[attributeETag] = keptETag{ETag: v.ETag, SHA256: v.record.Digest.String(), Version: v.Version, Time: v.LastModified}
	if attributes, err = document(members); err != nil {
		return err
	}
	_, err = live.PutPublished(s.in(path), v.record.Digest, &stardust.PutOptions{
		Attributes: attributes, Parents: true, New: current.Entity == 0, ExpectedRevision: current.Revision,
	})
	return err
}
