package slateformat

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
)

// SlateDB percent-encodes some bytes of a database's path, so the path has two spellings:
//
//	name  bücher       what the program gives SlateDB
//	root  b%C3%BCcher  has manifest/, compactions/ and gc/
//
// A Rust program can also give the root itself, as a parsed path. So a text that a person gives
// may be a name or a root, and only a manifest shows which.

// RootOf returns the root of the database that a program opens under a name. The two differ if the
// name has a byte that SlateDB percent-encodes, such as those of "ü", "~", "[" or "%".
func RootOf(name string) objectstore.Path { return encodePath(name) }

// FindRoot returns the root of a database, given the name that its program uses or the root itself.
// It lists manifests only if the two could differ, and then returns [ErrNoDatabase] if there are
// none. Other errors are the store's.
func FindRoot(ctx context.Context, store objectstore.Store, name objectstore.Path) (objectstore.Path, error) {
	roots := PossibleRoots(name)
	if len(roots) == 1 {
		return roots[0], nil
	}
	root, err := FirstWithManifest(ctx, store.List, roots)
	if errors.Is(err, ErrNoDatabase) {
		return "", fmt.Errorf("%w under %q in %v", err, string(name), store)
	}
	return root, err
}

// PossibleRoots returns the roots that a given path may stand for, the likelier first.
func PossibleRoots(given objectstore.Path) []objectstore.Path {
	root := RootOf(string(given))
	if root == given {
		return []objectstore.Path{root}
	}
	return []objectstore.Path{root, given}
}

// FirstWithManifest returns the first of the roots that has a manifest, or [ErrNoDatabase].
func FirstWithManifest(ctx context.Context, list lister, roots []objectstore.Path) (objectstore.Path, error) {
	for _, root := range roots {
		for _, err := range ListNumbered(ctx, list, Name{Root: root, Kind: KindManifest}, false) {
			return root, err
		}
	}
	return "", ErrNoDatabase
}

// encodePath does what Path::from of Rust's object_store does: it drops empty segments, and
// percent-encodes the bytes that it does not allow. The result has no "." or ".." segments and no
// control characters, whatever the text has.
func encodePath(text string) objectstore.Path {
	var b strings.Builder
	for segment := range strings.SplitSeq(text, "/") {
		if segment == "" {
			continue
		}
		if b.Len() > 0 {
			b.WriteByte('/')
		}
		dots := segment == "." || segment == ".."
		for i := range len(segment) {
			c := segment[i]
			if dots || c < 0x20 || c >= 0x7f || strings.IndexByte("\\{^}%`]\">[~<#|*?", c) >= 0 {
				const digits = "0123456789ABCDEF"
				b.Write([]byte{'%', digits[c>>4], digits[c&15]})
			} else {
				b.WriteByte(c)
			}
		}
	}
	return objectstore.Path(b.String())
}
