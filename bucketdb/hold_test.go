package bucketdb

import (
	"errors"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
)

// A hold keeps one replica's file still. Others write on, and it catches up afterwards.
func TestAHoldStopsOnlyItsOwnReplica(t *testing.T) {
	store := newStore()
	held, other := openLive(t, store, nil), openLive(t, store, nil)
	release, err := held.HoldWrites(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	put(t, other.DB, "during", []byte("by the other"))
	if _, err := held.Tree().Put("refused", strings.NewReader("x"), nil); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a write during the hold: %v", err)
	}
	if err := held.Sync(t.Context()); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a sync during the hold: %v", err)
	}
	release()
	put(t, held.DB, "after", []byte("by the holder"))
	mustSync(t, other)
	mustEqual(t, held.DB, other.DB)
	if _, err := other.Tree().Resolve("refused"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("the refused write reached the bucket: %v", err)
	}
}
