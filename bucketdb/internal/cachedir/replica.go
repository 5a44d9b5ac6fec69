package cachedir

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Kind says what a replica is for. It begins the name of the replica's directory.
type Kind string

// The kinds of replicas.
const (
	Base       Kind = "base"   // has all tables and no content, and never changes
	Slot       Kind = "slot"   // a sparse file over a base, which one process at a time writes
	Unfinished Kind = "next"   // is becoming a base
	Whole      Kind = "tables" // left by release 0.13 or earlier, with its own tables and content
	// Lost is set aside, since it has commits that the bucket has lost.
	Lost Kind = "lost"
	// OtherCopy is set aside, since it belongs to another copy of the bucket, as when backup disks take turns at one path.
	// That looks like lost commits until the bucket matches a replica that was set aside.
	OtherCopy Kind = "copy"
	// Removed is a replica of any kind whose files have outlasted [Replica.Remove], as open files do on Windows. Its directory
	// keeps its name, and a file beside it marks it.
	Removed Kind = "removed"
)

const removedSuffix = ".removed"

// Replica is a directory with one database file. Its name is never used again.
type Replica struct {
	Dir  string
	Kind Kind
	// Identity is that of the database, or empty if the name does not tell.
	Identity string
	// Purge is the revision of the last purge of which the files are known to have no bytes, or zero.
	Purge int64
}

const fileName = "replica"

func parseReplica(dir string) Replica {
	parts := strings.Split(filepath.Base(dir), "-")
	r := Replica{Dir: dir, Kind: Kind(parts[0])}
	if len(parts) > 2 && r.Kind != Unfinished {
		r.Identity = parts[1]
	}
	if len(parts) > 3 {
		r.Purge, _ = strconv.ParseInt(parts[2], 10, 64) // zero is always right
	}
	return r
}

// ReplicaAt returns the replica whose file is at path, and whether the path looks like that of one.
func ReplicaAt(path string) (Replica, bool) {
	r := parseReplica(filepath.Dir(path))
	return r, filepath.Base(path) == fileName && r.Identity != ""
}

// Replicas returns the location's replicas of some kinds, those that have come furthest first. Slots precede an equal base.
func (l Location) Replicas(kinds ...Kind) (all []Replica) {
	progress := make(map[Replica]int64)
	names := namesIn(string(l))
	for _, name := range slices.Backward(names) {
		r := parseReplica(l.Join(name))
		if _, isRemoved := slices.BinarySearch(names, name+removedSuffix); isRemoved {
			r.Kind = Removed
		}
		if slices.Contains(kinds, r.Kind) && filepath.Ext(name) == "" {
			all, progress[r] = append(all, r), r.Progress()
		}
	}
	slices.SortStableFunc(all, func(a, b Replica) int { return cmp.Compare(progress[b], progress[a]) })
	return all
}

func (l Location) name(kind Kind, identity string, purge int64) Replica {
	return Replica{l.Join(fmt.Sprintf("%s-%s-%d-%.12s", kind, identity, purge, rand.Text())), kind, identity, purge}
}

// create locks a replica that does not exist yet, and makes its directory.
func (r Replica) create() (unlock func(), err error) {
	if err := os.MkdirAll(string(r.Location()), 0o700); err != nil {
		return nil, err
	}
	if unlock, err = r.TryLock(); err != nil {
		return nil, err
	}
	if err := os.Mkdir(r.Dir, 0o700); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// NewUnfinished makes the directory for a new file. end deletes it, unless it was published.
func (l Location) NewUnfinished() (_ Replica, end func(), _ error) {
	l.RemoveAbandoned()
	r := Replica{Dir: l.Join(fmt.Sprintf("%s-%.12s", Unfinished, rand.Text())), Kind: Unfinished}
	unlock, err := r.create()
	return r, func() {
		_ = r.Remove() // otherwise it counts as abandoned
		unlock()
	}, err
}

// RemoveAbandoned deletes the unfinished replicas of processes that were killed, and what is left of removed ones.
func (l Location) RemoveAbandoned() {
	for _, r := range l.Replicas(Removed) {
		_ = r.Remove() // the last process that has it open tries again
	}
	for _, r := range l.Replicas(Unfinished) {
		if unlock, err := r.TryLock(); err == nil {
			_ = r.Remove() // the next process tries again
			unlock()
		}
	}
}

// Publish turns an unfinished replica, whose file is closed, into a base.
func (r Replica) Publish(identity string, purge, progress int64) (Replica, error) {
	r.SetProgress(progress)
	r.StampBase()
	base := r.Location().name(Base, identity, purge)
	return base, os.Rename(r.Dir, base.Dir)
}

// NewSlot makes a slot over a base, and locks it.
func (r Replica) NewSlot() (slot Replica, unlock func(), err error) {
	slot = r.Location().name(Slot, r.Identity, r.Purge)
	if unlock, err = slot.create(); err != nil {
		return slot, nil, err
	}
	if err := container.MakeSparse(r.Path(), slot.Path()); err != nil {
		_ = slot.Remove() // the first error says more
		unlock()
		return slot, nil, err
	}
	slot.SetProgress(r.Progress())
	return slot, unlock, nil
}

// SetAside gives a replica that nobody has open another kind, and returns its new name.
func (r Replica) SetAside(as Kind, identity string) (Replica, error) {
	aside := r.Location().name(as, identity, 0)
	return aside, os.Rename(r.Dir, aside.Dir)
}

// IsSetAside reports whether the replica is of the kind Lost or OtherCopy.
func (r Replica) IsSetAside() bool { return r.Kind == Lost || r.Kind == OtherCopy }

// Remove deletes the replica. A process that has a slot open goes on with files that have no name. Where that is
// impossible, Remove returns an error, and the replica is of the kind Removed until [Location.RemoveAbandoned] deletes it.
func (r Replica) Remove() error {
	err := os.RemoveAll(r.Dir)
	if err == nil {
		_ = os.Remove(r.Dir + removedSuffix) // it is rarely there
	} else if r.Kind != Whole { // whose name may be used again
		_ = os.WriteFile(r.Dir+removedSuffix, nil, 0o600) // without it, the replica is checked before its next use
	}
	return err
}

// Location returns the directory that has the replica.
func (r Replica) Location() Location { return Location(filepath.Dir(r.Dir)) }

// Path returns the path of the database file.
func (r Replica) Path() string { return filepath.Join(r.Dir, fileName) }

// Exists reports whether the database file is there, and was not removed.
func (r Replica) Exists() bool {
	_, errFile := os.Stat(r.Path())
	_, errMark := os.Stat(r.Dir + removedSuffix)
	return errFile == nil && errMark != nil
}

// OwnContent returns the directory for content that the replica keeps for itself, whatever the cache evicts.
func (r Replica) OwnContent() string { return filepath.Join(r.Dir, "content") }

// Content returns the directory from which the replica's content is read.
func (r Replica) Content() string {
	if _, err := os.Stat(r.OwnContent()); err == nil {
		return r.OwnContent()
	}
	return r.Location().Content(r.Identity)
}

// IsOver reports whether the replica is a sparse file over base.
func (r Replica) IsOver(base Replica) bool {
	link, errLink := os.Stat(container.BasePath(r.Path()))
	file, errFile := os.Stat(base.Path())
	return errLink == nil && errFile == nil && os.SameFile(link, file)
}

// TryLock takes the replica until unlock is called or the process ends. It returns system.ErrLocked for one in use. The lock
// is a file beside the directory, since Windows renames no directory with an open file.
func (r Replica) TryLock() (unlock func(), _ error) {
	path := r.Location().Join(strings.TrimPrefix(filepath.Base(r.Dir), string(Unfinished)+"-") + ".lock")
	release, err := tryLockFile(path)
	if err != nil {
		return nil, err
	}
	return func() {
		release()
		isReusedName := strings.HasPrefix(filepath.Base(path), string(Whole))
		if !isReusedName && (r.Kind != Slot || !r.Exists()) {
			_ = os.Remove(path) // it is empty
		}
	}, nil
}

// Progress estimates how much work it takes to bring an empty file as far as the replica, in rows. It is only a hint.
func (r Replica) Progress() int64 {
	data, _ := os.ReadFile(filepath.Join(r.Dir, "progress"))
	if len(data) != 8 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(data))
}

// SetProgress stores what Progress returns, unless it fails.
func (r Replica) SetProgress(progress int64) {
	if f, err := system.OpenFile(filepath.Join(r.Dir, "progress"), os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		_, _ = f.Write(binary.LittleEndian.AppendUint64(nil, uint64(progress)))
		_ = f.Close()
	}
}

// A stamp is a small file that tells whether anything but Stardust has changed a replica, which must then be checked in full
// or discarded. The stamp of a closed file has its size, times and inode. That of an open one has only the inode and the
// boot: a killed process damages nothing, but a power cut may. Errors are ignored, since they only leave no stamp.

func (r Replica) stampPath() string { return filepath.Join(r.Dir, "checksum") }

// baseStamp describes a file that never changes, but gains and loses links. It is empty if the file is missing.
func baseStamp(path string) string {
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	stat := localfs.StatOf(info)
	return fmt.Sprintln("base", stat.Size, stat.MTime.UnixNano(), stat.Inode)
}

// slotStamps returns the stamps that fit a slot as it is now. They are empty if it has no file.
func (r Replica) slotStamps() (ofOpen, ofClosed string) {
	info, err := os.Stat(r.Path())
	if err != nil {
		return "", ""
	}
	site, _ := system.SiteOf(r.Dir)
	stat, base := localfs.StatOf(info), baseStamp(container.BasePath(r.Path()))
	return fmt.Sprintln("open", stat.Inode, site.Boot) + base, fmt.Sprintln(stat.Size, stat.MTime.UnixNano(), stat.CTime, stat.Inode) + base
}

// IsTrusted reports whether the replica's stamp fits it.
func (r Replica) IsTrusted() bool {
	stamp, _ := os.ReadFile(r.stampPath())
	ofOpen, ofClosed := r.slotStamps()
	return len(stamp) > 0 && slices.Contains([]string{ofOpen, ofClosed, baseStamp(r.Path())}, string(stamp))
}

// StampOpen declares intact a slot that is being written.
func (r Replica) StampOpen() {
	stamp, _ := r.slotStamps()
	r.stamp(stamp)
}

// StampClosed declares intact a slot that was just closed.
func (r Replica) StampClosed() {
	_, stamp := r.slotStamps()
	r.stamp(stamp)
}

// StampBase declares a base intact.
func (r Replica) StampBase() { r.stamp(baseStamp(r.Path())) }

// Distrust makes IsTrusted false.
func (r Replica) Distrust() { _ = os.Remove(r.stampPath()) }

func (r Replica) stamp(text string) { _ = os.WriteFile(r.stampPath(), []byte(text), 0o600) }
