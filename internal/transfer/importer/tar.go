package importer

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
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
		Collector: transfer.NewCollector(options.Options), o: Options{Preserve: options.Preserve}, to: localTarget{to}, into: into,
		incomplete: make(map[string]bool), left: make(map[string]bool),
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
		err = to.Finish(ctx, t.failureCount())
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
	named       map[string]bool // the paths of the uncommitted items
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
				t.to.Ending(t.failureCount())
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
		if err := t.importEntry(ctx, header, r); err != nil {
			return err
		}
		if t.isBatchFull(&t.next) {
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

// importEntry imports one entry.
func (t *tarImport) importEntry(ctx context.Context, h *tar.Header, content io.Reader) error {
	_, comment := h.PAXRecords["comment"]
	if h.Typeflag == typeLabel || h.Typeflag == tar.TypeXGlobalHeader && comment && len(h.PAXRecords) == 1 {
		return nil // this entry describes the archive, and is no file
	}
	name := path.Clean("/" + h.Name)[1:]
	if name == "" && h.Typeflag != tar.TypeDir && h.Typeflag != typeDumpDir {
		t.fail(h.Name, errors.New("is not a directory, and has no name of its own; not imported"))
		return nil
	}
	if name == "" {
		top := &Item{path: "."}
		t.setMetadata(top, h)
		t.to.DescribeTop(top)
		return t.setParentMode(ctx, transfer.Private(attributes.FileMode(t.mode(h, false)))) // the entry is the archive's top directory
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
		t.setMetadata(item, h)
	}
	var from io.Reader
	switch h.Typeflag {
	case tar.TypeDir:
		return t.importDirectory(ctx, item)
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		from = io.TeeReader(content, &t.Collector)
	case tar.TypeSymlink:
		if h.Linkname == "" || len(h.Linkname) > attributes.MaxTarget {
			t.fail(name, fmt.Errorf("is a link whose target has %d bytes, not 1 to %d", len(h.Linkname), attributes.MaxTarget))
			return nil
		}
		from = strings.NewReader(h.Linkname)
	case tar.TypeLink:
		return t.importHardLink(ctx, item, h.Linkname)
	case tar.TypeChar, tar.TypeBlock, tar.TypeFifo:
		t.skip(name, fmt.Errorf("is a %s, which is not imported", localfs.KindOf(h.FileInfo().Mode())))
		return nil
	case tar.TypeXGlobalHeader:
		t.skip(name, errors.New("is a global header, whose settings are not applied"))
		return nil
	default: // the entry may have content, so it counts as a failure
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
	parent, err := t.ensureDirectory(ctx, transfer.ParentOf(item.path))
	if err != nil {
		if item.Content != nil {
			item.Content.Abandon()
		}
		return err
	}
	item.Parent, item.again = parent, true // an archive's blocked entry is not retried
	t.named[item.path] = true
	t.next.add(item)
	return nil
}

// ensureDirectory returns a directory, and makes those that the archive does not name.
func (t *tarImport) ensureDirectory(ctx context.Context, name string) (*Directory, error) {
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

// importDirectory imports a directory, some of whose contents may have come earlier.
func (t *tarImport) importDirectory(ctx context.Context, item *Item) error {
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

// importHardLink imports a hard link to an earlier file.
func (t *tarImport) importHardLink(ctx context.Context, item *Item, target string) error {
	target = path.Clean("/" + target)[1:]
	if t.named[target] || t.named[transfer.ParentOf(target)] {
		if err := t.flush(ctx); err != nil { // commit, so that the link's target is in the tree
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
		if err := t.markLinked(ctx, target, &child, known.Link); err != nil {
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

// markLinked marks a file as having several names.
func (t *tarImport) markLinked(ctx context.Context, target string, child *Child, link string) error {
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

// setMetadata sets an item's metadata from its tar header.
func (t *tarImport) setMetadata(item *Item, h *tar.Header) {
	p := t.o.Preserve
	f := attributes.File{MTime: h.ModTime, Sparse: tarfile.IsSparse(h), ParentMode: t.parentModeOf(item.path)}
	if h.Typeflag == tar.TypeSymlink {
		f.Type = attributes.Symlink
	} else {
		f.HasMode = true
	}
	if p.Xattrs {
		var err error
		if f.Xattrs, err = tarXattrs(h, p.WantsXattr); err != nil {
			t.fail(item.path, err)
		}
	}
	if p.Xattrs && p.Privileges {
		t.addPrivilegedXattrs(item.path, h, &f)
	}
	if f.HasMode {
		f.Mode = t.mode(h, f.Xattrs[attributes.XattrACL] != nil)
	}
	if p.Owner {
		f.Owner = &attributes.Owner{UID: uint32(h.Uid), GID: uint32(h.Gid), User: localfs.OwnersName(h.Uname), Group: localfs.OwnersName(h.Gname)}
	}
	text, err := f.Encode()
	if err != nil {
		return // cannot happen for values from a header
	}
	// A later entry may be a link to this one.
	item.Attributes, item.Speaks = text, p.Members()&^attributes.MemberLink
}

// mode returns an entry's chmod bits, for use with its access list or without.
func (t *tarImport) mode(h *tar.Header, withACL bool) uint32 {
	acl, err := t.acl(h, attributes.XattrACL, paxACL)
	mode := attributes.ModeWithACL(attributes.ModeBits(h.FileInfo().Mode()), acl)
	switch {
	case err != nil:
		return mode &^ 0o077 // the unreadable access list may have shut anybody out
	case withACL:
		return mode
	}
	return attributes.ModeWithoutACL(mode, acl)
}

// tarXattrs returns the extended attributes that a header holds.
func tarXattrs(h *tar.Header, want func(string) bool) (map[string][]byte, error) {
	found := make(map[string][]byte)
	size := 0
	for record, value := range h.PAXRecords {
		name, ok := strings.CutPrefix(record, tarfile.XattrPrefix)
		if !ok || !want(name) {
			continue
		}
		name = tarfile.UnescapeXattr(name)
		if size += len(name) + len(value); size > localfs.MaxXattrs {
			return nil, fmt.Errorf("its extended attributes are not kept: they have more than %d bytes", localfs.MaxXattrs)
		}
		found[localname.Escape(name)] = []byte(value)
	}
	return found, nil
}

// The records in which GNU tar, bsdtar and star write access lists and SELinux labels.
const (
	paxACL        = "SCHILY.acl.access"
	paxDefaultACL = "SCHILY.acl.default"
	paxLabel      = "RHT.security.selinux"
)

// addPrivilegedXattrs adds the extended attributes that a header has in records of their own, and
// reports the records that nothing is kept of.
func (t *tarImport) addPrivilegedXattrs(path string, h *tar.Header, f *attributes.File) {
	for _, record := range slices.Sorted(maps.Keys(h.PAXRecords)) {
		var name string
		var value []byte
		var err error
		switch record {
		case paxACL:
			name = attributes.XattrACL
			value, err = t.acl(h, name, record)
		case paxDefaultACL:
			name = attributes.XattrDefaultACL
			value, err = t.acl(h, name, record)
		case paxLabel:
			name, value = "security.selinux", []byte(h.PAXRecords[record])
		default:
			if !isKnownPAXRecord(h, record) {
				t.skip(path, fmt.Errorf("its record %.80q is not kept", record))
			}
		}
		switch {
		case err != nil:
			t.fail(path, fmt.Errorf("its access list is not kept: %w", err))
		case value != nil && f.Xattrs != nil && f.Xattrs[name] == nil:
			f.Xattrs[name] = value
		}
	}
}

// acl returns a header's access list, from its extended attribute or else from its text;
// nil if it has none, or one that says no more than the mode.
func (t *tarImport) acl(h *tar.Header, xattr, record string) ([]byte, error) {
	if value, found := h.PAXRecords[tarfile.XattrPrefix+xattr]; found {
		return []byte(value), nil
	}
	text := h.PAXRecords[record]
	if text == "" {
		return nil, nil
	}
	if len(text) > maxACLText {
		return nil, fmt.Errorf("it has more than %d bytes", maxACLText)
	}
	value, err := attributes.ParseACL(text, func(name string, group bool) int64 { return t.owners.Lookup(name, group) })
	if record == paxACL && len(value) == basicACLSize {
		return nil, nil
	}
	return value, err
}

const (
	// maxACLText limits the text of an entry's access list, and so the number of names that it makes us look up.
	maxACLText = 64 << 10
	// basicACLSize is the size of a list of only owner, group and others.
	basicACLSize = 4 + 3*8
)

// isKnownPAXRecord reports whether the import loses nothing of a tar header's PAX record: the
// record is stored in some way, or says nothing about the unpacked file.
func isKnownPAXRecord(h *tar.Header, record string) bool {
	if name, ok := strings.CutPrefix(record, "LIBARCHIVE.xattr."); ok { // bsdtar writes each extended attribute under two prefixes
		_, twice := h.PAXRecords[tarfile.XattrPrefix+name]
		return twice
	}
	return strings.HasPrefix(record, tarfile.XattrPrefix) || strings.HasPrefix(record, "GNU.") || slices.Contains([]string{
		"path", "linkpath", "size", "uid", "gid", "uname", "gname", "mtime", "atime", "ctime", "charset", "hdrcharset", "comment",
		"SCHILY.dev", "SCHILY.ino", "SCHILY.nlink", "SCHILY.devmajor", "SCHILY.devminor", "SCHILY.filetype",
		"LIBARCHIVE.creationtime", "LIBARCHIVE.symlinktype",
	}, record)
}
