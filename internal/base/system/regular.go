package system

import "io/fs"

// ModeOf returns a file's mode, in which a file or directory that a filter of Windows supplies counts
// as an ordinary one. Go calls those irregular, though they read like any other: OneDrive's, for one.
// Only a junction, or a volume that is mounted in a folder, stays irregular.
func ModeOf(info fs.FileInfo) fs.FileMode {
	mode := info.Mode()
	if mode&fs.ModeIrregular == 0 || !mode.IsDir() && hasDirectoryAttribute(info) {
		return mode
	}
	return mode &^ fs.ModeIrregular
}

// IsRegular reports whether a file is a regular one by [ModeOf].
func IsRegular(info fs.FileInfo) bool { return ModeOf(info).IsRegular() }

// IsRegularEntry is [IsRegular] for an entry of a directory.
func IsRegularEntry(entry fs.DirEntry) bool {
	if entry.Type() != fs.ModeIrregular {
		return entry.Type().IsRegular()
	}
	info, err := entry.Info()
	return err == nil && IsRegular(info)
}
