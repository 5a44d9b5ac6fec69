package nodes

import (
	"context"
	"io"
	"iter"
	"path"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// RecordOf returns the record of a row of the catalog.
func RecordOf(n *catalog.Node) stardust.Record {
	r := stardust.Record{Entity: n.Entity, Parent: n.Parent, Revision: n.Revision, Name: n.Name, Kind: stardust.KindDirectory}
	if n.File {
		r.Kind, r.Size, r.Digest = stardust.KindFile, n.Size, n.Digest
	}
	return r
}

// Resolve returns the record of the node at a path. Unlike [stardust.Tree.Stat], it reads no attributes. The root has
// entity 0 and no name.
//
// It returns StatusNotFound, naming the first part that does not exist, and StatusInvalidArgument when a part that is not
// the last is a file, or is not a name.
func Resolve(v stardust.Tree, path string) (stardust.Record, error) {
	n, err := core.Tree(v).NodeAtPath(path)
	if err != nil {
		return stardust.Record{}, err
	}
	return RecordOf(&n), nil
}

// ChildrenAfter is [stardust.Tree.ListAfter] for the directory with an entity.
func ChildrenAfter(v stardust.Tree, parent int64, after string) iter.Seq2[stardust.Record, error] {
	return core.Children(core.Tree(v), parent, after, RecordOf)
}

// MakeDirectories creates the missing directories of a path, at most MaxNodes, in one commit. It returns the last
// directory's record, and whether it created any. The path has the syntax of [Resolve].
//
// It returns StatusInvalidArgument when an element of the path is not a valid name, and StatusConflict with
// CodeOtherKind when an element is a file.
func MakeDirectories(v stardust.Tree, path string) (last stardust.Record, made bool, err error) {
	if err := core.Tree(v).CheckWritable(); err != nil {
		return stardust.Record{}, false, core.WithOp(core.OpCreate, err)
	}
	// Try a read first. The path usually exists, and a write would wait for other writes or contact a bucket.
	if last, err := Resolve(v, path); err == nil && last.Kind == stardust.KindDirectory {
		return last, false, nil
	}
	at, err := core.PathTarget(path)
	var r commit.Result
	if err == nil {
		r, err = core.Tree(v).Apply(core.ChangeOf(commit.Edit{Verb: commit.Mkdir, At: at, MaxParents: stardust.MaxNodes - 1}))
	}
	if tree.ReasonOf(err) == tree.NotDirectory {
		err = tree.Refuse(tree.OtherKind, "%v", err)
	}
	if err != nil {
		return stardust.Record{}, false, core.WithOp(core.OpCreate, err)
	}
	return RecordOf(&r.Nodes[0]), r.Revision != 0, nil
}

// ReadInto reads a file's content into the beginning of buffer, and returns the file's record. If buffer is too short,
// it reads nothing, and returns the record and an error of StatusInvalidArgument that wraps io.ErrShortBuffer.
func ReadInto(v stardust.Tree, path string, buffer []byte) (stardust.Record, error) {
	n, err := core.Tree(v).WithFileReader(path, func(ctx context.Context, reader *payload.Reader) error {
		if reader.Size() > int64(len(buffer)) {
			return &stardust.Error{Status: stardust.StatusInvalidArgument, Err: io.ErrShortBuffer}
		}
		return reader.ReadAll(ctx, buffer[:reader.Size()])
	})
	if !n.File {
		return stardust.Record{}, err
	}
	return RecordOf(&n), err
}

// Glob returns the nodes that match a pattern, keyed by their full paths. Each slash-separated element of the
// pattern has the syntax of [path.Match], or is "**" to match any number of names. Unlike a listing, Glob makes the
// commit depend only on the matches.
func Glob(b *stardust.Batch, pattern string) (matches map[string]stardust.Record, err error) {
	for part := range strings.SplitSeq(pattern, "/") {
		if _, err := path.Match(part, ""); err != nil {
			return nil, core.WithOp(core.OpBatch, core.InvalidArgument("pattern %s: %v", tree.Quote(pattern), err))
		}
	}
	matches = make(map[string]stardust.Record)
	err = (*core.Batch)(b).Read(commit.Glob, pattern, func(_ *catalog.View, found *commit.Found) error {
		for _, n := range found.Children {
			whole := n.Name
			_, n.Name = path.Split(whole)
			matches[whole] = RecordOf((*core.Batch)(b).Numbered(&n))
		}
		return nil
	})
	return matches, err
}

// Walk is [stardust.Tree.Walk] from the node with an entity.
func Walk(v stardust.Tree, entity int64) iter.Seq2[stardust.Entry, error] {
	return core.Walk(core.Tree(v), entity, func(path string, n *catalog.Node) stardust.Entry {
		if n == nil {
			return stardust.Entry{Path: path}
		}
		return stardust.Entry{Path: path, Record: RecordOf(n)}
	})
}
