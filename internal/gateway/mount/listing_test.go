//go:build linux

package mount

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
)

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestALargeDirectoryIsListedInBoundedMemory(t *testing.T) {
	const batch, limit = stardust.MaxNodes, 6 << 20
	batches := 6
	if os.Getenv(longVariable) != "" {
		batches = 50
	}
	f := mounted(t, nil)
	nodes := make([]stardust.NewNode, batch)
	for b := range batches {
		for i := range nodes {
			nodes[i].Name = fmt.Sprintf("entry-%06d", b*batch+i)
		}
		if _, err := f.db.Tree().Create(nodes...); err != nil {
			t.Fatal(err)
		}
	}
	dir, err := os.Open(f.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	before, grown := liveHeap(), int64(0)
	for b := range batches {
		if names, err := dir.Readdirnames(batch); err != nil || len(names) != batch {
			t.Fatalf("batch %d has %d names: %v", b, len(names), err)
		}
		grown = max(grown, liveHeap()-before)
	}
	t.Logf("listing %d entries took %d KiB", batches*batch, grown>>10)
	if grown > limit {
		t.Errorf("want at most %d KiB", limit>>10)
	}
	if _, err := os.Stat(f.path(nodes[batch-1].Name)); err != nil {
		t.Errorf("the last entry: %v", err)
	}
}

func TestListingsHaveDotsAndNumbersThatADoubleHolds(t *testing.T) {
	f := mounted(t, nil)
	f.sh("mkdir d; echo 1 >d/one; echo 2 >d/two")
	if err := f.db.SetTag(t.Context(), "first", 0); err != nil {
		t.Fatal(err)
	}
	past := ".stardust/" + itoa(f.revision())
	for _, dir := range []string{".", "d", ".stardust", ".stardust/tags", past + "/d"} {
		if listed := f.sh("ls -f " + dir); !strings.HasPrefix(listed, ".\n..\n") {
			t.Errorf("%s has %q", dir, listed)
		}
	}
	seen := make(map[uint64]string)
	for _, name := range []string{".", "d", "d/one", "d/two", ".stardust", ".stardust/runs", ".stardust/tags", ".stardust/tags/first", past, past + "/d/one"} {
		var stat syscall.Stat_t
		err := syscall.Lstat(f.path(name), &stat)
		if err != nil || stat.Ino >= 1<<53 || seen[stat.Ino] != "" {
			t.Errorf("%s has the number %d, like %q: %v", name, stat.Ino, seen[stat.Ino], err)
		}
		seen[stat.Ino] = name
	}
}
