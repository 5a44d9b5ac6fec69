// Package tree holds the rules of the tree of files and directories, for both readers
// and write planners: which names are valid, what a directory is, how a path leads to
// the root, and which attributes an entity has. It reads a [catalog.View] and writes
// nothing.
//
// A request that breaks the rules gets a [RefusedError]; stored data that breaks them causes
// an error that wraps [catalog.ErrCorrupt].
package tree
