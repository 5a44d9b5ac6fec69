package payload

import "syscall"

// yieldThread calls sched_yield. A thread that the kernel has queued behind this one would otherwise wait for the
// next scheduler tick.
func yieldThread() { _, _, _ = syscall.RawSyscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) }
