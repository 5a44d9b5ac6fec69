package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newMirrorCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Keep a complete local copy of the objects that matter in a bucket",
		Long: `Keep a complete local copy of the objects that matter in a bucket: reads are local,
writes are durable in the bucket before they return. serve puts the mirror behind an
S3 endpoint; status, verify, scan and evict work on a mirror's directory, also while
it is served or mounted.`,
		Args:    arguments(0, -1),
		GroupID: groupMirror,
		RunE:    runGroup,
	}
	cmd.AddCommand(
		newMirrorServeCommand(e), newMirrorMountCommand(e), newMirrorWarmCommand(e), newMirrorStatusCommand(e),
		newMirrorVerifyCommand(e), newMirrorEvictCommand(e), newMirrorScanCommand(e))
	return cmd
}

// mirrorFlags say which mirror a command works on.
type mirrorFlags struct {
	upstream  string
	dir       string
	policy    policyFlags
	identity  string
	downloads int
	scan      time.Duration
}

func (f *mirrorFlags) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.upstream, "upstream", "", "URL of the store to mirror, such as s3://bucket")
	flags.StringVar(&f.dir, "dir", "", "directory for local copies; created if missing")
	flags.StringVar(&f.identity, "identity", "", "store name recorded in the directory's LOCK, if it was created with a different URL for the same store")
	flags.IntVar(&f.downloads, "downloads", mirror.DefaultDownloadConcurrency, "number of concurrent download requests; reads that miss make their own")
}

// check refuses flags that are missing or make no sense.
func (f *mirrorFlags) check() error {
	switch {
	case f.upstream == "":
		return ui.Usagef("--upstream is missing: the URL of the store to mirror")
	case f.dir == "":
		return ui.Usagef("--dir is missing: the directory of the local copies")
	case f.downloads < 1 || f.downloads > maxDownloads:
		return ui.Usagef("--downloads %d: must be 1 to %d", f.downloads, maxDownloads)
	case f.nested():
		return ui.Usagef("--dir %s is inside --upstream, and would mirror itself", ui.Quote(f.dir))
	}
	return nil
}

// nested reports whether the directory lies in an upstream that is a local directory.
func (f *mirrorFlags) nested() bool {
	l, _ := open.Locate(f.upstream, false) // opening it reports what is wrong
	dir, _ := filepath.Abs(f.dir)
	inside := func(inner, outer string) bool { return lies(filepath.ToSlash(inner), filepath.ToSlash(outer)) }
	return l.Directory() != "" && (inside(dir, l.Directory()) || inside(withoutLinks(dir), withoutLinks(l.Directory())))
}

// withoutLinks resolves the links in an absolute path, whose end need not exist.
func withoutLinks(path string) string {
	resolved, err := system.Resolve(path)
	switch {
	case err == nil:
		return resolved
	case filepath.Dir(path) == path:
		return path
	}
	return filepath.Join(withoutLinks(filepath.Dir(path)), filepath.Base(path))
}

// maxDownloads bounds --downloads: each is a connection.
const maxDownloads = 1024

// look works on the local copies of an existing mirror: it opens it, or asks the process that has.
func (f *mirrorFlags) look(ctx context.Context, e *env, fn func(sidecar.Maintainer) error) error {
	if err := f.check(); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(f.dir, mirror.LockName)); err != nil {
		if !isMissing(err) {
			return err
		}
		if _, err := os.Stat(f.dir); err != nil {
			return open.AboutStore(f.dir, errors.New("there is no such directory; mirror warm and mirror serve make it"))
		}
		return open.AboutStore(f.dir, errors.New("is not the directory of a mirror"))
	}
	err := f.open(ctx, e, &mirror.KeepAll{WithoutWarming: true}, func(m *mirror.Mirror) error { return fn(sidecar.Maintain(m)) })
	if !errors.Is(err, vfs.ErrLocked) {
		return err
	}
	return e.WithStore(ctx, f.upstream, func(store objectstore.Store) error {
		running, failed := sidecar.DialControlFor(f.dir, cmp.Or(f.identity, store.String()))
		_, ofAnotherRemote := errors.AsType[*mirror.InvalidConfig](failed)
		switch {
		case ofAnotherRemote:
			return open.AboutStore(f.dir, failed)
		case failed != nil:
			return err
		}
		return fn(running)
	})
}

// open opens the mirror and calls fn with it.
func (f *mirrorFlags) open(ctx context.Context, e *env, policy mirror.Policy, fn func(*mirror.Mirror) error) error {
	return f.openWith(ctx, e, policy, mirror.Options{WithoutRemoteScan: true, Verify: true, Logger: e.Logger()}, fn)
}

// openWith is open with options, to which it adds what flags say of every mirror.
func (f *mirrorFlags) openWith(ctx context.Context, e *env, policy mirror.Policy, options mirror.Options, fn func(*mirror.Mirror) error) error {
	options.Identity, options.DownloadConcurrency, options.MaxRetries = f.identity, f.downloads, open.CommandRetries
	options.StorePieceSums, options.Inspector = true, slatedb.Inspector{}
	return e.WithStore(ctx, f.upstream, func(store objectstore.Store) (err error) {
		m, err := awaitMirrorDir(ctx, f.dir, func() (*mirror.Mirror, error) { return mirror.Open(ctx, f.dir, store, policy, &options) })
		if err != nil {
			return open.AboutStore(f.dir, err)
		}
		defer func() {
			if closed := m.Close(); err == nil {
				err = open.AboutStore(f.dir, closed)
			}
		}()
		return fn(m)
	})
}
