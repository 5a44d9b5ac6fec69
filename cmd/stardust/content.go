package main

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// makeDirectories makes a directory and any missing parents, and returns its entity.
func makeDirectories(s *open.Session, p string) (int64, error) {
	r, _, err := s.Tree.MakeDirectories(p)
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeOtherKind {
		err = open.ErrNotDirectory // more can be said where a directory and a file swap
	}
	return r.Entity, ui.About(absolute(p), err)
}

// inRun calls fn with a session whose commits are one run.
func inRun(ctx context.Context, s *open.Session, options *stardust.RunOptions, fn func(context.Context, *open.Session) error) error {
	return s.DB.Run(ctx, options, func(ctx context.Context) error {
		return fn(ctx, &open.Session{DB: s.DB, Tree: s.Tree.WithContext(ctx), File: s.File})
	})
}

// writeAsOneRun is Write for a command whose commits, however many its arguments make, count as
// one run.
func writeAsOneRun(ctx context.Context, e *env, file string, create bool, run stardust.RunOptions, fn func(context.Context, *open.Session) error) error {
	run.Stepwise = true
	return e.Write(ctx, file, create, func(s *open.Session) error { return inRun(ctx, s, &run, fn) })
}
