package transfer

import (
	"errors"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/attributes"
)

// otherMode reports whether a local file's permissions are not the stored ones. Special bits
// that the export does not restore are not compared.
func (ex *exporter) otherMode(info fs.FileInfo, kept *attributes.File) bool {
	compared := fs.ModePerm
	if info.IsDir() {
		compared |= fs.ModeSticky
	}
	if ex.preserve.Privileges && kept.Owner != nil {
		compared |= fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky
	}
	return kept.HasMode && info.Mode().Type() != fs.ModeSymlink && (info.Mode()^kept.FileMode())&compared != 0
}

// otherMetadata reports whether a local file's permissions, owner or time are not the stored ones.
func (ex *exporter) otherMetadata(info fs.FileInfo, kept *attributes.File) bool {
	differs := ex.otherMode(info, kept) || ex.keepsOtherOwner(info, kept) || !kept.MTime.IsZero() && !kept.MTime.Equal(info.ModTime())
	return differs && !ex.spared.has(info) && !ex.from.Owns(info)
}

// keepMetadata counts a file or directory that is left with other metadata.
func (ex *exporter) keepMetadata() { ex.update(func(r *Report) { r.OtherMetadata++ }) }

// existingMetadata gives a file or link that was there before the export its stored permissions
// and time, if that was asked for, and returns its outcome. Like refresh, it returns
// errOtherNames instead of changing a file that has several names.
func (ex *exporter) existingMetadata(root *os.Root, node *Node, outcome Outcome) (Outcome, error) {
	kept := &node.Attributes
	info, err := root.Lstat(node.Name)
	switch {
	case err != nil:
		return Failed, err
	case !ex.otherMetadata(info, kept):
		return outcome, nil
	case !ex.replaceMetadata:
		ex.keepMetadata()
		return outcome, nil
	case HasOtherNames(info):
		return Failed, errOtherNames
	case ex.options.DryRun:
		return Updated, nil
	case info.Mode().Type() == fs.ModeSymlink:
		return Updated, lostAttributes(setLinkTime(root, node.Name, kept.MTime))
	}
	file, err := openRegular(root, node.Name, info)
	if err != nil {
		return Failed, err
	}
	defer func() { _ = file.Close() }() // nothing was written through it
	if ex.otherMode(info, kept) {
		err = ex.restore(file, true, kept.FileMode().Perm(), kept)
	}
	return Updated, lostAttributes(errors.Join(err, setTime(root, node.Name, kept.MTime)))
}
