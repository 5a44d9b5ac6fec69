package sidecar

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// hasFileWith reports whether a reader of the directory can find a copy with a text.
func (s *scene) hasFileWith(text string) bool {
	for file, err := range s.disk.List(s.given.Dir) {
		kit.Must(s, err)
		data, err := s.disk.ReadFile(filepath.Join(s.given.Dir, file.Name))
		if err == nil && string(data) == text {
			return true
		}
	}
	return false
}

// The crate for Rust reads the files, and cannot see that the index hides them.
func TestAStaleCopyIsOffAHealthyDiskWhenItsChangeIsAnswered(t *testing.T) {
	for _, forwards := range []bool{false, true} {
		for _, change := range changes {
			if change.name == "relabel" {
				continue // its bytes stay right
			}
			t.Run(fmt.Sprint(change.name, "/forwards=", forwards), func(t *testing.T) {
				inScene(t, func(s *scene) {
					if forwards {
						s.overS3()
					}
					s.given.WriteOnce = true
					begin, end := s.slowDisk(faultfs.OpRemove, time.Millisecond)
					defer end()
					s.startForChanges()
					begin()
					if !s.hasFileWith(change.name) {
						s.Fatal("there is no copy")
					}
					change.send(s, change.name)
					if s.hasFileWith(change.name) {
						s.Error("the stale copy is still there")
					}
					s.wantCurrent(change.name)
				})
			})
		}
	}
}

// Each removal alone is in time.
func TestTheRemovalsOfARequestShareOneWait(t *testing.T) {
	for _, forwards := range []bool{false, true} {
		inScene(t, func(s *scene) {
			if forwards {
				s.overS3()
			}
			begin, end := s.slowDisk(faultfs.OpRemove, DefaultCopyDelay/5)
			defer end()
			s.startForChanges()
			begin()
			began := time.Now()
			s.deleteMany("a", "b", "c", "d", "e", "f")
			took := time.Since(began)
			if took > DefaultCopyDelay {
				s.Errorf("forwards=%v: the request took %v", forwards, took)
			}
			s.wantCurrent("f")
		})
	}
}

func TestDeletesDoNotWaitForADiskThatIsBehind(t *testing.T) {
	inScene(t, func(s *scene) {
		begin, end := s.slowDisk(faultfs.OpRemove, DefaultCopyDelay)
		defer end()
		s.startForChanges()
		begin()
		began := time.Now()
		for _, key := range []string{"a", "b", "c", "d"} {
			s.wantStatus(http.StatusNoContent, request{method: http.MethodDelete, key: key})
			s.wantCurrent(key)
		}
		took := time.Since(began)
		if took > DefaultCopyDelay {
			s.Errorf("the deletes took %v", took)
		}
	})
}
