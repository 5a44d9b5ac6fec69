//go:build !linux && !darwin

package localfs

import (
	"errors"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/system"
)

// KnowsInodes says that owners, hard links and extended attributes can be read here.
const KnowsInodes = false

// StatOf converts a FileInfo to a stat.
func StatOf(info fs.FileInfo) Stat {
	mode := system.ModeOf(info)
	if system.Windows && info.Sys() != nil {
		mode &^= 0o022 // Go reports 0666 for what is not read-only, which would let everybody write after an export elsewhere
	}
	return Stat{Mode: mode, Size: info.Size(), MTime: info.ModTime()}
}

// StatIn is not called where ReadNames returns no directory.
func StatIn(*os.File, string) (Stat, error) { return Stat{}, errors.ErrUnsupported }

// ReadNames leaves directories to be read by package io/fs.
func ReadNames(fs.File, int) (dir *os.File, names []string, err error) { return nil, nil, nil }
