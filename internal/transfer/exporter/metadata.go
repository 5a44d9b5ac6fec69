package exporter

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// modeDiffers reports whether mode, for a local file, is not the stored one. Special bits
// that the export does not restore are not compared.
func (ex *exporter) modeDiffers(info fs.FileInfo, mode fs.FileMode, kept *attributes.File) bool {
	if system.Windows { // Windows only knows whether a file is read-only
		return kept.HasMode && system.IsRegular(info) && (mode^kept.FileMode())&0o200 != 0
	}
	compared := fs.ModePerm
	if info.IsDir() {
		compared |= fs.ModeSticky
	}
	if ex.preserve.Privileges && kept.Owner != nil {
		compared |= fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky
	}
	return kept.HasMode && info.Mode().Type() != fs.ModeSymlink && (mode^kept.FileMode())&compared != 0
}

// metadataDiffers reports whether a local file's permissions, owner or time are not the stored ones.
func (ex *exporter) metadataDiffers(info fs.FileInfo, kept *attributes.File) bool {
	differs := ex.modeDiffers(info, info.Mode(), kept) || ex.leavesOwnerMismatch(info, kept) || !kept.MTime.IsZero() && !kept.MTime.Truncate(system.TimeStep).Equal(info.ModTime())
	return differs && !ex.protected.has(info) && !ex.from.Owns(info)
}

// countMetadataMismatch counts a local file or directory that keeps metadata which differs from the
// stored metadata.
func (ex *exporter) countMetadataMismatch() {
	ex.Update(func(r *transfer.Report) { r.OtherMetadata++ })
}

// updateExistingMetadata gives a file or link that was there before the export its stored
// permissions and time, if that was asked for, and returns its outcome. It returns errHardLinked
// instead of changing a file that has several names.
func (ex *exporter) updateExistingMetadata(root *os.Root, node *Node, outcome transfer.Outcome) (transfer.Outcome, error) {
	kept := &node.Attributes
	info, err := root.Lstat(node.Name)
	if err != nil {
		return transfer.Failed, err
	}
	more := ex.grantsUnwantedRights(root, node, info)
	switch {
	case !more && !ex.metadataDiffers(info, kept):
		return outcome, nil
	case !ex.replaceMetadata:
		ex.countMetadataMismatch()
		return outcome, nil
	case localfs.HasOtherNames(info):
		return transfer.Failed, errHardLinked
	case ex.Options.DryRun:
		return transfer.Updated, nil
	case info.Mode().Type() == fs.ModeSymlink:
		return transfer.Updated, localfs.LostAttributes(localfs.SetLinkTime(root, node.Name, kept.MTime))
	}
	file, err := localfs.OpenRegular(root, node.Name, info)
	if err != nil {
		return transfer.Failed, err
	}
	defer func() { _ = file.Close() }() // nothing was written through it
	if more || ex.modeDiffers(info, info.Mode(), kept) {
		err = errors.Join(node.access.removeUnwantedXattrs(file), ex.Restore(file, true, kept.FileMode().Perm(), kept))
	}
	return transfer.Updated, localfs.LostAttributes(errors.Join(err, localfs.SetTime(root, node.Name, kept.MTime)))
}

// mayKeepOwner reports whether a local file may keep its owner.
func (ex *exporter) mayKeepOwner(info fs.FileInfo, kept *attributes.File) bool {
	return !ex.updatesOwners() || kept.Owner == nil || ex.Owns(info, kept.Owner)
}

// updatesOwners reports whether existing local files get their stored owner and extended
// attributes.
func (ex *exporter) updatesOwners() bool { return ex.replace || ex.replaceMetadata }

// leavesOwnerMismatch reports whether a local file is left with another owner than the one to restore.
func (ex *exporter) leavesOwnerMismatch(info fs.FileInfo, kept *attributes.File) bool {
	return !ex.updatesOwners() && kept.Owner != nil && !ex.Owns(info, kept.Owner)
}

// updateOwnerAndXattrs gives a file whose content is right the owner and the extended attributes
// that are kept, if the export updates those of existing files. Its permissions stay. It returns
// errHardLinked instead of changing a file that has several names: the others may lie outside the
// export.
func (ex *exporter) updateOwnerAndXattrs(root *os.Root, name string, info fs.FileInfo, kept *attributes.File) (transfer.Outcome, error) {
	owned := ex.mayKeepOwner(info, kept)
	if owned && (!ex.updatesOwners() || kept.Xattrs == nil) {
		return transfer.Unchanged, nil
	}
	file, err := localfs.OpenRegular(root, name, info)
	if err != nil {
		return transfer.Failed, err
	}
	defer func() { _ = file.Close() }() // nothing was written through it
	has, _ := localfs.ReadXattrs(file, func(name string) bool {
		_, stored := kept.Xattrs[localname.Escape(name)]
		return stored
	})
	wanted := maps.Clone(kept.Xattrs)
	maps.DeleteFunc(wanted, func(name string, _ []byte) bool { return localfs.IsStorageHint(name) && has[name] == nil })
	switch {
	case owned && maps.EqualFunc(has, wanted, bytes.Equal):
		return transfer.Unchanged, nil
	case localfs.HasOtherNames(info):
		return transfer.Failed, errHardLinked
	case ex.Options.DryRun:
		return transfer.Updated, nil
	case owned:
		return transfer.Updated, localfs.LostAttributes(localfs.SetXattrs(file, kept.Xattrs))
	}
	// A change of owner clears the setuid and setgid bits.
	return transfer.Updated, localfs.LostAttributes(ex.Restore(file, kept.RunsAsOwner(), info.Mode().Perm(), kept))
}

var errHardLinked = errors.New("has other names")

// filterMetadata removes the metadata of a node that the export does not restore, and notes what that is.
func (ex *exporter) filterMetadata(node *Node) {
	if ex.numericOwners && node.Attributes.Owner != nil {
		node.Attributes.Owner = &attributes.Owner{UID: node.Attributes.Owner.UID, GID: node.Attributes.Owner.GID}
	}
	if ex.replaceMetadata && node.Attributes.HasMode {
		node.access = &extraRights{node.Attributes.FileMode() & setID, node.Attributes.Xattrs}
	}
	node.omitted = ex.preserve.OmitsOf(&node.Attributes, node.File, &ex.Owners)
	if link := node.Attributes.Link; link != "" && !ex.preserve.HardLinks {
		if ex.linksSeen[link] {
			node.omitted.HardLinks = 1
		}
		ex.linksSeen[link] = true
	}
	ex.preserve.FilterNode(&node.Attributes, node.File)
}

// countOmitted adds to the report which of a written node's metadata was not restored.
func (ex *exporter) countOmitted(node *Node) {
	ex.Update(func(r *transfer.Report) {
		r.Omitted.Add(node.omitted)
		if ex.preserve.Owner && node.File && node.Attributes.Owner == nil {
			r.Ownerless++
		}
	})
}
