package commit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/dust"
	"github.com/stardustdb/stardust/internal/tree"
)

// The plans of this file take paths. Each is a write by itself, or an [Edit] of a batch.

// Path is a path with its names, as [tree.SplitPath] returns them.
type Path struct {
	Text  string
	Names []string
}

func (p Path) refuse(reason tree.Reason, why string) error {
	return tree.Refuse(reason, "path %s: %s", tree.Quote(p.Text), why)
}

func (p Path) name() string { return p.Names[len(p.Names)-1] }

// wrongKind refuses a node where one of the other kind must be.
func (p Path) wrongKind(n *catalog.Node) error {
	if n.File {
		return p.refuse(tree.NotDirectory, "is not a directory")
	}
	return p.refuse(tree.IsDirectory, "is a directory")
}

// Require returns the node at a path, which must have a revision unless that is zero. A node that is
// expected and gone is as stale as one that has changed.
func (p *Plan) Require(path Path, expected int64) (catalog.Node, error) {
	n, err := tree.At(p.state(), path.Text, path.Names)
	switch {
	case expected == 0:
	case tree.Refused(err):
		err = path.refuse(tree.Stale, fmt.Sprintf("had revision %d and is gone; read it again before retrying", expected))
	case err == nil && n.Revision != expected:
		err = path.refuse(tree.Stale, fmt.Sprintf("has revision %d, not %d; read it again before retrying", n.Revision, expected))
	}
	return n, err
}

// RequireFree refuses if a node has a path.
func (p *Plan) RequireFree(path Path) error {
	_, err := p.Require(path, 0)
	if tree.Refused(err) {
		return nil
	}
	return cmp.Or(err, path.refuse(tree.Taken, "already exists"))
}

// PutAt is Put with the refusals of the plans by path.
func (p *Plan) PutAt(f *File) (catalog.Node, error) {
	n, err := p.Put(f)
	if !tree.Refused(err) {
		return n, err
	}
	path := Path{f.Path, f.Names}
	there, precise := p.Require(path, f.Expected)
	if precise == nil && !there.File {
		precise = path.wrongKind(&there)
	}
	if tree.ReasonOf(precise) == tree.Missing {
		return n, err
	}
	return n, cmp.Or(precise, err)
}

// directoryOf returns the directory that a path's last name is in. It makes up to missing directories
// on the way.
func (p *Plan) directoryOf(path Path, missing int) (catalog.Node, error) {
	names := path.Names[:len(path.Names)-1]
	n, err := tree.At(p.state(), path.Text, names)
	if tree.ReasonOf(err) == tree.Missing && missing > 0 {
		n, _, err = p.MakeDirectories(path.Text, names, missing)
	}
	if err == nil && n.File {
		err = path.refuse(tree.NotDirectory, tree.Quote(n.Name)+" is a file, not a directory")
	}
	return n, err
}

// Directory is a directory to make.
type Directory struct {
	Path Path
	// MaxParents is how many directories on the way may be made, too.
	MaxParents int
	// New refuses if the directory exists.
	New bool
	// Changes are its attributes, as in File.
	Changes []Change
}

// MakeDirectory plans a directory unless it exists, and its attributes.
func (p *Plan) MakeDirectory(d *Directory) (catalog.Node, error) {
	n, err := p.Require(d.Path, 0)
	var old []dust.Member
	switch {
	case tree.ReasonOf(err) == tree.Missing:
		n, err = p.directoryOf(d.Path, d.MaxParents)
		n = catalog.Node{Parent: n.Entity, Name: d.Path.name()}
		p.makeNode(&n)
	case err != nil:
	case n.File:
		err = d.Path.refuse(tree.OtherKind, "is a file, not a directory")
	case d.New:
		err = d.Path.refuse(tree.Taken, "already exists")
	case len(d.Changes) == 0:
	case n.Entity == catalog.Root:
		err = d.Path.refuse(tree.Invalid, "the root has no attributes")
	default:
		old, err = tree.Attributes(p.state(), n.Entity)
	}
	if err != nil {
		return n, err
	}
	return n, p.replace(n.Entity, old, d.Changes)
}

// Renaming is a node to give another path. From is not the root.
type Renaming struct {
	From, To Path
	// Expected is the node's revision; zero allows any.
	Expected int64
	// New refuses if another node has the path.
	New bool
}

// Rename plans a move as rename(2) makes it.
func (p *Plan) Rename(r *Renaming) (catalog.Node, error) {
	n, err := p.Require(r.From, r.Expected)
	if err != nil {
		return n, err
	}
	other, err := p.Require(r.To, 0)
	occupied := err == nil && other.Entity != n.Entity
	from, to := r.From.Names, r.To.Names
	switch {
	case err != nil && tree.ReasonOf(err) != tree.Missing:
		return n, err
	case occupied && r.New:
		return n, r.To.refuse(tree.Taken, "already exists")
	case occupied && other.File != n.File:
		return n, r.To.wrongKind(&other)
	case n.File && strings.HasSuffix(r.To.Text, "/"):
		return n, r.To.refuse(tree.NotDirectory, "names a directory, and what moves is a file")
	case len(to) == 0:
		return n, r.To.refuse(tree.Invalid, "the root cannot be replaced")
	case len(to) > len(from) && slices.Equal(from, to[:len(from)]):
		return n, r.To.refuse(tree.Invalid, "lies inside "+tree.Quote(r.From.Text)+", which cannot move into itself")
	}
	parent, err := p.directoryOf(r.To, 0)
	if err != nil {
		return n, err
	}
	return p.Move(n.Entity, parent.Entity, r.To.name(), 0, true)
}

// Deletion is a node to remove. It is not the root.
type Deletion struct {
	Path Path
	// Expected is the node's revision; zero allows any.
	Expected int64
	// These refuse a node of the other kind.
	OnlyFile, OnlyDirectory bool
	// IfExists accepts that there is no node.
	IfExists bool
	// MaxNodes, unless it is zero, lets a directory go with all that is in it, up to so many nodes.
	MaxNodes int
}

// Delete plans a removal.
func (p *Plan) Delete(d *Deletion) error {
	n, err := p.Require(d.Path, d.Expected)
	switch {
	case d.IfExists && tree.ReasonOf(err) == tree.Missing:
		return nil
	case err != nil:
		return err
	case d.OnlyFile && !n.File, d.OnlyDirectory && n.File:
		return d.Path.wrongKind(&n)
	case d.MaxNodes > 0:
		return p.removeTree(&n, make(map[int64]bool), d.MaxNodes)
	}
	return p.remove(&n)
}
