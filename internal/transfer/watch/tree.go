package watch

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"
)

// errStale says that directories are watched under names that they no longer have.
var errStale = errors.New("a directory moved")

// errGone says that there is nothing left to watch.
var errGone = errors.New("the directory that is watched was moved, removed or unmounted")

// tree is the directories that are watched. One goroutine uses it.
type tree struct {
	dir  string
	skip func(path string, directory bool) bool
	top  fs.FileInfo // the status of dir when watching began

	watcher     *fsnotify.Watcher // nil when nothing is watched
	marker      *marker           // nil on systems without markers
	out         chan change
	stop        chan struct{}
	pumps       sync.WaitGroup
	directories map[string]bool // the watched directories; "." is dir
}

// newTree watches a directory and all beneath it.
func newTree(dir string, skip func(string, bool) bool) (*tree, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	t := &tree{dir: dir, skip: skip, out: make(chan change)}
	if t.top, err = os.Stat(dir); err != nil {
		return nil, err
	}
	if err := t.open(); err != nil {
		return nil, err
	}
	return t, nil
}

// open begins to watch.
func (t *tree) open() (err error) {
	if t.watcher, err = fsnotify.NewWatcher(); err != nil {
		return limit(t.dir, err)
	}
	t.stop, t.directories, t.marker = make(chan struct{}), make(map[string]bool), newMarker()
	w, stop := t.watcher, t.stop
	known := newMounts(t.dir)
	t.pumps.Go(func() { t.forwardEvents(w, known, stop) })
	t.pumps.Go(func() { t.forwardErrors(w, stop) })
	if err := t.watchRecursively("."); err != nil {
		t.close()
		return err
	}
	return nil
}

// close stops watching, and waits for the goroutines.
func (t *tree) close() {
	if t.watcher == nil {
		return
	}
	close(t.stop)
	_ = t.watcher.Close() // nothing is lost
	t.pumps.Wait()
	t.watcher = nil
	if t.marker != nil {
		t.marker.close()
	}
}

func (t *tree) touchMarker() bool {
	return t.marker != nil && t.watcher.Add(t.marker.path) == nil && t.marker.touch() == nil
}

func (t *tree) restartWatching() error {
	t.close()
	now, err := os.Stat(t.dir)
	if err != nil || !os.SameFile(t.top, now) {
		return errors.Join(errGone, err)
	}
	return t.open()
}

func (t *tree) changes() <-chan change { return t.out }

// forwardEvents passes events on. A mount causes no event, so pump checks for new mounts now and then, and before a marker
// event.
func (t *tree) forwardEvents(w *fsnotify.Watcher, known *mounts, stop <-chan struct{}) {
	send := func(c change) {
		select {
		case t.out <- c:
		case <-stop:
		}
	}
	sendMounts := func() {
		for _, path := range known.added() {
			send(change{path: path, kind: appeared})
		}
	}
	look := time.NewTicker(unmountPoll)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			sendMounts()
		case e, open := <-w.Events:
			if !open {
				return
			}
			if c, ok := t.changeOfEvent(&e); ok {
				if c.isMarker {
					sendMounts()
				}
				send(c)
			}
		}
	}
}

// unmountPoll is how often to see whether the directory is still watched: when its disk is
// unmounted, the watcher drops it without a word.
const unmountPoll = 3 * time.Second

// forwardErrors passes errors on at once, since the watcher waits until they are read.
func (t *tree) forwardErrors(w *fsnotify.Watcher, stop <-chan struct{}) {
	var waiting *change
	look := time.NewTicker(unmountPoll)
	defer look.Stop()
	for {
		var out chan<- change
		var next change
		if waiting != nil {
			out, next = t.out, *waiting
		}
		select {
		case _, ok := <-w.Errors:
			if !ok {
				return
			}
			// An overflow of the queue, or an error of one watch: in both cases
			// something may have gone unseen.
			waiting = &change{lost: true}
		case <-look.C:
			if !slices.Contains(w.WatchList(), t.dir) {
				waiting = &change{lost: true}
			}
		case out <- next:
			waiting = nil
		case <-stop:
			for range w.Errors { // drain until the watcher closes the channel
			}
			return
		}
	}
}

// changeOfEvent turns an event into a change.
func (t *tree) changeOfEvent(e *fsnotify.Event) (c change, ok bool) {
	if t.marker != nil && e.Name == t.marker.path {
		return change{isMarker: true}, true
	}
	rel, err := filepath.Rel(t.dir, e.Name)
	if err != nil {
		return c, false
	}
	c = change{path: filepath.ToSlash(rel)}
	switch {
	case e.Has(fsnotify.Create):
		c.kind = appeared
	case e.Has(fsnotify.Rename):
		c.kind = left
	case e.Has(fsnotify.Remove):
		c.kind = ended
	}
	return c, true
}

func (t *tree) observe(c change) (matters bool, err error) {
	known := t.directories[c.path]
	if c.path == "." && (c.kind == left || c.kind == ended) {
		return false, errGone
	}
	switch {
	case c.kind == left && known:
		return false, errStale
	case c.kind == ended:
		delete(t.directories, c.path)
	}
	directory := known
	info, err := os.Lstat(t.localPath(c.path))
	if err == nil {
		directory = info.IsDir()
	}
	if t.skip != nil && t.skip(c.path, directory) {
		return false, nil
	}
	if (c.kind == appeared || !known) && err == nil && directory { // the directory may have become readable
		return true, t.watchRecursively(c.path)
	}
	return c.path != "." || c.kind != changed, nil
}

func (t *tree) localPath(path string) string { return filepath.Join(t.dir, filepath.FromSlash(path)) }

// watchRecursively watches a directory and all beneath it, each before it is read.
func (t *tree) watchRecursively(path string) error {
	for stack := []string{path}; len(stack) > 0; {
		at := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		err := t.watcher.Add(t.localPath(at))
		if errors.Is(err, fs.ErrNotExist) && at != "." {
			continue // the directory's removal arrives as the next change
		}
		if errors.Is(err, fs.ErrPermission) && at != "." {
			continue // importing the directory will also fail, and be reported
		}
		if err != nil {
			return limit(t.localPath(at), err)
		}
		t.directories[at] = true
		entries, err := os.ReadDir(t.localPath(at))
		if err != nil && at == "." {
			return err
		}
		for _, entry := range entries {
			below := entry.Name()
			if at != "." {
				below = at + "/" + below
			}
			if entry.IsDir() && (t.skip == nil || !t.skip(below, true)) {
				stack = append(stack, below)
			}
		}
	}
	return nil
}

// LimitError says that the system will watch no more directories.
type LimitError struct {
	Path  string // what could not be watched
	Limit string // the setting that bounds it
	Err   error
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("%s: the system cannot watch more directories: raise its limit %s, or exclude some", e.Path, e.Limit)
}

// Unwrap returns the system's error.
func (e *LimitError) Unwrap() error { return e.Err }
