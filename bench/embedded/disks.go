package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// commitRows and commitStores select the table of one disk.
const (
	commitRows   = `^1 KB: (put|transaction|transaction in a guest)( from Python)?(, 1,000 together)?$`
	commitStores = `Stardust|SQLite|versioned`
)

// commitGoals returns the goals on a kind of disk, by row.
func commitGoals(disk string) map[string]float64 {
	const put, transaction, guest = "1 KB: put", "1 KB: transaction", "1 KB: transaction in a guest"
	return map[string]map[string]float64{
		"memory":  {put: 4.5, put + ", 1,000 together": 2.5, put + " from Python, 1,000 together": 3.5},
		"own":     {put: 2.3, transaction: 4, guest: 8},
		"journal": {put: 2, transaction: 3},
		"0.5ms":   {put: 1.3, transaction: 1.6},
		"2ms":     {put: 1.1, transaction: 1.2},
	}[disk]
}

// pythonGoals returns the goals for Python, as multiples of Go's time, by Go's row.
func pythonGoals() map[string]float64 {
	return map[string]float64{"1 KB: put": 1.3, "1 KB: transaction": 2}
}

// describeDisk names a directory's file system, and measures the flush of a page that was overwritten.
func describeDisk(dir string) string {
	name, device := "an unknown file system", ""
	mount, _ := exec.Command("findmnt", "-n", "-o", "FSTYPE,SOURCE", "-T", dir).Output() // the name stays then
	_, _ = fmt.Sscan(string(mount), &name, &device)
	device, _ = filepath.EvalSymlinks(device)
	journal, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), "journal_task"))
	if strings.Contains(string(journal), "none") {
		name += " without a journal"
	} else if err == nil {
		name += " with a journal"
	}
	file := must(os.CreateTemp(dir, "stardust-flush-"))
	defer os.Remove(file.Name())
	defer file.Close()
	times := make([]time.Duration, 101)
	for i := range times {
		must(file.WriteAt(make([]byte, 4096), 0))
		began := time.Now()
		check(syscall.Fdatasync(int(file.Fd())))
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	return fmt.Sprintf("%s, where a flush takes %d µs", name, times[len(times)/2].Microseconds())
}
