package importer

import (
	"context"
	"io"
	"io/fs"
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Target is the database that an import fills. Its methods may be called
// concurrently, but those that write are called by one goroutine.
type Target interface {
	// State returns the state of the database at a revision, or the present one
	// when that is negative.
	State(revision int64) (State, error)
	// CheckName returns why a name cannot be in the tree, or nil.
	CheckName(name string) error
	// Children yields the current children of a directory of the tree.
	Children(ctx context.Context, directory int64) iter.Seq2[Child, error]
	// Child returns a directory's child by name, and whether there is one.
	Child(ctx context.Context, directory int64, name string) (Child, bool, error)
	// Attributes returns the value of the attribute attributes.NameFile of a node;
	// empty when it has none.
	Attributes(ctx context.Context, entity int64) ([]byte, error)
	// Store reads a file to its end and stores the bytes, which nothing references yet.
	// It returns a *SourceError for an error of the reader; any other error ends the
	// import.
	Store(ctx context.Context, from io.Reader) (Content, error)
	// Published returns content that is published already.
	Published(d digest.Digest, size int64) Content
	// Commit publishes the items' content and adds them to the tree, all in one commit,
	// in the order given: a directory comes before its contents. It sets the result
	// fields of each Item. An error means that nothing of the batch is in the database;
	// either way it takes ownership of the content.
	//
	// Gone, when not nil, reports whether the source no longer has anything at a path
	// beneath the import's directory: a new file with the content of such a file is
	// moved from there, rather than made. Afterward, nodes are removed as by Remove.
	Commit(ctx context.Context, items []*Item, gone func(path string) bool, nodes []Gone) error
	// Stage makes the items' content durable, and keeps it from being forgotten until Close. It changes nothing in the tree.
	Stage(ctx context.Context, items []*Item) error
	// StageAgain reports which of the payloads the database has, and keeps those as Stage does.
	StageAgain(ctx context.Context, payloads []digest.Digest) ([]bool, error)
	// AreUnchanged reports for each item whether a Commit would change nothing. Such items may then be committed before their
	// directory.
	AreUnchanged(ctx context.Context, items []*Item) ([]bool, error)
	// IsDestination says that a directory is one that the import goes into.
	IsDestination(*Directory)
	// Close is called last.
	Close(ctx context.Context, hasFailed bool)
	// Outlast returns the context for a Commit that is made even if ctx ends. It ends only if that
	// might then wait for ever. The caller calls stop after the Commit.
	Outlast(ctx context.Context) (_ context.Context, stop func())
	// Remove removes nodes, children before their directory, all in one commit, and
	// sets the result fields of each Gone.
	Remove(ctx context.Context, nodes []Gone) error
	// DescribeTop gives the import's own directory an item's attributes, with the next commit that
	// changes anything, or else in Finish. A new time alone is no reason for a commit.
	DescribeTop(item *Item)
	// Found says that the source has a node which is in no Commit, since it is unchanged.
	Found(entity int64)
	// LeftAlone says what the import has neither stored nor removed. It may be called again with more.
	LeftAlone(excluded ignore.Exclusions)
	// Ending says that the next commit is the import's last, unless an item of it is refused.
	// So many things have failed until then.
	Ending(failed int64)
	// Finish is called when the import has done all that it could.
	Finish(ctx context.Context, failed int64) error
	// Owns reports whether a file is the database itself, or one of the side files that
	// exist while it is open.
	Owns(info fs.FileInfo) bool
}

// State is a state of a database.
type State struct {
	Identity string // the database's identity
	Last     int64  // the last revision
	Record   string // digest of that transaction's record; empty when there is none
	// Forgotten says that a forget has dropped the revision, perhaps with its record.
	Forgotten bool
	// Exact says, of the present state, that all revisions since the import
	// began are its own; of an earlier one, that the tree is as it was then.
	Exact bool
}

// Child is a node in a directory of the tree.
type Child struct {
	Name             string
	Entity, Revision int64
	File             bool
	Size             int64         // of a file, in bytes
	Digest           digest.Digest // of a file
}

// Gone is a node to remove.
type Gone struct {
	Entity int64
	// Parent and Name are where it is expected; a node that is elsewhere by now
	// stays.
	Parent int64
	Name   string
	File   bool

	// Removed and Err are set by Remove. A node with an Err was refused, and the others
	// were not.
	Removed bool
	Err     error
}

// Content is the stored bytes of a file that nothing references yet.
type Content interface {
	// Size is the number of bytes.
	Size() int64
	// Abandon frees them, unless they were given to Commit.
	Abandon()
}

// Item is one file or directory on its way into the tree.
type Item struct {
	Parent  *Directory
	Name    string
	Made    *Directory // the directory to make; nil for a file
	Content Content    // nil for a directory
	// Attributes is its file system metadata, as the value of the attribute
	// attributes.NameFile; nil when there is none.
	Attributes []byte
	// Speaks are the members that Attributes is responsible for: those that it
	// does not set are removed from an existing node.
	Speaks attributes.Members
	// Replace lets it take the place of a file, or of an empty directory, when
	// it is of the other kind.
	Replace bool

	// Set by Commit: the node, its revision, and where a moved one came from. Blocked
	// is the entity of a nonempty directory in its way. An item with an Err was
	// refused, and the others of its batch were not.
	Entity, Revision int64
	Outcome          transfer.Outcome
	MovedFrom        string
	Blocked          int64
	Err              error

	path     string // its path in the source
	stat     localfs.Stat
	holes    bool      // the file had holes
	late     bool      // the item waited for another hard link to the same file
	looked   time.Time // when the stat was taken
	inTheWay int64     // the entity of the directory that blocked the item
	again    bool      // the item was blocked before, and is not retried again
	given    bool      // the item is a source's own directory, or one above it
	aside    bool      // not a separate file, and not reported
}

// Directory is a directory of the tree. Only Commit uses it: the walk does not
// wait until it is made.
type Directory struct {
	Entity int64
	Failed bool // the directory could not be made, so nothing can be put into it
	// Unreal says that the directory is only planned, by an import that changes nothing.
	Unreal bool
	// IsPlanned says that AreUnchanged has found no such directory, and that its Commit is still to come.
	IsPlanned bool
}

// An import works with local names throughout. localTarget converts them on their way into the database and out of
// it.

// localTarget is a Target that converts between local file names and the tree's stored names.
type localTarget struct{ Target }

func (t localTarget) CheckName(name string) error { return t.Target.CheckName(localname.Escape(name)) }

func (t localTarget) Children(ctx context.Context, directory int64) iter.Seq2[Child, error] {
	return func(yield func(Child, error) bool) {
		for child, err := range t.Target.Children(ctx, directory) {
			if child.Name = localname.Unescape(child.Name); !yield(child, err) {
				return
			}
		}
	}
}

func (t localTarget) Child(ctx context.Context, directory int64, name string) (Child, bool, error) {
	child, found, err := t.Target.Child(ctx, directory, localname.Escape(name))
	child.Name = name
	return child, found, err
}

func (t localTarget) Commit(ctx context.Context, items []*Item, gone func(string) bool, nodes []Gone) error {
	convertNames(items, nodes, localname.Escape)
	defer convertNames(items, nodes, localname.Unescape)
	if gone == nil {
		return t.Target.Commit(ctx, items, nil, nodes)
	}
	return t.Target.Commit(ctx, items, func(path string) bool { return gone(localname.Unescape(path)) }, nodes)
}

func (t localTarget) AreUnchanged(ctx context.Context, items []*Item) ([]bool, error) {
	convertNames(items, nil, localname.Escape)
	defer convertNames(items, nil, localname.Unescape)
	return t.Target.AreUnchanged(ctx, items)
}

func (t localTarget) Remove(ctx context.Context, nodes []Gone) error {
	convertNames(nil, nodes, localname.Escape)
	defer convertNames(nil, nodes, localname.Unescape)
	return t.Target.Remove(ctx, nodes)
}

func convertNames(items []*Item, nodes []Gone, convert func(string) string) {
	for _, item := range items {
		item.Name, item.MovedFrom = convert(item.Name), convert(item.MovedFrom)
	}
	for i := range nodes {
		nodes[i].Name = convert(nodes[i].Name)
	}
}
