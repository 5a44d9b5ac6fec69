package engine

import (
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// Place is a file or a bucket that this file pushes to or pulls from.
type Place struct {
	Name   string
	Origin bool
	// Bookmark is zero if none is known to be of this place.
	Bookmark container.Bookmark
}

// Places returns the origin, the places of pushes, and those of which only a bookmark is known.
func (e *Engine) Places(v *catalog.View) (places []Place, err error) {
	origin, _, err := v.Origin()
	if err != nil {
		return nil, err
	}
	names, err := e.Container.Pushes()
	if err != nil {
		return nil, err
	}
	bookmarks, err := e.Container.Bookmarks()
	if err != nil {
		return nil, err
	}
	if origin.URL != "" && !slices.Contains(names, origin.URL) {
		names = slices.Insert(names, 0, origin.URL)
	}
	for _, name := range names {
		place := Place{Name: name, Origin: name == origin.URL}
		i := slices.IndexFunc(bookmarks, func(b container.Bookmark) bool {
			return b.IsOf(name) || place.Origin && b.Place == container.PlaceOf(origin.Identity[:])
		})
		if i >= 0 {
			place.Bookmark = bookmarks[i]
			bookmarks = slices.Delete(bookmarks, i, i+1)
		}
		places = append(places, place)
	}
	return withNameless(places, bookmarks), nil
}

// withNameless adds the bookmarks that do not tell the names of their places. If there is one, and
// one place without a bookmark, these belong together.
func withNameless(places []Place, bookmarks []container.Bookmark) []Place {
	lacksOne := func(p Place) bool { return p.Bookmark.Place == 0 }
	first := slices.IndexFunc(places, lacksOne)
	if len(bookmarks) == 1 && bookmarks[0].Name == 0 && first >= 0 && !slices.ContainsFunc(places[first+1:], lacksOne) {
		places[first].Bookmark = bookmarks[0]
		return places
	}
	for _, b := range bookmarks {
		places = append(places, Place{Name: fmt.Sprintf("unnamed-%016x", b.Place), Bookmark: b})
	}
	return places
}

// detaching is the places that a forget makes the file forget. The zero value has none.
type detaching struct {
	all bool
	one Place
}

// findDetaching refuses a place that the file does not know.
func (e *Engine) findDetaching(v *catalog.View, o *ForgetOptions) (detaching, error) {
	if o.DetachFrom == "" {
		return detaching{all: o.Detach}, nil
	}
	places, err := e.Places(v)
	if err != nil {
		return detaching{}, err
	}
	var names []string
	for _, place := range places {
		if place.Name == o.DetachFrom {
			return detaching{one: place}, nil
		}
		names = append(names, place.Name)
	}
	return detaching{}, tree.Refuse(tree.Missing, "the file has no such place; its places are %q", names)
}

func (d *detaching) takesOrigin() bool { return d.all || d.one.Origin }

func (d *detaching) takes(b container.Bookmark) bool { return d.all || b.Place == d.one.Bookmark.Place }

// clear removes the places from the list of pushes, with their bookmarks.
func (d *detaching) clear(c *container.Container) error {
	switch {
	case d.all:
		return c.ClearPlaces()
	case d.one.Name != "":
		return c.RemovePlace(d.one.Name, d.one.Bookmark.Place)
	}
	return nil
}
