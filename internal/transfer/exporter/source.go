package exporter

import (
	"context"
	"io"
	"io/fs"
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
)

// Source is the database that an export reads, as it was at one revision. Its
// methods may be called concurrently.
type Source interface {
	// Walk yields a node and everything beneath it, a directory before its contents.
	Walk(entity int64) iter.Seq2[Node, error]
	// Names yields the names in a directory.
	Names(ctx context.Context, directory int64) iter.Seq2[string, error]
	// Committed returns when a node was last changed in the database.
	Committed(n *Node) (time.Time, error)
	// Owns reports whether a file is the database itself.
	Owns(info fs.FileInfo) bool
	// WriteContent writes a file's content, verified. It returns an *EndError for a
	// failure that ends the export; any other error affects only this file.
	WriteContent(n *Node, to io.Writer) error
}

// Node is a file or directory of the tree.
type Node struct {
	// Path is relative to the start of the walk and slash-separated; empty for the
	// start itself.
	Path     string
	Entity   int64
	Revision int64
	Name     string
	File     bool
	Size     int64         // of a file, in bytes
	Digest   digest.Digest // of a file
	// Attributes is its stored metadata.
	Attributes attributes.File
	// Hint is the Source's own: what its walk learned that WriteContent would have to look up.
	Hint any
	// Coming is its content, if that was announced to an [ExpectFunc] that has a use for knowing.
	Coming Coming
	// These are for an ExpectFunc, and may be nil. Old reads the local file that it will replace, and New the
	// one that it is written to. Present says that New probably has its content already, so that none is coming.
	Old, New io.ReaderAt
	Present  bool

	omitted transfer.Omitted // the node's metadata that the export does not restore
	access  *extraRights
}

// EndError is an error that ends a transfer, because no other file could do
// better.
type EndError struct{ Err error }

func (e *EndError) Error() string { return e.Err.Error() }

// Unwrap returns the error itself.
func (e *EndError) Unwrap() error { return e.Err }

// LostError is an error for one node of the tree, or for a directory with missing
// children, because stored data is damaged. An export continues after it.
type LostError struct{ Err error }

func (e *LostError) Error() string { return e.Err.Error() }

// Unwrap returns the error itself.
func (e *LostError) Unwrap() error { return e.Err }

// localSource is a Source that converts the tree's stored names to local file names.
type localSource struct{ Source }

func (s localSource) Walk(entity int64) iter.Seq2[Node, error] {
	return func(yield func(Node, error) bool) {
		for node, err := range s.Source.Walk(entity) {
			if node.Path, node.Name = localname.Unescape(node.Path), localname.Unescape(node.Name); !yield(node, err) {
				return
			}
		}
	}
}

func (s localSource) Names(ctx context.Context, directory int64) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for name, err := range s.Source.Names(ctx, directory) {
			if !yield(localname.Unescape(name), err) {
				return
			}
		}
	}
}
