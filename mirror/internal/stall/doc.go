// Package stall keeps a mirror's callers from waiting long for a disk that does not answer.
//
// The problem: a system call on a frozen or dead disk cannot be canceled. It may return after hours,
// and it then still has its effect.
//
// So an [FS] makes each call on another goroutine, and its caller waits only for a time. A call that
// takes longer is late, and the disk is stalled until all late calls have returned. Reads and changes
// stall apart from each other, since a frozen file system can still be read.
//
// A disk that is merely slow must not set the pace of a transfer either. So a [Writer] queues its bytes,
// and the disk follows. A transfer leaves its copy if that queue stays full ([Writer.IsBehind]), or if
// the rest of the work takes long ([FS.Trail]). Work that no answer depends on runs in the [FS.Background].
//
// # Invariants
//
//  1. While the disk is stalled, new calls fail at once with [ErrStalled]. So at most maxCalls reads
//     and as many changes are stuck, each with one buffer. Open files may add a close each.
//  2. A late call uses no memory of its caller.
//  3. A removal is never refused. While changes are stalled it is put off, and reported as done.
//  4. Whatever was put off happens after all late changes, and before any new one. So a caller that
//     removes what its failed rename may have made has undone it, however late the rename comes.
//  5. A file that a late call has opened is closed, and one that it has created is removed.
//
// Nobody waits for the goroutine of a late call, nor for that of a closed writer's last write.
package stall
