//go:build linux

package mount

import (
	"fmt"
	"os"
	"runtime"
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
