package sidecar

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
)

func TestAfterACrashOnlyTheKeysThatWereBeingChangedAreInDoubt(t *testing.T) {
	for _, removal := range []time.Duration{0, time.Hour} {
		for _, change := range changes {
			t.Run(fmt.Sprint(removal, "/", change.name), func(t *testing.T) {
				inScene(t, func(s *scene) {
					requests := s.overS3()
					s.given.WriteOnce = true
					begin, end := s.slowDisk(faultfs.OpRemove, removal)
					defer end()
					s.startForChanges()
					begin()
					change.send(s, change.name)
					s.fail("", errDown)
					s.crash()
					s.read("other")
					s.fail("", nil)
					requests()
					pass(time.Minute)
					for _, sent := range requests() {
						if sent == "HEAD /bucket/other" {
							t.Error("the copy of an untouched key was confirmed")
						}
					}
				})
			})
		}
	}
}

// Release 0.8 leaves such a marker too.
func TestAMarkerWithoutAKeyPutsEveryCopyInDoubt(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.WriteOnce = true
		s.startForChanges()
		s.disk.WriteFile(s.given.Dir+"/STALE.ABCDEFGHIJKLMNOPQRSTUVWXYZ", nil)
		s.fail("", errDown)
		s.crash()
		if s.call(http.MethodGet, "/mirror/other", nil, nil).status == http.StatusOK {
			t.Error("a copy was read in the outage")
		}
	})
}

func TestABulkDeleteThatOutrunsItsMarkersLeavesNothingStale(t *testing.T) {
	inScene(t, func(s *scene) {
		s.overS3()
		s.given.WriteOnce = true
		begin, end := s.slowDisk(faultfs.OpCreate, DefaultCopyDelay*4/5)
		defer end()
		var removals freezer
		defer removals.thaw()
		s.given.Mirror.VFS = faultfs.New(s.given.Mirror.VFS, func(op faultfs.Op, _ string) error {
			if op == faultfs.OpRemove {
				removals.hold(op)
			}
			return nil
		})
		s.startForChanges()
		begin()
		removals.freeze(false)
		s.deleteMany(strings.Split("abcdefgh", "")...)
		s.fail("", errDown)
		s.crash()
		for key := range strings.SplitSeq("abcdefgh", "") {
			if s.call(http.MethodGet, "/mirror/"+key, nil, nil).status == http.StatusOK {
				t.Errorf("%s was read after its delete", key)
			}
		}
	})
}
