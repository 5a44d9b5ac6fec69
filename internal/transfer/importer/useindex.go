package importer

import (
	"fmt"
	"os"
	"path/filepath"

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
	defer im.findIndexDir() // once it is made
	if im.o.Index == "" {
		return nil
	}
	if !localfs.KnowsInodes {
		return nil // every file must be read
	}
	if !im.o.ReadAll {
		im.index.reader = im.fittingIndex()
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
		im.index.dir, _ = os.Stat(path) // what is missing holds no index
	}
}

// isIndexDir reports whether a directory of the file system is the one of the indexes.
func (im *importer) isIndexDir(path string) bool {
	if im.index.dir == nil || path != "." && im.sources.at(path) == nil && transfer.BaseOf(path) != im.index.dirName {
		return false
	}
	info, err := im.lstat(path)
	return err == nil && os.SameFile(info, im.index.dir)
}

// fittingIndex returns the index if it matches this database and this source. It
// decides whether the index describes the tree as it is now.
func (im *importer) fittingIndex() *fileindex.Reader {
	r, err := fileindex.Open(im.o.Index, im.o.IndexCipher)
	if err != nil {
		return nil
	}
	b := r.Binding()
	then, err := im.to.State(b.Revision)
	want := im.binding(then)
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

// kept names what imports keep of each file besides its content: an index of an
// import that kept something else does not say what is missing.
const kept = "mode,mtime,type,sparse,acl"

// binding is what an index of this import is about.
func (im *importer) binding(s State) fileindex.Binding {
	return fileindex.Binding{
		Identity: s.Identity, Revision: s.Last, Record: s.Record, Exact: s.Exact,
		Source: localname.Escape(im.o.Source), Into: im.into, Rules: localname.Escape(im.rules()),
		Keeps: fmt.Sprintf("%s%v,%o", kept, im.o.Preserve, im.parentMode),
	}
}

// rules says what was left out on purpose.
func (im *importer) rules() string {
	text := im.o.Exclude.String() + im.sources.selection()
	if im.o.DeleteExcluded {
		text += "\x00deleted"
	}
	if im.o.SkipCaches {
		text += "\x00caches"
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
	// A source that is absent tonight need not be read again when it is back.
	im.index.writer.KeepOthers(im.sources.outside)
	for path := range im.incomplete {
		im.index.writer.SetComplete(path, false)
	}
	// An import that broke off has seen more than it has done, removals above all.
	after.Exact = after.Exact && finished
	_ = im.index.writer.Commit(im.binding(after))
	return nil
}

// record notes an item's outcome.
func (im *importer) record(entries map[string][]fileindex.Entry, item *Item) {
	if im.index.writer == nil || item.Entity == 0 {
		return
	}
	if !item.stat.Exact { // it gets no entry, so the index cannot tell when it is gone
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

// missing reports whether the file system has nothing at a path.
func (im *importer) missing(path string) bool {
	_, err := im.look(path)
	return localfs.IsAbsent(err)
}

// cacheTag is the name of a file that marks directories of caches, and cacheSignature
// what it begins with: see bford.info/cachedir.
const (
	cacheTag       = "CACHEDIR.TAG"
	cacheSignature = "Signature: 8a477f597d28d172789f06886806bc55"
)

// isCache reports whether a directory is marked as a cache.
func (im *importer) isCache(path string) bool {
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
