// Package history works with the past of a database, in the same way for Go programs, the
// command line and the HTTP API. It uses only the API of package stardust.
//
//   - [Resolve] finds the revision that a number, a tag or a time names.
//   - [ChangesOf] says what a commit did, and [Diff] how two revisions differ.
//   - [Versions] lists what a path held, and [EntityVersions] what became of one node.
//   - [Commits] lists what changed a directory, and [Deletions] what was removed from it.
//   - [Wait] waits for the commits after a revision, from any process.
//   - [Restore], [RestoreDeleted], [Copy] and [Undo] bring files and directories back, without moving content.
//     [CopyInBatch] copies within a transaction.
package history
