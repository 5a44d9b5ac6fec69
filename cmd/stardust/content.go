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

// setContent points the file at a path to a published payload, and stores its
// attributes: an existing file gets a new version, a missing one is created. It
// returns the file's record.
func (s *session) setContent(d destination, name string, digest stardust.Digest, known *stardust.FileAttributes) (stardust.Record, error) {
	return s.tree.PutPublished(d.at(name), digest, &stardust.PutOptions{File: known})
}
