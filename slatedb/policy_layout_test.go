package slatedb_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

func TestACloneReachesTheMetadataOfItsCurrentParentsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parent = "p%C3%A4rent"
		remote := newRemote()
		putSST(t, remote, sstPath(parent, 1))
		putSST(t, remote, sstPath(parent, 2))
		clone := l0(1, 1)
		clone.ExternalDBs = []slateformat.ExternalDB{{Path: parent, SSTIDs: []ulid.ULID{sstID(1)}}}
		putManifest(t, remote, clone)
		n := newNode(t, remote, plainPolicy())
		n.mustRead(1)
		use := func(path objectstore.Path) (write, read error) {
			_, write = n.Put(t.Context(), path, objectstore.Bytes(slatetest.EncodeManifest(l0(7, 2))), nil)
			return write, n.read(path)
		}
		wantRefused := func(path objectstore.Path) {
			if write, read := use(path); !errors.Is(write, slatedb.ErrOtherRoot) || !errors.Is(read, slatedb.ErrOtherRoot) {
				t.Errorf("%s: %v; %v", path, write, read)
			}
		}
		kit.Must(t, errors.Join(use(slateformat.ManifestPath(parent, 7))))
		kit.Must(t, errors.Join(use(slateformat.CompactionsPath(parent, 7))))
		equal(t, "the newest manifest", n.policy.Status().ManifestID, 1)
		equal(t, "the borrowed SST is local", n.Handle().Contains(sstPath(parent, 1)), true)
		equal(t, "the parent's other SST is local", n.Handle().Contains(sstPath(parent, 2)), false)
		wantRefused(slateformat.ManifestPath("stranger", 1))

		putManifest(t, remote, l0(2))
		n.mustRead(2)
		n.mustRead(1) // an older manifest brings no parent back
		wantRefused(slateformat.ManifestPath(parent, 8))
	})
}

func TestATaggedReadOfAMovedSSTSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := slateformat.RootOf("bücher")
		once, twice := sstPath(string(root), 1), sstPath(string(slateformat.EncodedTwice(root)), 1)
		remote := newRemote()
		putSST(t, remote, twice)
		n := newNode(t, remote, plainPolicy())
		open := func(id uint64) {
			put(t, remote, string(slateformat.ManifestPath(root, id)), slatetest.EncodeManifest(l0(id, 1)))
			kit.Must(t, n.read(slateformat.ManifestPath(root, id)))
			synctest.Wait()
		}
		open(1)
		requireRoutes(t, n.policy, twice, tagged(compactedTag), mirrored)
		kit.Must(t, n.readSST(twice, compactedTag))
		putSST(t, remote, once)
		kit.Must(t, n.readSST(once, compactedTag))
		open(2)
		requireRoutes(t, n.policy, once, tagged(compactedTag), mirrored)
		equal(t, "the first copy is left", n.Handle().Contains(twice), false)
	})
}

func TestUsageFindsTheLayoutOfTheDatabaseAndOfItsParent(t *testing.T) {
	root, parent := slateformat.RootOf("klön"), slateformat.RootOf("tenants/acme~eu")
	m := l0(1, 1, 2)
	m.ExternalDBs = []slateformat.ExternalDB{{Path: string(parent), SSTIDs: []ulid.ULID{sstID(1)}}}
	for _, own := range slateformat.SSTRoots(root) {
		for _, borrowed := range slateformat.SSTRoots(parent) {
			store := newRemote()
			put(t, store, string(slateformat.ManifestPath(root, 1)), slatetest.EncodeManifest(m))
			putSST(t, store, sstPath(string(borrowed), 1))
			putSST(t, store, sstPath(string(own), 2))
			putSST(t, store, sstPath(string(own), 3))
			got, err := slateformat.Usage(t.Context(), store, root, time.Now())
			kit.Must(t, err)
			one := slateformat.Amount{Objects: 1, Bytes: sstSize}
			if got.Live != one || got.External != one || got.Garbage != one || len(got.Missing) > 0 {
				t.Errorf("SSTs under %s and %s: %+v", own, borrowed, got)
			}
		}
	}
}
