// Package watch reports which paths of a directory change, as they change.
//
//   - A tree is the watched directories. Each is watched before it is read, so
//     that no change is missed.
//   - A [Batch] is what changed together: the next one begins when nothing has
//     changed for a while, or when the oldest change has waited long enough.
//   - When events may have been lost, because a queue overflowed or
//     a directory moved, it watches everything again and the batch is
//     everything.
//
// What to do with a batch is up to the caller.
package watch
