//go:build !unix

package container

import "io/fs"

// StoredBytes returns the length of a file, since this system does not tell its holes.
func StoredBytes(info fs.FileInfo) int64 { return info.Size() }
