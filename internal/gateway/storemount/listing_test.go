//go:build linux

package storemount

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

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

// watchedList calls a function before each listed object. Its error ends the list.
type watchedList struct {
	objectstore.Store
	see func(prefix string) error
}

func (w watchedList) List(ctx context.Context, options *objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		for meta, err := range w.Store.List(ctx, options) {
			err = errors.Join(err, w.see(options.Prefix))
			if !yield(meta, err) || err != nil {
				return
			}
		}
	}
}

// A buffer for one entry makes the kernel ask again for the rest of each answer, as a signal does.
func TestEntriesThatTheKernelAsksForAgainCostNoRequest(t *testing.T) {
	keys := []string{"a", "b", "c", "d", "e"}
	store := watchedList{storeOf(t, keys...), func(prefix string) error {
		if prefix != "" {
			t.Errorf("%s was looked up", prefix)
		}
		return nil
	}}
	dir, err := os.Open(mounted(t, store, nil))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	var names []string
	for buffer := make([]byte, 32); len(names) < len(keys); {
		n, err := syscall.ReadDirent(int(dir.Fd()), buffer)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if n <= 0 {
			t.Fatalf("the listing ends after %q: %v", names, err)
		}
		_, _, names = syscall.ParseDirent(buffer[:n], -1, names)
	}
	if !slices.Equal(names, keys) {
		t.Errorf("listed %q, want %q", names, keys)
	}
}

func TestAListingThatIsInterruptedTwiceRepeatsNoName(t *testing.T) {
	keys := []string{"a", "b", "c", "d", "e", "f"}
	seen := 0
	store := watchedList{storeOf(t, keys...), func(string) error {
		seen++
		if seen == 5 || seen == 8 { // the second time on its way back to where it was
			return context.Canceled
		}
		return nil
	}}
	l := &listing{directory: &directory{bucket: &bucket{store: store}}}
	defer l.Releasedir(t.Context(), 0)
	var names []string
	for range 3 * len(keys) {
		e, _ := l.Readdirent(&fuse.Context{}) // each is a request of its own
		if e != nil {
			names = append(names, e.Name)
		}
	}
	if !slices.Equal(names, append([]string{".", ".."}, keys...)) {
		t.Errorf("listed %q, want %q after the dots", names, keys)
	}
}

func TestAListingHasDotsAndNumbersThatADoubleHolds(t *testing.T) {
	dir := mounted(t, storeOf(t, "a", "b", "c", "d"), nil)
	if listed := sh(t, dir, "ls -f"); listed != ".\n..\na\nb\nc\nd\n" {
		t.Errorf("listed %q", listed)
	}
	for number := range strings.FieldsSeq(sh(t, dir, "stat -c %i *")) {
		if _, err := strconv.ParseUint(number, 10, 53); err != nil {
			t.Error(err)
		}
	}
}

func TestAnInterruptionWithinAnAnswerLosesNoName(t *testing.T) {
	keys := make([]string, 2000)
	for i := range keys {
		keys[i] = fmt.Sprintf("%05d", i)
	}
	var seen atomic.Int64
	store := watchedList{storeOf(t, keys...), func(string) error {
		if seen.Add(1) == 5 {
			return context.Canceled
		}
		return nil
	}}
	entries, err := os.ReadDir(mounted(t, store, nil))
	if err != nil || len(entries) != len(keys) {
		t.Errorf("listed %d of %d names: %v", len(entries), len(keys), err)
	}
}
