//go:build linux

package mount

import "github.com/stardustdb/stardust/internal/gateway/fusemount"

// The ranges of inode numbers. The entities of the present have those below firstMadeNumber.
const (
	firstMadeNumber = fusemount.InodeLimit / 8 // of the files that the mount has made
	firstLinkNumber = fusemount.InodeLimit / 4 // of the links in runs and tags, which go-fuse numbers
	firstPastNumber = fusemount.InodeLimit / 2 // of the nodes of past revisions
)

// The inode numbers of .stardust and of its directories runs and tags.
const (
	pastNumber = firstPastNumber - 1 - iota
	runsNumber
	tagsNumber
)

// revisionStride is the distance between the numbers that one entity has in consecutive revisions. It divides their
// range in the golden ratio, which spreads its multiples evenly. So no two nodes of 40 million revisions share a number.
const revisionStride = 0x9e3779b97f4a7

// inodeNumber is the inode number of an entity, or of a file that the mount made. Nodes of
// past revisions get different numbers, since programs treat two directories with the
// same number as a loop.
func inodeNumber(entity, revision int64) uint64 {
	switch {
	case revision == 0 && entity >= 0:
		return uint64(entity) + 1
	case revision == 0:
		return firstMadeNumber + uint64(-entity)
	}
	return firstPastNumber + (uint64(revision)*revisionStride+uint64(entity))%(fusemount.InodeLimit-firstPastNumber)
}
