package stardust

import (
	"context"
	"io/fs"
	"iter"
)

// Record returns the record of a file or directory.
//
// Deprecated: Use [Tree.Get].
func (v Objects) Record(entity int64) (Record, error) { return v.tree.Get(entity) }

// LookupRecord returns the record of a directory's child.
//
// Deprecated: Use [Tree.Lookup].
func (v Objects) LookupRecord(parent int64, name string) (Record, error) {
	return v.tree.Lookup(parent, name)
}

// PathNames returns the names from the root to a node.
//
// Deprecated: Use [Tree.Path].
func (v Objects) PathNames(entity int64) ([]string, error) { return v.tree.Path(entity) }

// Versions returns an entity's versions.
//
// Deprecated: Use [Tree.History].
func (v Objects) Versions(entity int64) ([]Version, error) { return v.tree.History(entity) }

// List yields the records of a directory's children.
//
// Deprecated: Use [Tree.Children].
func (v Objects) List(parent int64) iter.Seq2[Record, error] { return v.tree.Children(parent) }

// Resolve returns the record at a path.
//
// Deprecated: Use [Tree.Resolve].
func (v Objects) Resolve(path string) (Record, error) { return v.tree.Resolve(path) }

// Walk yields a node and everything beneath it.
//
// Deprecated: Use [Tree.Walk].
func (v Objects) Walk(entity int64) iter.Seq2[Entry, error] { return v.tree.Walk(entity) }

// Chunks yields a payload's chunks.
//
// Deprecated: Use [Tree.Chunks].
func (v Objects) Chunks(digest Digest) iter.Seq2[Chunk, error] { return v.tree.Chunks(digest) }

// FS returns the tree as a read-only file system.
//
// Deprecated: Use [Tree.FS].
func (v Objects) FS() fs.FS { return v.tree.FS() }

// OpenDigest opens a stream that reads a published payload.
//
// Deprecated: Use [Tree.Open].
func (v Objects) OpenDigest(digest Digest) (*PluginStream, error) { return v.tree.open(digest) }

// FinishPayload is like [PluginStream.Finish], but returns a Go value instead of a document.
//
// Deprecated: Use [Tree.Upload] and [Upload.Finish].
func (s *PluginStream) FinishPayload() (Published, error) { return s.finish() }

// TransferOptions are the options of [Objects.Import] and [Objects.Export], with the
// meanings that they have in [ExportOptions]. A nil pointer means the zero value.
//
// Deprecated: Use [ImportOptions] or [ExportOptions].
type TransferOptions struct {
	Workers  int
	Progress func(Progress)
	Problem  func(Problem)
	Replace  bool // for exports only
}

// Import copies files and directories into a directory of the tree. Symbolic links are
// skipped and reported.
//
// Deprecated: Use [Tree.Import], which stores links too.
func (v Objects) Import(ctx context.Context, from fs.FS, into int64, options *TransferOptions) (*TransferReport, error) {
	o := orZero(options)
	return v.tree.Import(ctx, noSymlinkFS{from}, into, &ImportOptions{Workers: o.Workers, Progress: o.Progress, Problem: o.Problem})
}

// noSymlinkFS wraps a file system so that it does not implement fs.ReadLinkFS. An import then skips symbolic
// links.
type noSymlinkFS struct{ fs.FS }

func (f noSymlinkFS) ReadDir(name string) ([]fs.DirEntry, error) { return fs.ReadDir(f.FS, name) }
func (f noSymlinkFS) Stat(name string) (fs.FileInfo, error)      { return fs.Stat(f.FS, name) }

// Export copies a file or directory of the tree to a directory of the operating system.
//
// Deprecated: Use [Tree.Export].
func (v Objects) Export(ctx context.Context, entity int64, to string, options *TransferOptions) (*TransferReport, error) {
	o := orZero(options)
	return v.tree.Export(ctx, entity, to, &ExportOptions{Workers: o.Workers, Progress: o.Progress, Problem: o.Problem, Replace: o.Replace})
}
