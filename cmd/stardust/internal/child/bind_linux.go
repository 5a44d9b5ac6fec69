package child

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bind has a program stop if this process is killed. It also makes this process the parent of the
// program's orphans: those that nobody reaps would pass for workers that still run.
func bind(attributes *syscall.SysProcAttr) {
	attributes.Pdeathsig = syscall.SIGTERM
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // on failure, process 1 reaps the orphans
}
