package system

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"
)

// IsShare reports whether other machines may reach a path without seeing this one's locks.
func IsShare(path string) bool { return isShare(path) }

// HasMandatoryLocks reports whether a file is on a share where the lock of a byte stops writes to it,
// although the system's other locks do not. SQLite locks bytes at 1 GiB, where a database has content.
func HasMandatoryLocks(path string) bool { return hasMandatoryLocks(path) }

// MandatoryLocksAdvice tells the user of such a share what follows, and what to do.
const MandatoryLocksAdvice = "a database cannot grow past 1 GiB on this SMB share, whose locks stop writes; mount it with the option nobrl"

// MachineVariable is the environment variable that names this machine in place of its host name.
const MachineVariable = "STARDUST_MACHINE"

// MachineName returns the value of [MachineVariable], which may be empty.
func MachineName() string { return strings.TrimSpace(os.Getenv(MachineVariable)) }

// Site says from where a process reaches a file. Its members are hashes, good only for comparing.
type Site struct {
	// Mount is the same for processes whose locks on the file meet.
	Mount string `json:"mount"`
	// Paths is the same for processes to which a path means the same.
	Paths string `json:"paths"`
	// Machine outlasts a restart, and Boot does not. Only Linux tells two boots apart.
	Machine string `json:"machine"`
	Boot    string `json:"boot"`
	// Name stands for the [MachineName], or else the host name.
	Name string `json:"name"`
}

// SiteOf returns from where this process reaches the files of a directory.
func SiteOf(dir string) (Site, error) {
	host, err := os.Hostname()
	if err != nil {
		return Site{}, err
	}
	host = cmp.Or(MachineName(), host)
	id, err := FileID(dir)
	// Only Linux has these three. Without them, the host's name tells machines apart.
	machine, _ := os.ReadFile("/etc/machine-id")
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, _ := os.Readlink("/proc/self/ns/mnt")
	return Site{
		Mount:   hash(cmp.Or(string(boot), host), id[0]),
		Paths:   hash(host, boot, namespace),
		Machine: hash(host, machine),
		Boot:    hash(boot),
		Name:    hash(host),
	}, err
}

func hash(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln([]byte("stardust"), parts...))
	return hex.EncodeToString(sum[:12])
}

// Refresh makes this machine forget what it has cached of a file on a share, which may be missing.
func Refresh(path string) {
	// An open asks the server. The name of a file that is gone stays cached until it expires.
	gone := func(err error) bool { return errors.Is(err, fs.ErrNotExist) }
	_ = repeat(5*time.Second, gone, func() error { // whoever uses the file meets the error again
		info, err := os.Lstat(path)
		if err != nil || !IsRegular(info) {
			return nil
		}
		f, err := Open(path)
		if err != nil {
			return err
		}
		dropCaches(f)
		return f.Close()
	})
}

// Runs reports whether this machine has a process of a number.
func Runs(pid int) bool {
	process, err := os.FindProcess(pid)
	if err != nil {
		return errors.Is(err, fs.ErrPermission)
	}
	defer func() { _ = process.Release() }() // it was only looked at
	return !errors.Is(process.Signal(syscall.Signal(0)), os.ErrProcessDone)
}
