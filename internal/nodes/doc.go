// Package nodes has the operations on files and directories that history and the front ends need, but that package stardust
// does not offer to programs: reads by entity, the histories of nodes and paths, comparisons, and batches that are retried.
//
// Each takes a tree or a batch of package stardust, and has that tree's revision, context and errors. All may be called
// concurrently.
package nodes
