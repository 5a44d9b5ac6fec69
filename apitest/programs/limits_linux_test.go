package programs

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestLimitsOfTheSystemAreErrors(t *testing.T) {
	need.NoRace(t)
	for _, test := range []string{"TestChildLacksAddressSpace", "TestChildCannotGrowItsFile"} {
		out, err := child(t, test, newPath(t)).Output()
		if err != nil {
			t.Errorf("%s: %v\n%s", test, err, out)
		}
	}
}

func TestChildLacksAddressSpace(t *testing.T) {
	path := childPath(t)
	ok(t, syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Cur: 8 << 30, Max: 8 << 30}))
	_, first := openAt(t, path, nil)
	var err error
	for i := 0; i < 200 && err == nil; i++ {
		_, err = stardust.Open(fmt.Sprint(path, i), nil)
	}
	wantCode(t, err, "out_of_memory")
	write(t, first, "/f", "goes on")
}

func TestChildCannotGrowItsFile(t *testing.T) {
	db, tree := openAt(t, childPath(t), nil)
	ok(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 16 << 20, Max: 16 << 20}))
	batch := tree.NewBatch(nil)
	for i := range uint64(20) {
		_ = batch.WriteFile(fmt.Sprint(i), noise.Bytes(i, 1<<20), nil) // the commit returns the first error
	}
	if _, err := batch.Commit(); !errors.Is(err, stardust.StatusIO) || infoOf(t, db).Chunks != 0 {
		t.Errorf("got %v, and %+v", err, infoOf(t, db))
	}
	write(t, tree, "/f", string(noise.Bytes(99, 8<<20))) // in the space that is free again
}
