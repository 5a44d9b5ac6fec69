package container

import "slices"

// Bookmark is the last state that a file is known to have shared with a place. It outlasts the
// rows of that state, which may be forgotten.
type Bookmark struct {
	Place uint64 // a hash of what identifies it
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

// storedBookmark is a bookmark as the file has it. Release 812e4774 reads records of just this
// size, so a revision takes a second record. That has the bits of Place inverted, the same State,
// and the revision as its Batch.
type storedBookmark struct {
	Place, State    uint64
	Batch, PackTime int64
	PackSum         uint64
}

func storeBookmarks(bookmarks []Bookmark) (stored []storedBookmark) {
	for _, b := range bookmarks {
		stored = append(stored, storedBookmark{b.Place, b.State, b.Batch, b.PackTime, b.PackSum})
		if b.Revision != 0 {
			stored = append(stored, storedBookmark{Place: ^b.Place, State: b.State, Batch: b.Revision, PackTime: revisionRecord})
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
				b.Revision = second.Batch
			}
		}
		bookmarks = append(bookmarks, b)
	}
	return bookmarks
}
