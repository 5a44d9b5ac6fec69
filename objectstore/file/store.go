package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// Folder is the reserved folder in a store's root, which holds data that plain files
// cannot represent. No object's path begins with it.
const Folder = ".stardust"

// What is in the reserved folder.
const (
	tempDir    = Folder + "/tmp"
	metaDir    = Folder + "/meta"
	uploadsDir = Folder + "/uploads"
	locksDir   = Folder + "/locks"
)

// maxTempAge is how old a temporary file must be before Open takes it for one
// left by a crash. A younger one may be another process's upload.
const maxTempAge = 24 * time.Hour

// Options are the options of [Open]. Nil means the zero value.
type Options struct {
	// MustExist makes Open fail with ErrNotFound when the directory does not
	// exist; otherwise Open makes it, for this user alone.
	MustExist bool
	// NoSync leaves out the fsync calls: a write that returned survives a process
	// crash, but perhaps not a machine crash.
	NoSync bool
	// MinPartSize is the minimum size in bytes of every part of a multipart upload but
	// the last. Zero means none.
	MinPartSize int64
	// Now is the clock of LastModified; nil means time.Now.
	Now func() time.Time
	// Unlisted, if set, is told of each file or directory that a List passes over because
	// no object can have its name, and why. Concurrent lists call it concurrently.
	Unlisted func(name string, reason error)
}

// Store keeps objects as files. It implements [objectstore.MultipartStore] and
// [objectstore.TagReader], and may be used concurrently, also by several
// processes on one directory. Rename is atomic, except in mode Create, where
// both names exist for a moment. Bodies that it returns are
// [objectstore.FileBody]. Close it when done.
//
// If another directory takes its path, as after a mount, storing an object fails.
// Open the store again then.
type Store struct {
	dir     string
	root    *os.Root
	options Options
	locks   locks
	escapes error // what root says of names that lead out of it
	// timesLost says that the directory is a copy whose files have new times.
	timesLost bool
	// lastTime is the latest modification time given out, in nanoseconds.
	lastTime atomic.Int64
	buffers  sync.Pool // of *[]byte
}

var (
	_ objectstore.MultipartStore     = (*Store)(nil)
	_ objectstore.TagReader          = (*Store)(nil)
	_ objectstore.ConditionalDeleter = (*Store)(nil)
)

// Open returns the store in dir. It changes nothing in a directory that exists,
// except that it removes temporary files that a crash left there a day ago.
func Open(dir string, options *Options) (*Store, error) {
	s := &Store{}
	if options != nil {
		s.options = *options
	}
	if s.options.Now == nil {
		s.options.Now = system.Now
	}
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return nil, &objectstore.Error{Op: storeop.Open, Store: dir, Err: err}
	}
	s.dir = absolute
	if !s.options.MustExist {
		// The files get the usual modes, so one chmod of the directory shares them.
		if err := system.MkdirPrivate(absolute); err != nil {
			return nil, s.fail(storeop.Open, "", err)
		}
	}
	if s.root, err = os.OpenRoot(absolute); err != nil {
		return nil, s.fail(storeop.Open, "", err)
	}
	s.locks.root, s.escapes = s.root, escapeError(s.root)
	s.buffers.New = func() any { b := make([]byte, 256<<10); return &b }
	s.timesLost = s.lostTimes()
	s.removeOldTemps()
	return s, nil
}

// Close releases what the store holds open. Bodies that it returned stay
// readable. Calls after Close fail with ErrClosed.
func (s *Store) Close() error {
	return errors.Join(s.locks.close(), s.root.Close())
}

// String returns the store's URL.
func (s *Store) String() string { return "file://" + fileurl.Of(s.dir, "").Path }

var errReplaced = errors.New("another directory has taken the place of the one that was opened, so a write would be lost; open the store again")

// isReplaced reports whether the store's path leads to another directory by now, as after a mount.
func (s *Store) isReplaced() bool {
	opened, errOpened := s.root.Stat(".")
	now, errNow := os.Stat(s.dir)
	return errOpened == nil && errNow == nil && !os.SameFile(opened, now)
}

// removeOldTemps is best effort: the files do no harm but take space.
func (s *Store) removeOldTemps() {
	dir, err := s.root.Open(tempDir)
	if err != nil {
		return
	}
	defer dir.Close()
	oldest := time.Now().Add(-maxTempAge) //nolint:forbidigo // the file system has this clock
	for {
		entries, err := dir.ReadDir(1000)
		for _, entry := range entries {
			name := tempDir + "/" + entry.Name()
			info, err := s.root.Lstat(name)
			// Another process may be about to install the time marker, which only looks old.
			if err == nil && info.ModTime().Before(oldest) && info.ModTime().Unix() != markerTime {
				_ = s.root.RemoveAll(name) // a file, or the folder of an ended upload
			}
		}
		if err != nil || len(entries) == 0 {
			return
		}
	}
}

// stat describes the object at path, or returns nil when there is none.
func (s *Store) stat(path objectstore.Path) (*objectstore.ObjectMeta, error) {
	if err := s.checkSpelling(path); err != nil {
		return nil, err
	}
	info, err := s.root.Stat(fileName(path))
	switch {
	case s.isMissing(err), err == nil && !system.IsRegular(info):
		return nil, nil
	case err != nil:
		return nil, err
	}
	meta := describe(path, info)
	return &meta, nil
}

func describe(path objectstore.Path, info fs.FileInfo) objectstore.ObjectMeta {
	return objectstore.ObjectMeta{Path: path, Size: info.Size(), LastModified: info.ModTime(), ETag: etag(info)}
}

func check(ctx context.Context, paths ...objectstore.Path) error {
	return objectstore.CheckPaths(ctx, checkPath, paths...)
}

// etagFormat joins an inode, a time in nanoseconds and a size.
const etagFormat = "%x-%x-%x"

// etag is unique to a version of a file, see the package comment.
func etag(info fs.FileInfo) string {
	return fmt.Sprintf(etagFormat, inode(info), info.ModTime().UnixNano(), info.Size())
}

// The last digit of the nanoseconds of a file's modification time says whether
// there are details of this version, so that reads of the many objects without
// any need not look for them. Other digits, of foreign files and of file systems
// with coarse times, say nothing. Details are only ever kept for versions whose
// time does not end in plainDigit.
const (
	plainDigit    = 2
	detailedDigit = 1
)

// isPlain reports whether the version with this modification time has no details.
func isPlain(modified time.Time) bool { return modified.Nanosecond()%10 == plainDigit }

// nextTime returns the current time, but later than what it returned before,
// and with the last digit that says whether there are details.
func (s *Store) nextTime(detailed bool) time.Time {
	digit := int64(plainDigit)
	if detailed {
		digit = detailedDigit
	}
	for {
		last, now := s.lastTime.Load(), s.options.Now().UnixNano()
		now = max(now, last+int64(system.TimeStep)-1)
		now += 10 - now%10 + digit
		if s.lastTime.CompareAndSwap(last, now) {
			return time.Unix(0, now)
		}
	}
}
