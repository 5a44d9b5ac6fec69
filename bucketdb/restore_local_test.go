package bucketdb

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestARestoreDownloadsNoChunkThatIsOnItsDisk(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	const size = 104 << 20 // more than an export holds in memory
	image := noise.Bytes(1, size+1)
	files := fstest.MapFS{"vm1": {Data: image[:size], Mode: 0o644}, "vm2": {Data: image, Mode: 0o644}}
	store, origin := &packBytes{packReads: packReads{Store: newStore()}}, newDB(t)
	must(t, errOf(origin.Tree().Import(t.Context(), files, 0, nil)), errOf(Push(t.Context(), origin, store, nil)))
	tree, out := lazyReader(t, cloneKeeping(t, store, KeepRead), store), t.TempDir()
	restore := func(what string, most int64) {
		t.Helper()
		mustRestore(t, tree, out, &stardust.ExportOptions{Replace: true}, files)
		if got := store.bytes.Swap(0); got > most {
			t.Errorf("%s took %d bytes, want at most %d", what, got, most)
		}
	}
	restore("two clones", size+chunk.Max)

	must(t, os.Remove(filepath.Join(out, "vm1")))
	restore("a clone of a file that is there", chunk.Max)

	// The insertion shifts all that follows it.
	delete(files, "vm2")
	must(t, os.Remove(filepath.Join(out, "vm2")))
	changed := slices.Concat(image[:size/4], []byte("inserted"), image[size/4:size])
	copy(changed[size/2:], "four")
	must(t, os.WriteFile(filepath.Join(out, "vm1"), changed, 0o644))
	restore("a file with two changes", 3*chunk.Max)
}

func TestARestoreOverARottedFileDownloadsWhatDiffers(t *testing.T) {
	need.SlowUnderWine(t)
	image := noise.Bytes(1, 4*chunk.Max)
	files := fstest.MapFS{"disk": {Data: image, Mode: 0o644, ModTime: rescueEpoch}}
	store, origin := &packBytes{packReads: packReads{Store: newStore()}}, newDB(t)
	must(t, errOf(origin.Tree().Import(t.Context(), files, 0, nil)), errOf(Push(t.Context(), origin, store, nil)))
	out, rotted := t.TempDir(), slices.Clone(image)
	copy(rotted[len(image)/2:], "four")
	local := filepath.Join(out, "disk")
	must(t, os.WriteFile(local, rotted, 0o644), os.Chtimes(local, rescueEpoch, rescueEpoch))
	mustRestore(t, lazyReader(t, cloneKeeping(t, store, KeepRead), store), out, &stardust.ExportOptions{Replace: true}, files)
	if got := store.bytes.Load(); got > 2*chunk.Max {
		t.Errorf("it took %d bytes", got)
	}
}

func TestARestoreTrustsNoLocalChunk(t *testing.T) {
	image := noise.Bytes(1, 2<<20)
	files := fstest.MapFS{"a": {Data: image, Mode: 0o644, ModTime: rescueEpoch}, "b": {Data: image, Mode: 0o644}}
	store, origin := newStore(), newDB(t)
	must(t, errOf(origin.Tree().Import(t.Context(), files, 0, nil)), errOf(Push(t.Context(), origin, store, nil)))
	out := t.TempDir()
	impostor := filepath.Join(out, "a") // it has the size and the time of the real one
	must(t, os.WriteFile(impostor, make([]byte, len(image)), 0o644), os.Chtimes(impostor, rescueEpoch, rescueEpoch))
	mustRestore(t, lazyReader(t, cloneKeeping(t, store, KeepRead), store), out, &stardust.ExportOptions{Replace: true}, files)
}
