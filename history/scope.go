package history

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// Scope is the part of the history that a caller may see. The zero value is all of it.
type Scope struct {
	// Path limits the scope to one node and all beneath it.
	Path string
	// Visible, if not nil, says whether anything of the tree at a revision is seen.
	Visible func(stardust.Tree) (bool, error)
	// Since hides the revisions before it.
	Since int64
}

func (s Scope) isUnrestricted() bool {
	return absolutePath(s.Path) == "" && s.Visible == nil && s.Since == 0
}

// relativePath returns the part of an absolute path within the scope, and whether it lies there.
func (s Scope) relativePath(path string) (string, bool) {
	rest, ok := strings.CutPrefix(path, absolutePath(s.Path))
	return rest, ok && (rest == "" || rest[0] == '/')
}

// absolutePath returns a path with a slash before each name, which is empty for the root.
func absolutePath(path string) string {
	var b strings.Builder
	for name := range strings.SplitSeq(path, "/") {
		if name != "" {
			b.WriteString("/" + name)
		}
	}
	return b.String()
}

// scopeView finds the nodes of a scope at one revision.
type scopeView struct {
	scope       Scope
	tree        stardust.Tree
	visible     bool
	exact       bool             // the tree is at the examined commit itself, and not at a later kept revision
	directories map[int64]string // a cache of absolute paths, by entity
}

// locatedNode is a node with its path within the scope.
type locatedNode struct {
	record stardust.Record
	path   string
}

func (s Scope) view(ctx context.Context, at *stardust.Snapshot) (v *scopeView, err error) {
	v = &scopeView{scope: s, tree: at.Tree().WithContext(ctx), visible: at.Revision() >= s.Since, directories: map[int64]string{0: ""}}
	if v.visible && s.Visible != nil {
		v.visible, err = s.Visible(v.tree)
	}
	return v, err
}

// find returns the node of an entity with its path, or nil if the node is absent or outside the scope.
func (v *scopeView) find(entity int64) (*locatedNode, error) {
	if !v.visible {
		return nil, nil
	}
	record, err := v.tree.Get(entity)
	if reads.IsAbsent(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return v.locateByParent(record)
}

// top returns the node at the scope's path, or nil.
func (v *scopeView) top() (*stardust.Record, error) {
	record, err := nodes.Resolve(v.tree, v.scope.Path)
	if !v.visible || reads.IsAbsent(err) || errors.Is(err, stardust.StatusInvalidArgument) { // a file may be in the way
		return nil, nil
	}
	return &record, err
}

// locateByParent finds a node by its parent and name; nil if that is not in the scope.
func (v *scopeView) locateByParent(record stardust.Record) (*locatedNode, error) {
	if !v.visible {
		return nil, nil
	}
	directory, known := v.directories[record.Parent]
	if !known {
		names, err := v.tree.Path(record.Parent)
		if err != nil {
			return nil, err
		}
		directory = "/" + strings.Join(names, "/")
		v.directories[record.Parent] = directory
	}
	path, within := v.scope.relativePath(directory + "/" + record.Name)
	if !within {
		return nil, nil
	}
	return &locatedNode{record, path}, nil
}

// shownPath returns an absolute path for a message, in which the root is a slash.
func shownPath(path string) string { return cmp.Or(path, "/") }
