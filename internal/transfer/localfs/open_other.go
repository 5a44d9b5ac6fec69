//go:build !unix

package localfs

// OpenNonblock is zero here, where no name in a directory is a pipe.
const OpenNonblock = 0
