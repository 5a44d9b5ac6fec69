package dbstore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/objectstore"
)

// check returns ErrInvalidPath for a key that cannot be a tree path, and the error of
// an ended context.
func check(ctx context.Context, paths ...objectstore.Path) error {
	return objectstore.CheckPaths(ctx, checkPath, paths...)
}

func checkPath(path objectstore.Path) error {
	for segment := range strings.SplitSeq(strings.TrimSuffix(string(path), "/"), "/") {
		switch segment {
		case "":
			return invalidKey("%q has an empty segment, which no path in a database has", path)
		case ".", "..":
			return invalidKey("%q has the segment %q, which no path in a database has", path, segment)
		}
	}
	return nil
}

// invalidKey returns an ErrInvalidPath whose reason S3 clients are told.
func invalidKey(format string, args ...any) error {
	return &s3.KeyError{Err: objectstore.ErrInvalidPath, Reason: fmt.Sprintf(format, args...)}
}

// obstacle returns the ErrUnsupported of a key that another node is in the way of: a file in place of one of
// the key's directories, or a directory in place of its file. It returns nil if it finds neither.
func (s *Store) obstacle(tree stardust.Tree, path objectstore.Path) error {
	const rule = "a database has no file and directory of one name"
	for end := 1; end <= len(path); end++ {
		isLast := end == len(path)
		if !isLast && path[end] != '/' {
			continue
		}
		record, err := tree.Resolve(s.in(path[:end]))
		isDirectory := record.Kind == stardust.KindDirectory
		switch {
		case err != nil:
			return nil
		case !isLast && !isDirectory:
			return &s3.KeyError{Err: objectstore.ErrUnsupported, Reason: fmt.Sprintf("%q is a file, and %s", path[:end], rule)}
		case isLast && isDirectory && !isFolder(path):
			return &s3.KeyError{Err: objectstore.ErrUnsupported, Reason: fmt.Sprintf("%q is a directory, and %s", path, rule)}
		}
	}
	return nil
}

// isFolder reports whether a path names a directory.
func isFolder(path objectstore.Path) bool { return strings.HasSuffix(string(path), "/") }

// in returns the path in the database.
func (s *Store) in(path objectstore.Path) string {
	p := strings.TrimSuffix(string(path), "/")
	if s.dir == "" {
		return p
	}
	return s.dir + "/" + p
}

// find returns the record of an object: a file or, for a path that ends in "/", a
// directory that is an object. It returns ErrNotFound when there is none.
func (s *Store) find(tree stardust.Tree, path objectstore.Path) (stardust.Record, error) {
	record, err := tree.Resolve(s.in(path))
	switch {
	case errors.Is(err, stardust.StatusNotFound), errors.Is(err, stardust.StatusInvalidArgument):
		return record, objectstore.ErrNotFound // a file may be in the way
	case err != nil:
		return record, err
	case !isFolder(path):
		if record.Kind != stardust.KindFile {
			return record, objectstore.ErrNotFound
		}
		return record, nil
	case record.Kind != stardust.KindDirectory:
		return record, objectstore.ErrNotFound
	}
	is, err := isObject(tree, record)
	if err == nil && !is {
		err = objectstore.ErrNotFound
	}
	return record, err
}
