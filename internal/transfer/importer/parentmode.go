package importer

import (
	"context"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// A private directory may be all that keeps its files private, and the root of the tree has only the
// mode of the last source that went there. So what is imported from a private directory into the root, or
// into one without a mode, records that directory's mode as its ParentMode. Exports and archives apply it.

// privateMode returns the permissions of a directory as far as they hold without its access
// list, or zero if it is open to all or has none.
func privateMode(from fs.FS) fs.FileMode {
	dir, err := from.Open(".")
	if err != nil {
		return 0 // listing it reports the error
	}
	defer func() { _ = dir.Close() }() // only read from
	info, err := dir.Stat()
	if err != nil {
		return 0
	}
	var f attributes.File
	f.SetMode(info.Mode())
	if file, ok := dir.(*os.File); ok {
		transfer.LeaveOutACL(&f, localfs.ReadACL(file))
	}
	return transfer.Private(f.FileMode())
}

// setParentMode notes the private mode of the source's top, unless the target has its own.
func (im *importer) setParentMode(ctx context.Context, mode fs.FileMode) error {
	im.parentMode = 0
	if mode == 0 {
		return nil
	}
	text, err := im.to.Attributes(ctx, im.into)
	if target, _ := attributes.Decode(text); !target.HasMode { // one of another form has none
		im.parentMode = uint32(mode)
	}
	return err
}

// parentModeOf returns the ParentMode of what is imported at a path.
func (im *importer) parentModeOf(path string) uint32 {
	if path == "." || transfer.ParentOf(path) != "." {
		return 0
	}
	return im.parentMode
}
