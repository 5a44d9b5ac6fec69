package exporter

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// access is what a node grants beyond its permissions, whether or not the export restores it. With
// ReplaceMetadata a local file loses whatever else it grants. A nil *access takes nothing away.
type access struct {
	setID  fs.FileMode
	xattrs map[string][]byte
}

const setID = fs.ModeSetuid | fs.ModeSetgid

// grants reports whether an extended attribute gives somebody rights.
func grants(name string) bool {
	return name == attributes.XattrACL || name == attributes.XattrDefaultACL || name == "security.capability"
}

// others returns the extended attributes by which an open file grants other rights than the node.
func (a *access) others(file *os.File) (names []string) {
	if a == nil {
		return nil
	}
	has, _ := localfs.ReadXattrs(file, grants) // what cannot be read cannot be removed
	for name, value := range has {
		if !bytes.Equal(value, a.xattrs[name]) {
			names = append(names, name)
		}
	}
	return names
}

// revokeOthers removes those.
func (a *access) revokeOthers(file *os.File) error {
	for _, name := range a.others(file) {
		if err := localfs.RemoveXattr(file, name); err != nil {
			return fmt.Errorf("its extended attribute %q is not in the database, and cannot be removed: %w", name, err)
		}
	}
	return nil
}

// grantsMore reports whether a local regular file grants rights that are to be taken away.
func (ex *exporter) grantsMore(root *os.Root, node *Node, info fs.FileInfo) bool {
	if node.access == nil || !system.IsRegular(info) {
		return false
	}
	more := info.Mode()&setID&^node.access.setID != 0
	file, err := localfs.OpenRegular(root, node.Name, info)
	if err == nil {
		defer file.Close()
		more = more || len(node.access.others(file)) > 0
	}
	return more && !ex.protected.has(info) && !ex.from.Owns(info)
}
