package exporter

import (
	"bytes"
	"fmt"
	"io/fs"
	"iter"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// extraRights holds the set-ID bits and extended attributes by which a node grants rights beyond its
// permissions, whether or not the export restores them. With ReplaceMetadata a local file loses all
// other such rights. A nil pointer takes nothing away.
type extraRights struct {
	setID  fs.FileMode
	xattrs map[string][]byte
}

const setID = fs.ModeSetuid | fs.ModeSetgid

// grantsRights reports whether an extended attribute gives somebody rights.
func grantsRights(name string) bool {
	return name == attributes.XattrACL || name == attributes.XattrDefaultACL || name == "security.capability"
}

// unwantedXattrs returns the extended attributes by which an open file grants other rights than the node.
func (a *extraRights) unwantedXattrs(file *os.File) (names []string) {
	if a == nil {
		return nil
	}
	has, _ := localfs.ReadXattrs(file, grantsRights) // what cannot be read cannot be removed
	for name, value := range has {
		if !bytes.Equal(value, a.xattrs[name]) {
			names = append(names, name)
		}
	}
	return names
}

// removeUnwantedXattrs removes the extended attributes by which an open file grants other rights than the node.
func (a *extraRights) removeUnwantedXattrs(file *os.File) error {
	for _, name := range a.unwantedXattrs(file) {
		if err := localfs.RemoveXattr(file, name); err != nil {
			return fmt.Errorf("its extended attribute %q is not in the database, and cannot be removed: %w", name, err)
		}
	}
	return nil
}

// grantsUnwantedRights reports whether a local regular file grants rights that are to be taken away.
func (ex *exporter) grantsUnwantedRights(root *os.Root, node *Node, info fs.FileInfo) bool {
	if node.access == nil || !system.IsRegular(info) {
		return false
	}
	more := info.Mode()&setID&^node.access.setID != 0
	file, err := localfs.OpenRegular(root, node.Name, info)
	if err == nil {
		defer file.Close()
		more = more || len(node.access.unwantedXattrs(file)) > 0
	}
	return more && !ex.protected.has(info) && !ex.from.Owns(info)
}

// modelessDirectories are the directories of a walk that have no mode of their own, by path, with the
// permissions that their children's ParentMode has left them so far.
type modelessDirectories map[string]fs.FileMode

// add notes a directory that has no mode, and gets the usual one. The root counts even with a mode,
// since other sources than the last may have gone there.
func (m modelessDirectories) add(node *Node, usual fs.FileMode) {
	switch {
	case !node.Attributes.HasMode:
		m[node.Path] = usual
	case node.Entity == rootEntity && node.Path == "":
		m[node.Path] = node.Attributes.FileMode().Perm()
	}
}

const rootEntity = 0

// walkFrom walks a source from an entity. It clears each ParentMode that only repeats the top directory's mode.
func walkFrom(from Source, entity int64) iter.Seq2[Node, error] {
	return func(yield func(Node, error) bool) {
		var top fs.FileMode
		for node, err := range from.Walk(entity) {
			kept := &node.Attributes
			switch {
			case node.Path == "" && node.File:
				node.Path = node.Name
			case node.Path == "":
				top = localfs.WithoutACL(kept.FileMode(), kept).Perm()
			case parentPath(node.Path) == "" && kept.ParentMode == uint32(top):
				kept.ParentMode = 0
			}
			if !yield(node, err) {
				return
			}
		}
	}
}

// restrictMode returns the new permissions of a node's directory, if the node's ParentMode takes any
// away.
func (m modelessDirectories) restrictMode(node *Node) (mode fs.FileMode, narrowed bool) {
	old, found := m[parentPath(node.Path)]
	mode = old & (fs.FileMode(node.Attributes.ParentMode) | ownerAll)
	if !found || node.Path == "" || node.Attributes.ParentMode == 0 || mode == old {
		return 0, false
	}
	m[parentPath(node.Path)] = mode
	return mode, true
}

// restrictParentMode applies a node's ParentMode to its directory, if the export made that.
func (ex *exporter) restrictParentMode(in *openDir, node *Node) error {
	mode, narrowed := ex.modeless.restrictMode(node)
	if !narrowed {
		return nil
	}
	if parentPath(node.Path) == "" && len(ex.unfinished) > 0 && ex.unfinished[0].path == "." {
		ex.unfinished[0].mode &= mode
	}
	info, err := in.root.Stat(".")
	if err != nil {
		return err
	}
	return in.root.Chmod(".", info.Mode()&^(fs.ModePerm&^mode))
}
