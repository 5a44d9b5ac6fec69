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

// Bookmark is the last state that a file is known to have shared with a place. It outlasts the
// rows of that state, which may be forgotten.
type Bookmark struct {
	Remote uint64 // a hash of what identifies it
	Name   uint64 // a hash of its name in the list of pushes, or zero
	State  uint64 // a hash of the position and the last rows
	// Batch is the last batch of a bucket's log then.
	Batch int64
	// Revision is the last revision of that state, which a forget keeps. It is zero if that is
	// not known.
	Revision int64
	// PackSum is a hash of the packs that a bucket had up to PackTime, in milliseconds, when
	// none was missing. Both are zero if that was not looked at.
	PackTime int64
	PackSum  uint64
}

// RemoteID returns the hash that stands for a place in a bookmark.
func RemoteID(name []byte) uint64 {
	sum := sha256.Sum256(name)
	return binary.LittleEndian.Uint64(sum[:])
}

// RemoteIDOfFile is RemoteID a path, in the one form that its directory has.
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

// IsOf reports whether the bookmark is known to be that of a name in the list of pushes.
func (b Bookmark) IsOf(name string) bool {
	return b.Name == RemoteID([]byte(name)) || filepath.IsAbs(name) && b.Remote == RemoteIDOfFile(name)
}

// Bookmarks returns the file's bookmarks, the latest last.
func (c *Container) Bookmarks() ([]Bookmark, error) {
	list, err := c.readPushes()
	return list.bookmarks, err
}

// SetBookmarks replaces the bookmarks of their places, as [Container.AddPush] notes a place.
func (c *Container) SetBookmarks(bookmarks ...Bookmark) error {
	old, err := c.Bookmarks()
	if err != nil || !slices.ContainsFunc(bookmarks, func(b Bookmark) bool { return !slices.Contains(old, b) }) {
		return err
	}
	return c.changePushes(func(list *pushList) {
		for _, b := range bookmarks {
			others := slices.DeleteFunc(list.bookmarks, func(old Bookmark) bool { return old.Remote == b.Remote })
			list.bookmarks = append(others[max(0, len(others)+1-maxPushes):], b)
		}
	})
}

// ClearRemotes removes all places that the file was pushed to, and all bookmarks.
func (c *Container) ClearRemotes() error {
	old, err := c.readPushes()
	if err != nil || len(old.places)+len(old.bookmarks) == 0 {
		return err
	}
	return c.changePushes(func(list *pushList) { *list = pushList{} })
}

// RemoveRemote removes one name from the list of pushes, and the bookmark of one place.
func (c *Container) RemoveRemote(name string, place uint64) error {
	return c.changePushes(func(list *pushList) {
		list.places = slices.DeleteFunc(list.places, func(other string) bool { return other == name })
		list.bookmarks = slices.DeleteFunc(list.bookmarks, func(b Bookmark) bool { return b.Remote == place })
	})
}

// storedBookmark is a bookmark as the file has it. Release 812e4774 reads records of just this
// size, so a revision takes a second record. That has the bits of Place inverted, the same State,
// the revision as its Batch, and the name as its PackSum.
type storedBookmark struct {
	Remote, State   uint64
	Batch, PackTime int64
	PackSum         uint64
}

func storeBookmarks(bookmarks []Bookmark) (stored []storedBookmark) {
	for _, b := range bookmarks {
		stored = append(stored, storedBookmark{b.Remote, b.State, b.Batch, b.PackTime, b.PackSum})
		if b.Revision != 0 {
			stored = append(stored, storedBookmark{Remote: ^b.Remote, State: b.State, Batch: b.Revision, PackTime: revisionRecord, PackSum: b.Name})
		}
	}
	return stored
}

// revisionRecord is the PackTime of a second record.
const revisionRecord = -1

func loadBookmarks(stored []storedBookmark) (bookmarks []Bookmark) {
	for _, s := range stored {
		if s.PackTime == revisionRecord {
			continue
		}
		b := Bookmark{Remote: s.Remote, State: s.State, Batch: s.Batch, PackTime: s.PackTime, PackSum: s.PackSum}
		for _, second := range stored {
			if second.PackTime == revisionRecord && second.Remote == ^s.Remote && second.State == s.State {
				b.Revision, b.Name = second.Batch, second.PackSum
			}
		}
		bookmarks = append(bookmarks, b)
	}
	return bookmarks
}

// The places that a file was pushed to are listed behind its first note, and not in its
// tables: a push only reads, also beside a writer, and must not raise the file's version.
const (
	pushesOff  = holderOff + noteSize
	pushesSize = PageSize - noteSize
	// pushesHeader is the checksum (4) and the length of what follows (4).
	pushesHeader = 8
	// maxPlace bounds a place's name in bytes, and maxPushes how many are kept.
	maxPlace, maxPushes = 440, 8

	pushesContext = "pushes"
	endOfPlaces   = "\x00\x00" // before the bookmarks
)

// UnknownRemote stands for the places of a list that is damaged.
const UnknownRemote = "an unknown place"

// pushList is what the file notes of its pushes.
type pushList struct {
	places    []string
	bookmarks []Bookmark
}

// Pushes returns the places that the file was pushed to, the latest new one last.
func (c *Container) Pushes() ([]string, error) {
	list, err := c.readPushes()
	return list.places, err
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
		return pushList{places: []string{UnknownRemote}}, nil
	}
	return list, nil
}

// AddPush notes, durably, that the file is pushed to a place. It works beside a writer and
// in a read-only Container, and returns ErrReadOnly when the file cannot be written. A long
// name is cut, and the oldest of too many is dropped.
func (c *Container) AddPush(place string) error {
	place = strings.ToValidUTF8(strings.ReplaceAll(place[:min(len(place), maxPlace)], "\x00", ""), "")
	list, err := c.Pushes()
	if err != nil || place == "" || slices.Contains(list, place) {
		return err
	}
	return c.changePushes(func(list *pushList) {
		list.places = append(list.places[max(0, len(list.places)+1-maxPushes):], place)
	})
}

// SetPushes replaces the list with one that Pushes returned, or with none.
func (c *Container) SetPushes(places []string) error {
	list, err := c.Pushes()
	if err != nil || slices.Equal(list, places) {
		return err
	}
	return c.changePushes(func(list *pushList) { list.places = places })
}

func (c *Container) changePushes(change func(*pushList)) error {
	if c.disk.claim.standsByWriter() {
		return fmt.Errorf("%w: a writer on another machine has locked it", ErrReadOnly)
	}
	f, _, err := openFile(c.path, false)
	if err != nil {
		return err
	}
	own := newLocks(f) // so that two calls in one process wait for each other, too
	defer own.Close()
	if err := c.CheckAtPath(); err != nil {
		return err
	}
	if err := own.wait(pushesByte, true, readyTimeout, nil); errors.Is(err, errLockTaken) {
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
	body := []byte(strings.Join(list.places, "\x00"))
	if len(list.bookmarks) > 0 {
		body, _ = binary.Append(append(body, endOfPlaces...), binary.LittleEndian, storeBookmarks(list.bookmarks)) // they have a fixed size
	}
	if len(body) == 0 {
		return p
	}
	if len(body) > pushesSize-pushesHeader-seal.Overhead {
		return encodePushes(pushList{list.places[1:], list.bookmarks}, keys)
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
	places, rest, _ := bytes.Cut(body, []byte(endOfPlaces))
	if len(places) > 0 {
		list.places = strings.Split(string(places), "\x00")
	}
	stored := make([]storedBookmark, len(rest)/binary.Size(storedBookmark{}))
	_, err := binary.Decode(rest, binary.LittleEndian, stored)
	list.bookmarks = loadBookmarks(stored)
	return list, err == nil
}

// Pushes is [Container.Pushes], or none where the list cannot be read.
func (w *Wreck) Pushes() []string {
	list, _ := w.c.Pushes()
	return slices.DeleteFunc(list, func(place string) bool { return place == UnknownRemote })
}
