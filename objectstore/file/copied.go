package file

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// The files of a copied store have other inodes, and so other ETags than those that their
// details are kept under. A version is then recognized by what the copy has kept.

// timeMarker is a file that holds and is given markerTime. If it has another time, the store
// was copied without its files' times.
const (
	timeMarker = metaDir + "/time.json"
	markerTime = 1_600_000_000 // seconds since 1970; even, as FAT needs
)

// writeTimeMarker makes the marker if there is none.
func (s *Store) writeTimeMarker() error {
	if _, err := s.root.Lstat(timeMarker); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	t, err := s.writeTemp("", false, func(f *os.File) error { _, err := fmt.Fprint(f, markerTime); return err })
	if err != nil {
		return err
	}
	defer s.removeTemp(t)
	at := time.Unix(markerTime, 0)
	if err := s.root.Chtimes(t.name, at, at); err != nil {
		return err
	}
	return s.renameFile(t.name, timeMarker)
}

// lostTimes reports whether the store was copied without its files' times.
func (s *Store) lostTimes() bool {
	info, err := s.root.Lstat(timeMarker)
	return err == nil && info.ModTime().Unix() != markerTime
}

// findDetails returns the details of a version among those of its path.
func (s *Store) findDetails(kept []details, version objectstore.ObjectMeta) (details, bool) {
	for _, d := range kept {
		if d.ETag == version.ETag {
			return d, true
		}
	}
	for _, d := range kept {
		var inode uint64
		var modified, size int64
		if _, err := fmt.Sscanf(d.ETag, etagFormat, &inode, &modified, &size); err != nil || size != version.Size {
			continue
		}
		if s.timesLost || isCopiedTime(version.LastModified, time.Unix(0, modified)) {
			return d, true
		}
	}
	return details{}, false
}

// isCopiedTime reports whether a time is the original, or what is left of it in an
// archive or a file system with coarser times.
func isCopiedTime(copied, original time.Time) bool {
	for unit := time.Nanosecond; unit <= time.Second; unit *= 10 {
		if copied.Equal(original.Truncate(unit)) || copied.Equal(original.Round(unit)) {
			return true
		}
	}
	return copied.Equal(original.Truncate(2 * time.Second))
}
