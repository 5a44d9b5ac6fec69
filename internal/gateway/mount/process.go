//go:build linux

package mount

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// isOtherProcess reports whether the closing thread belongs to a different process than the
// writer, and the writer is still running. It reports false if it cannot tell.
func isOtherProcess(closer, writer uint32) bool {
	if closer == writer || closer == 0 || writer == 0 {
		return false
	}
	if _, err := os.Stat(fmt.Sprintf("/proc/%d/task/%d", closer, writer)); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	_, err := os.Stat(fmt.Sprintf("/proc/%d", writer))
	return err == nil
}

// hasOtherDescriptor reports whether a thread's process has another descriptor for inode ino,
// besides the one it is closing. It reports false if it cannot tell.
func hasOtherDescriptor(thread uint32, ino uint64) bool {
	dir := filepath.Join("/proc", fmt.Sprint(thread), "fdinfo")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	want := fmt.Sprintf("\nino:\t%d\n", ino)
	for _, entry := range entries {
		// The descriptor may have been closed meanwhile.
		if text, err := os.ReadFile(filepath.Join(dir, entry.Name())); err == nil && strings.Contains(string(text), want) {
			return true
		}
	}
	return false
}

// process identifies a program that is running. The zero value stands for one that /proc does not show.
type process struct {
	id      uint32
	started uint64 // in clock ticks; tells apart the processes that get one id
}

// threadStat is a part of /proc/ID/stat; see proc_pid_stat(5).
type threadStat struct {
	name   string
	parent uint32
	flags  uint64
	// childFaults counts the page faults of the children that the process has waited for.
	childFaults uint64
	started     uint64
}

// threadStatOf returns the zero value if the thread is gone or hidden.
func threadStatOf(thread uint32) threadStat {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", thread))
	opening, closing := bytes.IndexByte(text, '('), bytes.LastIndexByte(text, ')') // the name may have spaces and brackets
	const firstAfterName, parent, flags, childFaults, started = 3, 4, 9, 11, 22
	fields := strings.Fields(string(text[closing+1:]))
	if opening < 0 || len(fields) <= started-firstAfterName {
		return threadStat{}
	}
	field := func(number int) uint64 {
		value, _ := strconv.ParseUint(fields[number-firstAfterName], 10, 64) // an unreadable field counts as zero
		return value
	}
	return threadStat{string(text[opening+1 : closing]), uint32(field(parent)), field(flags), field(childFaults), field(started)}
}

// processOf returns the program that a thread belongs to.
func processOf(thread uint32) process {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	_, rest, _ := strings.Cut(string(status), "\nTgid:")
	var id uint32
	_, _ = fmt.Sscan(rest, &id) // zero names no process
	stat := threadStatOf(id)
	for stat.name == "rsync" && threadStatOf(stat.parent).name == "rsync" { // one rsync writes files, and its parent does the rest
		id, stat = stat.parent, threadStatOf(stat.parent)
	}
	return process{id, stat.started}
}
