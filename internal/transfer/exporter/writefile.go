package exporter

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// writeFile puts a file of the tree in its place, unless it is there already. The
// outcome is Failed whenever its content is not there afterward: other names are linked to it.
func (ex *exporter) writeFile(ctx context.Context, f *exportFile) (transfer.Outcome, error) {
	node := &f.node
	if ex.madeTop && node.Attributes.Type != attributes.Symlink && ex.saveSmall(f) == nil {
		return transfer.Created, nil // without a look at the name: saveSmall replaces nothing
	}
	outcome := transfer.Created
	info, err := f.dir.lookUp(node.Name)
	if err != nil {
		return transfer.Failed, err
	}
	if node.Attributes.Type == attributes.Symlink {
		return ex.writeSymlink(ctx, f, info)
	}
	if f.dir == nil {
		ex.Update(func(r *transfer.Report) { r.Bytes += node.Size })
		return transfer.Created, nil
	}
	root := f.dir.root
	if info != nil {
		same, err := sameContent(ctx, root, node, info)
		if err != nil {
			return transfer.Failed, err
		}
		if same {
			outcome, err = ex.updateOwnerAndXattrs(root, node.Name, info, &node.Attributes)
			if err == nil {
				outcome, err = ex.updateExistingMetadata(root, node, outcome)
			}
			if !errors.Is(err, errHardLinked) {
				ex.Update(func(r *transfer.Report) { r.Bytes += node.Size })
				return outcome, err
			}
		}
		if !same || ex.replace { // otherwise the file is written again only for its metadata
			if err := ex.removeObstacle(ctx, f.dir, node, info); err != nil {
				return transfer.Failed, err
			}
		}
		outcome = transfer.Updated
		if !ex.replaceMetadata && system.IsRegular(info) && ex.modeDiffers(info, localfs.ReplacingMode(info.Mode(), &node.Attributes), &node.Attributes) {
			ex.countMetadataMismatch()
		}
	}
	if ex.Options.DryRun {
		ex.Update(func(r *transfer.Report) { r.Bytes += node.Size })
		return outcome, nil
	}
	if info == nil {
		switch err := ex.saveSmall(f); {
		case err == nil:
			return transfer.Created, nil
		case system.IsFull(err):
			return transfer.Failed, err
		}
	}
	if info != nil && !system.IsRegular(info) {
		info = nil // a link has no permissions to take over
	}
	var written int64
	err = ex.Save(root, node.Name, info, &node.Attributes, ex.sparse, func(w io.Writer) error {
		node.setTemporaryFile(w)
		return ex.from.WriteContent(node, io.MultiWriter(w, &ex.Collector, byteCounter{&written}))
	})
	if _, there := errors.AsType[*localfs.LostAttributesError](err); err != nil && !there {
		ex.Lose(written)
		return transfer.Failed, err
	}
	if err == nil && ex.replaceMetadata {
		_, err = ex.updateExistingMetadata(root, node, outcome)
	}
	return outcome, err
}

// smallFile is the size up to which the system calls around a file cost more than its bytes.
const smallFile = 64 << 10

// saveSmall writes a new small file without a name, and then links it into its directory. That
// takes half the system calls of an ordinary save. After an error nothing is left of the file: the
// ordinary save then tries, and can tell what is wrong.
func (ex *exporter) saveSmall(f *exportFile) error {
	node, kept := &f.node, &f.node.Attributes
	if node.Size > smallFile || ex.sparse || kept.Sparse || f.dir.refusesUnnamed.Load() {
		return errors.ErrUnsupported
	}
	if err := ex.saveUnnamed(f.dir, node); err != nil {
		f.dir.refusesUnnamed.Store(true) // the next file would probably fare no better
		return err
	}
	ex.Update(func(r *transfer.Report) { r.Bytes += node.Size })
	return nil
}

func (ex *exporter) saveUnnamed(in *openDir, node *Node) error {
	dir, err := in.asFile()
	if err != nil {
		return err
	}
	kept := &node.Attributes
	mode := localfs.NewMode(kept)
	file, err := localfs.CreateUnnamed(dir, localfs.WithoutACL(mode, kept)|0o200)
	if err != nil {
		return err
	}
	err = cmp.Or(ex.from.WriteContent(node, file), node.access.removeUnwantedXattrs(file)) // such as an inherited access list
	if err == nil {
		err = ex.Restore(file, kept.HasMode, mode, kept)
	}
	if err == nil {
		err = localfs.NameUnnamed(file, dir, node.Name, kept.MTime)
	}
	closed := file.Close()
	if err == nil && closed != nil {
		return errors.Join(closed, in.root.Remove(node.Name))
	}
	return err
}

// sameContent reports whether a file has the node's content already.
func sameContent(ctx context.Context, root *os.Root, n *Node, info fs.FileInfo) (bool, error) {
	if !system.IsRegular(info) || info.Size() != n.Size {
		return false, nil
	}
	file, err := localfs.OpenRegular(root, n.Name, info)
	if err != nil {
		return false, err
	}
	defer func() { _ = file.Close() }() // only read from
	h := sha256.New()
	if _, err := io.Copy(h, localfs.Interruptible(ctx, file)); err != nil {
		return false, err
	}
	return digest.Digest(h.Sum(nil)) == n.Digest, nil
}

type byteCounter struct{ n *int64 }

func (c byteCounter) Write(p []byte) (int, error) {
	*c.n += int64(len(p))
	return len(p), nil
}

// exportedFileReader reads a file of the export's directory, so that a source need not fetch what is there. It keeps
// no descriptor between reads, since there is one for every file.
type exportedFileReader struct {
	root *os.Root
	path string
	// temporary is the file's name while it is being written, or nil.
	temporary atomic.Pointer[string]
}

// ReadAt implements io.ReaderAt.
func (r *exportedFileReader) ReadAt(p []byte, offset int64) (int, error) {
	var file *os.File
	temporary := r.temporary.Load()
	if temporary != nil {
		file, _ = r.open(path.Join(path.Dir(r.path), *temporary)) // on failure, the file has its final name by now
	}
	if file == nil {
		var err error
		file, err = r.open(r.path)
		if err != nil {
			return 0, err
		}
	}
	defer func() { _ = file.Close() }() // only read from
	return file.ReadAt(p, offset)
}

func (r *exportedFileReader) open(name string) (*os.File, error) {
	info, err := r.root.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, os.ErrInvalid
	}
	return localfs.OpenRegular(r.root, name, info)
}

// setTemporaryFile records the temporary file that a node is being written to, so that its chunks can be read back from
// there.
func (n *Node) setTemporaryFile(w io.Writer) {
	back, ok := n.New.(*exportedFileReader)
	if ok {
		back.temporary.Store(new(localfs.TemporaryOf(w)))
	}
}

// writeSymlink puts a symbolic link of the tree in its place. It never follows
// one, and where it leads does not matter.
func (ex *exporter) writeSymlink(ctx context.Context, f *exportFile, info fs.FileInfo) (transfer.Outcome, error) {
	node := &f.node
	var target localfs.TargetBuffer
	if err := ex.from.WriteContent(node, &target); err != nil {
		return transfer.Failed, err
	}
	ex.Update(func(r *transfer.Report) { r.Bytes += node.Size })
	outcome := transfer.Created
	if f.dir == nil {
		return outcome, nil
	}
	root := f.dir.root
	if info != nil {
		same := false
		if info.Mode().Type() == fs.ModeSymlink {
			old, err := root.Readlink(node.Name)
			if err != nil {
				return transfer.Failed, err
			}
			same = old == string(target.Text)
		}
		if same && ex.mayKeepOwner(info, &node.Attributes) {
			return ex.updateExistingMetadata(root, node, transfer.Unchanged)
		}
		if !same || ex.replace { // otherwise the link is made again only for its owner
			if err := ex.removeObstacle(ctx, f.dir, node, info); err != nil {
				return transfer.Failed, err
			}
		}
		outcome = transfer.Updated
	}
	if ex.Options.DryRun {
		return outcome, nil
	}
	return outcome, ex.MakeLink(root, node.Name, string(target.Text), &node.Attributes)
}

// checkReplaceable returns why the entry in the way of a file or link cannot be replaced, or
// nil if it can.
func (ex *exporter) checkReplaceable(info fs.FileInfo) error {
	switch {
	case !system.IsRegular(info) && info.Mode().Type() != fs.ModeSymlink:
		return fmt.Errorf("a %s of that name is in the way", localfs.KindOf(info.Mode()))
	case ex.from.Owns(info):
		return errors.New("the database being exported has that name, and is not overwritten")
	case ex.protected.has(info):
		return errProtectedKeyFile
	case ex.replace:
		return nil
	case system.IsRegular(info):
		return errors.New("a file with different content already exists; use the replace option to overwrite it")
	default:
		return errors.New("a symbolic link of that name is in the way; use the replace option to overwrite it")
	}
}
