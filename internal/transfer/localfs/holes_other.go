//go:build !linux && !darwin

package localfs

import "os"

// HolesReader reads a file as it is: holes are not known here.
type HolesReader struct {
	File  *os.File
	Found bool
}

func (r *HolesReader) Read(p []byte) (int, error) { return r.File.Read(p) }

func (r *HolesReader) Rewind() {}

// HasHoles reports that none are known.
func (s *Stat) HasHoles() bool { return false }

func HasHole(*os.File, int64) bool { return false }
