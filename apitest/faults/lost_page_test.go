package faults

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// A disk that loses a write leaves an older page, whose checksum is right.
func TestALostPageWriteCostsNoContent(t *testing.T) {
	for _, size := range []int{5000, 5 << 20} { // one chunk, and several
		u := newUser(t, nil)
		u.put("x", []byte("x"))
		before := u.atRest()
		u.open(nil)
		u.put("y", noise.Bytes(1, size))
		want, file := treeOf(t, u.DB), u.atRest()
		const chunks = 4 * container.PageSize // the table's only page
		copy(file[chunks:], before[chunks:][:container.PageSize])
		u.must(nil, os.WriteFile(u.path, file, 0o600))
		u.open(nil)
		_, put := u.Tree().Put("z", strings.NewReader("z"), nil)
		if backup := u.Backup(t.Context(), u.path+".backup", nil); !errors.Is(put, stardust.StatusEvaluationFailed) || !errors.Is(backup, stardust.StatusEvaluationFailed) {
			t.Errorf("put: %v; backup: %v", put, backup)
		}
		if got := u.salvage(u.atRest()); !maps.Equal(got, want) {
			t.Errorf("salvage finds %v", got)
		}
	}
}

// The second session gives forgettable content a name again, and splits pages. Whichever of its
// page writes is lost, salvage finds every file, before and after an attempt to forget.
func TestNoLostPageWriteCostsAFile(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	u, shared := newUser(t, nil), noise.Bytes(1, 20_000)
	u.put("x", shared)
	u.put("x", nil)
	before := u.atRest()
	u.open(nil)
	u.put("again", shared)
	for i := range 14 {
		u.put(fmt.Sprintf("%400d", i), []byte{byte(i)})
	}
	want, file := treeOf(t, u.DB), u.atRest()
	for page := firstPage; page < pagesEnd(file); page += container.PageSize {
		stale := bytes.Clone(file)
		copy(stale[page:], before[page:][:container.PageSize])
		first := u.salvage(stale)
		if db, err := stardust.Open(u.path, withObjects()); err == nil {
			_, _ = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
			_, _ = db.Compact(t.Context(), nil)
			_ = db.Close()
		}
		if second := u.salvage(u.read(u.path)); !maps.Equal(first, want) || !maps.Equal(second, want) {
			t.Errorf("the page at %d: %d and then %d files are not the %d that it had", page, len(first), len(second), len(want))
		}
	}
}

func TestAnOlderPageWithAsManyChunksCostsNoContent(t *testing.T) {
	u := newUser(t, nil)
	u.put("file", twoChunks(1))
	before := u.atRest()
	u.open(nil)
	u.put("file", twoChunks(2))
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	want, file := treeOf(t, u.DB), u.atRest()
	copy(rootPage(file, "chunk"), rootPage(before, "chunk"))
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	u.open(nil)
	if _, err := u.Compact(t.Context(), nil); !errors.Is(err, stardust.StatusEvaluationFailed) {
		t.Errorf("compact: %v", err)
	}
	if got := u.salvage(u.atRest()); !maps.Equal(got, want) {
		t.Errorf("salvage finds %v", got)
	}
}
