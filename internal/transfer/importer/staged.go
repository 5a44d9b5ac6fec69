package importer

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
)

// An import that is one commit may store terabytes before that. So it stages content as it goes: that makes the content durable,
// and changes nothing in the tree. A second index lists the staged files by path, so that a rerun need not read them.

// stagedFiles has the index entries of staged files, by their path in the source.
type stagedFiles map[string]fileindex.Entry

func (im *importer) stagedBinding() fileindex.Binding {
	return fileindex.Binding{Identity: im.index.before.Identity, Source: localname.Escape(im.o.Source)}
}

// loadStaged finds the files that an interrupted import has staged, and whose content the database still has.
func (im *importer) loadStaged(ctx context.Context) error {
	if im.index.writer == nil || im.o.ReadAll {
		return nil
	}
	r, err := fileindex.Open(fileindex.StagedPath(im.o.Index), im.o.IndexCipher)
	if err != nil {
		return nil //nolint:nilerr // the files are read again
	}
	defer func() { _ = r.Close() }() // only read from
	if r.Binding() != im.stagedBinding() {
		return nil
	}
	entries, _ := r.Directory(".")
	digests := make([]digest.Digest, len(entries))
	for i := range entries {
		copy(digests[i][:], entries[i].Content)
	}
	present, err := im.to.StageAgain(ctx, digests)
	for i := 0; i < len(entries) && err == nil; i++ {
		if present[i] {
			im.stagedEarlier[entries[i].Name], im.staged[entries[i].Name] = entries[i], entries[i]
		}
	}
	return err
}

// stagedContent returns the content of a file that has not changed since an earlier import staged it, or nil.
func (im *importer) stagedContent(item *Item) Content {
	if e, found := im.stagedEarlier[item.path]; found && len(e.Content) == len(digest.Digest{}) && item.stat.Unchanged(&e) {
		return im.to.Published(digest.Digest([]byte(e.Content)), e.Size)
	}
	return nil
}

// stage makes the content of the next commit durable.
func (im *importer) stage(ctx context.Context, next *nextCommit) error {
	items := next.items[next.staged:]
	next.staged, next.content = len(next.items), 0
	if err := im.to.Stage(ctx, items); err != nil {
		return err
	}
	for _, item := range items {
		im.rememberInode(item)
		content, ok := item.Content.(interface{ Digest() digest.Digest })
		if ok && item.stat.Exact && item.stat.Mode.IsRegular() && !item.holes { // only a read finds the holes
			e, sum := item.stat.Entry(item.path, item.looked), content.Digest()
			e.Content = string(sum[:])
			im.staged[item.path] = e
		}
	}
	im.saveStaged()
	return nil
}

// saveStaged writes the index of staged files. A failure only costs a rerun time.
func (im *importer) saveStaged() {
	if im.index.writer == nil || len(im.staged) == 0 {
		return
	}
	if w, err := fileindex.Create(fileindex.StagedPath(im.o.Index), nil, im.o.IndexCipher); err == nil {
		w.Add(".", slices.SortedFunc(maps.Values(im.staged), func(a, b fileindex.Entry) int { return strings.Compare(a.Name, b.Name) }))
		_ = w.Commit(im.stagedBinding())
	}
}

// removeStaged deletes the index of staged files, once the import has ended well.
func (im *importer) removeStaged() {
	if im.index.writer != nil {
		_ = os.Remove(fileindex.StagedPath(im.o.Index)) // there is mostly none
	}
}
