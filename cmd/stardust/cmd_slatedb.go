package main

import (
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newSlateDBCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "slatedb",
		Short: "Inspect a SlateDB database in an object store",
		Long: `Inspect a SlateDB database: its manifests, its compactions, and the space its SSTs
use. URL is the database's root in its store, such as s3://bucket/path/to/db or
file:///var/db.`,
		Args:    arguments(0, -1),
		GroupID: groupMirror,
		RunE:    runGroup,
	}
	cmd.AddCommand(
		newSlateDBManifestCommand(e), newSlateDBCompactionsCommand(e), newSlateDBSSTsCommand(e),
		newSlateDBCheckpointsCommand(e), newSlateDBDiffCommand(e), newSlateDBDuCommand(e))
	return cmd
}

// slateFlags are the flags of the commands that read one manifest.
type slateFlags struct {
	id   uint64
	root string
	json bool
}

func (f *slateFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&f.id, "id", 0, "read the object with this number instead of the latest")
	f.addRootFlag(cmd)
}

func (f *slateFlags) addRootFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.root, "root", "", "the database's path within the store at URL; needed when it borrows SSTs from another database there")
	jsonFlag(cmd, &f.json)
}

// withDatabase opens the store at a URL and calls fn with it and the database's
// root in it.
func (f *slateFlags) withDatabase(ctx context.Context, e *env, url string, fn func(objectstore.Store, objectstore.Path) error) error {
	name, err := parseRoot(f.root)
	if err != nil {
		return err
	}
	at := slateLocation{url, name}
	if f.root == "" {
		at = locateSlateDB(ctx, e, url)
	}
	return e.WithStore(ctx, at.url, func(store objectstore.Store) error {
		root, err := slatedb.FindRoot(ctx, store, at.name)
		if err != nil {
			return open.AboutStore(url, err)
		}
		return open.AboutStore(url, fn(store, root))
	})
}

// parseRoot returns what --root says: / is the store's own root.
func parseRoot(text string) (objectstore.Path, error) {
	trimmed := strings.Trim(text, "/")
	if trimmed == "" {
		return "", nil
	}
	root, err := objectstore.ParsePath(trimmed)
	if err != nil {
		return "", ui.Usagef("--root: %w", err)
	}
	return root, nil
}

// withManifest calls fn with the manifest that the flags choose.
func (f *slateFlags) withManifest(ctx context.Context, e *env, url string, fn func(objectstore.Path, *slatedb.Manifest) error) error {
	return f.withDatabase(ctx, e, url, func(store objectstore.Store, root objectstore.Path) error {
		m, err := readManifest(ctx, store, root, f.id)
		if err != nil {
			return err
		}
		return fn(root, m)
	})
}

// readManifest reads the manifest of a number, the latest for 0.
func readManifest(ctx context.Context, store objectstore.Store, root objectstore.Path, id uint64) (*slatedb.Manifest, error) {
	if id == 0 {
		return slatedb.LatestManifest(ctx, store, root)
	}
	return slatedb.ReadManifest(ctx, store, root, id)
}

// segmentName shows a segment's prefix: as text, or in hexadecimal.
func segmentName(e *env, s slatedb.SegmentView) string {
	if s.Prefix != nil {
		return e.Name(*s.Prefix)
	}
	return "0x" + s.PrefixHex
}

// timeText shows a time given in seconds since 1970.
func timeText(seconds int64) string {
	return time.Unix(seconds, 0).UTC().Format("2006-01-02 15:04:05Z")
}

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
