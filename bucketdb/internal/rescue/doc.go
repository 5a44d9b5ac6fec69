// Package rescue brings back the commits that a bucket has lost, from a replica that still has them.
//
// The bucket may have newer commits, and its owner may have restored it to undo a forget. So the lost
// commits cannot be repeated as edits, as a replay would. Each is brought back as the state that it was.
//
// The invariants are:
//
//   - Nothing is forgotten or purged, and no tag or policy of the bucket changes.
//   - A node is touched only if a lost commit changed its path, or a lost run has it in a destination.
//   - There a lost state shows the files that it showed, under its own time, less what the bucket has purged since.
//   - A lost state comes back once. The id of its run identifies it, and a commit without a run is given one.
//   - A directory that a newer import has mirrored gets nothing from a lost one. The destination of another
//     import may have been excluded, so there an import counts only for what it changed (nested.go).
//   - No lost import takes from the latest tree what the bucket has changed since its own last import.
//
// The steps are:
//
//  1. List the lost states, and find those that the bucket has had already (states.go).
//  2. Find out what either side has purged (purges.go).
//  3. For each other state, make the bucket's tree equal to it within its scope (scope.go, editor.go).
//     A state that lacks content is skipped, and the next scope has its changes. A skipped import is tried again at the end.
//  4. In a last commit, go back to the bucket's own latest tree, with the lost changes that
//     nothing newer contradicts (latest.go).
//  5. Set the lost tags, and list the forgets, purges and policies that were left out (leftout.go).
//
// All this happens in a private replica of the bucket. The caller must push its commits in one batch:
// a writer that came in between would take a lost state for the latest tree.
package rescue
