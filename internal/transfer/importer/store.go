package importer

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/filesize"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

var (
	errIsDatabase = errors.New("is the database; not stored")
	errVanished   = errors.New("was removed during the import")
	errLater      = errors.New("is being stored under another of its names")
)

// storeQueuedFiles is a worker: it reads files and stores their content.
func (im *importer) storeQueuedFiles(ctx context.Context) error {
	for item := range im.files {
		ok, err := im.tryStoreItem(ctx, item)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		if err := send(ctx, im.stored, item); err != nil {
			item.Content.Abandon()
			return err
		}
	}
	return ctx.Err()
}

// tryStoreItem stores a file or a symbolic link and reports whether it should be added to
// the tree. The error ends the import.
func (im *importer) tryStoreItem(ctx context.Context, item *Item) (stored bool, _ error) {
	err := im.storeItem(ctx, item)
	var source *transfer.SourceError
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, errLater):
		im.deferHardLink(item)
	case errors.Is(err, errIsDatabase):
		im.skip(item.path, errIsDatabase)
	case item.stat.Size == 0 && system.HasNoFilter(err):
		im.skip(item.path, errors.New("is the alias of an app or a link of WSL, which is not imported"))
	case errors.As(err, &source):
		if im.reportUnreadable(item.path, source.Err) {
			im.Done(transfer.Failed)
		}
	default:
		return false, err
	}
	return false, nil
}

// storeItem stores a file or a symbolic link, and sets its metadata.
func (im *importer) storeItem(ctx context.Context, item *Item) (err error) {
	if item.stat.Mode.Type() != fs.ModeSymlink {
		item.Content, err = im.storeFile(ctx, item)
		return err
	}
	item.Content, err = im.storeSymlink(ctx, item)
	if err == nil {
		im.setMetadata(item, nil)
	}
	return err
}

// storeFile stores a regular file.
func (im *importer) storeFile(ctx context.Context, item *Item) (content Content, err error) {
	f, before, err := im.openFile(item)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	defer func() { _ = f.Close() }() // only read from
	if im.to.Owns(before) {
		return nil, errIsDatabase
	}
	defer func() {
		if err == nil {
			im.setMetadata(item, f)
		}
	}()
	keepsCTime := item.stat.KeepsCTime // which only the listing has found out
	item.stat, item.looked = localfs.StatOf(before), im.o.Now()
	item.stat.KeepsCTime = keepsCTime
	if content, later := im.knownContent(item); later {
		return nil, errLater
	} else if content != nil {
		im.Update(func(r *transfer.Report) { r.Bytes += content.Size() })
		return content, nil
	}
	return im.readFile(ctx, item, f, before)
}

// storeSymlink stores the target of a symbolic link, which is not followed, as the
// content of a file.
func (im *importer) storeSymlink(ctx context.Context, item *Item) (Content, error) {
	item.looked = im.o.Now()
	info, err := im.lstat(item.path)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	item.stat = localfs.StatOf(info)
	target, err := im.readLink(item.path)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	im.countIfLeadsOut(item.path, target)
	return im.to.Store(ctx, io.TeeReader(strings.NewReader(target), &im.Collector))
}

// readTries is how many times a file is read if it keeps changing.
const readTries = 3

// fileReader reads an open file from its start, as often as it takes.
type fileReader struct {
	file  fs.File
	holes *localfs.HolesReader // nil unless the file has holes
}

func newFileReader(f fs.File, s *localfs.Stat) *fileReader {
	r := &fileReader{file: f}
	if file, ok := f.(*os.File); ok && s.HasHoles() {
		r.holes = &localfs.HolesReader{File: file}
	}
	return r
}

func (r *fileReader) Read(p []byte) (int, error) {
	if r.holes != nil {
		return r.holes.Read(p)
	}
	return r.file.Read(p)
}

// rewind goes back to the start, and reports whether it could.
func (r *fileReader) rewind() bool {
	seeker, ok := r.file.(io.Seeker)
	if !ok {
		return false
	}
	if _, err := seeker.Seek(0, io.SeekStart); err != nil {
		return false
	}
	if r.holes != nil {
		r.holes.Rewind()
	}
	return true
}

// beginsWith reports whether the file still begins with content that was read from it.
func (r *fileReader) beginsWith(ctx context.Context, content Content) bool {
	read, ok := content.(interface{ Digest() digest.Digest })
	if !ok || !r.rewind() {
		return false
	}
	sum := sha256.New()
	_, err := io.CopyN(sum, localfs.Interruptible(ctx, r), content.Size())
	return err == nil && digest.Digest(sum.Sum(nil)) == read.Digest()
}

// readFile stores a state that an open file has really had, and sets the item's stat to that state.
// That is so if the file did not change meanwhile. It is also so if the file has only grown, as a
// log does: then it is stored as it was when the read began. A file that keeps changing in other
// ways is stored as last read, and reported.
func (im *importer) readFile(ctx context.Context, item *Item, f fs.File, before fs.FileInfo) (Content, error) {
	if err := filesize.Check(before.Size(), 0); err != nil { // the upload would notice only after hours
		return nil, &transfer.SourceError{Err: err}
	}
	from := newFileReader(f, &item.stat)
	_, seekable := f.(io.Seeker)
	for try := 1; ; try++ {
		last := try == readTries || !seekable
		var part io.Reader = from
		if before.Size() > 0 && !last { // file systems that don't know a size say 0
			part = io.LimitReader(from, before.Size())
		}
		content, err := im.to.Store(ctx, io.TeeReader(localfs.Interruptible(ctx, part), &im.Collector))
		if err != nil {
			return nil, err
		}
		item.holes = from.holes != nil && from.holes.Found
		more, _ := from.Read(make([]byte, 1)) // a file system may also understate a size
		item.looked = im.o.Now()
		after, err := f.Stat()
		if err != nil {
			content.Abandon()
			return nil, &transfer.SourceError{Err: err}
		}
		item.stat = localfs.StatOf(after)
		switch {
		case more == 0 && wasStableDuringRead(before, after, content.Size()):
			return content, nil
		case content.Size() == before.Size() && after.Size() > before.Size() && from.beginsWith(ctx, content):
			item.stat = localfs.StatOf(before)
			return content, nil
		case last:
			item.stat.Exact = false // or the next import would consider it complete
			im.fail(item.path, transfer.ErrChanged)
			return content, nil
		}
		content.Abandon()
		if !from.rewind() {
			return nil, &transfer.SourceError{Err: transfer.ErrChanged}
		}
		before = after
	}
}

// wasStableDuringRead reports whether a file did not change between two stats, and was read in full.
// File systems that don't know a size say 0.
func wasStableDuringRead(before, after fs.FileInfo, read int64) bool {
	return before.Size() == after.Size() && (read == after.Size() || after.Size() == 0) &&
		before.ModTime().Equal(after.ModTime()) && localfs.ChangeTime(before) == localfs.ChangeTime(after)
}

// inode is a file with several names.
type inode struct{ device, number uint64 }

// inodeContent is the content that a file with several names had at one change time.
type inodeContent struct {
	committed bool // false while the content is still being stored
	digest    digest.Digest
	size      int64
	ctime     int64
	holes     bool
}

// minDeferredLinkSize is the size from which a file is not read under a second name
// while it is being stored under the first. Small ones are read faster than
// remembered.
const minDeferredLinkSize = 1 << 20

// rememberInode notes the content of a file with several names, once it is staged or committed.
func (im *importer) rememberInode(item *Item) {
	content, ok := item.Content.(interface{ Digest() digest.Digest })
	if !ok || !item.stat.Linked() || item.looked.Sub(time.Unix(0, item.stat.CTime)) < localfs.Granularity {
		return
	}
	im.linking.Lock()
	defer im.linking.Unlock()
	im.inodes[inode{item.stat.Device, item.stat.Inode}] = inodeContent{true, content.Digest(), item.stat.Size, item.stat.CTime, item.holes}
}

// knownContent returns the content of a file that was staged, or stored under another of its names,
// and did not change since, or says to come back later: it is still being stored.
func (im *importer) knownContent(item *Item) (content Content, later bool) {
	s := &item.stat
	if content = im.stagedContent(item); content != nil || !s.Linked() || im.o.DryRun {
		return content, false
	}
	im.linking.Lock()
	defer im.linking.Unlock()
	key := inode{s.Device, s.Inode}
	c, found := im.inodes[key]
	switch {
	case !found:
		im.inodes[key] = inodeContent{}
	case !c.committed:
		return nil, s.Size >= minDeferredLinkSize && !item.late
	case c.size == s.Size && c.ctime == s.CTime:
		item.holes = c.holes
		return im.to.Published(c.digest, c.size), false
	}
	return nil, false
}

// deferHardLink defers a name of a file that is being stored under another name.
func (im *importer) deferHardLink(item *Item) {
	im.linking.Lock()
	defer im.linking.Unlock()
	item.late = true
	im.late = append(im.late, item)
}

// collectDeferredLinks stores the hard links that were deferred, once everything else is stored.
func (im *importer) collectDeferredLinks(ctx context.Context, next *nextCommit) error {
	if len(im.late) == 0 {
		return nil
	}
	if err := im.stage(ctx, next); err != nil {
		return err
	}
	for _, item := range im.late {
		ok, err := im.tryStoreItem(ctx, item)
		if err == nil && ok {
			err = im.collect(ctx, next, item)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func abandonContents(items []*Item) {
	for _, item := range items {
		if item.Content != nil {
			item.Content.Abandon()
		}
	}
}
