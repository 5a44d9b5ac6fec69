package slatedb_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func TestAPolicyFollowsADatabaseThatIsMadeLaterAndWrittenElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		remote := newRemote()
		n := newNode(t, remote, slatedb.NewPolicy(&slatedb.PolicyOptions{Root: new(objectstore.Path("db")), FollowInterval: time.Second}))
		if err := n.policy.Warm(t.Context(), n.Handle()); !errors.Is(err, slateformat.ErrNoDatabase) {
			t.Error(err)
		}
		sleepFor(time.Minute)
		putSSTs(t, remote, 1, 2, 3)
		putManifest(t, remote, l0(1, 1))
		sleepFor(2 * time.Second)
		n.requireLocal(map[byte]bool{1: true, 2: false})
		putManifest(t, remote, l0(2, 1, 2))
		putManifest(t, remote, l0(3, 3))
		sleepFor(time.Minute)
		n.requireLocal(map[byte]bool{1: false, 2: false, 3: true})
		equal(t, "reads of the newest manifest", remote.getsOf(slateformat.ManifestPath("db", 3)), 1)
	})
}

func TestWarmNeedsTheRoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, newRemote(), plainPolicy())
		if err := n.policy.Warm(t.Context(), n.Handle()); !errors.Is(err, objectstore.ErrInvalidOption) {
			t.Error(err)
		}
	})
}

// putVersion3 writes a manifest that calls itself version 3, and has the fields of version 2.
func putVersion3(t *testing.T, store objectstore.Store, m *slateformat.Manifest) {
	t.Helper()
	m.FormatVersion = 2
	data := slatetest.EncodeManifest(m)
	data[1] = 3
	put(t, store, string(slateformat.ManifestPath("db", m.ID)), data)
}

func TestAManifestOfANewerVersionIsUsedWithANoticeAndEvictsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		remote := newRemote()
		n := newNode(t, remote, plainPolicy())
		putSSTs(t, remote, 1, 2, 3, 4)
		putManifest(t, n, l0(1, 1))
		equal(t, "notice", n.policy.Notice(), "")
		putVersion3(t, remote, l0(2, 2))
		n.mustRead(2)
		synctest.Wait()
		n.requireLocal(map[byte]bool{1: true, 2: true})
		if status := n.policy.Status(); status.ManifestID != 2 || !strings.Contains(status.Notice, "version 3") {
			t.Errorf("%+v", status)
		}
		// A field that is not known may reference it.
		if err := n.readSST(sstPath("db", 3), compactedTag); err != nil {
			t.Error(err)
		}
		putManifest(t, n, checkpointed(l0(3, 4), 2))
		putManifest(t, n, checkpointed(l0(4), 2))
		synctest.Wait()
		n.requireLocal(map[byte]bool{2: true, 4: true})
		equal(t, "notice", n.policy.Notice(), "")
		if _, err := slateformat.ReadManifest(t.Context(), remote, "db", 2); !errors.Is(err, slateformat.ErrUnsupportedVersion) {
			t.Errorf("a part of a manifest is given for the whole: %v", err)
		}
	})
}
