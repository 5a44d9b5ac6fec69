package container

import "slices"

// Bookmark is the last state that a file is known to have shared with a place. It outlasts the
// rows of that state, which may be forgotten.
type Bookmark struct {
	Place uint64 // a hash of what identifies it
	State uint64 // a hash of the position and the last rows
	// Batch is the last batch of a bucket's log then.
	Batch int64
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
