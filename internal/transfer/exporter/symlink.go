package exporter

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// writeLink puts a symbolic link of the tree in its place. It never follows
// one, and where it leads does not matter.
func (ex *exporter) writeLink(ctx context.Context, f *exportFile, info fs.FileInfo) (transfer.Outcome, error) {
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
		if same && ex.hasOwner(info, &node.Attributes) {
			return ex.existingMetadata(root, node, transfer.Unchanged)
		}
		if !same || ex.replace { // otherwise it is made again only for its owner
			if err := ex.makeWay(ctx, f.dir, node, info); err != nil {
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

// mayReplace returns why the entry in the way of a file or link cannot be replaced, or
// nil if it can.
func (ex *exporter) mayReplace(info fs.FileInfo) error {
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
