package packcache

import (
	"cmp"
	"encoding/hex"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
)

const (
	// trimsPerLimit is how often a process looks at the size of all files while it stores as many bytes as the limit has.
	trimsPerLimit = 32
	// diskReserve is how many bytes of the disk the cache leaves free. Of a small disk it takes at most half.
	diskReserve = 256 << 20
	// purgeRecord names the file with the revision of the last purge of which the directory has no bytes.
	purgeRecord = "purge"
)

// packFiles returns the files of all packs in a directory.
func packFiles(dir string) (files []fs.FileInfo) {
	entries, _ := os.ReadDir(dir) // a missing directory has no entries
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && entry.Name() != purgeRecord {
			files = append(files, info)
		}
	}
	return files
}

// freeSpace returns how many bytes of the disk are free, and whether those are fewer than the reserve.
func (d *Dir) freeSpace() (free int64, isShort bool) {
	bytes, isKnown := system.FreeSpace(filepath.Dir(d.path))
	return int64(min(bytes, diskReserve)), isKnown && bytes < diskReserve
}

// HasAmpleRoom reports whether the disk can take a few packs beyond the limit.
func (d *Dir) HasAmpleRoom() bool {
	_, isShort := d.freeSpace()
	return !isShort
}

func (d *Dir) countStored(bytes int64) {
	d.stored.Add(bytes)
	if d.untilTrim.Add(-bytes) < 0 {
		d.Trim()
	} else {
		d.TrimIfDiskIsFull()
	}
}

// TrimIfDiskIsFull calls Trim if the disk is nearly full.
func (d *Dir) TrimIfDiskIsFull() {
	if d != nil && !d.HasAmpleRoom() {
		d.Trim()
	}
}

// Trim evicts packs until the rest are within the limit, and leave room on the disk.
func (d *Dir) Trim() {
	d.trimming.Lock()
	defer d.trimming.Unlock()
	d.untilTrim.Store(d.Limit / trimsPerLimit)
	files, used, most := packFiles(d.path), int64(0), d.Limit
	for _, info := range files {
		used += container.StoredBytes(info)
	}
	if free, isShort := d.freeSpace(); isShort {
		room := used + free - min(diskReserve, (used+free)/2)
		most = min(most, room-room/8) // a little more than needed, so that the next chunk causes no trim
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	for ; used > most && len(files) > 0; files = files[1:] {
		_ = os.Remove(filepath.Join(d.path, files[0].Name())) // another process may have been first
		used -= container.StoredBytes(files[0])
	}
}

// LastPurge returns what [Dir.RemoveUnlisted] has recorded in a directory, or zero.
func LastPurge(dir string) int64 {
	text, _ := os.ReadFile(filepath.Join(dir, purgeRecord))
	revision, _ := strconv.ParseInt(string(text), 10, 64)
	return revision
}

// ForgetPurge makes LastPurge zero, for a directory that may have received purged content.
func ForgetPurge(dir string) { _ = os.Remove(filepath.Join(dir, purgeRecord)) }

// RemoveUnlisted deletes every file that may have bytes of other chunks than those which eachChunk passes to its argument.
// The next collection rewrites such packs anyway. It then records the revision of a purge.
func (d *Dir) RemoveUnlisted(purge int64, eachChunk func(func(pack bucketformat.PackName, offset, size int64)) error) error {
	type coverage struct{ size, listed int64 }
	files := make(map[string]*coverage)
	for _, info := range packFiles(d.path) {
		files[info.Name()] = &coverage{size: info.Size(), listed: bucketformat.FirstChunkOffset}
	}
	err := eachChunk(func(pack bucketformat.PackName, offset, size int64) {
		if file := files[hex.EncodeToString(pack[:])]; file != nil && offset < file.size {
			file.listed += size
		}
	})
	for name, file := range files {
		if file.listed != file.size {
			if failed := os.Remove(filepath.Join(d.path, name)); !errors.Is(failed, fs.ErrNotExist) {
				err = cmp.Or(err, failed)
			}
		}
	}
	if err != nil {
		return err
	}
	if os.MkdirAll(d.path, 0o700) == nil {
		_ = os.WriteFile(filepath.Join(d.path, purgeRecord), strconv.AppendInt(nil, purge, 10), 0o600) // otherwise this is repeated
	}
	return nil
}

// Link gives the directory to a hard link to each file of the directory from that it lacks. Where that fails, the content is
// lost once it is evicted.
func Link(from, to string) {
	for _, info := range packFiles(from) {
		if os.MkdirAll(to, 0o700) == nil {
			_ = os.Link(filepath.Join(from, info.Name()), filepath.Join(to, info.Name()))
		}
	}
}
