package importer

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Options are the options of an import.
type Options struct {
	transfer.Options
	// Destination is the absolute path of the directory that is imported into. Empty means the root.
	Destination string
	// Delete makes the tree equal to the file system.
	Delete bool
	// Only, when not nil, limits the import to these paths in the file system:
	// everything else is left alone, and there is no index.
	Only []string
	// Exclude, when not nil, says what is neither imported nor removed.
	Exclude *ignore.Rules
	// DeleteExcluded removes from the tree what Exclude matches. It means Delete,
	// too.
	DeleteExcluded bool
	// Protected are directories of the tree that Delete leaves as they are.
	Protected []string
	// SkipCaches leaves out the contents of directories with a CACHEDIR.TAG.
	SkipCaches bool
	// OneDevice leaves out the contents of directories on other file systems.
	OneDevice bool
	// FollowLinks stores the targets of symbolic links. AllowsOnlyLinks accepts a first import of nothing but links that
	// lead out of the source.
	FollowLinks, AllowsOnlyLinks bool
	// Index is the path of the file that keeps what the import saw; empty for
	// none. Source names the file system that is imported.
	Index, Source string
	// IndexDir, when not empty, is the directory of indexes. They are never imported.
	IndexDir string
	// IndexCipher, when not nil, encrypts the index.
	IndexCipher *seal.Cipher
	// ReadAll also reads files that the index says are unchanged.
	ReadAll bool
	// Preserve selects which additional file metadata is kept.
	Preserve transfer.Preserve
	// OptionalXattrs reports extended attributes that cannot be kept as skipped, not as failed.
	OptionalXattrs bool
	// Missing has the names of the directories to make, one within the other, between the given directory and the import's own.
	// There is then nothing to delete, and no index.
	Missing []string
	// CommitInterval, if positive, is how long files may wait for the import's one commit.
	CommitInterval time.Duration
	// Now is the clock used to decide whether a file has just changed.
	Now func() time.Time
}

// Import copies the files and directories of a file system into a directory of
// the tree. The report is valid with an error, too: what was committed stays.
func Import(ctx context.Context, to Target, from fs.FS, into int64, options Options) (*transfer.Report, error) {
	im := newImporter(to, from, into, options)
	im.local = localDirOf(from)
	if len(options.Missing) > 0 {
		im.o.Delete, im.o.DeleteExcluded, im.o.Index = false, false, ""
	}
	return im.runWithIndex(ctx)
}

// ImportSources is Import for local sources, each to its place beneath the root.
func ImportSources(ctx context.Context, to Target, from *Sources, root int64, options Options) (*transfer.Report, error) {
	for _, source := range from.given {
		from.addAncestors(source)
	}
	options.Shown = from.displayPath
	im := newImporter(to, from, root, options)
	im.local, im.sources = from, from
	im.recordTopMetadata()
	return im.runWithIndex(ctx)
}

func newImporter(to Target, from fs.FS, into int64, options Options) *importer {
	im := &importer{
		Collector: transfer.NewCollector(options.Options), o: options, to: localTarget{to}, from: from, into: into,
		files:      make(chan *Item, 4*options.Workers),
		stored:     make(chan *Item, storedQueueLength),
		incomplete: make(map[string]bool), left: make(map[string]bool), inodes: make(map[inode]inodeContent),
		staged: make(stagedFiles), stagedEarlier: make(stagedFiles),
	}
	im.o.Delete = im.o.Delete || im.o.DeleteExcluded
	_, im.links = from.(fs.ReadLinkFS)
	return im
}

// runWithIndex runs the import with its index.
func (im *importer) runWithIndex(ctx context.Context) (*transfer.Report, error) {
	if err := im.o.Preserve.CheckReadable(); err != nil && !im.o.OptionalXattrs {
		im.Skip(".", err)
	}
	err := im.checkHasContent(ctx)
	if err == nil {
		err = im.setParentMode(ctx, privateMode(im.from))
	}
	if err == nil {
		err = im.openIndex()
	}
	if err == nil {
		err = im.loadStaged(ctx)
	}
	if err == nil {
		err = im.run(ctx)
	}
	if err == nil {
		im.removeStaged()
	}
	im.to.Close(ctx, err != nil)
	if closed := im.closeIndex(err == nil); err == nil {
		err = closed
	}
	return im.Finish(), err
}

// importer is one import: a walk that finds files, workers that store their content,
// and a batcher that commits the results.
type importer struct {
	transfer.Collector
	o       Options
	to      Target
	from    fs.FS
	links   bool     // the source file system can read symbolic links
	local   localDir // the operating system's directory behind from, or nil
	into    int64
	sources *Sources   // the same as from if that is a *Sources, and otherwise nil
	files   chan *Item // from the walk to the workers
	stored  chan *Item // to the batcher; a directory comes before what is in it

	entries []listedEntry // a reused buffer for the entries of the current directory
	known   []bool        // a reused buffer for the flags of its index entries
	index   indexState
	gone    []vanishedNode  // what the walk did not find, with Delete
	blocked []*Item         // files whose name is taken by a nonempty directory
	left    map[string]bool // where files moved away from
	// postponed has the directories above sources whose new times are committed only if something else changes.
	postponed []*Item
	owners    localfs.Owners
	// lastEntity is the last revision that a commit told of. Entities draw from the same ids.
	lastEntity int64
	// sendError has ended the walk or a worker. It is set before stored is closed.
	sendError  error
	isInSteps  bool      // the import is too large for one commit
	lastCommit time.Time // or when the import began
	// Only the batcher uses staged. The workers read stagedEarlier, which an interrupted import has left.
	staged, stagedEarlier stagedFiles
	// parentMode is the ParentMode of what lies in the top directory.
	parentMode uint32

	linking sync.Mutex
	inodes  map[inode]inodeContent // files with several names
	late    []*Item                // hard links that wait until another name of their file is committed

	failing    sync.Mutex
	incomplete map[string]bool // directories that something was left out of
	unvisited  []string        // the paths that were not imported although no pattern excludes them
}

func (im *importer) run(caller context.Context) error {
	group, ctx := errgroup.WithContext(caller)
	// The walk sends to the batcher, too: both channels' senders end together.
	senders, sendCtx := errgroup.WithContext(ctx)
	senders.Go(func() error {
		defer close(im.files)
		return im.walk(sendCtx)
	})
	for range im.Options.Workers {
		senders.Go(func() error { return im.storeQueuedFiles(sendCtx) })
	}
	group.Go(func() error {
		defer close(im.stored)
		im.sendError = senders.Wait()
		return nil // the batcher returns it
	})
	group.Go(func() error { return im.commitBatches(ctx, caller) })
	err := group.Wait()
	for item := range im.stored { // drain items left by an error
		abandonContents([]*Item{item})
	}
	if err == nil && im.o.Delete {
		err = im.removeVanished(caller)
	}
	if err == nil {
		err = im.commitPostponedModTimes(caller)
	}
	im.recordExclusions()
	if err == nil {
		err = im.to.Finish(caller, im.failureCount())
	}
	return err
}

// fail reports something that could not be imported.
func (im *importer) fail(path string, err error) {
	im.markIncomplete(path)
	im.markUnvisited(path)
	im.Failed(path, err)
}

// reportUnreadable reports an error of the file system, and whether it counts as a failure: what was
// removed since it was listed is only skipped.
func (im *importer) reportUnreadable(path string, err error) (failed bool) {
	if errors.Is(err, fs.ErrNotExist) && path != "." && im.sources.nodeAt(path) == nil {
		im.skip(path, errVanished)
		return false
	}
	im.fail(path, err)
	return true
}

// skip reports something of a kind that is never imported.
func (im *importer) skip(path string, why error) {
	im.markIncomplete(path)
	im.Collector.Skip(path, why)
}

// markIncomplete notes that something at a path was not imported, so the tree may differ from the
// local directory that holds the path.
func (im *importer) markIncomplete(path string) {
	im.failing.Lock()
	defer im.failing.Unlock()
	im.incomplete[transfer.ParentOf(path)] = true
	im.incomplete[path] = true // the path itself may be a directory
}

func send(ctx context.Context, to chan<- *Item, item *Item) error {
	select {
	case to <- item:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// indexState is an import's index state.
type indexState struct {
	reader *fileindex.Reader // nil if no earlier index matches this import
	exact  bool              // the tree is as the index says
	writer *fileindex.Writer // nil if no new index is written
	// dir describes IndexDir, and dirName is its own name; nil when there is none.
	dir     fs.FileInfo
	dirName string
	before  State // the database's state when the import began
}
