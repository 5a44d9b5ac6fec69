package container

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Bookmark records the last state that the file is known to have shared with a remote (a bucket or file that it
// pushes to). It remains valid after the rows of that state are forgotten.
type Bookmark struct {
	Remote uint64 // hash that identifies the remote; see RemoteID
	Name   uint64 // hash of the remote's name in the list of pushes, or zero
	State  uint64 // hash of the shared state's position and last rows
	// Batch is the number of the last batch in the bucket's batch log at the shared state.
	Batch int64
	// Revision is the last revision of the shared state, which a forget keeps. It is zero if it is not known.
	Revision int64
	// PackSum is a hash of the packs that the bucket had up to the time PackTime, in milliseconds, at a moment when
	// no pack was missing. Both are zero if the packs were not checked.
	PackTime int64
	PackSum  uint64
}

// RemoteID returns the hash of name that identifies a remote in a [Bookmark].
func RemoteID(name []byte) uint64 {
	sum := sha256.Sum256(name)
	return binary.LittleEndian.Uint64(sum[:])
}

// RemoteIDOfFile returns the [RemoteID] of a local file. It first makes the path absolute and resolves symbolic
// links in its directory.
func RemoteIDOfFile(path string) uint64 {
	absolute, err := filepath.Abs(path)
	if err == nil {
		path = absolute
	}
	dir, err := system.Resolve(filepath.Dir(path))
	if err == nil {
		path = filepath.Join(dir, filepath.Base(path))
	}
	return RemoteID([]byte(path))
}

// IsOf reports whether the bookmark is known to belong to the remote that has this name in the list of pushes.
func (b Bookmark) IsOf(name string) bool {
	return b.Name == RemoteID([]byte(name)) || filepath.IsAbs(name) && b.Remote == RemoteIDOfFile(name)
}

// Bookmarks returns the file's bookmarks, with the most recently set one last.
func (c *Container) Bookmarks() ([]Bookmark, error) {
	list, err := c.readPushes()
	return list.bookmarks, err
}

// SetBookmarks durably stores the bookmarks, replacing any earlier bookmarks of the same remotes. Like
// [Container.AddPush], it works beside a writer and in a read-only Container.
func (c *Container) SetBookmarks(bookmarks ...Bookmark) error {
	old, err := c.Bookmarks()
	if err != nil || !slices.ContainsFunc(bookmarks, func(b Bookmark) bool { return !slices.Contains(old, b) }) {
		return err
	}
	return c.changePushes(func(list *pushList) {
		for _, b := range bookmarks {
			others := slices.DeleteFunc(list.bookmarks, func(old Bookmark) bool { return old.Remote == b.Remote })
			list.bookmarks = append(others[max(0, len(others)+1-maxRemotes):], b)
		}
	})
}

// ClearRemotes empties the list of remotes that the file was pushed to, and removes all bookmarks.
func (c *Container) ClearRemotes() error {
	old, err := c.readPushes()
	if err != nil || len(old.remotes)+len(old.bookmarks) == 0 {
		return err
	}
	return c.changePushes(func(list *pushList) { *list = pushList{} })
}

// RemoveRemote removes name from the list of pushes, and removes the bookmark whose Remote field is remoteID.
func (c *Container) RemoveRemote(name string, remoteID uint64) error {
	return c.changePushes(func(list *pushList) {
		list.remotes = slices.DeleteFunc(list.remotes, func(other string) bool { return other == name })
		list.bookmarks = slices.DeleteFunc(list.bookmarks, func(b Bookmark) bool { return b.Remote == remoteID })
	})
}

// storedBookmark is the on-disk form of a bookmark. Release 0.3 reads records of exactly this size, so a bookmark's
// Revision and Name go in a second record. The second record has the bits of Remote inverted, the same State, the
// revision in Batch, and the name in PackSum.
type storedBookmark struct {
	Remote, State   uint64
	Batch, PackTime int64
	PackSum         uint64
}

func storeBookmarks(bookmarks []Bookmark) (stored []storedBookmark) {
	for _, b := range bookmarks {
		stored = append(stored, storedBookmark{b.Remote, b.State, b.Batch, b.PackTime, b.PackSum})
		if b.Revision != 0 {
			stored = append(stored, storedBookmark{Remote: ^b.Remote, State: b.State, Batch: b.Revision, PackTime: revisionRecordTag, PackSum: b.Name})
		}
	}
	return stored
}

// revisionRecordTag, as the PackTime of a storedBookmark, identifies the second record of a bookmark, which has the
// revision.
const revisionRecordTag = -1

func loadBookmarks(stored []storedBookmark) (bookmarks []Bookmark) {
	for _, s := range stored {
		if s.PackTime == revisionRecordTag {
			continue
		}
		b := Bookmark{Remote: s.Remote, State: s.State, Batch: s.Batch, PackTime: s.PackTime, PackSum: s.PackSum}
		for _, second := range stored {
			if second.PackTime == revisionRecordTag && second.Remote == ^s.Remote && second.State == s.State {
				b.Revision, b.Name = second.Batch, second.PackSum
			}
		}
		bookmarks = append(bookmarks, b)
	}
	return bookmarks
}

// The list of pushes names the remotes that the file was pushed to. It is stored after the head control record, and
// not in the tables, because a push only reads the tables. A push must also work beside a writer, and must not
// upgrade the file's format.
const (
	pushesOff  = headControlOff + controlSize
	pushesSize = PageSize - controlSize
	// pushesHeader is the size of the list's header: a 4-byte checksum and the 4-byte length of the body.
	pushesHeader = 8
	// maxRemoteLen is the maximum length of a remote's name, in bytes. maxRemotes is the maximum number of remotes,
	// and of bookmarks, that are kept.
	maxRemoteLen, maxRemotes = 440, 8

	pushesContext = "pushes"
	endOfRemotes  = "\x00\x00" // separates the remotes' names from the bookmarks
)

// UnknownRemote is the only name that Pushes returns when the stored list is damaged.
const UnknownRemote = "an unknown place"

// pushList is the decoded list of pushes: the names of the remotes that the file was pushed to, and the bookmarks.
type pushList struct {
	remotes   []string
	bookmarks []Bookmark
}

// Pushes returns the names of the remotes that the file was pushed to, in the order in which they were added.
func (c *Container) Pushes() ([]string, error) {
	list, err := c.readPushes()
	return list.remotes, err
}

func (c *Container) readPushes() (pushList, error) {
	p := make([]byte, pushesSize)
	if n, err := c.disk.readAt(p, pushesOff); n < len(p) && !isEOF(err) {
		return pushList{}, err
	}
	if len(bytes.Trim(p, "\x00")) == 0 {
		return pushList{}, nil
	}
	list, ok := decodePushes(p, c.keys)
	if !ok {
		return pushList{remotes: []string{UnknownRemote}}, nil
	}
	return list, nil
}

// AddPush durably records that the file is pushed to a remote. It works beside a writer and in a read-only
// Container, and returns ErrReadOnly when the file cannot be written. A long name is truncated. If the list is
// full, the oldest remote is dropped.
func (c *Container) AddPush(remote string) error {
	remote = strings.ToValidUTF8(strings.ReplaceAll(remote[:min(len(remote), maxRemoteLen)], "\x00", ""), "")
	list, err := c.Pushes()
	if err != nil || remote == "" || slices.Contains(list, remote) {
		return err
	}
	return c.changePushes(func(list *pushList) {
		list.remotes = append(list.remotes[max(0, len(list.remotes)+1-maxRemotes):], remote)
	})
}

// SetPushes replaces the list of remotes. The argument must be a result of Pushes, or empty.
func (c *Container) SetPushes(remotes []string) error {
	list, err := c.Pushes()
	if err != nil || slices.Equal(list, remotes) {
		return err
	}
	return c.changePushes(func(list *pushList) { list.remotes = remotes })
}

// changePushes applies change to the list of pushes, and syncs the result. It holds pushesByte meanwhile.
func (c *Container) changePushes(change func(*pushList)) error {
	if c.disk.lockFile.mayHaveForeignWriter() {
		return fmt.Errorf("%w: a writer on another machine has locked it", ErrReadOnly)
	}
	f, _, err := openFile(c.path, false)
	if err != nil {
		return err
	}
	own := newLocks(f) // a separate descriptor, so that two calls in one process exclude each other too
	defer own.Close()
	if err := c.CheckAtPath(); err != nil {
		return err
	}
	if err := own.acquire(pushesByte, true, writerReadyTimeout, nil); errors.Is(err, errLockTaken) {
		return fmt.Errorf("%w: another process is noting a push", ErrLocked)
	} else if err != nil {
		return err
	}
	list, err := c.readPushes()
	if err != nil {
		return err
	}
	change(&list)
	d := &disk{file: f, hook: c.hook}
	if err := d.write(pushesOff, encodePushes(list, c.keys)); err != nil {
		return err
	}
	return d.sync(SyncPushes)
}

func encodePushes(list pushList, keys *seal.Keys) []byte {
	p := make([]byte, pushesSize)
	body := []byte(strings.Join(list.remotes, "\x00"))
	if len(list.bookmarks) > 0 {
		// Cannot fail: the records have a fixed size.
		body, _ = binary.Append(append(body, endOfRemotes...), binary.LittleEndian, storeBookmarks(list.bookmarks))
	}
	if len(body) == 0 {
		return p
	}
	if len(body) > pushesSize-pushesHeader-seal.Overhead {
		return encodePushes(pushList{list.remotes[1:], list.bookmarks}, keys)
	}
	if keys != nil {
		salted := keys.Pages.New()
		body = salted.Seal(slices.Clone(salted.Salt()), body, 0, []byte(pushesContext))
	}
	binary.LittleEndian.PutUint32(p[4:], uint32(copy(p[pushesHeader:], body)))
	binary.LittleEndian.PutUint32(p, crc32.Checksum(p[4:], castagnoli()))
	return p
}

func decodePushes(p []byte, keys *seal.Keys) (list pushList, ok bool) {
	size := binary.LittleEndian.Uint32(p[4:])
	if crc32.Checksum(p[4:], castagnoli()) != binary.LittleEndian.Uint32(p) || size > pushesSize-pushesHeader {
		return list, false
	}
	body := p[pushesHeader:][:size]
	if keys != nil {
		if len(body) < seal.Overhead {
			return list, false
		}
		var err error
		if body, err = keys.Pages.At(body[:seal.SaltSize]).Open(nil, body[seal.SaltSize:], 0, []byte(pushesContext)); err != nil {
			return list, false
		}
	}
	remotes, rest, _ := bytes.Cut(body, []byte(endOfRemotes))
	if len(remotes) > 0 {
		list.remotes = strings.Split(string(remotes), "\x00")
	}
	stored := make([]storedBookmark, len(rest)/binary.Size(storedBookmark{}))
	_, err := binary.Decode(rest, binary.LittleEndian, stored)
	list.bookmarks = loadBookmarks(stored)
	return list, err == nil
}

// Pushes returns the remotes that the damaged file was pushed to, or none if the list cannot be read.
func (w *DamagedFile) Pushes() []string {
	list, _ := w.c.Pushes()
	return slices.DeleteFunc(list, func(remote string) bool { return remote == UnknownRemote })
}
