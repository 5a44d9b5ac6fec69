package container

import (
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAHolderOfAnEarlierReleaseSharesNoJobs(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path := filepath.Join(t.TempDir(), "db")
	c := openTest(t, path, Options{Create: true})
	for _, rank := range []GuestRank{RankAny, RankCommand, RankShared} {
		withdraw, err := c.AnnounceAddress(7, rank)
		if err != nil || !WriterUsesJobLocks(path) {
			t.Fatalf("a holder that admits rank %d shares no jobs: %v", rank, err)
		}
		withdraw()
	}
	withdraw, err := c.locks.lockExclusive(RankAny.addressLockBase() + 7) // as release 0.5 does
	if err != nil {
		t.Fatal(err)
	}
	defer withdraw()
	if WriterUsesJobLocks(path) || !AcceptsGuests(path, RankShared) {
		t.Error("a holder of release 0.5 must take guests, but no server")
	}
}
