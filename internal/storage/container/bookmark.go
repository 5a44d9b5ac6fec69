package container

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Bookmark records the last state that the file is known to have shared with a remote (a bucket or file that it
// pushes to). It remains valid after the rows of that state are forgotten.
type Bookmark struct {
	RemoteID  uint64 // hash that identifies the remote; see RemoteID
	NameHash  uint64 // hash of the remote's name in the list of remotes, or zero
	StateHash uint64 // hash of the shared state's position and last rows
	// Batch is the number of the last batch in the bucket's batch log at the shared state.
	Batch int64
	// Revision is the last revision of the shared state, which a forget keeps. It is zero if it is not known.
	Revision int64
	// PacksHash is a hash of the packs that the bucket had up to the time PacksCheckedAt, in milliseconds, at a moment
	// when no pack was missing. Both are zero if the packs were not checked.
	PacksCheckedAt int64
	PacksHash      uint64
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

// BelongsToRemote reports whether the bookmark is known to belong to the remote that has this name in the list of
// remotes.
func (b Bookmark) BelongsToRemote(name string) bool {
	return b.NameHash == RemoteID([]byte(name)) || filepath.IsAbs(name) && b.RemoteID == RemoteIDOfFile(name)
}

// Bookmarks returns the file's bookmarks, with the most recently set one last.
func (c *Container) Bookmarks() ([]Bookmark, error) {
	list, err := c.readRemoteList()
	return list.bookmarks, err
}

// SetBookmarks durably stores the bookmarks, replacing any earlier bookmarks of the same remotes. Like
// [Container.AddPushedRemote], it works beside a writer and in a read-only Container.
func (c *Container) SetBookmarks(bookmarks ...Bookmark) error {
	old, err := c.Bookmarks()
	if err != nil || !slices.ContainsFunc(bookmarks, func(b Bookmark) bool { return !slices.Contains(old, b) }) {
		return err
	}
	return c.updateRemoteList(func(list *remoteList) {
		for _, b := range bookmarks {
			others := slices.DeleteFunc(list.bookmarks, func(old Bookmark) bool { return old.RemoteID == b.RemoteID })
			list.bookmarks = append(others[max(0, len(others)+1-maxRemotes):], b)
		}
	})
}

// ClearRemotes empties the list of remotes that the file was pushed to, and removes all bookmarks.
func (c *Container) ClearRemotes() error {
	old, err := c.readRemoteList()
	if err != nil || len(old.remotes)+len(old.bookmarks) == 0 {
		return err
	}
	return c.updateRemoteList(func(list *remoteList) { *list = remoteList{} })
}

// RemoveRemote removes name from the list of remotes, and removes the bookmark whose RemoteID field is remoteID.
func (c *Container) RemoveRemote(name string, remoteID uint64) error {
	return c.updateRemoteList(func(list *remoteList) {
		list.remotes = slices.DeleteFunc(list.remotes, func(other string) bool { return other == name })
		list.bookmarks = slices.DeleteFunc(list.bookmarks, func(b Bookmark) bool { return b.RemoteID == remoteID })
	})
}

// storedBookmark is the on-disk form of a bookmark. Release 0.3 reads records of exactly this size, so a bookmark's
// Revision and NameHash go in a second record. The second record has the bits of RemoteID inverted, the same
// StateHash, the revision in Batch, and the name in PacksHash.
type storedBookmark struct {
	RemoteID, StateHash   uint64
	Batch, PacksCheckedAt int64
	PacksHash             uint64
}

func storeBookmarks(bookmarks []Bookmark) (stored []storedBookmark) {
	for _, b := range bookmarks {
		stored = append(stored, storedBookmark{b.RemoteID, b.StateHash, b.Batch, b.PacksCheckedAt, b.PacksHash})
		if b.Revision != 0 {
			stored = append(stored, storedBookmark{RemoteID: ^b.RemoteID, StateHash: b.StateHash, Batch: b.Revision, PacksCheckedAt: revisionRecordTag, PacksHash: b.NameHash})
		}
	}
	return stored
}

// revisionRecordTag, as the PacksCheckedAt of a storedBookmark, identifies the second record of a bookmark, which has
// the revision.
const revisionRecordTag = -1

func loadBookmarks(stored []storedBookmark) (bookmarks []Bookmark) {
	for _, s := range stored {
		if s.PacksCheckedAt == revisionRecordTag {
			continue
		}
		b := Bookmark{RemoteID: s.RemoteID, StateHash: s.StateHash, Batch: s.Batch, PacksCheckedAt: s.PacksCheckedAt, PacksHash: s.PacksHash}
		for _, second := range stored {
			if second.PacksCheckedAt == revisionRecordTag && second.RemoteID == ^s.RemoteID && second.StateHash == s.StateHash {
				b.Revision, b.NameHash = second.Batch, second.PacksHash
			}
		}
		bookmarks = append(bookmarks, b)
	}
	return bookmarks
}

// The list of remotes names the remotes that the file was pushed to. It is stored after the head control record, and
// not in the tables, because a push only reads the tables. A push must also work beside a writer, and must not
// upgrade the file's format.
const (
	remoteListOff  = headControlOff + controlSize
	remoteListSize = PageSize - controlSize
	// remoteListHeaderSize is the size of the list's header: a 4-byte checksum and the 4-byte length of the body.
	remoteListHeaderSize = 8
	// maxRemoteLen is the maximum length of a remote's name, in bytes. maxRemotes is the maximum number of remotes,
	// and of bookmarks, that are kept.
	maxRemoteLen, maxRemotes = 440, 8

	remoteListCipherContext = "pushes"
	endOfRemotes            = "\x00\x00" // separates the remotes' names from the bookmarks
)

// UnknownRemote is the only name that PushedRemotes returns when the stored list is damaged.
const UnknownRemote = "an unknown place"

// remoteList is the decoded list of remotes: the names of the remotes that the file was pushed to, and the bookmarks.
type remoteList struct {
	remotes   []string
	bookmarks []Bookmark
}

// PushedRemotes returns the names of the remotes that the file was pushed to, in the order in which they were added.
func (c *Container) PushedRemotes() ([]string, error) {
	list, err := c.readRemoteList()
	return list.remotes, err
}

func (c *Container) readRemoteList() (remoteList, error) {
	p := make([]byte, remoteListSize)
	if n, err := c.disk.readAt(p, remoteListOff); n < len(p) && !isEOF(err) {
		return remoteList{}, err
	}
	if len(bytes.Trim(p, "\x00")) == 0 {
		return remoteList{}, nil
	}
	list, ok := decodeRemoteList(p, c.keys)
	if !ok {
		return remoteList{remotes: []string{UnknownRemote}}, nil
	}
	return list, nil
}

// AddPushedRemote durably records that the file is pushed to a remote. It works beside a writer and in a read-only
// Container, and returns ErrReadOnly when the file cannot be written. A long name is truncated. If the list is
// full, the oldest remote is dropped.
func (c *Container) AddPushedRemote(remote string) error {
	remote = strings.ToValidUTF8(strings.ReplaceAll(remote[:min(len(remote), maxRemoteLen)], "\x00", ""), "")
	list, err := c.PushedRemotes()
	if err != nil || remote == "" || slices.Contains(list, remote) {
		return err
	}
	return c.updateRemoteList(func(list *remoteList) {
		list.remotes = append(list.remotes[max(0, len(list.remotes)+1-maxRemotes):], remote)
	})
}

// SetPushedRemotes replaces the list of remotes. The argument must be a result of PushedRemotes, or empty.
func (c *Container) SetPushedRemotes(remotes []string) error {
	list, err := c.PushedRemotes()
	if err != nil || slices.Equal(list, remotes) {
		return err
	}
	return c.updateRemoteList(func(list *remoteList) { list.remotes = remotes })
}

// updateRemoteList applies change to the list of remotes, and syncs the result. It holds remoteListLockByte meanwhile.
func (c *Container) updateRemoteList(change func(*remoteList)) error {
	if c.disk.lockFile.mayHaveForeignWriter() {
		return fmt.Errorf("%w: a writer on another machine has locked it", ErrReadOnly)
	}
	f, _, err := openFile(c.path, false)
	if c.IsSparse() && errors.Is(err, fs.ErrNotExist) {
		return nil // nobody will open it again
	}
	if err != nil {
		return err
	}
	own := newLocks(f) // a separate descriptor, so that two calls in one process exclude each other too
	defer own.Close()
	if err := c.CheckStillAtPath(); err != nil {
		return err
	}
	if err := own.acquire(remoteListLockByte, true, writerReadyTimeout, nil); errors.Is(err, errLockTaken) {
		return fmt.Errorf("%w: another process is noting a push", ErrLocked)
	} else if err != nil {
		return err
	}
	list, err := c.readRemoteList()
	if err != nil {
		return err
	}
	change(&list)
	d := &disk{file: f, hook: c.hook}
	if err := d.write(remoteListOff, encodeRemoteList(list, c.keys)); err != nil {
		return err
	}
	return d.sync(SyncRemoteList)
}

func encodeRemoteList(list remoteList, keys *seal.Keys) []byte {
	p := make([]byte, remoteListSize)
	body := []byte(strings.Join(list.remotes, "\x00"))
	if len(list.bookmarks) > 0 {
		// Cannot fail: the records have a fixed size.
		body, _ = binary.Append(append(body, endOfRemotes...), binary.LittleEndian, storeBookmarks(list.bookmarks))
	}
	if len(body) == 0 {
		return p
	}
	if len(body) > remoteListSize-remoteListHeaderSize-seal.Overhead {
		return encodeRemoteList(remoteList{list.remotes[1:], list.bookmarks}, keys)
	}
	if keys != nil {
		salted := keys.Pages.New()
		body = salted.Seal(slices.Clone(salted.Salt()), body, 0, []byte(remoteListCipherContext))
	}
	binary.LittleEndian.PutUint32(p[4:], uint32(copy(p[remoteListHeaderSize:], body)))
	binary.LittleEndian.PutUint32(p, crc32.Checksum(p[4:], castagnoli()))
	return p
}

func decodeRemoteList(p []byte, keys *seal.Keys) (list remoteList, ok bool) {
	size := binary.LittleEndian.Uint32(p[4:])
	if crc32.Checksum(p[4:], castagnoli()) != binary.LittleEndian.Uint32(p) || size > remoteListSize-remoteListHeaderSize {
		return list, false
	}
	body := p[remoteListHeaderSize:][:size]
	if keys != nil {
		if len(body) < seal.Overhead {
			return list, false
		}
		var err error
		if body, err = keys.Pages.At(body[:seal.SaltSize]).Open(nil, body[seal.SaltSize:], 0, []byte(remoteListCipherContext)); err != nil {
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

// PushedRemotes returns the remotes that the damaged file was pushed to, or none if the list cannot be read.
func (w *DamagedFile) PushedRemotes() []string {
	list, _ := w.c.PushedRemotes()
	return slices.DeleteFunc(list, func(remote string) bool { return remote == UnknownRemote })
}
