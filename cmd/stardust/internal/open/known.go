package open

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// A disk that is not mounted looks like an empty directory, in which a nightly job would start a new database and
// succeed. So the user's cache has a small record for each database file, which says what its directory was.
// Without a cache there is no record, and each run counts as a first one.

// Remember records the directory that has a database file.
func (o *Opener) Remember(file string) { o.record(file, directoryIdentity(file)) }

// RememberBucket records the file system of a bucket that is a local directory.
func (o *Opener) RememberBucket(url string) {
	if dir := LocalDir(url); dir != "" {
		o.record(dir, fileSystemOf(dir))
	}
}

func (o *Opener) record(file, now string) {
	for _, record := range o.recordsOf(file) {
		if then, _ := os.ReadFile(record); string(then) != now && os.MkdirAll(o.KnownDir, 0o700) == nil {
			_ = os.WriteFile(record, []byte(now), 0o600) // a cache that cannot be written must not fail the command
		}
	}
}

// CheckDirectory refuses to create a missing database file where this user had one in another directory.
// command names the one that creates it all the same.
func (o *Opener) CheckDirectory(file, command string) error {
	return o.compareWithRecord(file, directoryIdentity(file), command)
}

// CheckBucketDisk is CheckDirectory for a bucket, whose directory a push makes anew. So only the file system must be the same.
func (o *Opener) CheckBucketDisk(url string) error {
	dir := LocalDir(url)
	if dir == "" || Exists(filepath.Join(dir, bucketurl.GenesisName)) {
		return nil
	}
	return o.compareWithRecord(dir, fileSystemOf(dir), ui.Command("create", url))
}

func (o *Opener) compareWithRecord(file, now, command string) error {
	for _, record := range o.recordsOf(file) {
		if then, _ := os.ReadFile(record); len(then) > 0 && now != "" && string(then) != now {
			return fmt.Errorf("%s: the database is missing, and its directory is another one than last time, as when a disk is not mounted; "+
				"to start a new database there, run %s", ui.Quote(file), command)
		}
	}
	return nil
}

// recordsOf returns the paths of a file's records: for its path as it was typed, and with symbolic links resolved.
func (o *Opener) recordsOf(file string) (records []string) {
	typed, err := filepath.Abs(file)
	if err != nil || o.KnownDir == "" {
		return nil
	}
	for _, path := range slices.Compact([]string{typed, localfs.Resolved(typed)}) {
		records = append(records, filepath.Join(o.KnownDir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(path)))))
	}
	return records
}

// directoryIdentity returns what tells a file's directory from any other that exists, or "" if there is no such directory.
func directoryIdentity(file string) string {
	dir := filepath.Dir(localfs.Resolved(file))
	info, err := os.Stat(dir)
	if err != nil {
		return ""
	}
	return fmt.Sprint(fileSystemOf(dir), " ", localfs.StatOf(info).Inode)
}

// fileSystemOf returns what tells apart the file system that has a directory, or would get it.
func fileSystemOf(dir string) string {
	info, err := os.Stat(dir)
	if err != nil {
		if dir == filepath.Dir(dir) {
			return ""
		}
		return fileSystemOf(filepath.Dir(dir))
	}
	if uuid := system.FileSystemUUID(dir); uuid != "" { // a device's number may change at the next mount
		return uuid
	}
	return fmt.Sprint(localfs.StatOf(info).Device)
}
