package system

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

func openTwice(t *testing.T) (a, b *os.File) {
	path := filepath.Join(t.TempDir(), "file")
	open := func() *os.File {
		f, err := OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		want(t, err, nil)
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	return open(), open()
}

func want(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestALockKeepsOutAnotherOpenFile(t *testing.T) {
	a, b := openTwice(t)
	want(t, Lock(a), nil)
	want(t, TryLock(b), ErrLocked)
	want(t, Unlock(a), nil)
	want(t, TryLock(b), nil)
}

const far = 1 << 62

func TestARefusedUpgradeKeepsTheSharedLock(t *testing.T) {
	f, g := openTwice(t)
	a, b := NewByteLocks(f), NewByteLocks(g)
	want(t, errors.Join(a.Set(far, false), b.Set(far, false)), nil)
	want(t, a.Set(far, true), ErrLocked)
	want(t, b.Set(far, true), ErrLocked)
	a.Release(far)
	want(t, b.Set(far, true), nil)
	want(t, a.Set(far, false), ErrLocked)
	want(t, b.Close(), nil)
	want(t, a.Set(far, true), nil)
}

func TestOnlyTheLocksOfOthersConflict(t *testing.T) {
	f, g := openTwice(t)
	a, b := NewByteLocks(f), NewByteLocks(g)
	want(t, errors.Join(a.Set(far+1, true), a.Set(far+5, false), a.Set(far+9, false), b.Set(far+9, false)), nil)
	for _, exclusive := range []bool{false, true} {
		locked, found, err := a.Conflict(Range{far, far + 1<<56}, exclusive)
		if err != nil || found != exclusive || found && locked != (Range{far + 9, far + 9}) {
			t.Errorf("exclusive %v: %v, %v, %v", exclusive, locked, found, err)
		}
	}
	want(t, b.Set(far+5, true), ErrLocked)
}

func TestAQuestionMakesNoLockFail(t *testing.T) {
	f, g := openTwice(t)
	a, b := NewByteLocks(f), NewByteLocks(g)
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() {
		for range 500 {
			_, _, _ = a.Conflict(Range{far, far + 3}, true)
		}
	})
	for i := range 500 {
		want(t, b.Set(far, i%2 == 0), nil)
		b.Release(far)
	}
}

func TestAnOpenFileGivesUpItsName(t *testing.T) {
	a, _ := openTwice(t)
	next, err := CreateTemp(filepath.Dir(a.Name()), "next")
	want(t, err, nil)
	defer next.Close()
	want(t, Displace(next.Name(), a.Name()), nil)
	want(t, Remove(a.Name()), nil)
	want(t, os.Mkdir(a.Name(), 0o700), nil)
}

func TestANamelessFileLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	f, err := CreateNameless(dir, "x")
	want(t, err, nil)
	want(t, errors.Join(f.Close(), SyncDir(dir), os.Remove(dir)), nil)
}

func TestOnlyWindowsRefusesNames(t *testing.T) {
	for _, name := range []string{`a\b`, "a:b", "a?", "a\n", "a.", "a ", "nul", "Con .tar.gz", "COM¹", "lpt9.x", "CONIN$", "\xff"} {
		if err := CheckName(name); (err != nil) != Windows {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{".a", " a", "console", "COM", "COM12", "a.nul", "é"} {
		want(t, CheckName(name), nil)
	}
}
