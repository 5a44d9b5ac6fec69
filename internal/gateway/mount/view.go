//go:build linux

package mount

import (
	"context"
	"encoding/json"
	"fmt"
	"syscall"
	"time"

	fusefs "github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/saves"
	"github.com/stardustdb/stardust/internal/nodes"
)

// view is the tree that the mount's nodes show: the latest one, or that of a past revision.
type view struct {
	*mountState
	tree     stardust.Tree
	live     bool // the view shows the latest state
	writable bool
	revision int64 // the revision of a view beneath .stardust; otherwise 0
	// generation is the last purge before a view beneath .stardust was made. After another purge the kernel gets new
	// nodes, and so drops all that it has cached of the revision.
	generation int64
	// contentTimes is nil unless the view is live: the past shows its stored times.
	contentTimes *tree.ContentTimes
}

// liveView returns the view of the latest state, whose writes use ctx.
func (s *mountState) liveView(ctx context.Context, writable bool) *view {
	return &view{mountState: s, tree: s.db.Tree().WithContext(ctx), live: true, writable: writable, contentTimes: new(tree.ContentTimes)}
}

// snapshotView returns the view of a snapshot.
func (s *mountState) snapshotView(snapshot *stardust.Snapshot) *view {
	return &view{mountState: s, tree: snapshot.Tree(), revision: snapshot.Revision()}
}

// beginRead returns the name cache's current epoch, to be taken before a read; see
// [nameCache.admit].
func (v *view) beginRead() (epoch int64) {
	if !v.live {
		return noEpoch
	}
	return v.cache.beginRead()
}

// meta is what stat shows of a node.
type meta struct {
	directory bool
	symlink   bool
	size      int64
	mode      uint32 // permissions
	mtime     time.Time
	changed   time.Time // the time of the last uncommitted change, or zero
	digest    stardust.Digest
	revision  int64
	removed   bool
}

// metaOf returns the metadata of a node as it is committed.
func (v *view) metaOf(record *stardust.Record) (meta, error) {
	kept, err := v.shownAttributes(record.Entity)
	return v.metaFromAttributes(record, &kept), err
}

// metaFromAttributes returns the metadata of a node whose attributes are known.
func (v *view) metaFromAttributes(record *stardust.Record, kept *stardust.FileAttributes) meta {
	m := meta{directory: record.Kind == stardust.KindDirectory, size: record.Size, digest: record.Digest, revision: record.Revision, mode: 0o644, mtime: v.modTime(kept, record.Revision)}
	if m.directory {
		m.mode = 0o755
	}
	if kept.HasMode {
		m.mode = attributes.ModeBits(kept.Mode)
	}
	m.symlink = kept.Symlink && !m.directory
	if m.directory {
		v.applyEntriesModTime(record.Entity, &m)
	}
	return m
}

// fileAttributes returns the attributes to store for a node.
func (m *meta) fileAttributes() *stardust.FileAttributes {
	return &stardust.FileAttributes{HasMode: !m.symlink, Mode: attributes.FileMode(m.mode), ModTime: m.mtime, Symlink: m.symlink}
}

// rootMode is the mode of the top directory, for which the database keeps none.
const rootMode = 0o755

// stat returns the stored metadata of a directory or link.
func (v *view) stat(entity int64) (meta, error) {
	if entity == 0 {
		m := meta{directory: true, mode: rootMode, mtime: v.started}
		v.applyEntriesModTime(0, &m)
		return m, nil
	}
	record, err := v.tree.Get(entity)
	if err != nil {
		return meta{}, err
	}
	return v.metaOf(&record)
}

// statFile returns a file's metadata, including uncommitted writes if it is open.
func (v *view) statFile(who *identity) (meta, error) {
	if v.live {
		v.mu.Lock()
		f := v.stateOf(who)
		v.mu.Unlock()
		if f != nil {
			return f.stat(), nil
		}
	}
	entity := who.entity.Load()
	if entity == 0 {
		return meta{}, syscall.ESTALE // the file was created, removed and closed without a commit
	}
	m, err := v.stat(entity)
	if errnoOf(err) == syscall.ENOENT {
		return v.statRemoved(who)
	}
	return m, err
}

// statRemoved returns the last metadata of a file that lost its name after the kernel looked it
// up: to programs a rename over it must be atomic. If that was another writer's doing, the kernel
// is to look again.
func (v *view) statRemoved(who *identity) (meta, error) {
	if !who.unlinked.Load() {
		return meta{}, syscall.ESTALE
	}
	last, err := v.lastVersion(who.entity.Load())
	if err != nil {
		return meta{}, err
	}
	then, err := v.db.KeptBefore(last.Until)
	if err != nil {
		return meta{}, err
	}
	m, err := v.snapshotView(then).metaOf(&last.Record)
	m.removed = true
	return m, err
}

func (v *view) lastVersion(entity int64) (stardust.Version, error) {
	versions, err := nodes.History(v.tree, entity)
	if err != nil {
		return stardust.Version{}, err
	}
	return versions[len(versions)-1], nil
}

// openFile returns the shared state of an entity's file if that is open or uncommitted, and
// otherwise nil.
func (v *view) openFile(entity int64) *file {
	if !v.live {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.files[entity]
}

func (m *meta) kind() uint32 {
	switch {
	case m.directory:
		return syscall.S_IFDIR
	case m.symlink:
		return syscall.S_IFLNK
	}
	return syscall.S_IFREG
}

// fillAttr fills in the attributes for the kernel.
func (v *view) fillAttr(entity int64, m *meta, out *fuse.Attr) {
	out.Ino = inodeNumber(entity, v.revision)
	out.Mode = m.kind() | m.mode
	if m.symlink {
		out.Mode = m.kind() | 0o777
	}
	out.Nlink = 1
	if m.removed {
		out.Nlink = 0
	}
	out.Size = uint64(m.size)
	out.Blocks = (out.Size + 511) / 512
	out.Blksize = 1 << 16
	out.Uid, out.Gid = v.uid, v.gid
	out.SetTimes(&m.mtime, &m.mtime, new(v.changeTime(m)))
}

// kernelNode returns the FUSE inode of a child of parent.
func (v *view) kernelNode(ctx context.Context, parent *fusefs.Inode, who *identity, m *meta, out *fuse.EntryOut) *fusefs.Inode {
	v.fillAttr(who.number, m, &out.Attr)
	// With the revision in the generation, two nodes stay apart even if they share a number.
	stable := fusefs.StableAttr{Mode: m.kind(), Ino: out.Ino, Gen: uint64(v.generation + v.revision)}
	var ops fusefs.InodeEmbedder
	switch {
	case m.directory:
		ops = &directory{view: v, entity: who.number}
	case m.symlink:
		ops = &symlinkNode{view: v, entity: who.entity.Load(), number: who.number}
	default:
		who.content.CompareAndSwap(nil, new(m.digest))
		ops = &regularFile{view: v, identity: who}
	}
	if !v.live {
		out.SetEntryTimeout(briefCacheTime) // an erase changes the past too
	}
	return parent.NewInode(ctx, ops, stable)
}

// change holds one commit's changes to a node. Nil fields are left unchanged.
type change struct {
	digest *stardust.Digest
	mode   *uint32
	mtime  *time.Time
	// isBookkeeping says that the change is no work of a user's; see [tree.Burst].
	isBookkeeping bool
}

// commitChange commits a change of a directory or a link.
func (v *view) commitChange(request context.Context, entity int64, c *change) error {
	s := v.beginChange(threadOf(request), saves.Slot{})
	defer s.end()
	s.isBookkeeping = c.isBookkeeping
	patch, err := c.patch()
	if err == nil {
		_, err = nodes.Patch(v.db.Tree().WithContext(s.burstContext(s.ctx)), entity, patch, 0)
	}
	return err
}

func (c *change) patch() (*stardust.Document, error) {
	members := map[string]any{}
	if c.mode != nil {
		members["mode"] = fmt.Sprintf("%04o", *c.mode)
	}
	if c.mtime != nil {
		members["mtime"] = c.mtime.UTC().Format(time.RFC3339Nano)
	}
	patch := map[string]any{attributes.NameFile: members}
	if c.digest != nil {
		patch["stardust/object/digest"] = c.digest
	}
	encoded, err := json.Marshal(patch)
	if err != nil {
		return nil, err
	}
	return stardust.Parse(encoded, stardust.JSON)
}
