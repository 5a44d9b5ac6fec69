package system

import (
	"os"
	"path/filepath"
	"testing"
)

// Once the lock has ended, the kernel answers as gVisor does while it lasts.
func TestLinuxHidesNoLock(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "locked"))
	if err != nil {
		t.Fatal(err)
	}
	locks := NewByteLocks(file)
	defer locks.Close()
	if err := locks.Set(7, false); err != nil || HidesLock(file, 7) {
		t.Errorf("the lock is hidden: %v", err)
	}
	locks.Release(7)
	if !HidesLock(file, 7) {
		t.Error("a lock that has ended is reported")
	}
}
