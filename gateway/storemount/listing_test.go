//go:build linux

package storemount

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// liveObjects counts objects, since bytes vary with how many buffers the FUSE server has in use.
func liveObjects() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapObjects)
}

func TestALargeDirectoryIsListedInBoundedMemory(t *testing.T) {
	const described = 100
	const filled, more = described + 2*maxRecent, 2 * maxRecent
	keys := make([]string, filled+more)
	for i := range keys {
		keys[i] = fmt.Sprintf("%05d", i)
	}
	var seconds atomic.Int64
	store := storeOf(t, keys...)
	dir, err := os.Open(mounted(t, store, &Options{described: described, Now: func() time.Time { return time.Unix(seconds.Load(), 0) }}))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	objectsAfter := func(n int) int64 {
		if names, err := dir.Readdirnames(n); err != nil || len(names) != n {
			t.Fatalf("%d of %d names: %v", len(names), n, err)
		}
		return liveObjects()
	}
	before := objectsAfter(filled - maxRecent/2)
	if kept := objectsAfter(more) - before; kept > more/2 {
		t.Errorf("%d further names keep %d objects", more, kept)
	}
	if _, err := os.Stat(filepath.Join(dir.Name(), keys[described])); err != nil {
		t.Errorf("an entry listed long ago: %v", err)
	}

	// Only a lookup that asks the store can notice the deletion.
	statDeleted := func(key string) error {
		if err := store.Delete(t.Context(), objectstore.Path(key)); err != nil {
			t.Fatal(err)
		}
		_, err := os.Stat(filepath.Join(dir.Name(), key))
		return err
	}
	if err := statDeleted(keys[filled+maxRecent]); err != nil {
		t.Errorf("an entry that was just listed cost a request: %v", err)
	}
	seconds.Add(1)
	if err := statDeleted(keys[filled+maxRecent+1]); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("an entry listed a second ago, and deleted since: %v", err)
	}
}
