package sidecar

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

const encodedName = "tenants/bücher~eu"

var encodedRoot = slateformat.RootOf(encodedName)

// inEveryMode runs a test with each way in which a sidecar can select the database with encodedName.
func inEveryMode(t *testing.T, test func(s *scene)) {
	t.Helper()
	for name, selection := range map[string]*slatedb.Selection{
		"alone":   nil,
		"named":   {Roots: []string{encodedName, "tenants/*"}},
		"pattern": {Roots: []string{"tenants/*"}},
		"limited": {Roots: []string{"tenants/*"}, Limit: 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				s.given.Database, s.given.Databases = &slatedb.PolicyOptions{}, selection
				test(s)
			})
		})
	}
}

// encodedTwice returns SSTs where SlateDB 0.18 has them.
func encodedTwice(ssts ...tenantSST) (moved []tenantSST) {
	for _, x := range ssts {
		moved = append(moved, tenantSST{slateformat.EncodedTwice(x.root), x.number})
	}
	return moved
}

func (s *scene) writeSSTs(ssts ...tenantSST) {
	s.Helper()
	for _, x := range ssts {
		s.write(string(x.path()), 100)
	}
}

func (s *scene) deleteSSTs(ssts ...tenantSST) {
	s.Helper()
	for _, x := range ssts {
		if err := s.bucket.Delete(s.Context(), x.path()); err != nil {
			s.Fatal(err)
		}
	}
}

// commitEncodedTwice is commit for SlateDB 0.18, and for a database without parents.
func (s *scene) commitEncodedTwice(id uint64, ssts ...tenantSST) string {
	s.Helper()
	key := s.commit(ssts[0].root, id, ssts...)
	s.deleteSSTs(ssts...)
	s.writeSSTs(encodedTwice(ssts...)...)
	return key
}

// open reads a manifest and one SST, as a client does.
func (s *scene) open(manifest string, sst tenantSST) {
	s.Helper()
	for _, key := range []string{manifest, string(sst.path())} {
		if got := s.call(http.MethodGet, "/mirror/"+strings.ReplaceAll(key, "%", "%25"), nil, nil); got.status != http.StatusOK {
			s.Fatalf("%s: %d %s", key, got.status, got.body)
		}
	}
}

// wantWarmWith lets the polls run, and checks the state and the copies.
func (s *scene) wantWarmWith(ssts ...tenantSST) {
	s.Helper()
	s.wantState(15*time.Second, http.StatusOK, "warm", "")
	s.wantCopies(ssts...)
}

func TestSSTsAreMirroredInTheLayoutOfEitherRelease(t *testing.T) {
	ssts := firstSSTs(encodedRoot, 3)
	inEveryMode(t, func(s *scene) {
		manifest := s.commit(encodedRoot, 1, ssts...)
		s.start()
		s.open(manifest, ssts[0])
		s.wantWarmWith(ssts...)
	})
	inEveryMode(t, func(s *scene) {
		manifest := s.commitEncodedTwice(1, ssts...)
		s.start()
		s.open(manifest, encodedTwice(ssts...)[0])
		s.wantWarmWith(encodedTwice(ssts...)...)
		calls := s.countCalls("/compacted/")
		pass(time.Minute)
		if calls.Load() > 0 {
			s.Errorf("%d requests for SSTs that are local", calls.Load())
		}
	})
}

func TestAnUpgradeUnderARunningSidecarMovesTheCopies(t *testing.T) {
	ssts := firstSSTs(encodedRoot, 3)
	for name, keepsOriginals := range map[string]bool{"moved": false, "copied": true} {
		t.Run(name, func(t *testing.T) {
			inEveryMode(t, func(s *scene) {
				manifest := s.commitEncodedTwice(1, ssts...)
				s.start()
				s.open(manifest, encodedTwice(ssts...)[0])
				s.writeSSTs(ssts...)
				s.wantWarmWith(encodedTwice(ssts...)...) // the old release may still be running
				if !keepsOriginals {
					s.deleteSSTs(encodedTwice(ssts...)...)
				}
				s.open(manifest, ssts[0]) // a reader writes no manifest
				s.wantWarmWith(ssts...)
				next := tenantSST{encodedRoot, 4}
				s.open(s.commit(encodedRoot, 2, next), next)
				s.wantWarmWith(next)
			})
		})
	}
}

func TestAStandbyFollowsSSTsThatWereMovedAndMovedBack(t *testing.T) {
	inTenants(t, func(s *scene) {
		s.given.Databases.Roots = []string{encodedName}
		ssts := firstSSTs(encodedRoot, 3)
		s.commitEncodedTwice(1, ssts...)
		s.start()
		s.wantWarmWith(encodedTwice(ssts...)...)
		s.writeSSTs(ssts...)
		s.deleteSSTs(encodedTwice(ssts...)...)
		pass(15 * time.Minute) // the scan finds that the objects are gone
		s.wantWarmWith(ssts...)
		ssts = firstSSTs(encodedRoot, 4)
		s.commitEncodedTwice(2, ssts...)
		s.wantWarmWith(encodedTwice(ssts...)...)
	})
}

func TestANewWriterGetsItsManifestOnceTheMovedSSTsAreLocal(t *testing.T) {
	inTenants(t, func(s *scene) {
		ssts := firstSSTs(encodedRoot, 3)
		manifest := s.commitEncodedTwice(1, ssts...)
		s.start()
		s.open(manifest, encodedTwice(ssts...)[0])
		s.deleteSSTs(encodedTwice(ssts...)...)
		s.open(s.commitManifest(encodedRoot, &slateformat.Manifest{ID: 2, WriterEpoch: 1}, 100, ssts), ssts[0])
		s.wantCopies(ssts...)
	})
}

func TestReadersOfBothReleasesDoNotMakeTheLayoutAlternate(t *testing.T) {
	inTenants(t, func(s *scene) {
		ssts := firstSSTs(encodedRoot, 2)
		old := encodedTwice(ssts...)
		manifest := s.commit(encodedRoot, 1, ssts...)
		s.writeSSTs(old...)
		s.start()
		for range 3 {
			s.open(manifest, old[0])
			s.wantWarmWith(ssts[0], ssts[1], old[0])
		}
		next := tenantSST{encodedRoot, 3}
		s.commit(encodedRoot, 2, next)
		s.wantWarmWith(next)
	})
}

func TestEachParentHasALayoutOfItsOwn(t *testing.T) {
	inEveryMode(t, func(s *scene) {
		own, inOld, inNew := tenantSST{encodedRoot, 3}, tenantSST{slateformat.RootOf("älter"), 1}, tenantSST{slateformat.RootOf("jünger"), 2}
		s.writeSSTs(inNew, encodedTwice(inOld)[0])
		manifest := s.commit(encodedRoot, 1, own, inOld, inNew)
		s.start()
		s.open(manifest, own)
		s.wantWarmWith(own, inNew, encodedTwice(inOld)[0])
		s.writeSSTs(inOld)
		s.open(manifest, inOld)
		s.wantWarmWith(own, inNew, inOld)
	})
}

func TestALostSSTDoesNotHideTheLayout(t *testing.T) {
	inTenants(t, func(s *scene) {
		ssts := firstSSTs(encodedRoot, 3)
		old := encodedTwice(ssts...)
		manifest := s.commitEncodedTwice(1, ssts...)
		s.deleteSSTs(old[2])
		s.fail(string(encodedRoot)+"/compacted/", objectstore.ErrPermissionDenied)
		s.start()
		s.open(manifest, old[0])
		s.wantCopies(old[:2]...)
	})
}

// The root of "a%7E" is where SlateDB 0.18 has the SSTs of "a~".
func TestTwoDatabasesMayShareAnSSTRoot(t *testing.T) {
	inTenants(t, func(s *scene) {
		first, second := tenantSST{slateformat.RootOf("tenants/a~"), 1}, tenantSST{slateformat.RootOf("tenants/a%7E"), 2}
		s.start()
		s.open(s.commitEncodedTwice(1, first), encodedTwice(first)[0])
		s.open(s.commit(second.root, 1, second), second)
		s.wantWarmWith(encodedTwice(first)[0], second)
		s.wantDatabases("tenants/a%257E 1", "tenants/a%7E 1")
		next := tenantSST{second.root, 3}
		s.commit(second.root, 2, next)
		s.wantWarmWith(encodedTwice(first)[0], next)
	})
}
