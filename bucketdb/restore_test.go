package bucketdb

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/need"
	"github.com/stardustdb/stardust/internal/noise"
)

func TestALazyCloneReadsAFileThatRepeatsItsChunks(t *testing.T) {
	need.AlsoEncrypted(t)
	store, origin := newStore(), newDB(t)
	image := slices.Concat(noise.Bytes(1, 3<<20), make([]byte, 24<<20), bytes.Repeat(noise.Bytes(2, 2<<20), 6))
	put(t, origin, "image", image)
	if _, err := Push(t.Context(), origin, store, nil); err != nil {
		t.Fatal(err)
	}
	for _, keep := range []Keep{KeepRead, KeepPacks, 1 << 20} {
		db := openDB(t, cloneKeeping(t, store, keep))
		fetcher := mustFetch(t, db, store)
		if got, err := readFile(db, "image"); err != nil || !bytes.Equal(got, image) {
			t.Errorf("keeping %d: read %d bytes, want the image's %d: %v", keep, len(got), len(image), err)
		}
		fetcher.Close()
	}
}
