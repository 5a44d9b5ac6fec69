package dbstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/objectstore"
)

var _ objectstore.VersionDeleter = (*Store)(nil)

// DeleteVersions implements objectstore.VersionDeleter. It only hides the versions from this
// package, in one commit: every revision still shows what it showed, and the space comes back when
// the database's owner forgets them. If the latest version is among them, the one before returns by
// a commit of its own.
//
// A delete marker goes only as the latest version, or with the version before it.
func (s *Store) DeleteVersions(ctx context.Context, versions map[objectstore.Path][]string) map[objectstore.Path]error {
	failures := make(map[objectstore.Path]error)
	var marks []stardust.VersionMark
	var marked []objectstore.Path
	s.retiring.Lock()
	defer s.retiring.Unlock()
	for path, ids := range versions {
		records, err := s.retire(ctx, path, ids)
		if err != nil {
			failures[path] = s.fail(objectstore.OpDelete, path, err)
			continue
		}
		for _, record := range records {
			marks = append(marks, s.deletion(path, record))
		}
		marked = append(marked, path)
	}
	if len(marks) == 0 {
		return failures
	}
	// The objects have changed already, so this is done even if the client has gone.
	if err := s.db.MarkVersions(context.WithoutCancel(ctx), marks, "hid versions that were deleted over S3"); err != nil {
		for _, path := range marked {
			failures[path] = s.fail(objectstore.OpDelete, path, err)
		}
	}
	return failures
}

// retire makes the newest version that stays the current one, and returns the records to hide.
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
	all, err := s.allVersions(now, path, history)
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
