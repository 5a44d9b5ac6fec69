//go:build !unix

package transfer

// openNonblock is zero here, where no name in a directory is a pipe.
const openNonblock = 0
