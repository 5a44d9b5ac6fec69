package stardust

import (
	"cmp"
	"strings"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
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
	// Recursive removes a directory with all that is in it; see [Tree.DeleteAll].
	Recursive bool
	// IfExists accepts a path that does not exist.
	IfExists bool
	// Kind, unless it is empty, refuses a node of the other kind.
	Kind RecordKind
	// ExpectedRevision refuses unless the node has this revision. Zero skips the check. A
	// directory's revision does not change with what is in it.
	ExpectedRevision int64
	// ExpectedEntity also refuses unless the node is this entity; see [PutOptions.ExpectedEntity].
	ExpectedEntity int64
}

// Mkdir makes the directory at a path, unless it exists, and returns its record.
//
// It returns the errors of [Tree.Stat] for the directory above it, and StatusConflict when a file
// has the path (CodeOtherKind), or a directory has it and New is set (CodeNameTaken).
func (v Tree) Mkdir(path string, options *MkdirOptions) (Record, error) {
	if err := v.writable(); err != nil {
		return Record{}, withOp(opCreate, err)
	}
	edit, err := v.db.mkdirEdit(path, orZero(options))
	return v.edit(opCreate, edit, err)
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
	edit, err := renameEdit(from, to, orZero(options))
	return v.edit(opMove, edit, err)
}

// Delete removes the file or empty directory at a path. History keeps its versions.
//
// It returns the errors of [Tree.Stat]; StatusInvalidArgument for the root, and with CodeNotEmpty,
// CodeIsDirectory or CodeNotDirectory; and StatusConflict with CodeStaleRevision when the expected
// node has changed or is gone.
func (v Tree) Delete(path string, options *DeleteOptions) error {
	_, err := v.DeleteAll([]string{path}, options)
	return err
}

// DeleteAll is [Tree.Delete] of several paths, of which one may lie in another. It returns the revisions of its commits.
//
// That is one commit, so all paths are gone or none. Only a recursive removal that is too large for that is split, with a
// warning in the log: some 300,000 files fit in one commit, and fewer if they have attributes. What is in a directory
// then goes before the directory, and after an error the rest stays. Other writes wait during each commit.
func (v Tree) DeleteAll(paths []string, options *DeleteOptions) (revisions []int64, err error) {
	err = v.writable()
	edits := make([]commit.Edit, len(paths))
	for i := 0; i < len(paths) && err == nil; i++ {
		edits[i], err = deleteEdit(paths[i], orZero(options))
	}
	if err == nil {
		revisions, err = v.removeAll(edits)
	}
	return revisions, withOp(opRemove, err)
}

// removeAll makes removals, which all have the same options.
func (v Tree) removeAll(removals []commit.Edit) (revisions []int64, err error) {
	apply := func(edits ...commit.Edit) (unfinished bool, err error) {
		r, err := v.apply(changeOf(edits...))
		if r.Revision != 0 {
			revisions = append(revisions, r.Revision)
		}
		return r.Unfinished, err
	}
	var required []commit.Edit // first, since one removal may take the node of the next
	for i := 0; i < len(removals) && len(removals) > 1; i++ {
		r := &removals[i]
		if !r.IfExists {
			required = append(required, commit.Edit{Verb: commit.Require, At: r.At, Expected: r.Expected, ExpectedEntity: r.ExpectedEntity})
		}
		r.IfExists = true
	}
	if len(removals) > 0 {
		_, err = apply(append(required, removals...)...)
	}
	if tree.ReasonOf(err) != tree.TooLarge || !removals[0].Recursive {
		return revisions, err
	}
	v.db.options.Logger.Warn("a removal is too large for one commit, and is split", "path", v.db.engine().Container.Path())
	for _, removal := range removals {
		removal.Part = true
		for unfinished := true; unfinished; {
			if unfinished, err = apply(removal); err != nil {
				return revisions, err
			}
		}
	}
	return revisions, nil
}

func splitPath(path string) (commit.Target, error) {
	names, err := tree.SplitPath(path)
	return commit.Target{ByPath: true, Path: path, Names: names}, err
}

// splitTarget is splitPath for a node that an edit expects. The verb says what the root cannot be.
func splitTarget(path string, expected int64, verb string) (commit.Target, error) {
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
	edit := commit.Edit{Verb: commit.Mkdir, At: at, New: o.New, Changes: changes}
	if o.Parents {
		edit.MaxParents = MaxNodes - 1
	}
	return edit, cmp.Or(badPath, err)
}

func renameEdit(from, to string, o RenameOptions) (commit.Edit, error) {
	source, badFrom := splitTarget(from, o.ExpectedRevision, "moved")
	target, badTo := splitPath(to)
	return commit.Edit{Verb: commit.Move, At: source, To: target, Expected: o.ExpectedRevision, New: o.New}, cmp.Or(badFrom, badTo)
}

func deleteEdit(path string, o DeleteOptions) (commit.Edit, error) {
	at, err := splitTarget(path, o.ExpectedRevision, "removed")
	deletion := commit.Edit{
		Verb: commit.Remove, At: at, Expected: o.ExpectedRevision, IfExists: o.IfExists, Recursive: o.Recursive,
		OnlyFile: o.Kind == KindFile, OnlyDirectory: o.Kind == KindDirectory, ExpectedEntity: o.ExpectedEntity,
	}
	if o.ExpectedEntity != 0 && o.ExpectedRevision == 0 {
		err = entityWithoutRevision()
	}
	if deletion.OnlyFile && strings.Trim(path, "/") == "" {
		err = checkFile(path, &Record{Kind: KindDirectory})
	}
	if o.Kind != "" && !deletion.OnlyFile && !deletion.OnlyDirectory {
		err = invalid("Kind: %s is neither %q nor %q", tree.Quote(string(o.Kind)), KindFile, KindDirectory)
	}
	return deletion, err
}
