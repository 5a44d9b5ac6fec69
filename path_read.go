package stardust

import (
	"cmp"
	"io/fs"
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// FileInfo describes a file or directory. It implements fs.FileInfo.
type FileInfo struct {
	// Record has the revision that a later write can expect, and the digest of the content.
	Record Record

	name     string
	mode     fs.FileMode
	modified time.Time
}

// Name returns the last name of the path.
func (i FileInfo) Name() string { return i.name }

// Size returns a file's size in bytes.
func (i FileInfo) Size() int64 { return i.Record.Size }

// Mode returns the stored permissions, or else 0444 for a file and 0555 for a directory. A symbolic
// link is a regular file whose content is its target.
func (i FileInfo) Mode() fs.FileMode { return i.mode }

// ModTime returns the stored time, or else that of the node's revision. The root's is zero.
func (i FileInfo) ModTime() time.Time { return i.modified }

// IsDir reports whether it is a directory.
func (i FileInfo) IsDir() bool { return i.Record.Kind == KindDirectory }

// Sys returns the [Record].
func (i FileInfo) Sys() any { return i.Record }

// plainInfo describes a node by its record alone.
func plainInfo(r Record) FileInfo {
	if r.Kind == KindDirectory {
		return FileInfo{Record: r, name: r.Name, mode: fs.ModeDir | 0o555}
	}
	return FileInfo{Record: r, name: r.Name, mode: 0o444}
}

// describe adds the stored time and mode to plainInfo, for a node that a lookup has found.
func describe(l *catalog.Lookup, r Record) (FileInfo, error) {
	info := plainInfo(r)
	if r.Entity == catalog.Root {
		return info, nil
	}
	summary, err := l.Summary(r.Entity, r.Revision, func(view *catalog.View) (catalog.Summary, error) {
		kept, err := tree.StoredFile(view, r.Entity)
		if err != nil {
			return catalog.Summary{}, err
		}
		return summarize(view, &info, &kept)
	})
	if err != nil {
		return FileInfo{}, err
	}
	info.mode, info.modified = summary.Mode, summary.Modified
	return info, nil
}

// summarize returns the mode and time of a node, from its plainInfo and its stored metadata.
func summarize(view *catalog.View, info *FileInfo, kept *attributes.File) (catalog.Summary, error) {
	summary := catalog.Summary{Mode: info.mode, Modified: kept.MTime}
	if kept.HasMode {
		summary.Mode = info.mode.Type() | kept.FileMode()
	}
	if !kept.MTime.IsZero() {
		return summary, nil
	}
	committed, found, err := view.Time(info.Record.Revision)
	if found {
		summary.Modified = committed
	}
	return summary, err
}

// recordAt returns the record of the node at a path.
func recordAt(view tree.Nodes, path string) (Record, error) {
	names, err := tree.SplitPath(path)
	if err != nil {
		return Record{}, err
	}
	n, err := tree.At(view, path, names)
	return newRecord(&n), err
}

func infoAt(view *catalog.Lookup, path string) (FileInfo, error) {
	r, err := recordAt(view, path)
	if err != nil {
		return FileInfo{}, err
	}
	return describe(view, r)
}

// checkFile refuses the record of a directory.
func checkFile(path string, r *Record) error {
	if r.Kind == KindDirectory {
		return tree.Refuse(tree.IsDirectory, "path %s: is a directory", tree.Quote(path))
	}
	return nil
}

// Stat describes the file or directory at a slash-separated path. Leading and doubled slashes
// don't matter, here and in all calls by path.
//
// It returns StatusNotFound when there is none, and StatusInvalidArgument when a part of the path
// is not a name, or is a file (CodeNotDirectory).
func (v Tree) Stat(path string) (info FileInfo, err error) {
	err = v.look(func(view *catalog.Lookup) (err error) {
		info, err = infoAt(view, path)
		return err
	})
	return info, withOp(opLookup, err)
}

// List yields the children of the directory at a path, as [Tree.Children] does. It ends at an error
// of [Tree.Stat], or with CodeNotDirectory for a file.
func (v Tree) List(path string) iter.Seq2[Record, error] { return v.ListAfter(path, "") }

// ListAfter is [Tree.List] from the first name greater than after, in byte order. No child need have that
// name. Its cost is that of [Tree.ChildrenAfter].
func (v Tree) ListAfter(path, after string) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		then, unpin, err := v.Pin()
		defer unpin()
		var directory catalog.Node
		if err == nil {
			directory, err = then.find(path)
		}
		if err == nil && directory.File {
			err = tree.Refuse(tree.NotDirectory, "path %s: is not a directory", tree.Quote(path))
		}
		if err != nil {
			yield(Record{}, withOp(opChildren, err))
			return
		}
		then.ChildrenAfter(directory.Entity, after)(yield)
	}
}

// File is one version of a file, open for reading. It keeps its content until it is closed, whatever
// is written or forgotten meanwhile. It implements fs.File, and its reads are those of a [Reader].
type File struct {
	*Reader
	// Info describes the version that is read.
	Info FileInfo
}

// Stat returns Info.
func (f *File) Stat() (fs.FileInfo, error) { return f.Info, nil }

// OpenFile opens the file at a path for reading. Any number of files may be open; see [Tree.Waiting].
//
// It returns the errors of [Tree.Stat], and CodeIsDirectory for a directory.
func (v Tree) OpenFile(path string) (*File, error) {
	reader, info, err := v.openFile(path)
	if err != nil {
		return nil, err
	}
	return &File{reader, info}, nil
}

// openFile also describes the directory that it refuses.
func (v Tree) openFile(path string) (_ *Reader, info FileInfo, _ error) {
	stream, err := v.byPath().openFound(func(view *catalog.Lookup) (_ Digest, err error) {
		info, err = infoAt(view, path)
		return info.Record.Digest, cmp.Or(err, checkFile(path, &info.Record))
	})
	return &Reader{stream}, info, err
}
