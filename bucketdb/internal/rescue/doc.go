// Package rescue brings back the commits that a bucket has lost, from a replica that still has them.
//
// The bucket may have newer commits, and its owner may have restored it to undo a forget. A backup is a run that
// imports into a directory, or puts a file. It is a state and no list of edits: merged with another, it would be neither.
//
// The invariants are:
//
//   - Nothing is forgotten or purged, and no tag or policy of the bucket changes.
//   - A lost backup comes back whole, under its own time, less what the bucket has purged since.
//     No other commit brings any part of it.
//   - A lost commit comes back once. The id of its run identifies it, and a commit without a run is given one.
//   - In the latest tree, each destination has its newest whole backup, and what other commits have changed there.
//
// The steps are:
//
//  1. List both sides' commits, and find the lost ones that the bucket has had already (states.go).
//  2. Find out what either side has purged (purges.go).
//  3. Go through the lost commits. Package replay repeats what is no part of a backup (others.go). A backup takes
//     the place of its destinations, and one more commit takes back what is newer there (backup.go).
//     A commit that lacks content waits for a later repair.
//  4. Set the lost tags, and list the forgets, purges and policies that were left out (leftout.go).
//
// All this happens in a private replica of the bucket. The caller must push its commits in one batch:
// a writer that came in between would take a lost backup for the latest tree.
package rescue
