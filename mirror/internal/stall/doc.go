// Package stall limits how long a mirror's callers wait for an unresponsive disk.
//
// The problem: a system call on a frozen or dead disk cannot be canceled. The call may return after hours, and
// still takes effect then.
//
// So an [FS] makes each call on another goroutine, and the caller waits only until a timeout. A call that is still
// running after its timeout is late. The disk counts as stalled until all late calls have returned. Reads and
// changes (create, write, rename, remove) are tracked separately, since a frozen file system can still be read.
//
// A disk that is merely slow must not throttle a network transfer either. So a [Writer] queues its bytes, and
// writes them asynchronously. A transfer stops waiting for its local copy if that queue stays full
// ([Writer.IsTooSlow]), or if storing the finished copy takes too long ([FS.StartCopyTimer]). Disk work that no
// response depends on goes through [FS.RunInBackground].
//
// # Invariants
//
//  1. While the disk is stalled, new calls fail at once with [ErrStalled]. So at most maxConcurrentCalls reads and
//     as many changes are stuck, each with one buffer. Each open file may add one stuck close.
//  2. A late call uses no memory of its caller.
//  3. While changes are stalled, a removal is deferred and reported as done. It fails only once maxDeferredCalls
//     calls are deferred.
//  4. Deferred calls run after all late changes, and before any new change. So a caller can undo a timed-out rename
//     by removing the target, however late the rename takes effect.
//  5. A file that a late call has opened is closed. A file that a late call has created is removed.
//
// Nothing waits for the goroutine of a late call, nor for the goroutine that makes a closed Writer's last write.
package stall
