package transfer

import (
	"context"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/attributes"
)

// A private directory may be all that keeps its files private, and the root of the tree has
// no attributes. So what is imported from a private directory into one without a mode
// records that directory's mode as its ParentMode, and exports and archives apply it.

// openToAll are the permissions with which a directory hides nothing.
const openToAll = 0o055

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
		leaveOutACL(&f, readACL(file))
	}
	return private(f.FileMode())
}

func private(mode fs.FileMode) fs.FileMode {
	if mode&openToAll == openToAll {
		return 0
	}
	return mode.Perm()
}

// setParentMode notes the private mode of the source's top, unless the target has its own.
func (im *importer) setParentMode(ctx context.Context, mode fs.FileMode) error {
	if im.parentMode = 0; mode == 0 {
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
	if parentOf(path) != "." {
		return 0
	}
	return im.parentMode
}

// modeless are the directories of a walk that have no mode of their own, by path, with the
// permissions that their children's ParentMode has left them so far.
type modeless map[string]fs.FileMode

// narrow returns the new permissions of a node's directory, if the node takes any away.
func (m modeless) narrow(node *Node) (mode fs.FileMode, narrowed bool) {
	old, found := m[above(node.Path)]
	mode = old & (fs.FileMode(node.Attributes.ParentMode) | ownerAll)
	if !found || node.Path == "" || node.Attributes.ParentMode == 0 || mode == old {
		return 0, false
	}
	m[above(node.Path)] = mode
	return mode, true
}

// narrowParent applies a node's ParentMode to its directory, if the export made that.
func (ex *exporter) narrowParent(in *openDir, node *Node) error {
	mode, narrowed := ex.modeless.narrow(node)
	if !narrowed {
		return nil
	}
	info, err := in.root.Stat(".")
	if err != nil {
		return err
	}
	return in.root.Chmod(".", info.Mode()&^(fs.ModePerm&^mode))
}
