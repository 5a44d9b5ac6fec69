// Package rescue restores the commits that a bucket has lost, from a replica that still has them.
//
// The bucket may have newer commits, and its owner may have restored it from an older copy to undo a forget.
//
// The invariants are:
//
//   - Nothing is forgotten or purged, and no tag or policy of the bucket changes.
//   - A lost backup is restored whole, with its original time, except for what the bucket has purged since. No
//     other commit restores any part of it.
//   - A lost commit is restored only once. The id of its run identifies it, and a commit without a run is given
//     one.
//   - In the latest tree, each destination has its newest complete backup, plus what other commits have changed
//     there.
//
// The steps are:
//
//  1. List the commits of both replicas, and find the lost commits that the bucket has already received
//     (states.go).
//  2. Find out what either replica has purged (purges.go).
//  3. Go through the lost commits. Package replay repeats the changes that are not part of a backup (others.go).
//     Package backups restores each backup as a whole state. A commit that lacks content is left for a later repair.
//  4. Set the lost tags, and report the forgets, purges and policies that were not repeated (leftout.go).
//
// All this happens in a private replica of the bucket. The caller must push the resulting commits in one batch.
// Otherwise a concurrent writer could mistake a restored backup for the latest tree.
package rescue
