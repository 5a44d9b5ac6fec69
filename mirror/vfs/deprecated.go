package vfs

// Entry is an entry of a directory.
//
// Deprecated: Use [DirEntry].
type Entry = DirEntry
