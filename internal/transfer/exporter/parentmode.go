package exporter

import (
	"io/fs"
	"iter"

	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// modeless are the directories of a walk that have no mode of their own, by path, with the
// permissions that their children's ParentMode has left them so far.
type modeless map[string]fs.FileMode

// add notes a directory that has no mode, and gets the usual one. The root counts even with a mode,
// since other sources than the last may have gone there.
func (m modeless) add(node *Node, usual fs.FileMode) {
	switch {
	case !node.Attributes.HasMode:
		m[node.Path] = usual
	case node.Entity == rootEntity && node.Path == "":
		m[node.Path] = node.Attributes.FileMode().Perm()
	}
}

const rootEntity = 0

// walkFrom is the walk of a source, without the ParentMode that only repeats what the top has.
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
			case above(node.Path) == "" && kept.ParentMode == uint32(top):
				kept.ParentMode = 0
			}
			if !yield(node, err) {
				return
			}
		}
	}
}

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
	if above(node.Path) == "" && len(ex.unfinished) > 0 && ex.unfinished[0].path == "." {
		ex.unfinished[0].mode &= mode
	}
	info, err := in.root.Stat(".")
	if err != nil {
		return err
	}
	return in.root.Chmod(".", info.Mode()&^(fs.ModePerm&^mode))
}
