package importer

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// openIndex opens the index of an earlier import, unless it is of another state,
// and begins a new one.
func (im *importer) openIndex() error {
	var err error
	if im.index.before, err = im.to.State(-1); err != nil {
		return err
	}
	im.Update(func(r *transfer.Report) { r.Revision = im.index.before.Last })
	defer im.findIndexDir() // deferred, since creating the index may create the directory
	if im.o.Index == "" {
		return nil
	}
	if !localfs.KnowsInodes {
		return nil // every file must be read
	}
	if !im.o.ReadAll {
		im.index.reader = im.matchingIndex()
	}
	if im.o.DryRun {
		return nil
	}
	// Without an index the next import reads everything, which is still correct.
	im.index.writer, _ = fileindex.Create(im.o.Index, im.index.reader, im.o.IndexCipher)
	return nil
}

func (im *importer) findIndexDir() {
	if im.o.IndexDir == "" {
		return
	}
	path, err := filepath.Abs(im.o.IndexDir)
	if err == nil {
		path, err = system.Resolve(path)
	}
	if err == nil {
		im.index.dirName = filepath.Base(path)
		im.index.dir, _ = os.Stat(path) // a missing directory holds no index
	}
}

// isIndexDir reports whether a directory of the file system is the one of the indexes.
func (im *importer) isIndexDir(path string) bool {
	if im.index.dir == nil || path != "." && im.sources.nodeAt(path) == nil && transfer.BaseOf(path) != im.index.dirName {
		return false
	}
	info, err := im.lstat(path)
	return err == nil && os.SameFile(info, im.index.dir)
}

// matchingIndex returns the index if it matches this database and this source. It
// decides whether the index describes the tree as it is now.
func (im *importer) matchingIndex() *fileindex.Reader {
	r, err := fileindex.Open(im.o.Index, im.o.IndexCipher)
	if err != nil {
		return nil
	}
	b := r.Binding()
	then, err := im.to.State(b.Revision)
	want := im.indexBinding(then)
	// In a shared database the revision may be another writer's, who has forgotten it since. The index
	// is then not exact, so each of its entries is compared with the tree's node.
	sameHistory := b.Record == then.Record || then.Record == "" && then.Forgotten
	if err == nil && b.Identity == want.Identity && b.Revision <= im.index.before.Last && sameHistory &&
		b.Source == want.Source && b.Into == want.Into && b.Keeps == want.Keeps {
		im.index.exact = b.Exact && then.Exact && b.Rules == want.Rules
		return r
	}
	_ = r.Close() // only read from
	return nil
}

// indexedMetadata lists the metadata that imports store. An index that was written with another list is not used, since its
// files may lack some.
const indexedMetadata = "mode,mtime,type,sparse,acl"

// indexBinding returns the description of this import and of the database's state, which an index must match to be used.
func (im *importer) indexBinding(s State) fileindex.Binding {
	return fileindex.Binding{
		Identity: s.Identity, Revision: s.Last, Record: s.Record, Exact: s.Exact,
		Source: localname.Escape(im.o.Source), Into: im.into, Rules: localname.Escape(im.describeRules()),
		Keeps: fmt.Sprintf("%s%v,%o", indexedMetadata, im.o.Preserve, im.parentMode),
	}
}

// describeRules describes the import's exclusions, for comparison with those that an index records.
func (im *importer) describeRules() string {
	text := im.o.Exclude.String() + im.sources.fingerprint()
	if im.o.DeleteExcluded {
		text += "\x00deleted"
	}
	if im.o.SkipCaches {
		text += "\x00caches"
	}
	if im.o.FollowLinks {
		text += "\x00links"
	}
	if im.o.OneDevice {
		text += "\x00device"
	}
	return text
}

// closeIndex writes the new index. Failing to write it does not fail the import.
func (im *importer) closeIndex(finished bool) error {
	defer func() { _ = im.index.reader.Close() }() // only read from
	after, err := im.to.State(-1)
	if err != nil {
		if im.index.writer != nil {
			im.index.writer.Abandon()
		}
		return err
	}
	im.Update(func(r *transfer.Report) { r.Revision = after.Last })
	if im.index.writer == nil {
		return nil
	}
	// Keep the index entries of absent sources, so that they need not be read again when they are back.
	im.index.writer.KeepOthers(im.sources.isOutside)
	for path := range im.incomplete {
		im.index.writer.SetComplete(path, false)
	}
	// An interrupted import has not committed all that it saw, above all its removals.
	after.Exact = after.Exact && finished
	_ = im.index.writer.Commit(im.indexBinding(after))
	return nil
}

// addIndexEntry adds a committed item to the entries for the new index.
func (im *importer) addIndexEntry(entries map[string][]fileindex.Entry, item *Item) {
	if im.index.writer == nil || item.Entity == 0 {
		return
	}
	if !item.stat.Exact { // the file gets no entry, so the index could not tell when it is gone
		im.failing.Lock()
		defer im.failing.Unlock()
		im.incomplete[transfer.ParentOf(item.path)] = true
		return
	}
	e := item.stat.Entry(item.Name, item.looked)
	e.Entity, e.Revision = item.Entity, item.Revision
	parent := transfer.ParentOf(item.path)
	entries[parent] = append(entries[parent], e)
}

// isMissing reports whether the file system has nothing at a path.
func (im *importer) isMissing(path string) bool {
	_, err := im.statPath(path)
	return localfs.IsAbsent(err)
}

// cacheTag is the name of a file that marks directories of caches, and cacheSignature
// what it begins with: see bford.info/cachedir.
const (
	cacheTag       = "CACHEDIR.TAG"
	cacheSignature = "Signature: 8a477f597d28d172789f06886806bc55"
)

// isCacheDirectory reports whether a directory is marked as a cache.
func (im *importer) isCacheDirectory(path string) bool {
	f, _, err := im.openKind(transfer.Join(path, cacheTag), 0)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // only read from
	begin := make([]byte, len(cacheSignature))
	for n := 0; n < len(begin); {
		got, err := f.Read(begin[n:])
		if n += got; err != nil || got == 0 {
			break
		}
	}
	return string(begin) == cacheSignature
}

// knownDirectory is what is known of one directory before it is listed: what an
// earlier import saw in it, and what the tree has of it now. It is empty for a
// new directory, or if nothing was asked for.
type knownDirectory struct {
	im  *importer
	dir *pendingDirectory
	// entries are the index's entries, sorted by name; seen and same say of each
	// whether the directory still lists it, and whether it is unchanged. Next is where
	// the next name is expected.
	entries    []fileindex.Entry
	seen, same []bool
	next       int
	complete   bool
	// children are the tree's children not yet seen, if the tree was read.
	children map[string]Child
	read     bool
	// now holds the tree's current children that were seen in the listing, by name.
	now map[string]Child
}

// loadKnownDirectory loads what the index and the tree know of a directory.
func (im *importer) loadKnownDirectory(ctx context.Context, at *pendingDirectory) (*knownDirectory, error) {
	k := &knownDirectory{im: im, dir: at}
	if at.fresh || !at.exists {
		return k, nil
	}
	k.entries, k.complete = im.index.reader.Directory(at.path)
	k.complete = k.complete && im.index.exact
	n := len(k.entries)
	im.known = slices.Grow(im.known[:0], 2*n)[:2*n]
	clear(im.known)
	k.seen, k.same = im.known[:n:n], im.known[n:]
	if im.index.reader != nil && !im.index.exact && len(k.entries) > 0 || im.o.Delete && !k.complete {
		k.read = true
		k.children, k.now = make(map[string]Child), make(map[string]Child)
		for child, err := range im.to.Children(ctx, at.entity) {
			if err != nil {
				return nil, err
			}
			k.children[child.Name] = child
		}
	}
	return k, nil
}

// markSeen notes that the local directory's listing has a name.
func (k *knownDirectory) markSeen(name string) {
	if i := k.find(name); i >= 0 {
		k.seen[i] = true
	}
	if child, ok := k.children[name]; ok {
		k.now[name] = child
		delete(k.children, name)
	}
}

// inTree reports whether the tree is known to have a name from the local directory's listing.
func (k *knownDirectory) inTree(name string) bool {
	_, read := k.now[name]
	return read || k.find(name) >= 0
}

// markUnchanged notes that a name is left as it is in the tree.
func (k *knownDirectory) markUnchanged(name string) {
	if i := k.find(name); i >= 0 {
		k.same[i] = true
	}
}

// find returns where a name is among the entries, or -1.
func (k *knownDirectory) find(name string) int {
	if k.next < len(k.entries) && k.entries[k.next].Name == name {
		return k.next
	}
	if k.next > 0 && k.next <= len(k.entries) && k.entries[k.next-1].Name == name {
		return k.next - 1
	}
	i, found := slices.BinarySearchFunc(k.entries, name, func(e fileindex.Entry, name string) int {
		return strings.Compare(e.Name, name)
	})
	if !found {
		return -1
	}
	k.next = i
	return i
}

// trustedEntry returns the index's entry of a name when the tree still has the
// entry's node, or -1.
func (k *knownDirectory) trustedEntry(name string) int {
	i := k.find(name)
	if i < 0 {
		return -1
	}
	k.next = i + 1
	if k.im.index.exact {
		return i
	}
	e := &k.entries[i]
	node, ok := k.now[name]
	if !ok || node.Entity != e.Entity || node.Revision != e.Revision || node.File != (e.Kind != fileindex.Directory) {
		return -1
	}
	return i
}

// isUnchanged reports whether a file is unchanged since the last import, and need not be read.
func (k *knownDirectory) isUnchanged(e *listedEntry) bool {
	i := k.trustedEntry(e.name)
	if i < 0 || !e.stat.Unchanged(&k.entries[i]) {
		return false
	}
	k.same[i] = true
	return true
}

// lookUpSubdirectory returns the tree's directory of an item, and whether it is known to exist,
// to be absent, and to be unchanged.
func (k *knownDirectory) lookUpSubdirectory(ctx context.Context, item *Item) (entity int64, there, fresh, same bool, err error) {
	if i := k.trustedEntry(item.Name); i >= 0 && k.entries[i].Kind == fileindex.Directory {
		k.same[i] = item.stat.SameDirectory(&k.entries[i])
		return k.entries[i].Entity, true, false, k.same[i], nil
	}
	switch {
	case k.dir.fresh:
		return 0, false, true, false, nil
	case k.read:
		child, ok := k.now[item.Name]
		return child.Entity, ok && !child.File, !ok || child.File, false, nil
	case k.dir.exists && (k.im.index.reader != nil || k.im.o.Delete || item.given):
		child, ok, err := k.im.to.Child(ctx, k.dir.entity, item.Name)
		return child.Entity, ok && !child.File, !ok || child.File, false, err
	}
	return 0, false, false, false, nil
}

// finishListing is called when a directory was listed, whole or in part: it records the
// unchanged entries and finds the removed ones.
func (im *importer) finishListing(at *pendingDirectory, k *knownDirectory, whole bool) {
	if im.o.Delete && whole {
		for i := range k.entries {
			if e := &k.entries[i]; k.complete && !k.seen[i] {
				im.noteVanished(at, Child{Name: e.Name, Entity: e.Entity, File: e.Kind != fileindex.Directory})
			}
		}
		for _, child := range k.children {
			im.noteVanished(at, child)
		}
	}
	for i, same := range k.same {
		if same {
			im.to.Found(k.entries[i].Entity)
		}
	}
	w := im.index.writer
	if w == nil {
		return
	}
	if !slices.Contains(k.same, false) && len(k.entries) > 0 {
		w.Keep(at.path)
	} else {
		kept := make([]fileindex.Entry, 0, len(k.entries))
		for i := range k.entries {
			if k.same[i] {
				kept = append(kept, k.entries[i])
			}
		}
		w.Add(at.path, kept)
	}
	w.SetComplete(at.path, im.o.Delete && whole)
}
