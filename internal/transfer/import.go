package transfer

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/ignore"
	"github.com/stardustdb/stardust/internal/seal"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
)

// ImportOptions are the options of an import.
type ImportOptions struct {
	Options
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
	// SkipCaches leaves out the contents of directories with a CACHEDIR.TAG.
	SkipCaches bool
	// OneDevice leaves out the contents of directories on other file systems.
	OneDevice bool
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
	Preserve Preserve
	// OptionalXattrs reports extended attributes that cannot be kept as skipped, not as failed.
	OptionalXattrs bool
	// Message, when not empty, describes the import.
	Message string
	// Now is the clock used to decide whether a file has just changed.
	Now func() time.Time
}

// Import copies the files and directories of a file system into a directory of
// the tree. The file system may be [Sources]. The report is valid with an error, too: what was committed stays.
func Import(ctx context.Context, to Target, from fs.FS, into int64, options ImportOptions) (*Report, error) {
	im := &importer{
		collector: collector{options: options.Options}, o: options, to: localTarget{to}, from: from, into: into,
		files:      make(chan *Item, 4*options.Workers),
		stored:     make(chan *Item, storedAhead),
		incomplete: make(map[string]bool), left: make(map[string]bool), inodes: make(map[inode]inodeContent),
	}
	im.o.Delete = im.o.Delete || im.o.DeleteExcluded
	_, im.links = from.(fs.ReadLinkFS)
	im.sources, _ = from.(*Sources)
	im.local = localDirOf(from)
	err := im.setParentMode(ctx, privateMode(from))
	if err == nil {
		err = im.openIndex()
	}
	if err == nil {
		err = im.run(ctx)
	}
	if closed := im.closeIndex(err == nil); err == nil {
		err = closed
	}
	return im.finish(), err
}

// importer is one import: a walk that finds files, workers that store their content,
// and a batcher that commits the results.
type importer struct {
	collector
	o       ImportOptions
	to      Target
	from    fs.FS
	links   bool     // from can read symbolic links
	local   localDir // behind from; nil when it has none
	into    int64
	sources *Sources   // from, if it is of that kind
	files   chan *Item // from the walk to the workers
	stored  chan *Item // to the batcher; a directory comes before what is in it

	entries []listed // of the directory that the walk is at, to be used again
	known   []bool   // likewise
	index   indexUse
	gone    []goneNode      // what the walk did not find, with Delete
	blocked []*Item         // files whose name is taken by a nonempty directory
	left    map[string]bool // where files moved away from
	// postponed are levels with their new times.
	postponed []*Item
	owners    owners
	// lastEntity is the last revision that a commit told of. Entities draw from the same ids.
	lastEntity int64
	// parentMode is the ParentMode of what lies in the top directory.
	parentMode uint32

	linking sync.Mutex
	inodes  map[inode]inodeContent // files with several names
	late    []*Item                // names of these that wait for another to be committed

	failing    sync.Mutex
	incomplete map[string]bool // directories that something was left out of
}

func (im *importer) run(caller context.Context) error {
	group, ctx := errgroup.WithContext(caller)
	// The walk sends to the batcher, too: both channels' senders end together.
	senders, sendCtx := errgroup.WithContext(ctx)
	senders.Go(func() error {
		defer close(im.files)
		return im.walk(sendCtx)
	})
	for range im.options.Workers {
		senders.Go(func() error { return im.store(sendCtx) })
	}
	group.Go(func() error {
		defer close(im.stored)
		return senders.Wait()
	})
	group.Go(func() error { return im.batch(ctx, caller) })
	err := group.Wait()
	for item := range im.stored { // drain items left by an error
		abandon([]*Item{item})
	}
	if err == nil {
		err = im.storeLate(caller)
	}
	if err == nil && im.o.Delete {
		err = im.remove(caller)
	}
	if err == nil {
		err = im.commitPostponed(caller)
	}
	if err == nil && im.o.Message != "" {
		im.to.Ending(im.failures())
		err = im.to.Say(caller, im.o.Message)
	}
	if err == nil {
		err = im.to.Finish(caller, im.failures())
	}
	return err
}

// fail reports something that could not be imported.
func (im *importer) fail(path string, err error) {
	im.leftOut(path)
	im.failed(path, err)
}

// unreadable reports an error of the file system, and whether it counts as a failure: what was
// removed since it was listed is only skipped.
func (im *importer) unreadable(path string, err error) (failed bool) {
	if errors.Is(err, fs.ErrNotExist) && path != "." && im.sources.at(path) == nil {
		im.skip(path, errVanished)
		return false
	}
	im.fail(path, err)
	return true
}

// skip reports something of a kind that is never imported.
func (im *importer) skip(path string, why error) {
	im.leftOut(path)
	im.collector.skip(path, why)
}

// leftOut notes that the tree may differ from a path's directory.
func (im *importer) leftOut(path string) {
	im.failing.Lock()
	defer im.failing.Unlock()
	im.incomplete[parentOf(path)] = true
	im.incomplete[path] = true // it may be a directory
}

func send(ctx context.Context, to chan<- *Item, item *Item) error {
	select {
	case to <- item:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// join returns the path of a name in a directory.
func join(directory, name string) string {
	if directory == "." {
		return name
	}
	return directory + "/" + name
}

// parentOf returns the path of the directory containing a path.
func parentOf(path string) string {
	for i := len(path) - 1; i >= 0; i-- {
		if path[i] == '/' {
			return path[:i]
		}
	}
	return "."
}

// kindOf names the type of a file that is neither regular nor expected.
func kindOf(mode fs.FileMode) string {
	switch {
	case mode.IsRegular():
		return "file"
	case mode.IsDir():
		return "directory"
	case mode&fs.ModeSymlink != 0:
		return "symbolic link"
	case mode&fs.ModeNamedPipe != 0:
		return "named pipe"
	case mode&fs.ModeSocket != 0:
		return "socket"
	case mode&fs.ModeDevice != 0:
		return "device"
	}
	return "special file"
}

// indexUse is an import's index state.
type indexUse struct {
	reader *fileindex.Reader // nil when there is none that fits
	exact  bool              // the tree is as the index says
	writer *fileindex.Writer // nil when none is made
	// dir describes IndexDir, and dirName is its own name; nil when there is none.
	dir     fs.FileInfo
	dirName string
	before  State // of the database when the import began
}
