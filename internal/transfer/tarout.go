package transfer

import (
	"archive/tar"
	"cmp"
	"context"
	"io"
	"io/fs"

	"github.com/stardustdb/stardust/internal/attributes"
)

// WriteTar writes a node, with everything beneath it, as a tar archive in the PAX form.
// An error ends it: an archive cannot record omissions.
func WriteTar(ctx context.Context, from Source, entity int64, to io.Writer, preserve Preserve) error {
	w := &tarWriter{Writer: tar.NewWriter(to), from: from, links: make(map[linkGroup]string), modeless: make(modeless)}
	for node, err := range (localSource{from}).Walk(entity) {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
		if node.Path == "" && node.File {
			node.Path = node.Name
		}
		preserve.filterNode(&node)
		if err := w.node(&node); err != nil {
			return err
		}
	}
	return w.Close()
}

// tarWriter is an archive that is written.
type tarWriter struct {
	*tar.Writer
	from  Source
	links map[linkGroup]string // the first names of files that have several

	modeless modeless
}

func (w *tarWriter) node(node *Node) error {
	if mode, narrowed := w.modeless.narrow(node); narrowed {
		if err := w.permissions(above(node.Path), mode, node); err != nil {
			return err
		}
	}
	kept := &node.Attributes
	if !node.File && !kept.HasMode {
		w.modeless[node.Path] = 0o755
	}
	if node.Path == "" {
		// The top is left out unless it is private: unpacking would change a directory that exists.
		if mode := private(withoutACL(kept.FileMode(), kept)); mode != 0 {
			return w.permissions("", mode, node)
		}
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

// permissions writes an entry that only gives a directory its mode, with the time of a node's commit.
func (w *tarWriter) permissions(path string, mode fs.FileMode, at *Node) error {
	committed, err := w.from.Committed(at)
	if err != nil {
		return err
	}
	return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: cmp.Or(path, ".") + "/", Mode: int64(mode), ModTime: committed, Format: tar.FormatPAX})
}

// header describes a node as tar does. Unknown permissions become those that a
// umask of 022 gives, and an unknown time that of the commit.
func (w *tarWriter) header(node *Node) (*tar.Header, error) {
	kept := &node.Attributes
	h := &tar.Header{Name: node.Path, ModTime: kept.MTime, Format: tar.FormatPAX}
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
		var target targetBuffer
		if err := w.from.WriteContent(node, &target); err != nil {
			return nil, err
		}
		h.Typeflag, h.Mode, h.Linkname = tar.TypeSymlink, 0o777, string(target.text)
	default:
		h.Typeflag, h.Mode, h.Size = tar.TypeReg, 0o644, node.Size
	}
	tarDescribe(h, kept)
	if group, linked := linkGroupOf(node); linked && node.File {
		if first, there := w.links[group]; there {
			h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
		} else {
			w.links[group] = node.Path
		}
	}
	return h, nil
}
