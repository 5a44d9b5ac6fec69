package container

import (
	"crypto/sha256"
	"encoding/binary"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Bookmark is the last state that a file is known to have shared with a place. It outlasts the
// rows of that state, which may be forgotten.
type Bookmark struct {
	Place uint64 // a hash of what identifies it
	Name  uint64 // a hash of its name in the list of pushes, or zero
	State uint64 // a hash of the position and the last rows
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

// PlaceOf returns the hash that stands for a place in a bookmark.
func PlaceOf(name []byte) uint64 {
	sum := sha256.Sum256(name)
	return binary.LittleEndian.Uint64(sum[:])
}

// PlaceOfFile is PlaceOf a path, in the one form that its directory has.
func PlaceOfFile(path string) uint64 {
	absolute, err := filepath.Abs(path)
	if err == nil {
		path = absolute
	}
	dir, err := system.Resolve(filepath.Dir(path))
	if err == nil {
		path = filepath.Join(dir, filepath.Base(path))
	}
	return PlaceOf([]byte(path))
}

// IsOf reports whether the bookmark is known to be that of a name in the list of pushes.
func (b Bookmark) IsOf(name string) bool {
	return b.Name == PlaceOf([]byte(name)) || filepath.IsAbs(name) && b.Place == PlaceOfFile(name)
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
			others := slices.DeleteFunc(list.bookmarks, func(old Bookmark) bool { return old.Place == b.Place })
			list.bookmarks = append(others[max(0, len(others)+1-maxPushes):], b)
		}
	})
}

// ClearPlaces removes all places that the file was pushed to, and all bookmarks.
func (c *Container) ClearPlaces() error {
	old, err := c.readPushes()
	if err != nil || len(old.places)+len(old.bookmarks) == 0 {
		return err
	}
	return c.changePushes(func(list *pushList) { *list = pushList{} })
}

// RemovePlace removes one name from the list of pushes, and the bookmark of one place.
func (c *Container) RemovePlace(name string, place uint64) error {
	return c.changePushes(func(list *pushList) {
		list.places = slices.DeleteFunc(list.places, func(other string) bool { return other == name })
		list.bookmarks = slices.DeleteFunc(list.bookmarks, func(b Bookmark) bool { return b.Place == place })
	})
}

// storedBookmark is a bookmark as the file has it. Release 812e4774 reads records of just this
// size, so a revision takes a second record. That has the bits of Place inverted, the same State,
// the revision as its Batch, and the name as its PackSum.
type storedBookmark struct {
	Place, State    uint64
	Batch, PackTime int64
	PackSum         uint64
}

func storeBookmarks(bookmarks []Bookmark) (stored []storedBookmark) {
	for _, b := range bookmarks {
		stored = append(stored, storedBookmark{b.Place, b.State, b.Batch, b.PackTime, b.PackSum})
		if b.Revision != 0 {
			stored = append(stored, storedBookmark{Place: ^b.Place, State: b.State, Batch: b.Revision, PackTime: revisionRecord, PackSum: b.Name})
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
		b := Bookmark{Place: s.Place, State: s.State, Batch: s.Batch, PackTime: s.PackTime, PackSum: s.PackSum}
		for _, second := range stored {
			if second.PackTime == revisionRecord && second.Place == ^s.Place && second.State == s.State {
				b.Revision, b.Name = second.Batch, second.PackSum
			}
		}
		bookmarks = append(bookmarks, b)
	}
	return bookmarks
}
