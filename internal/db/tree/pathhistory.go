package tree

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// PathVersion is a version of a node during the revisions in which it had a certain path:
// from Since up to, but not including, Until, which is catalog.LatestRevision while it lasts.
type PathVersion struct {
	catalog.Node
	Since, Until int64
	// Removed says that Until removed the node, rather than changed or moved it.
	Removed bool
}

// PathHistory is everything that has had one path, the oldest first. A directory that is
// removed and made again is another entity, and one that moves takes its children along
// without a new version of them; so the history of a path is that of its last name in
// each directory that had the path before it, for as long as that directory had it.
type PathHistory []PathVersion

// Top returns the history of a directory's own place, wherever that was.
func Top(directory int64) PathHistory {
	return PathHistory{{Node: catalog.Node{Entity: directory}, Until: catalog.LatestRevision}}
}

// Child returns the history of the path with one more name.
func (h PathHistory) Child(v *catalog.View, name string) (PathHistory, error) {
	c := collector{last: name}
	if err := c.collect(v, h, name); err != nil {
		return nil, err
	}
	return c.versions, nil
}

// Children returns a page of the histories of the paths with one more name, in name
// order starting at from, and the name at which to continue, which is empty at the end.
func (h PathHistory) Children(v *catalog.View, from string) (page []PathHistory, next string, err error) {
	var c collector
	if err := c.collect(v, h, from); err != nil {
		return nil, "", err
	}
	for i, one := range c.versions {
		if i == 0 || one.Name != c.versions[i-1].Name {
			page = append(page, nil)
		}
		page[len(page)-1] = append(page[len(page)-1], one)
	}
	if c.last != "" {
		next = c.last + "\x00"
	}
	return page, next, nil
}

// directories returns the directories that had the path, each once for every unbroken
// range of revisions.
func (h PathHistory) directories() (list PathHistory) {
	for _, one := range h {
		switch n := len(list) - 1; {
		case one.File:
		case n >= 0 && list[n].Entity == one.Entity && list[n].Until == one.Since:
			list[n].Until, list[n].Removed = one.Until, one.Removed
		default:
			list = append(list, one)
		}
	}
	return list
}

// historyPage is about how many versions a page of histories has.
const historyPage = 256

// collector merges the children of several directories into one page.
type collector struct {
	versions []PathVersion
	last     string // the greatest name that the page can have; empty while there is room
	trimmed  int    // how many versions the last trim left
}

func (c *collector) collect(v *catalog.View, in PathHistory, from string) error {
	gaps, err := v.Gaps()
	if err != nil {
		return err
	}
	for _, directory := range in.directories() {
		err := v.ChildVersions(directory.Entity, from, func(child *catalog.Version) bool {
			if c.last != "" && child.Name > c.last {
				return false
			}
			one := PathVersion{
				Node:    child.Node,
				Since:   max(child.Revision, directory.Since),
				Until:   min(cmp.Or(child.Until, catalog.LatestRevision), directory.Until),
				Removed: child.Removed && (child.Until <= directory.Until || directory.Removed),
			}
			if gaps.FirstKeptAtOrAfter(one.Since) < one.Until {
				c.versions = append(c.versions, one)
			}
			if len(c.versions) > 2*max(c.trimmed, historyPage/2) {
				c.trim()
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	c.trim()
	return nil
}

// trim sorts the versions, and drops the names that begin beyond a page.
func (c *collector) trim() {
	slices.SortFunc(c.versions, func(a, b PathVersion) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Since, b.Since))
	})
	if len(c.versions) > historyPage {
		c.last = c.versions[historyPage].Name
		c.versions = slices.DeleteFunc(c.versions, func(one PathVersion) bool { return one.Name > c.last })
	}
	c.trimmed = len(c.versions)
}
