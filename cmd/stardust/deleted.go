package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

// lastShownAt returns a revision that shows the last version of a path that is gone. A directory
// has its contents there, also if they were deleted before it.
func lastShownAt(s *open.Session, path string, last stardust.PathVersion) (int64, error) {
	if isDirectory(last.Record) && last.Removed {
		deletion, err := history.DeletionOf(s.DB, s.Tree, path)
		if err != nil || deletion.From == absolute(path) {
			return deletion.At, err
		}
	}
	find, revision := s.DB.KeptFrom, last.Since
	if isDirectory(last.Record) {
		find, revision = s.DB.KeptBefore, last.Until
	}
	view, err := find(revision)
	if err != nil {
		return 0, err
	}
	return view.Revision(), nil
}

// withDeleted returns a session that has a path: this one, or one of the last revision that had it.
func withDeleted(ctx context.Context, e *env, s *open.Session, path string) (*open.Session, error) {
	_, err := resolvePath(s, cleanPath(path))
	removed, ok := errors.AsType[*removedError](err)
	if !ok {
		return s, nil // the error is met again
	}
	if removed.directory {
		return nil, ui.About(absolute(cleanPath(path)), fmt.Errorf("was a directory; stardust export --at %d copies what was in it", removed.shownAt))
	}
	view, err := s.DB.AsOf(removed.shownAt)
	if err != nil {
		return nil, err
	}
	e.Notice("%s was removed or moved by revision %d; this is its last version", ui.Quote(absolute(cleanPath(path))), removed.until)
	return &open.Session{DB: s.DB, Tree: view.Tree().WithContext(ctx), File: s.File}, nil
}

// findDeleted prints the paths that the history has and the tree does not, by their last versions.
func findDeleted(ctx context.Context, e *env, s *open.Session, path string, c *conditions, l *listing) error {
	for gone, err := range history.Deleted(s.Tree, path) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if !c.match(gone.Path, &gone.Record) {
			continue
		}
		view, err := s.DB.KeptFrom(gone.Since)
		if err != nil {
			return err
		}
		l.tree = view.Tree().WithContext(ctx)
		ok, err := c.accept(l.tree, gone.Path, &gone.Record)
		if ok {
			err = l.print(e, gone.Path, absolute(gone.Path), gone.Record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
