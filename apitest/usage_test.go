package apitest

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestUsageCountsASharedChunkOnceInEachDirectory(t *testing.T) {
	t.Parallel()
	const small, large = 100, 5 << 20 // of one chunk, and of several
	db := open(t)
	for path, size := range map[string]int{
		"a/1": small, "a/deep/2": small, "a/3": large, "a/4": large, "a/empty": 0, "b": small, "c/1": small, "c/2": large, "d": 7,
	} {
		if _, err := db.Tree().Put(path, bytes.NewReader(noise.Bytes(uint64(size), size)), &stardust.PutOptions{Parents: true}); err != nil {
			t.Fatal(err)
		}
	}
	total, directories, err := db.Tree().Usage(0)
	want := []stardust.Usage{
		{Path: "a", Files: 5, Logical: 2*small + 2*large, Unique: small + large, Stored: small + large},
		{Path: "c", Files: 2, Logical: small + large, Unique: small + large, Stored: small + large},
		{Files: 9, Logical: 4*small + 3*large + 7, Unique: small + large + 7, Stored: small + large + 7},
	}
	if got := append(directories, total); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
