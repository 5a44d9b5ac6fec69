// Package history works with the past of a database, in the same way for Go programs, the
// command line and the HTTP API.
//
//   - [Resolve] finds the revision that a number, a tag or a time names.
//   - [Log] lists what was done, the oldest first, and [Runs] the newest first. Both give one entry for all commits
//     of a run, such as one backup.
//   - [ChangesOf] says what a commit did, and [Diff] how two revisions differ.
//   - [Versions] lists what a path held, and [EntityVersions] what became of one node.
//   - [Commits] lists what changed a directory, and [Deletions] what was removed from it.
//   - [Wait] waits for the commits after a revision, from any process.
//   - [Restore], [RestoreDeleted], [Copy] and [TakeBack] bring files and directories back, without moving content.
//     [CopyInBatch] copies within a transaction.
//   - [Branch] makes a copy to try changes in, and [Merge] publishes those. [Branches] lists the branches, and
//     [DeleteBranch] discards one. Each has a form for a transaction, such as [MergeInBatch].
package history
