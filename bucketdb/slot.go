package bucketdb

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// A slot is a directory of a Cache with one replica, which one process at a time uses. Each OpenReplica takes the first
// slot that is free, so the processes of one machine coordinate through the bucket, exactly as machines do.
// docs/design/decisions/cache-slots.md says why.
//
// A slot's lock is a file beside its directory, so that the lock lasts while the directory is replaced.
type slot struct{ dir string }

// firstSlotName is the directory of slot 0. The others have a hyphen and their number added.
const firstSlotName = "tables"

func (c *Cache) slot(number int) slot {
	if number == 0 {
		return slot{filepath.Join(c.dir(), firstSlotName)}
	}
	return slot{filepath.Join(c.dir(), firstSlotName+"-"+strconv.Itoa(number))}
}

// slotNumberOf returns the number of the slot whose directory is dir, and whether dir is a slot's.
func slotNumberOf(dir string) (int, bool) {
	if filepath.Base(dir) == firstSlotName {
		return 0, true
	}
	digits, found := strings.CutPrefix(filepath.Base(dir), firstSlotName+"-")
	number, err := strconv.Atoi(digits)
	return number, found && err == nil
}

func isSlotDir(dir string) bool {
	_, is := slotNumberOf(dir)
	return is
}

// slots returns the slots that have a directory, in the order of their numbers.
func (c *Cache) slots() (all []slot) {
	for _, dir := range c.dirsWithPrefix(firstSlotName) {
		if isSlotDir(dir) {
			all = append(all, slot{dir})
		}
	}
	slices.SortFunc(all, func(a, b slot) int {
		one, _ := slotNumberOf(a.dir)
		other, _ := slotNumberOf(b.dir)
		return cmp.Compare(one, other)
	})
	return all
}

// siblingsOf returns the slots other than own.
func (c *Cache) siblingsOf(own slot) []slot {
	return slices.DeleteFunc(c.slots(), func(s slot) bool { return s == own })
}

// newestReplica returns the path of the slots' replica that was written last, or the empty string if there is none.
func newestReplica(slots []slot) (path string) {
	var newest time.Time
	for _, s := range slots {
		if !exists(s.replicaPath()) {
			continue
		}
		for _, name := range []string{s.replicaPath(), s.replicaPath() + "-wal"} {
			if info, err := os.Stat(name); err == nil && info.Size() > 0 && info.ModTime().After(newest) {
				path, newest = s.replicaPath(), info.ModTime()
			}
		}
	}
	return path
}

// cloneDirPrefix begins the name of the directory in which a slot's next replica is cloned.
const cloneDirPrefix = "next-"

func (s slot) cloneDir() string {
	return filepath.Join(filepath.Dir(s.dir), cloneDirPrefix+filepath.Base(s.dir))
}

func (s slot) replicaPath() string { return replicaPathIn(s.dir) }

// tryLock takes the slot until unlock is called or the process ends. It returns system.ErrLocked for a slot in use.
func (s slot) tryLock() (unlock func(), _ error) {
	f, err := system.OpenFile(s.dir+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := system.TryLock(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() {
		_ = system.Unlock(f) // closing would not suffice while a forked child has the file
		_ = f.Close()
	}, nil
}

// isIdle reports whether no process has the slot.
func (s slot) isIdle() bool {
	unlock, err := s.tryLock()
	if err == nil {
		unlock()
	}
	return err == nil
}

// storedBytes returns how much of the disk the slot's replica takes.
func (s slot) storedBytes() int64 {
	info, err := os.Stat(s.replicaPath())
	if err != nil {
		return 0
	}
	return container.StoredBytes(info)
}

// A slot's stamp is a small file that tells whether anything but Stardust has changed the replica, which must then be
// checked in full. The stamp of a closed replica has its size, times and inode. That of an open one has only the inode:
// a killed process damages nothing, and workers are killed too often to read gigabytes each time.

func (s slot) stampPath() string { return filepath.Join(s.dir, "checksum") }

// stamps returns the stamps that fit the replica as it is now. They are empty if there is no replica.
func (s slot) stamps() (ofOpen, ofClosed string) {
	info, err := os.Stat(s.replicaPath())
	if err != nil {
		return "", ""
	}
	stat := localfs.StatOf(info)
	return fmt.Sprintln("open", stat.Inode), fmt.Sprintln(stat.Size, stat.MTime.UnixNano(), stat.CTime, stat.Inode)
}

func (s slot) isTrusted() bool {
	stamp, _ := os.ReadFile(s.stampPath())
	ofOpen, ofClosed := s.stamps()
	return len(stamp) > 0 && (string(stamp) == ofOpen || string(stamp) == ofClosed)
}

// The stamps are written without regard to errors, since the next user of a slot without a stamp checks it.

func (s slot) stampOpen() {
	stamp, _ := s.stamps()
	_ = os.WriteFile(s.stampPath(), []byte(stamp), 0o600)
}

func (s slot) stampClosed() {
	_, stamp := s.stamps()
	_ = os.WriteFile(s.stampPath(), []byte(stamp), 0o600)
}

func (s slot) distrust() { _ = os.Remove(s.stampPath()) }

// wipedPath returns the path of the file with the revision of the last purge of which the slot has no bytes.
func (s slot) wipedPath() string { return filepath.Join(s.dir, "wiped") }

// readNumber returns the number in a file, or zero.
func readNumber(path string) int64 {
	text, _ := os.ReadFile(path)
	number, _ := strconv.ParseInt(string(text), 10, 64)
	return number
}

// writeNumber stores a number in a file that only saves work, so a failure is ignored.
func writeNumber(path string, number int64) {
	if readNumber(path) != number {
		_ = os.WriteFile(path, strconv.AppendInt(nil, number, 10), 0o600)
	}
}
