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
	return PathHistory{{Entity: directory, Until: catalog.LatestRevision}}
}

// Child returns the history of the path with one more name. If newest is not zero, the result has at most so many of the
// newest versions. h must have all of its own.
func (h PathHistory) Child(v *catalog.View, name string, newest int) (PathHistory, error) {
	c := collector{view: v, newest: newest, last: name}
	page, err := c.collect(h, name)
	if len(page) == 0 {
		return nil, err
	}
	return page[0], nil
}

// Children returns a page of the histories of the paths with one more name, in name order starting at from, and the name
// at which to continue, which is empty at the end. newest is as in [PathHistory.Child].
func (h PathHistory) Children(v *catalog.View, from string, newest int) (page []PathHistory, next string, err error) {
	c := collector{view: v, newest: newest}
	page, err = c.collect(h, from)
	if err != nil {
		return nil, "", err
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
	view   *catalog.View
	newest int // the most versions of one name, or zero for all

	versions []PathVersion
	last     string // the greatest name that the page can have; empty while there is room
	trimmed  int    // how many versions the last trim left
	gapSeeks int
	gaps     catalog.Gaps // all of them once gapSeeks exceeds maxGapSeeks
	err      error        // the first error of isKept
}

// collect returns the page that begins at a name, with one history for each name.
func (c *collector) collect(in PathHistory, from string) (page []PathHistory, _ error) {
	for _, directory := range in.directories() {
		if err := c.collectIn(&directory, from); err != nil {
			return nil, err
		}
	}
	c.trim()
	for i, one := range c.versions {
		if i == 0 || one.Name != c.versions[i-1].Name {
			page = append(page, nil)
		}
		history := append(page[len(page)-1], one)
		if c.newest > 0 && len(history) > c.newest {
			history = history[1:]
		}
		page[len(page)-1] = history
	}
	return page, nil
}

// collectIn scans the children of one directory. At a name with too many versions, it reads the newest ones of that
// name instead, and then begins a new scan after the name.
func (c *collector) collectIn(directory *PathVersion, from string) error {
	for {
		var ofName []catalog.Version
		addAll := func() {
			for i := range ofName {
				c.add(directory, &ofName[i])
			}
			ofName = ofName[:0]
		}
		isCrowded := false
		err := c.view.ChildVersions(directory.Entity, from, func(child *catalog.Version) bool {
			if len(ofName) > 0 && (child.Name != ofName[0].Name || c.newest == 0) {
				addAll()
			}
			if c.last != "" && child.Name > c.last {
				return false
			}
			ofName = append(ofName, *child)
			isCrowded = c.newest > 0 && len(ofName) > c.newest
			return !isCrowded
		})
		if err != nil || !isCrowded {
			addAll()
			return cmp.Or(err, c.err)
		}
		added := 0
		err = c.view.VersionsOfName(directory.Entity, ofName[0].Name, func(child *catalog.Version) bool {
			if c.add(directory, child) {
				added++
			}
			// A version that a kept revision had before the directory came to the path has outlasted all older ones.
			isEarlier := child.Until != 0 && child.Until <= directory.Since && c.isKept(child.Revision, child.Until)
			return added < c.newest && !isEarlier
		})
		if err != nil {
			return err
		}
		from = ofName[0].Name + "\x00"
	}
}

// add adds a version of a directory's child, and reports true, if a kept revision has it at the directory's path.
func (c *collector) add(directory *PathVersion, child *catalog.Version) bool {
	one := PathVersion{
		Node:    child.Node,
		Since:   max(child.Revision, directory.Since),
		Until:   min(cmp.Or(child.Until, catalog.LatestRevision), directory.Until),
		Removed: child.Removed && (child.Until <= directory.Until || directory.Removed),
	}
	if one.Since >= one.Until || one.Until != catalog.LatestRevision && !c.isKept(one.Since, one.Until) {
		return false
	}
	c.versions = append(c.versions, one)
	if len(c.versions) > 2*max(c.trimmed, historyPage/2) {
		c.trim()
	}
	return true
}

// maxGapSeeks is how many forgotten ranges a collector looks up singly, before it reads all of them.
const maxGapSeeks = 32

// isKept reports whether any revision in [since, until) is kept.
func (c *collector) isKept(since, until int64) bool {
	var err error
	c.gapSeeks++
	if c.gapSeeks <= maxGapSeeks {
		c.gaps, err = c.view.GapsBetween(since, since)
	} else if c.gapSeeks == maxGapSeeks+1 {
		c.gaps, err = c.view.Gaps()
	}
	c.err = cmp.Or(c.err, err)
	return c.gaps.FirstKeptAtOrAfter(since) < until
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
