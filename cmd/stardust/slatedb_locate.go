package main

import (
	"context"
	"net/url"
	"strings"

	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

// slateLocation is a store's URL, and the name of a SlateDB in that store.
type slateLocation struct {
	url  string
	name objectstore.Path
}

// locateSlateDB divides the URL of a database into a store and a name. The name is empty, unless the
// URL has a part that SlateDB encodes: then the SSTs lie beside that part, and not below it.
func locateSlateDB(ctx context.Context, e *env, rawURL string) slateLocation {
	whole := slateLocation{url: rawURL}
	divisions := divideAtEncodedParts(rawURL)
	if len(divisions) == 0 || whole.hasSSTs(ctx, e) {
		return whole
	}
	for _, at := range divisions {
		if at.hasSSTs(ctx, e) {
			return at
		}
	}
	return whole
}

// divideAtEncodedParts returns the locations whose names begin with a part that SlateDB encodes.
func divideAtEncodedParts(rawURL string) (divisions []slateLocation) {
	base, query := rawURL, ""
	if !fileurl.IsPath(rawURL) {
		base, _, _ = strings.Cut(rawURL, "?")
		query = rawURL[len(base):]
	}
	base = strings.TrimRight(base, "/")
	for slash := strings.LastIndex(base, "/"); slash >= 0; slash = strings.LastIndex(base[:slash], "/") {
		name := base[slash+1:]
		if !fileurl.IsPath(rawURL) {
			name, _ = url.PathUnescape(name) // opening the URL reports what is wrong
		}
		first, _, _ := strings.Cut(name, "/")
		if string(slatedb.RootOf(first)) != first {
			divisions = append(divisions, slateLocation{base[:slash+1] + query, objectstore.Path(name)})
		}
	}
	return divisions
}

// hasSSTs reports whether a database there has an SST. Errors are left to the command's own calls.
func (at slateLocation) hasSSTs(ctx context.Context, e *env) (found bool) {
	_ = e.WithStore(ctx, at.url, func(store objectstore.Store) error {
		root, err := slatedb.FindRoot(ctx, store, at.name)
		if err != nil {
			return err
		}
		for _, kind := range []slatedb.Kind{slatedb.KindCompacted, slatedb.KindWAL} {
			folder := slatedb.Name{Root: slatedb.SSTRoot(root), Kind: kind}.Path().Parent()
			for _, err := range store.List(ctx, &objectstore.ListOptions{Prefix: folder + "/"}) {
				found = err == nil
				return err
			}
		}
		return nil
	})
	return found
}
