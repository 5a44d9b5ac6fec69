//go:build !linux && !darwin

package localfs

import "os"

// HolesReader reads a file as it is: holes are not known here.
type HolesReader struct {
	File  *os.File
	Found bool
}

func (r *HolesReader) Read(p []byte) (int, error) { return r.File.Read(p) }

// Rewind does nothing, since no holes are noted on this system.
func (r *HolesReader) Rewind() {}

// HasHoles reports that none are known.
func (s *Stat) HasHoles() bool { return false }

// HasHole reports false, since holes are not detected on this system.
func HasHole(*os.File, int64) bool { return false }
