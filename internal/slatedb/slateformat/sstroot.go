package slateformat

import (
	"context"
	"errors"
	"net/url"
	"slices"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/objectstore"
)

// A database's SST root is the path that has its folders compacted/ and wal/. There are two layouts:
//
//	name                          bücher
//	root                          b%C3%BCcher
//	SST root since SlateDB 0.19   b%C3%BCcher
//	SST root up to SlateDB 0.18   b%25C3%25BCcher
//
// They are the same for a root without a byte that SlateDB encodes. Otherwise only the store shows which layout a
// database has, since its manifests are alike. The layout changes when somebody moves the SSTs to upgrade SlateDB.

// MaxProbes is how many SSTs [FindSSTRoot] tries, so that a lost SST does not hide where the others are.
const MaxProbes = 3

// EncodedTwice returns the SST root that SlateDB 0.18 and older give to the database at root.
func EncodedTwice(root objectstore.Path) objectstore.Path { return encodePath(string(root)) }

// SSTRoots returns the one or two SST roots that the database at root may have. The first is root itself.
func SSTRoots(root objectstore.Path) []objectstore.Path {
	return slices.Compact([]objectstore.Path{root, EncodedTwice(root)})
}

// RootsOf returns the roots of the one or two databases that may have an SST root, the likelier first.
func RootsOf(sstRoot objectstore.Path) []objectstore.Path {
	decoded := Decode(sstRoot)
	switch {
	case decoded == sstRoot || EncodedTwice(decoded) != sstRoot:
		return []objectstore.Path{sstRoot}
	case Decode(decoded) != decoded: // few names have a percent sign of their own
		return []objectstore.Path{decoded, sstRoot}
	}
	return []objectstore.Path{sstRoot, decoded}
}

// Decode undoes one round of percent-encoding. It returns a path that is not encoded as it is.
func Decode(path objectstore.Path) objectstore.Path {
	text, err := url.PathUnescape(string(path))
	if err != nil {
		return path
	}
	return objectstore.Path(text)
}

// Header asks a store for the metadata of an object.
type Header func(context.Context, objectstore.Path) (objectstore.ObjectMeta, error)

// FindSSTRoot returns the first of the candidates under which the store has an SST of a database. ids has SSTs of
// that database, the newest first, because only the newest tells where SlateDB writes if the others were copied.
// It reports false if none of the first [MaxProbes] is found. Errors are the store's.
func FindSSTRoot(ctx context.Context, head Header, candidates []objectstore.Path, ids []ulid.ULID) (sstRoot objectstore.Path, found bool, _ error) {
	for _, id := range ids[:min(len(ids), MaxProbes)] {
		for _, candidate := range candidates {
			_, err := head(ctx, SSTPath(candidate, id))
			// Credentials may be limited to the prefix that is in use.
			if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrPermissionDenied) {
				continue
			}
			return candidate, err == nil, err
		}
	}
	return "", false, nil
}

// HasSSTs reports whether the database at root has any SST in either layout, counting those of its WAL. Errors are
// the store's.
func HasSSTs(ctx context.Context, store objectstore.Store, root objectstore.Path) (bool, error) {
	for _, sstRoot := range SSTRoots(root) {
		for _, kind := range []Kind{KindCompacted, KindWAL} {
			for _, err := range store.List(ctx, &objectstore.ListOptions{Prefix: string(InRoot(sstRoot, kind.Folder()+"/"))}) {
				return err == nil, err
			}
		}
	}
	return false, nil
}
