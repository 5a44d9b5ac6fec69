package mirrorcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/gateway/control"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func newMirrorCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Keep a complete local copy of the objects that matter in a bucket",
		Long: `Keep a complete local copy of the objects that matter in a bucket: reads are local,
writes are durable in the bucket before they return. serve puts the mirror behind an
S3 endpoint; status, verify, scan and evict work on a mirror's directory, also while
it is served or mounted.`,
		Args:    cli.RequireArguments(0, -1),
		GroupID: cli.GroupMirror,
		RunE:    cli.RunGroup,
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
	flags.IntVar(&f.downloads, "downloads", mirror.DefaultDownloadConcurrency, "number of concurrent download requests; reads that miss make their own, and so does a database that opens beside others")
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
	case f.isDirInUpstream():
		return ui.Usagef("--dir %s is inside --upstream, and would mirror itself", ui.Quote(f.dir))
	}
	return nil
}

// isDirInUpstream reports whether the directory lies in an upstream that is a local directory.
func (f *mirrorFlags) isDirInUpstream() bool {
	l, _ := bucketurl.Locate(f.upstream, false) // opening it reports what is wrong
	dir, _ := filepath.Abs(f.dir)
	inside := func(inner, outer string) bool { return isStoreWithin(filepath.ToSlash(inner), filepath.ToSlash(outer)) }
	return l.Directory() != "" && (inside(dir, l.Directory()) || inside(resolveSymlinks(dir), resolveSymlinks(l.Directory())))
}

// resolveSymlinks resolves the links in an absolute path, whose end need not exist.
func resolveSymlinks(path string) string {
	resolved, err := system.Resolve(path)
	switch {
	case err == nil:
		return resolved
	case filepath.Dir(path) == path:
		return path
	}
	return filepath.Join(resolveSymlinks(filepath.Dir(path)), filepath.Base(path))
}

// maxDownloads bounds --downloads: each is a connection.
const maxDownloads = 1024

// withMaintainer calls fn with access to the local copies of an existing mirror. It opens the
// mirror, or else talks to the process that has the mirror open.
func (f *mirrorFlags) withMaintainer(ctx context.Context, e *cli.Env, fn func(control.Maintainer) error) error {
	if err := f.check(); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(f.dir, mirror.LockName)); err != nil {
		if !cli.IsMissing(err) {
			return err
		}
		if _, err := os.Stat(f.dir); err != nil {
			return open.AboutStore(f.dir, errors.New("there is no such directory; mirror warm and mirror serve make it"))
		}
		return open.AboutStore(f.dir, errors.New("is not the directory of a mirror"))
	}
	err := f.open(ctx, e, &mirror.KeepAll{WithoutWarming: true}, func(m *mirror.Mirror) error { return fn(control.Maintain(m)) })
	if !errors.Is(err, vfs.ErrLocked) {
		return err
	}
	return e.WithStore(ctx, f.upstream, func(store objectstore.Store) error {
		running, failed := control.DialFor(f.dir, cmp.Or(f.identity, store.String()))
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
func (f *mirrorFlags) open(ctx context.Context, e *cli.Env, policy mirror.Policy, fn func(*mirror.Mirror) error) error {
	return f.openWith(ctx, e, policy, mirror.Options{WithoutRemoteScan: true, Logger: e.Logger()}, fn)
}

// openWith opens the mirror with the given options, completed from the flags, and calls fn with the
// mirror.
func (f *mirrorFlags) openWith(ctx context.Context, e *cli.Env, policy mirror.Policy, options mirror.Options, fn func(*mirror.Mirror) error) error {
	options.Identity, options.DownloadConcurrency, options.MaxRetries = f.identity, f.downloads, open.CommandRetries
	options.StorePieceSums, options.Inspector = true, slateformat.Inspector{}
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

// addWriteOnceFlag adds the flag that lets the reads of a mirror skip their confirmation.
func addWriteOnceFlag(cmd *cobra.Command, writeOnce *bool) {
	cmd.Flags().BoolVar(writeOnce, "write-once", false, "promise that no other client overwrites or deletes objects, so that copies are read without asking the bucket")
}

// policyFlags say what a mirror keeps.
type policyFlags struct {
	name      string
	databases slatedb.Selection
	segments  []string
	prefix    string
	rules     []string
	limit     cli.ByteSize
}

func (p *policyFlags) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&p.name, "policy", "all", "what to keep: slatedb, all, rules or lru")
	flags.StringArrayVar(&p.databases.Roots, "root", nil,
		"slatedb: a database's path as its program gives it, / for the store's top; warms at startup. With a *, a glob such as 'tenants/*'; may be repeated")
	flags.StringArrayVar(&p.segments, "segment", nil,
		"slatedb: keep only segments that begin with this text or these 0xHEX bytes, '' for the root segment; may be repeated")
	flags.StringVar(&p.prefix, "prefix", "", "all: keep only paths that begin with this")
	flags.StringArrayVar(&p.rules, "keep", nil, "rules: keep paths that match this glob, such as '**/*.sst'; may be repeated")
	flags.Var(&p.limit, "limit", "lru, or slatedb with a --root pattern: keep up to this many bytes, such as 10GiB")
}

// check refuses flags of policies that were not chosen.
func (p *policyFlags) check(cmd *cobra.Command) error {
	of := map[string]string{
		"root": "slatedb", "segment": "slatedb", "compactions-poll": "slatedb", "idle-after": "slatedb", "evict-idle": "slatedb",
		"prefix": "all", "keep": "rules",
	}
	if cmd.Flags().Changed("limit") && p.name != "lru" && p.name != "slatedb" {
		return ui.Usagef("--limit belongs to --policy lru or slatedb, not %s", p.name)
	}
	for flag, policy := range of {
		if cmd.Flags().Changed(flag) && p.name != policy {
			return ui.Usagef("--%s belongs to --policy %s, not %s", flag, policy, p.name)
		}
	}
	// The paths of objects have no slash in front.
	p.prefix = trimPathPrefix(p.prefix)
	for i, glob := range p.rules {
		p.rules[i] = keyPattern(glob)
	}
	switch p.name {
	case "all":
	case "slatedb":
		return p.checkRoots(cmd)
	case "rules":
		if len(p.rules) == 0 {
			return ui.Usagef("--policy rules needs at least one --keep")
		}
	case "lru":
		if p.limit <= 0 {
			return ui.Usagef("--policy lru needs --limit")
		}
	default:
		return ui.Usagef("--policy %q: must be slatedb, all, rules or lru", p.name)
	}
	return nil
}

// trimPathPrefix removes the / or ./ that a path may begin with.
func trimPathPrefix(path string) string { return strings.TrimLeft(strings.TrimPrefix(path, "./"), "/") }

// keyPattern returns a glob as it matches keys. A folder stands for all that is in it.
func keyPattern(glob string) string {
	pattern := trimPathPrefix(glob)
	if pattern == "" || strings.HasSuffix(glob, "/") {
		return pattern + "**"
	}
	return pattern
}

// slateOptions returns what the flags say of each SlateDB.
func (p *policyFlags) slateOptions() (*slatedb.PolicyOptions, error) {
	options := &slatedb.PolicyOptions{PathTags: true, Root: p.onlyRoot()}
	if len(p.segments) == 0 {
		return options, nil
	}
	starts := make([][]byte, len(p.segments))
	for i, text := range p.segments {
		starts[i] = []byte(text)
		digits, isHex := strings.CutPrefix(text, "0x")
		if !isHex {
			continue
		}
		start, err := hex.DecodeString(digits)
		if err != nil {
			return nil, ui.Usagef("--segment %q: 0x must be followed by pairs of hexadecimal digits", text)
		}
		starts[i] = start
	}
	options.SegmentPredicate = func(_ *slateformat.Manifest, segment []byte) bool {
		return slices.ContainsFunc(starts, func(start []byte) bool {
			return bytes.HasPrefix(segment, start) && (len(start) > 0 || len(segment) == 0)
		})
	}
	return options, nil
}

// build returns the mirror policy that the flags describe. It does not build the policy for
// SlateDB.
func (p *policyFlags) build() (mirror.Policy, error) {
	switch p.name {
	case "rules":
		rules, err := p.buildRules()
		return rules, err
	case "lru":
		return mirror.NewLRU(int64(p.limit))
	}
	return &mirror.KeepAll{Prefix: p.prefix, WithoutWarming: true}, nil
}

// buildRules returns the policy that keeps what any --keep matches.
func (p *policyFlags) buildRules() (*mirror.Rules, error) {
	rules := make([]mirror.Rule, len(p.rules))
	for i, glob := range p.rules {
		rules[i] = mirror.Keep("")
		rules[i].Glob = glob
	}
	policy, err := mirror.NewRules(rules...)
	if err != nil {
		return nil, ui.Usage(err)
	}
	return policy, nil
}

// retentionOf returns the rule by which a long-running mirror keeps objects local under a policy,
// or nil if there is none.
func retentionOf(policy mirror.Policy) *mirror.Retention {
	if p, ok := policy.(interface{ Retention() *mirror.Retention }); ok {
		return p.Retention()
	}
	return nil
}

const (
	// mirrorLockWait is how long a command waits for a process that has a mirror's directory and does not answer.
	mirrorLockWait = 10 * time.Second
	mirrorLockPoll = 50 * time.Millisecond
)

// awaitMirrorDir calls open again while dir is locked by a process that does not answer. That may be a
// server which is starting or stopping, or a short command such as status.
func awaitMirrorDir[T any](ctx context.Context, dir string, open func() (T, error)) (T, error) {
	waiting, cancel := context.WithTimeout(ctx, mirrorLockWait)
	defer cancel()
	for {
		opened, err := open()
		if !errors.Is(err, vfs.ErrLocked) || isMirrorServed(waiting, dir) {
			return opened, err
		}
		if clock.Sleep(waiting, mirrorLockPoll) != nil {
			return opened, cmp.Or(ctx.Err(), err)
		}
	}
}

// isMirrorServed reports whether a process serves dir. It asks, since a killed one leaves its address behind.
func isMirrorServed(ctx context.Context, dir string) bool {
	running, err := control.Dial(dir)
	if err == nil {
		_, err = running.Usage(ctx)
	}
	return err == nil
}

// downloadWatch shows a mirror's downloads on a bar until it is done.
type downloadWatch struct {
	mirror *mirror.Mirror
	bar    *ui.Bar
	cancel context.CancelFunc
	ended  chan struct{}
}

// downloadBarInterval is the time between two updates of the download progress bar.
const downloadBarInterval = 200 * time.Millisecond

func watchDownloads(ctx context.Context, e *cli.Env, m *mirror.Mirror) *downloadWatch {
	ctx, cancel := context.WithCancel(ctx)
	w := &downloadWatch{m, e.NewBar("warming", 0), cancel, make(chan struct{})}
	go func() {
		defer close(w.ended)
		for (mirror.SystemClock{}).Sleep(ctx, downloadBarInterval) == nil {
			w.updateBar()
		}
	}()
	return w
}

// updateBar updates the bar: the remaining bytes of running downloads count toward the
// total.
func (w *downloadWatch) updateBar() {
	stats := w.mirror.Handle().Stats()
	total := stats.DownloadedBytes
	for _, d := range stats.Downloads {
		total += max(0, d.Size-d.Done)
	}
	w.bar.SetTotal(total)
	w.bar.Set(stats.DownloadedBytes)
}

// done ends the progress bar and returns the mirror's statistics.
func (w *downloadWatch) done() mirror.Stats {
	w.cancel()
	<-w.ended
	stats := w.mirror.Handle().Stats()
	w.bar.Done(stats.DownloadedBytes)
	return stats
}
