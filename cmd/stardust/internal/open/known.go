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
// succeed. So the user's cache has a small record for each directory with databases, which says on which file system it was.
// Without a cache there is no record, and each run counts as a first one.

// Remember records the file system of the directory that has a database file.
func (o *Opener) Remember(file string) { o.record(directoriesOf(file)) }

// RememberBucket records the file system of a bucket that is a local directory.
func (o *Opener) RememberBucket(url string) {
	if dir := LocalDir(url); dir != "" {
		o.record(spellingsOf(dir))
	}
}

func (o *Opener) record(spellings []string) {
	for _, record := range o.recordsOf(spellings) {
		now, isVolatile := fileSystemOf(spellings[len(spellings)-1])
		if isVolatile {
			now = ""
		}
		if then, _ := os.ReadFile(record); string(then) != now && os.MkdirAll(o.KnownDir, 0o700) == nil {
			_ = os.WriteFile(record, []byte(now), 0o600) // a cache that cannot be written must not fail the command
		}
	}
}

// CheckDirectory refuses to create a missing database file if this user had databases in its directory, and that was on
// another file system. command names the one that creates it all the same.
func (o *Opener) CheckDirectory(file, command string) error {
	return o.compareWithRecord(file, directoriesOf(file), command)
}

// CheckBucketDisk is CheckDirectory for a bucket.
func (o *Opener) CheckBucketDisk(url string) error {
	dir := LocalDir(url)
	if dir == "" || Exists(filepath.Join(dir, bucketurl.GenesisName)) {
		return nil
	}
	return o.compareWithRecord(dir, spellingsOf(dir), ui.Command("create", url))
}

func (o *Opener) compareWithRecord(name string, spellings []string, command string) error {
	for _, record := range o.recordsOf(spellings) {
		now, _ := fileSystemOf(spellings[len(spellings)-1])
		if then, _ := os.ReadFile(record); len(then) > 0 && now != "" && string(then) != now {
			return fmt.Errorf("%s: the database is missing, and its directory is on another file system than last time, as when a disk is not mounted; "+
				"to start a new database there, run %s", ui.Quote(name), command)
		}
	}
	return nil
}

// spellingsOf returns the absolute path as it was typed, and then with symbolic links resolved. It returns nil without a
// working directory.
func spellingsOf(path string) []string {
	typed, err := filepath.Abs(path)
	if err != nil {
		return nil
	}
	return slices.Compact([]string{typed, localfs.Resolved(typed)})
}

// directoriesOf returns the spellings of the directory that has a file. If the file is a link, that is its target's directory.
func directoriesOf(file string) []string {
	resolved := filepath.Dir(localfs.Resolved(file))
	if spellings := spellingsOf(filepath.Dir(file)); slices.Contains(spellings, resolved) {
		return spellings
	}
	return []string{resolved}
}

// recordsOf returns the paths of a directory's records, one for each spelling.
func (o *Opener) recordsOf(spellings []string) (records []string) {
	if o.KnownDir == "" {
		return nil
	}
	for _, path := range spellings {
		records = append(records, filepath.Join(o.KnownDir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(path)))))
	}
	return records
}

// fileSystemOf returns what tells apart the file system that has a directory, or would get it.
func fileSystemOf(dir string) (identity string, isVolatile bool) {
	info, err := os.Stat(dir)
	if err != nil {
		if dir == filepath.Dir(dir) {
			return "", false
		}
		return fileSystemOf(filepath.Dir(dir))
	}
	if uuid := system.FileSystemUUID(dir); uuid != "" { // a device's number may change at the next mount
		return uuid, false
	}
	return fmt.Sprint(localfs.StatOf(info).Device), system.IsVolatile(dir)
}
