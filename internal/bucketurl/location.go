package bucketurl

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// SyntaxError says that a URL makes no sense. Its text needs no further subject, and has no credentials.
type SyntaxError struct{ err error }

func syntaxErrorf(format string, args ...any) error { return &SyntaxError{fmt.Errorf(format, args...)} }

// Error implements error.
func (e *SyntaxError) Error() string { return e.err.Error() }

// Unwrap returns the formatted error.
func (e *SyntaxError) Unwrap() error { return e.err }

// The errors of a local directory that should hold a store.
var (
	ErrNoDirectory  = errors.New("there is no such directory")
	ErrNotDirectory = errors.New("is a file, not a directory")
)

// Location is a URL divided into a store's URL and a path in it: of an object,
// or of the prefix that objects share, which may be empty.
type Location struct {
	text  string // the URL as the user gave it
	store string
	path  string
}

// Locate divides a URL. The store of s3://bucket/path is the bucket. That of a
// file is the nearest directory at or above it that is a store already, so that
// one store doesn't grow within another; see enclosingStore. object says that the URL
// names an object instead of a prefix. It returns a [SyntaxError].
func Locate(rawURL string, object bool) (Location, error) {
	if fileurl.IsPath(rawURL) {
		return locateFile(rawURL, rawURL, "", object)
	}
	u, err := redact.ParseURL(fileurl.Slashed(rawURL))
	if err != nil {
		return Location{}, syntaxErrorf("not a URL: %w", err)
	}
	if u.ForceQuery || strings.HasSuffix(rawURL, "#") { // dropping the ? or # would name another object
		return Location{}, syntaxErrorf("%s: in a URL, a name's ? is written %%3F and its # %%23", redact.Text(rawURL))
	}
	file := fileurl.Path(u)
	if u.Opaque != "" {
		if file, err = url.PathUnescape(u.Opaque); err != nil {
			return Location{}, syntaxErrorf("%s is not a URL: %w", rawURL, err)
		}
	}
	local := fileurl.IsLocal(u)
	switch {
	case u.Scheme == "file" && local && file != "" && u.Fragment == "" && u.User == nil:
		return locateFile(rawURL, file, u.RawQuery, object)
	case u.Opaque != "" || u.Scheme == "" || u.Scheme == "file":
		return Location{rawURL, rawURL, "?"}, nil // opening it reports what is wrong
	}
	path := strings.TrimPrefix(u.Path, "/")
	u.Path, u.RawPath = "", ""
	return Location{rawURL, u.String(), path}, nil
}

func locateFile(text, name, query string, object bool) (Location, error) {
	absolute, err := filepath.Abs(filepath.FromSlash(name))
	if err != nil {
		return Location{}, err
	}
	name = filepath.ToSlash(name)
	dir := absolute
	if object && !strings.HasSuffix(name, "/") {
		dir = filepath.Dir(absolute)
	}
	root := enclosingStore(dir)
	path, err := filepath.Rel(root, absolute)
	if err != nil {
		return Location{}, err
	}
	if path = filepath.ToSlash(path); path == "." {
		path = ""
	}
	if strings.HasSuffix(name, "/") && path != "" {
		path += "/"
	}
	store := fileurl.Of(root, query)
	return Location{text, store.String(), path}, nil
}

// enclosingStore returns the nearest directory at or above dir that is a store.
// Without any it is the topmost directory that would have to be made, or dir when
// there is nothing to make.
func enclosingStore(dir string) string {
	topmost := dir
	for at := dir; ; at = filepath.Dir(at) {
		if info, err := os.Stat(filepath.Join(at, file.Folder)); err == nil && info.IsDir() {
			return at
		}
		if _, err := os.Stat(at); errors.Is(err, fs.ErrNotExist) {
			topmost = at
		}
		if at == filepath.Dir(at) {
			return topmost
		}
	}
}

// ObjectPath returns the path of an object. A name completes a location that is a
// directory: it is empty or ends in a slash.
func (l Location) ObjectPath(name string) (objectstore.Path, error) {
	full := l.path
	if name != "" && (full == "" || strings.HasSuffix(full, "/")) {
		full += name
	}
	path, err := objectstore.KeyPath(full)
	if err != nil {
		return "", syntaxErrorf("%s names no object: %w", redact.Text(l.text), err)
	}
	return path, nil
}

// prefix returns the location's path as a prefix for a store, without slashes at
// its ends.
func (l Location) prefix() (objectstore.Path, error) {
	trimmed := strings.Trim(l.path, "/")
	if trimmed == "" {
		return "", nil
	}
	return objectstore.ParsePath(trimmed)
}

// Store returns the URL of the location's store.
func (l Location) Store() string { return l.store }

// Directory returns the location as a local path, or "" if it is elsewhere.
func (l Location) Directory() string {
	u, err := url.Parse(l.store)
	if err != nil || u.Scheme != "file" {
		return ""
	}
	return filepath.Join(fileurl.Path(u), filepath.FromSlash(l.path))
}

// checkDirectory returns an error when the location is a local directory that is
// missing: a listing would show nothing, as if it were empty.
func (l Location) checkDirectory() error {
	if l.Directory() == "" {
		return nil
	}
	info, err := os.Stat(l.Directory())
	if err == nil && !info.IsDir() {
		err = ErrNotDirectory
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNoDirectory
	}
	return err
}

// Absolute returns the URL or the path of a store in a form that works from every directory.
func Absolute(text string) (string, error) {
	if fileurl.IsPath(text) {
		return filepath.Abs(text)
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "file" || u.Opaque == "" {
		return text, nil
	}
	name, err := url.PathUnescape(u.Opaque)
	if err != nil {
		return "", syntaxErrorf("%s is not a URL: %w", text, err)
	}
	absolute, err := filepath.Abs(filepath.FromSlash(name))
	last := fileurl.Of(absolute, u.RawQuery)
	return last.String(), err
}
