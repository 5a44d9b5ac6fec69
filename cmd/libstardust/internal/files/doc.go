// Package files lets a program have any number of files of a database open, and append to one
// from any number of threads.
//
// # The problem
//
// An upload holds 4 MiB of the memory budget from its first large write until it ends. To make
// the next one wait would be a deadlock for one thread that writes to a hundred files in turn,
// as a partitioned table is written, and for Node, whose few threads would all be waiting.
//
// # Invariants
//
//   - Writers that stay open between calls hold at most half of the budget together.
//   - Readers hold nothing between calls.
//   - So a call only ever waits for memory or a slot that another running call holds, and that
//     call needs nothing more from its caller.
//
// Streams of payloads and imports take memory too, and know nothing of this. A call waits for
// those for at most [memorywait.Longest].
//
// # Steps
//
// A [Writer] begins with a spool. Once it has outgrown the spool's memory, it becomes an upload
// if one of the slots for open uploads is free; otherwise the spool moves to the disk. Finish
// commits the upload, or waits for one of the slots for spools and uploads the spool in one go.
//
// An append always stays in its spool. Finish uploads the file's present content and then the
// spool, on the condition that the file has not changed, and does so again if it has.
package files
