package main

import (
	"errors"

	"github.com/stardustdb/stardust"
)

// makeDirectories makes a directory and any missing parents, and returns its entity.
func (s *session) makeDirectories(p string) (int64, error) {
	r, _, err := s.tree.MakeDirectories(p)
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeOtherKind {
		err = errNotDirectory // more can be said where a directory and a file swap
	}
	return r.Entity, about(absolute(p), err)
}
