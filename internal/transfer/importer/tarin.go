package importer

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/internal/transfer/tarfile"
)

var errOutside = errors.New("its name leads out of the archive; not imported")

// typeDumpDir is a directory in GNU tar's incremental archives. Its content lists its names.
const typeDumpDir = 'D'

// typeLabel is the name that GNU tar gave the archive.
const typeLabel = 'V'

// TarOptions are the options of the import of an archive.
type TarOptions struct {
	transfer.Options
	// Preserve selects which additional metadata of its entries is kept.
	Preserve transfer.Preserve
	// Joined reads the input to its end, as archives one after another.
	Joined bool
}

// ReadTar copies the files, directories and links of a tar archive into a
// directory of the tree, as they come. The report is valid with an error, too:
// what was committed stays.
func ReadTar(ctx context.Context, to Target, from io.Reader, into int64, options TarOptions) (*transfer.Report, error) {
	t := &tarImport{
		importer: importer{
			Collector: transfer.NewCollector(options.Options), o: Options{Preserve: options.Preserve}, to: localTarget{to}, into: into,
			incomplete: make(map[string]bool), left: make(map[string]bool),
		},
		directories: map[string]*Directory{".": {Entity: into}},
		named:       make(map[string]bool),
		targets:     make(map[string]bool),
	}
	err := t.run(ctx, tarfile.NewArchive(localfs.Interruptible(ctx, from)), options.Joined)
	if errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = &transfer.SourceError{Err: fmt.Errorf("the archive is incomplete: %w", err)}
	}
	if err != nil { // earlier entries are kept
		last, stop := to.Outlast(ctx)
		err = errors.Join(err, t.flush(last))
		stop()
	}
	if err == nil {
		err = to.Finish(ctx, t.failures())
	}
	if state, failed := to.State(-1); failed == nil {
		t.Update(func(r *transfer.Report) { r.Revision = state.Last })
	}
	return t.Finish(), err
}

// tarImport is the import of an archive: one entry after the other, many in a
// commit.
type tarImport struct {
	importer
	directories map[string]*Directory
	next        nextCommit
	named       map[string]bool // paths of items
	targets     map[string]bool // files that are marked as linked
}

func (t *tarImport) run(ctx context.Context, r *tarfile.Archive, joined bool) error {
	if _, err := t.to.State(-1); err != nil {
		return err
	}
	for {
		header, err := r.Next()
		if err == io.EOF {
			if !joined {
				t.to.Ending(t.failures())
			}
			if err := t.flush(ctx); err != nil || !joined {
				return err
			}
			header, err = r.NextArchive()
		}
		if errors.Is(err, tarfile.ErrPadding) {
			t.skip(".", err)
			return nil
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if err := t.entry(ctx, header, r); err != nil {
			return err
		}
		if t.isFull(&t.next) {
			if err := t.flush(ctx); err != nil {
				return err
			}
		}
	}
}

// flush commits the pending items.
func (t *tarImport) flush(ctx context.Context) error {
	err := t.commit(ctx, t.next.items, nil)
	t.next = nextCommit{}
	clear(t.named)
	return err
}

// entry imports one entry.
func (t *tarImport) entry(ctx context.Context, h *tar.Header, content io.Reader) error {
	_, comment := h.PAXRecords["comment"]
	if h.Typeflag == typeLabel || h.Typeflag == tar.TypeXGlobalHeader && comment && len(h.PAXRecords) == 1 {
		return nil // about the archive, and no part of its tree
	}
	name := path.Clean("/" + h.Name)[1:]
	if name == "" && h.Typeflag != tar.TypeDir && h.Typeflag != typeDumpDir {
		t.fail(h.Name, errors.New("is not a directory, and has no name of its own; not imported"))
		return nil
	}
	if name == "" {
		top := &Item{path: "."}
		t.describe(top, h)
		t.to.DescribeTop(top)
		return t.setParentMode(ctx, transfer.Private(attributes.FileMode(t.mode(h, false)))) // the top itself
	}
	for part := range strings.SplitSeq(h.Name, "/") {
		if part == ".." {
			t.fail(h.Name, errOutside)
			return nil
		}
	}
	for part := range strings.SplitSeq(name, "/") {
		if bad := t.to.CheckName(part); bad != nil {
			t.fail(h.Name, bad)
			return nil
		}
	}
	if t.named[name] { // an archive may hold a name twice; the last one counts
		if err := t.flush(ctx); err != nil {
			return err
		}
	}
	if h.Typeflag == typeDumpDir {
		h.Typeflag = tar.TypeDir
	}
	item := &Item{path: name, Name: path.Base(name), Replace: true}
	if h.Typeflag != tar.TypeLink {
		t.describe(item, h)
	}
	var from io.Reader
	switch h.Typeflag {
	case tar.TypeDir:
		return t.directory(ctx, item)
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		from = io.TeeReader(content, &t.Collector)
	case tar.TypeSymlink:
		if h.Linkname == "" || len(h.Linkname) > attributes.MaxTarget {
			t.fail(name, fmt.Errorf("is a link whose target has %d bytes, not 1 to %d", len(h.Linkname), attributes.MaxTarget))
			return nil
		}
		from = strings.NewReader(h.Linkname)
	case tar.TypeLink:
		return t.link(ctx, item, h.Linkname)
	case tar.TypeChar, tar.TypeBlock, tar.TypeFifo:
		t.skip(name, fmt.Errorf("is a %s, which is not imported", localfs.KindOf(h.FileInfo().Mode())))
		return nil
	case tar.TypeXGlobalHeader:
		t.skip(name, errors.New("is a global header, whose settings are not applied"))
		return nil
	default: // it may have content, so this is a loss
		t.fail(name, fmt.Errorf("is an entry of the unknown type %q; not imported", h.Typeflag))
		return nil
	}
	stored, err := t.to.Store(ctx, from)
	if err != nil {
		return err
	}
	item.Content = stored
	return t.add(ctx, item)
}

// add puts an item into its directory.
func (t *tarImport) add(ctx context.Context, item *Item) error {
	parent, err := t.parent(ctx, transfer.ParentOf(item.path))
	if err != nil {
		if item.Content != nil {
			item.Content.Abandon()
		}
		return err
	}
	item.Parent, item.again = parent, true // nothing makes way for it later
	t.named[item.path] = true
	t.next.add(item)
	return nil
}

// parent returns a directory, and makes those that the archive does not name.
func (t *tarImport) parent(ctx context.Context, name string) (*Directory, error) {
	if d := t.directories[name]; d != nil {
		return d, nil
	}
	item := &Item{path: name, Name: path.Base(name), Made: new(Directory), Replace: true}
	if err := t.add(ctx, item); err != nil {
		return nil, err
	}
	t.directories[name] = item.Made
	return item.Made, nil
}

// directory imports a directory, some of whose contents may have come earlier.
func (t *tarImport) directory(ctx context.Context, item *Item) error {
	item.Made = t.directories[item.path]
	if item.Made == nil {
		item.Made = new(Directory)
	}
	if err := t.add(ctx, item); err != nil {
		return err
	}
	t.directories[item.path] = item.Made
	return nil
}

// link imports a hard link to an earlier file.
func (t *tarImport) link(ctx context.Context, item *Item, target string) error {
	target = path.Clean("/" + target)[1:]
	if t.named[target] || t.named[transfer.ParentOf(target)] {
		if err := t.flush(ctx); err != nil { // so that the tree has it
			return err
		}
	}
	d := t.directories[transfer.ParentOf(target)]
	var child Child
	var found bool
	var err error
	if d != nil && !d.Failed {
		child, found, err = t.to.Child(ctx, d.Entity, path.Base(target))
	}
	switch {
	case err != nil:
		return err
	case !found || !child.File:
		t.fail(item.path, fmt.Errorf("is a link to %q, which is not in the archive before it", target))
		return nil
	case target == item.path: // how tar writes a file that it was given twice
		return nil
	}
	item.Content = t.to.Published(child.Digest, child.Size)
	text, err := t.to.Attributes(ctx, child.Entity)
	if err != nil {
		return err
	}
	known, err := attributes.Decode(text)
	if err != nil {
		known = attributes.File{}
	}
	if !t.o.Preserve.HardLinks {
		known.Link = ""
	}
	if t.o.Preserve.HardLinks && known.Link == "" {
		// The node's id identifies the file, as no other text in this database does.
		known.Link = fmt.Sprintf("node:%d", child.Entity)
		if err := t.say(ctx, target, &child, known.Link); err != nil {
			return err
		}
	}
	known.ParentMode = t.parentModeOf(item.path)
	if item.Attributes, err = known.Encode(); err != nil {
		return err
	}
	item.Speaks = t.o.Preserve.Members()
	return t.add(ctx, item)
}

// say marks a file as having several names.
func (t *tarImport) say(ctx context.Context, target string, child *Child, link string) error {
	text, err := (&attributes.File{Link: link}).Encode()
	if err != nil || t.targets[target] {
		return err
	}
	t.targets[target] = true
	return t.add(ctx, &Item{
		path: target, Name: path.Base(target), Content: t.to.Published(child.Digest, child.Size),
		Attributes: text, Speaks: attributes.MemberLink, aside: true,
	})
}
