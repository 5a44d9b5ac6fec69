package exporter

import (
	"archive/tar"
	"archive/zip"
	"cmp"
	"context"
	"io"
	"io/fs"
	"iter"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/internal/transfer/tarfile"
)

// Archive says what [WriteArchive] writes.
type Archive struct {
	// Members are the nodes that it has, each with everything beneath it.
	Members []Member
	// Zip selects that format instead of tar in the PAX form. A zip file needs the zero Preserve.
	Zip      bool
	Preserve transfer.Preserve
	// Expect and Prefetch bring content from a bucket with few requests. Both may be nil.
	Expect   ExpectFunc
	Prefetch PrefetchFunc
}

// Member is a node of the tree, and its stored path in an archive. With an empty path, a file goes by its
// name, and a directory's children are at the top.
type Member struct {
	Entity int64
	Path   string
}

// WriteArchive writes nodes as an archive. An error ends it: an archive cannot record omissions.
func WriteArchive(ctx context.Context, from Source, to io.Writer, a *Archive) error {
	w := &archiveWriter{archiveFormat: tar.NewWriter(to), from: from, links: make(map[hardLinkKey]string), modeless: make(modelessDirectories)}
	if w.isZip = a.Zip; a.Zip {
		w.archiveFormat = &zipFormat{Writer: zip.NewWriter(to)}
	}
	for node, err := range a.Expect.withPrefetch(a.Prefetch.inGroups(walkMembers(from, a.Members)), firstHardLinkFilter(a.Preserve)) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}

		a.Preserve.FilterNode(&node.Attributes, node.File)
		if err := w.writeNode(&node); err != nil {
			return err
		}
	}
	return w.Close()
}

// walkMembers yields the nodes of an archive, with their paths there.
func walkMembers(from Source, members []Member) iter.Seq2[Node, error] {
	return func(yield func(Node, error) bool) {
		for _, member := range members {
			top := localname.Unescape(member.Path)
			for node, err := range walkFrom(localSource{from}, member.Entity) {
				switch {
				case top == "":
				case node.Entity == member.Entity:
					node.Path = top
				default:
					node.Path = top + "/" + node.Path
				}
				if !yield(node, err) {
					return
				}
			}
		}
	}
}

// archiveFormat is a [tar.Writer], or a writer of another format with the same methods.
type archiveFormat interface {
	io.WriteCloser
	WriteHeader(header *tar.Header) error
}

// archiveWriter writes the nodes of a walk to an archive.
type archiveWriter struct {
	archiveFormat
	isZip bool // then no entry describes the top, or a directory for a second time
	from  Source
	links map[hardLinkKey]string // the first names of files that have several

	modeless modelessDirectories
}

func (w *archiveWriter) writeNode(node *Node) error {
	defer node.release()
	if mode, narrowed := w.modeless.restrictMode(node); narrowed {
		if err := w.writeDirectoryMode(parentPath(node.Path), mode, node); err != nil {
			return err
		}
	}
	kept := &node.Attributes
	if !node.File && !w.isZip {
		w.modeless.add(node, 0o755)
	}
	// The top is left out unless it is private: unpacking would change a directory that exists.
	if node.Path == "" && (w.isZip || transfer.Private(localfs.WithoutACL(kept.FileMode(), kept)) == 0) {
		return nil
	}
	header, err := w.header(node)
	if err == nil {
		err = w.WriteHeader(header)
	}
	if err != nil || header.Typeflag != tar.TypeReg {
		return err
	}
	return w.from.WriteContent(node, w)
}

// writeDirectoryMode writes an entry that only gives a directory its mode, with the time of a node's commit.
func (w *archiveWriter) writeDirectoryMode(path string, mode fs.FileMode, at *Node) error {
	committed, err := w.from.Committed(at)
	if err != nil {
		return err
	}
	return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: cmp.Or(path, ".") + "/", Mode: int64(mode), ModTime: committed, Format: tar.FormatPAX})
}

// header describes a node as tar does. Unknown permissions become those that a
// umask of 022 gives, and an unknown time that of the commit.
func (w *archiveWriter) header(node *Node) (*tar.Header, error) {
	kept := &node.Attributes
	h := &tar.Header{Name: cmp.Or(node.Path, "."), ModTime: kept.MTime, Format: tar.FormatPAX}
	if h.ModTime.IsZero() {
		committed, err := w.from.Committed(node)
		if err != nil {
			return nil, err
		}
		h.ModTime = committed
	}
	switch {
	case !node.File:
		h.Typeflag, h.Mode, h.Name = tar.TypeDir, 0o755, h.Name+"/"
	case kept.Type == attributes.Symlink:
		var target localfs.TargetBuffer
		if err := w.from.WriteContent(node, &target); err != nil {
			return nil, err
		}
		h.Typeflag, h.Mode, h.Linkname = tar.TypeSymlink, 0o777, string(target.Text)
	default:
		h.Typeflag, h.Mode, h.Size = tar.TypeReg, 0o644, node.Size
	}
	fillTarHeader(h, kept)
	if group, linked := hardLinkKeyOf(node); linked && node.File {
		if first, there := w.links[group]; there {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
		} else {
			w.links[group] = node.Path
		}
	}
	return h, nil
}

// fillTarHeader fills a header with a node's stored metadata. It leaves out what a header
// cannot hold: a database from elsewhere may contain anything.
func fillTarHeader(h *tar.Header, kept *attributes.File) {
	if kept.HasMode {
		h.Mode = int64(kept.Mode)
	}
	if kept.Owner == nil { // without an owner the header names root
		h.Mode &^= int64(attributes.ModeBits(fs.ModeSetuid | fs.ModeSetgid))
	}
	if o := kept.Owner; o != nil {
		h.Uid, h.Gid, h.Uname, h.Gname = int(o.UID), int(o.GID), localfs.OwnersName(o.User), localfs.OwnersName(o.Group)
	}
	size := 0
	for name, value := range kept.Xattrs {
		size += len(name) + len(value)
		if name == "" || strings.Contains(name, "\x00") || size > localfs.MaxXattrs {
			continue
		}
		if h.PAXRecords == nil {
			h.PAXRecords = make(map[string]string)
		}
		h.PAXRecords[tarfile.XattrPrefix+tarfile.EscapeXattr(localname.Unescape(name))] = string(value)
	}
}
