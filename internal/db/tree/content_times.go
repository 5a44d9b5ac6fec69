package tree

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The problem: build tools decide by modification times, and the stored time misleads them in two cases.
//
//   - A merge, an undo or a restore replaces a file's content together with its stored time, which is usually older than
//     the last build. The commits of those three commands are called checkouts here, after the git command that gives
//     such a file the present time.
//   - A file that was stored without a time has only the time of its last commit, which a label or a rename moves too.
//
// Steps, for one node:
//
//  1. If the node has a stored time, and no checkout lies within its lifetime, the stored time holds. That takes no query.
//  2. List the node's versions back to the one that brought its present content.
//  3. If a checkout made one of those versions and thereby replaced what the path had, that commit's time holds, unless
//     a program has set another time since. The same applies if it made the content look older than it is at that path.
//  4. Otherwise the stored time holds, or without one the time of the commit that brought the content.

// maxKnownContents bounds each map of ContentTimes.
const maxKnownContents = 1 << 16

// ContentTimes finds the modification times that a mount shows for the nodes of one database. The zero value is ready, and
// is safe for concurrent use.
type ContentTimes struct {
	mu          sync.Mutex
	checkouts   []int64 // revisions, ascending
	readThrough int64   // the last revision that checkouts accounts for

	// dated has earlier results by entity. They shorten the next search, and outlast a forget of the history.
	dated       map[int64]datedVersion
	commitTimes map[int64]time.Time // by revision
	// formerDirectories caches formerDirectory, and firstEntities caches firstEntityOf.
	formerDirectories map[catalog.VersionID]int64
	firstEntities     map[int64]int64
}

// datedVersion says that a node's version shows the time of the commit datedBy, or its stored time if that is zero.
type datedVersion struct{ revision, datedBy int64 }

// Of returns the modification time of a node with the given stored time, which may be zero. A result of zero stands for
// the time of the node's revision.
func (c *ContentTimes) Of(v *catalog.View, n *catalog.Node, stored time.Time) (time.Time, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.readCheckouts(v.At(catalog.LatestRevision), n.Revision)
	if err != nil || !stored.IsZero() && !(n.File && c.hasCheckoutIn(n.Entity, n.Revision)) {
		return stored, err
	}
	known := c.dated[n.Entity]
	if known.revision != n.Revision {
		known.datedBy, err = c.datingCommit(v, n, stored)
		if err != nil {
			return stored, err
		}
		if known.datedBy != n.Revision || !stored.IsZero() { // the commonest result is not worth its memory
			putBounded(&c.dated, n.Entity, datedVersion{n.Revision, known.datedBy})
		}
	}
	switch known.datedBy {
	case 0:
		return stored, nil
	case n.Revision:
		return time.Time{}, nil
	}
	return cached(&c.commitTimes, known.datedBy, func() (time.Time, error) {
		at, _, err := v.CommitTime(known.datedBy)
		return at, err
	})
}

// readCheckouts makes sure that the checkouts up to a revision are known.
func (c *ContentTimes) readCheckouts(v *catalog.View, revision int64) error {
	if revision <= c.readThrough {
		return nil
	}
	var found []int64
	collect := func(a *catalog.AttributeRow) bool {
		// A search for the text is exact, since quotes within JSON strings are escaped. It saves parsing each run's mark.
		isCheckout := a.Name == AttributeMerge ||
			bytes.Contains(a.Value, []byte(`"command":"undo"`)) || bytes.Contains(a.Value, []byte(`"command":"restore"`))
		if isCheckout && a.Revision > c.readThrough {
			found = append(found, a.Revision)
		}
		return a.Revision > c.readThrough
	}
	latest, err := v.LastRevision()
	// The runs of an undo and of a restore have no destinations, so their marks are named runPrefix.
	err = cmp.Or(err, v.AnnotationValues(AttributeMerge, collect), v.AnnotationValues(runPrefix, collect))
	if err != nil {
		return err
	}
	slices.Sort(found)
	c.checkouts, c.readThrough = append(c.checkouts, found...), latest
	return nil
}

// hasCheckoutIn reports whether any revision from first to last is a checkout.
func (c *ContentTimes) hasCheckoutIn(first, last int64) bool {
	i, _ := slices.BinarySearch(c.checkouts, first)
	return i < len(c.checkouts) && c.checkouts[i] <= last
}

// datingCommit returns the revision whose time a node shows, or zero if it shows its stored time.
func (c *ContentTimes) datingCommit(v *catalog.View, n *catalog.Node, stored time.Time) (int64, error) {
	known := c.dated[n.Entity]
	revisions, hadOtherContent, err := v.VersionsWithSameContent(n, known.revision)
	if err != nil {
		return 0, err
	}
	for i, revision := range revisions {
		if revision == known.revision {
			return unlessTimeWasSet(v, n.Entity, stored, revisions[1:i+1], known.datedBy)
		}
		if !n.File || !c.hasCheckoutIn(revision, revision) {
			continue
		}
		replaces := hadOtherContent && i == len(revisions)-1
		if !replaces {
			replaces, err = c.replacesAtPath(v, n, revision)
		}
		if err != nil {
			return 0, err
		}
		if replaces {
			return unlessTimeWasSet(v, n.Entity, stored, revisions[1:i+1], revision)
		}
	}
	if stored.IsZero() {
		return revisions[len(revisions)-1], nil
	}
	return 0, nil
}

// unlessTimeWasSet returns datedBy if a node had its present stored time in all of some earlier versions, and otherwise zero.
func unlessTimeWasSet(v *catalog.View, entity int64, stored time.Time, versions []int64, datedBy int64) (int64, error) {
	for _, revision := range versions {
		then, err := StoredFile(v.At(revision), entity)
		if err != nil || !then.MTime.Equal(stored) {
			return 0, err
		}
	}
	return datedBy, nil
}

// replacesAtPath reports whether a commit has put a file at a path that had other content, as the undo of an editor's save
// does, or has backdated the content there. If the state before the commit is forgotten, it assumes so of every file that the
// commit has not created.
func (c *ContentTimes) replacesAtPath(v *catalog.View, n *catalog.Node, revision int64) (replaces bool, err error) {
	first, err := cached(&c.firstEntities, revision, func() (int64, error) { return firstEntityOf(v, revision) })
	if err != nil || first != 0 {
		return n.Entity < first, err
	}
	then := *n
	if revision != n.Revision {
		then, _, err = v.At(revision).Node(n.Entity)
	}
	former, errFormer := c.formerNode(v, &then, revision)
	err = cmp.Or(err, errFormer)
	if err != nil || !former.File || former.Payload != n.Payload {
		return former.File, err
	}
	return isBackdated(v, &former, n.Entity, revision)
}

// isBackdated reports whether a commit has given a file an earlier time than any that the former file at its path has had
// with the same content. A build may have seen other content since that time. The undo of a touch is no such commit.
func isBackdated(v *catalog.View, former *catalog.Node, entity, revision int64) (bool, error) {
	now, errNow := StoredFile(v.At(revision), entity)
	versions, _, errVersions := v.VersionsWithSameContent(former, 0)
	if err := cmp.Or(errNow, errVersions); err != nil || now.MTime.IsZero() {
		return false, err
	}
	for _, version := range versions {
		then, err := StoredFile(v.At(version), former.Entity)
		if err != nil || !then.MTime.IsZero() && !then.MTime.After(now.MTime) {
			return false, err
		}
	}
	return true, nil
}

// firstEntityOf returns the first id that a commit has taken, if the state before that commit is forgotten, and otherwise
// zero. A commit takes consecutive ids for its new nodes, and then its own.
func firstEntityOf(v *catalog.View, revision int64) (int64, error) {
	kept, err := v.FirstKeptAtOrAfter(revision - 1)
	if err != nil || kept == revision-1 {
		return 0, err
	}
	for first := revision; ; first-- {
		_, exists, err := v.At(revision).Node(first - 1)
		if err != nil || !exists {
			return first, err
		}
	}
}

// formerNode returns what was at a node's path just before a commit, or the zero Node. n is as that commit has left it.
func (c *ContentTimes) formerNode(v *catalog.View, n *catalog.Node, revision int64) (catalog.Node, error) {
	directory, err := c.formerDirectory(v, n.Parent, revision)
	if err != nil || directory == noDirectory {
		return catalog.Node{}, err
	}
	former, exists, err := v.At(revision-1).Child(directory, n.Name)
	if !exists {
		return catalog.Node{}, err
	}
	return former, err
}

// noDirectory is the result of formerDirectory for a path that had no directory.
const noDirectory = -1

// formerDirectory returns the entity of the directory that was at a directory's path just before a commit.
func (c *ContentTimes) formerDirectory(v *catalog.View, directory, revision int64) (int64, error) {
	if directory == catalog.Root {
		return catalog.Root, nil
	}
	key := catalog.VersionID{Entity: directory, Revision: revision}
	return cached(&c.formerDirectories, key, func() (int64, error) {
		n, exists, err := v.At(revision).Node(directory)
		if err != nil || !exists {
			return noDirectory, err
		}
		putBounded(&c.formerDirectories, key, noDirectory) // this ends a loop of parents in damaged tables
		former, err := c.formerNode(v, &n, revision)
		if former.File || former.Entity == 0 {
			return noDirectory, err
		}
		return former.Entity, err
	})
}

// cached returns the value of a key, which it computes and stores if the map lacks it.
func cached[K comparable, V any](m *map[K]V, key K, compute func() (V, error)) (V, error) {
	value, isKnown := (*m)[key]
	if isKnown {
		return value, nil
	}
	value, err := compute()
	if err == nil {
		putBounded(m, key, value)
	}
	return value, err
}

// putBounded stores a value in a map, which it first makes anew if the map is nil or full.
func putBounded[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil || len(*m) >= maxKnownContents {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}
