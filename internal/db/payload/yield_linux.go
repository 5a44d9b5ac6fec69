package payload

import "syscall"

// yieldThread lets a thread run that the kernel has queued behind this one, and that would
// otherwise wait for the next tick.
func yieldThread() { _, _, _ = syscall.RawSyscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) }
