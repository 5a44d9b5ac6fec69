//go:build unix && !linux

package child

import "syscall"

// bind does nothing here: a program outlives a parent that is killed.
func bind(*syscall.SysProcAttr) {}
