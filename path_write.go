package stardust

import (
	"cmp"
	"strings"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/tree"
)

// MkdirOptions are the options of [Tree.Mkdir]. A nil pointer means the zero value.
type MkdirOptions struct {
	// Parents makes missing directories on the way, at most MaxNodes.
	Parents bool
	// New refuses a directory that exists already.
	New bool
	// Attributes are given to the directory; see [PutOptions.Attributes].
	Attributes *Document
}

// RenameOptions are the options of [Tree.Rename]. A nil pointer means the zero value.
type RenameOptions struct {
	// New refuses to replace what has the new path.
	New bool
	// ExpectedRevision refuses unless what moves has this revision. Zero skips the check.
	ExpectedRevision int64
}

// DeleteOptions are the options of [Tree.Delete]. A nil pointer means the zero value.
type DeleteOptions struct {
	// Recursive removes a directory with all that is in it, at most MaxRemoval nodes.
	Recursive bool
	// IfExists accepts a path that does not exist.
	IfExists bool
	// Kind, unless it is empty, refuses a node of the other kind.
	Kind RecordKind
	// ExpectedRevision refuses unless the node has this revision. Zero skips the check. A
	// directory's revision does not change with what is in it.
	ExpectedRevision int64
}

// Mkdir makes the directory at a path, unless it exists, and returns its record.
//
// It returns the errors of [Tree.Stat] for the directory above it, and StatusConflict when a file
// has the path (CodeOtherKind), or a directory has it and New is set (CodeNameTaken).
func (v Tree) Mkdir(path string, options *MkdirOptions) (Record, error) {
	return v.edit(opCreate, func() (commit.Edit, error) { return v.db.mkdirEdit(path, orZero(options)) })
}

// Rename gives a file or directory another path, and returns its record. As os.Rename does, it
// replaces a file by a file. It also replaces an empty directory by a directory. To replace more,
// delete it earlier in the same [Batch].
//
// It returns the errors of [Tree.Stat] for from and for the directory of to; StatusInvalidArgument
// for the root, for a move into itself, and for what cannot be replaced (CodeNotEmpty,
// CodeIsDirectory, CodeNotDirectory); and StatusConflict with CodeNameTaken or CodeStaleRevision
// when an option refuses.
func (v Tree) Rename(from, to string, options *RenameOptions) (Record, error) {
	return v.edit(opMove, func() (commit.Edit, error) { return renameEdit(from, to, orZero(options)) })
}

// Delete removes the file or empty directory at a path. History keeps its versions.
//
// It returns the errors of [Tree.Stat]; StatusInvalidArgument for the root, and with CodeNotEmpty,
// CodeIsDirectory or CodeNotDirectory; and StatusConflict with CodeStaleRevision when the expected
// node has changed or is gone.
func (v Tree) Delete(path string, options *DeleteOptions) error {
	_, err := v.edit(opRemove, func() (commit.Edit, error) { return deleteEdit(path, orZero(options)) })
	return err
}

// edit commits one edit by itself.
func (v Tree) edit(op string, prepare func() (commit.Edit, error)) (Record, error) {
	if err := v.writable(); err != nil {
		return Record{}, withOp(op, err)
	}
	edit, err := prepare()
	if err != nil {
		return Record{}, withOp(op, err)
	}
	return v.commitOne(op, edit)
}

func splitPath(path string) (commit.Path, error) {
	names, err := tree.SplitPath(path)
	return commit.Path{Text: path, Names: names}, err
}

// splitTarget is splitPath for a node that an edit expects. The verb says what the root cannot be.
func splitTarget(path string, expected int64, verb string) (commit.Path, error) {
	at, err := splitPath(path)
	switch {
	case err != nil:
	case len(at.Names) == 0:
		err = invalid("path %s: the root cannot be %s", tree.Quote(path), verb)
	case expected < 0:
		err = invalid("the expected revision %d is negative; 0 skips the check", expected)
	}
	return at, err
}

func (db *DB) mkdirEdit(path string, o MkdirOptions) (commit.Edit, error) {
	at, badPath := splitPath(path)
	changes, err := db.replacements(o.Attributes, nil)
	directory := &commit.Directory{Path: at, New: o.New, Changes: changes}
	if o.Parents {
		directory.MaxParents = MaxNodes - 1
	}
	return func(p *commit.Plan) (catalog.Node, error) { return p.MakeDirectory(directory) }, cmp.Or(badPath, err)
}

func renameEdit(from, to string, o RenameOptions) (commit.Edit, error) {
	source, badFrom := splitTarget(from, o.ExpectedRevision, "moved")
	target, badTo := splitPath(to)
	renaming := &commit.Renaming{From: source, To: target, Expected: o.ExpectedRevision, New: o.New}
	return func(p *commit.Plan) (catalog.Node, error) { return p.Rename(renaming) }, cmp.Or(badFrom, badTo)
}

func deleteEdit(path string, o DeleteOptions) (commit.Edit, error) {
	at, err := splitTarget(path, o.ExpectedRevision, "removed")
	deletion := &commit.Deletion{
		Path: at, Expected: o.ExpectedRevision, IfExists: o.IfExists,
		OnlyFile: o.Kind == KindFile, OnlyDirectory: o.Kind == KindDirectory,
	}
	if deletion.OnlyFile && strings.Trim(path, "/") == "" {
		err = checkFile(path, &Record{Kind: KindDirectory})
	}
	if o.Kind != "" && !deletion.OnlyFile && !deletion.OnlyDirectory {
		err = invalid("Kind: %s is neither %q nor %q", tree.Quote(string(o.Kind)), KindFile, KindDirectory)
	}
	if o.Recursive {
		deletion.MaxNodes = MaxRemoval
	}
	return func(p *commit.Plan) (catalog.Node, error) { return catalog.Node{}, p.Delete(deletion) }, err
}
