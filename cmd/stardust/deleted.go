package main

import (
	"cmp"
	"context"
	"errors"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

// withDeleted returns a session that has a path: this one, or one of the last revision that had it.
func withDeleted(ctx context.Context, e *env, s *open.Session, path string) (*open.Session, error) {
	_, err := resolvePath(s, cleanPath(path))
	removed, ok := errors.AsType[*removedError](err)
	if !ok {
		return s, nil // the error is met again
	}
	view, err := s.DB.AsOf(removed.since)
	if err != nil {
		return nil, err
	}
	e.Notice("%s was removed or moved by revision %d; this is its last version", ui.Quote(absolute(cleanPath(path))), removed.until)
	return &open.Session{DB: s.DB, Tree: view.Tree().WithContext(ctx)}, nil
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
