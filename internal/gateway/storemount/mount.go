//go:build linux

package storemount

import (
	"cmp"
	"log/slog"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust/internal/gateway/fusemount"
	"github.com/stardustdb/stardust/objectstore"
)

// DefaultRefresh is how long names and sizes are considered current.
const DefaultRefresh = 10 * time.Second

// Options say how to mount. A nil pointer means the zero value.
type Options struct {
	// Refresh is how long the kernel caches names, sizes and times before the store is
	// asked again. Zero is DefaultRefresh.
	Refresh time.Duration
	// AllowOther gives other users access, if /etc/fuse.conf says user_allow_other or
	// the user is root.
	AllowOther bool
	// Uses are the local paths that the store needs, such as a mirror's directory. New
	// refuses a directory that would hide one.
	Uses []string
	// Copies are the store's local copies, if it keeps any. Their names can be looked up while
	// the store cannot list, and opening another object downloads nothing before it is read.
	Copies Copies
	// Log receives problems that cannot be returned to a program, such as keys that are
	// not valid paths. Nil discards them.
	Log *slog.Logger
	// Now is the clock that says how old names are; nil means time.Now.
	Now func() time.Time

	described uint64 // in place of maxDescribed, for tests
}

// Mount is a mounted store.
type Mount struct{ mount *fusemount.Mount }

// New mounts a store on a directory, read-only. It returns once programs can use it.
// The store must stay open until Unmount or Wait returns.
//
// It returns an error when the directory can't be mounted on: it is missing or not a
// directory, it has files that the mount itself uses, /dev/fuse or the program fusermount3
// is missing, or the system refuses.
// New makes no request to the store.
func New(store objectstore.Store, dir string, options *Options) (*Mount, error) {
	if options == nil {
		options = new(Options)
	}
	b := &bucket{
		store: store, copies: options.Copies, refresh: options.Refresh, log: options.Log, now: options.Now,
		uid: uint32(os.Getuid()), gid: uint32(os.Getgid()), described: cmp.Or(options.described, maxDescribed),
	}
	if b.now == nil {
		b.now = time.Now //nolint:forbidigo // the default clock
	}
	b.started = b.now()
	if b.refresh == 0 {
		b.refresh = DefaultRefresh
	}
	if b.log == nil {
		b.log = slog.New(slog.DiscardHandler)
	}
	root := fs.StableAttr{Mode: syscall.S_IFDIR, Ino: 1}
	m, err := fusemount.New(dir, options.Uses, &directory{bucket: b}, &fs.Options{
		MountOptions: fuse.MountOptions{
			AllowOther: options.AllowOther, Options: []string{"default_permissions", "ro"}, FsName: store.String(), Name: "stardust",
			MaxReadAhead: 1 << 20, DisableXAttrs: true,
			DisableSplice: true, // reads are answered from memory
			Logger:        slog.NewLogLogger(b.log.Handler(), slog.LevelDebug),
		},
		EntryTimeout: &b.refresh, AttrTimeout: &b.refresh, NegativeTimeout: &b.refresh,
		UID: b.uid, GID: b.gid,
		RootStableAttr: &root,
	})
	if err != nil {
		return nil, err
	}
	return &Mount{m}, nil
}

// Wait returns when the directory is no longer mounted, be it by Unmount or by
// the system's umount.
func (m *Mount) Wait() { m.mount.Wait() }

// Unmount unmounts the directory. Programs that still have files open there get
// an error from then on.
func (m *Mount) Unmount() error { return m.mount.Unmount() }

// bucket is what all nodes of a mount have in common.
type bucket struct {
	store     objectstore.Store
	copies    Copies // may be nil
	refresh   time.Duration
	log       *slog.Logger
	now       func() time.Time
	started   time.Time     // stands for the times of directories
	nodes     atomic.Uint64 // the number of object nodes made so far
	described uint64        // see maxDescribed
	recent    recentEntries
	uid, gid  uint32
}

func (b *bucket) fillDirectoryAttr(out *fuse.Attr) {
	out.Mode = syscall.S_IFDIR | 0o555
	out.Nlink = 1
	out.Uid, out.Gid = b.uid, b.gid
	out.SetTimes(&b.started, &b.started, &b.started)
}

func (b *bucket) fillObjectAttr(meta *objectstore.ObjectMeta, out *fuse.Attr) {
	out.Mode = syscall.S_IFREG | 0o444
	out.Nlink = 1
	out.Size = uint64(meta.Size)
	out.Blocks = (out.Size + 511) / 512
	out.Blksize = 1 << 17
	out.Uid, out.Gid = b.uid, b.gid
	modified := meta.LastModified
	if modified.IsZero() {
		modified = b.started
	}
	out.SetTimes(&modified, &modified, &modified)
}
