package sidecar

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/slatedb"
)

// badDisks are the states of a disk that must not stop a sidecar, by the text that /readyz has for each. Each function
// puts the scene's disk into that state.
var badDisks = map[string]func(s *scene) (mend func()){
	syscall.EROFS.Error():  func(s *scene) func() { return s.refuseChanges(syscall.EROFS) },
	syscall.ENOSPC.Error(): func(s *scene) func() { return s.refuseChanges(syscall.ENOSPC) },
	"the disk does not answer": func(s *scene) func() {
		disk := new(freezer)
		disk.freeze(false)
		s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
			disk.hold(op)
			return nil
		})
		return disk.thaw
	},
}

func (s *scene) refuseChanges(refusal error) (mend func()) {
	var isMended atomic.Bool
	s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
		if isMended.Load() || slices.Contains([]faultfs.Op{faultfs.OpOpen, faultfs.OpRead, faultfs.OpList}, op) {
			return nil
		}
		return refusal
	})
	return func() { isMended.Store(true) }
}

// fillDirectory runs a sidecar until it is warm, and returns its number of copies.
func (s *scene) fillDirectory() int64 {
	earlier, err := New(s.Context(), s.given)
	kit.Must(s, err)
	pass(5 * time.Second)
	kit.Must(s, earlier.Close(context.Background()))
	return earlier.Status().Objects
}

func TestOnABadDiskADatabaseIsServedAndIsWarmedOnceTheDiskWorks(t *testing.T) {
	for text, spoil := range badDisks {
		inScene(t, func(s *scene) {
			mend := spoil(s)
			defer mend()
			s.start()
			s.wantState(time.Second, http.StatusOK, "degraded", text)
			s.read(s.ssts[0])
			s.wantState(time.Hour, http.StatusOK, "degraded", text)
			mend()
			s.wantState(40*time.Second, http.StatusOK, "warm", "")
			if s.Status().Objects == 0 {
				t.Errorf("%s: there is no copy", text)
			}
		})
	}
}

func TestManyDatabasesAreWarmedOnceTheDiskWorks(t *testing.T) {
	inScene(t, func(s *scene) {
		s.given.Database, s.given.Databases = &slatedb.PolicyOptions{}, &slatedb.Selection{Roots: []string{"d*"}}
		mend := s.refuseChanges(syscall.EROFS)
		s.start()
		s.read(latestManifest)
		s.read(s.ssts[0])
		s.wantState(time.Second, http.StatusOK, "degraded", syscall.EROFS.Error())
		mend()
		s.wantState(40*time.Second, http.StatusOK, "warm", "")
		if s.Status().Objects == 0 {
			t.Error("there is no copy")
		}
	})
}

func TestADirectoryThatIsTakenLateKeepsItsCopiesExceptThoseThatWereChanged(t *testing.T) {
	for text, spoil := range badDisks {
		inScene(t, func(s *scene) {
			s.overS3()
			s.given.WriteOnce, s.given.Warm, s.given.Mirror.WithoutRemoteScan = true, true, true
			s.keep(&mirror.KeepAll{WithoutWarming: true}, nil)
			s.write("other", 10)
			for _, change := range changes {
				s.write(change.name, 100)
			}
			copies := s.fillDirectory()
			mend := spoil(s)
			defer mend()
			s.start()
			s.wantState(time.Second, http.StatusOK, "degraded", text)
			for _, change := range changes {
				change.send(s, change.name)
				s.wantCurrent(change.name)
			}
			s.fail("", errDown) // so the bucket cannot reveal a stale copy
			mend()
			pass(2 * time.Second)
			kept := s.Status().Objects
			if kept != copies-int64(len(changes)) {
				t.Errorf("%s: %d of %d copies are kept after %d changes", text, kept, copies, len(changes))
			}
			s.read("other")
			s.fail("", nil)
			s.wantState(2*time.Minute, http.StatusOK, "warm", "")
			for _, change := range changes {
				s.wantCurrent(change.name)
			}
		})
	}
}

func TestASidecarThatEndsWithoutItsDirectoryWarnsOfStaleCopies(t *testing.T) {
	inScene(t, func(s *scene) {
		s.refuseChanges(syscall.EROFS)
		s.start()
		s.put("changed", []byte("new"))
		kit.Must(t, s.Mirror().Close())
		if !strings.Contains(s.log.String(), "may be served after the next start") {
			t.Error(s.log.String())
		}
	})
}

func TestAnotherMirrorsDirectoryIsRefusedOnABadDiskToo(t *testing.T) {
	for text, spoil := range badDisks {
		inScene(t, func(s *scene) {
			s.fillDirectory()
			defer spoil(s)()
			s.given.Mirror.Identity = "s3://another"
			_, err := New(s.Context(), s.given)
			if !errors.As(err, new(*mirror.InvalidConfig)) {
				t.Errorf("%s: %v", text, err)
			}
		})
	}
}

func TestADirectoryThatTurnsOutToBeAnothersIsLeftAlone(t *testing.T) {
	inScene(t, func(s *scene) {
		mend := s.refuseChanges(syscall.EIO)
		s.start()
		other := s.given
		other.Mirror.VFS, other.Mirror.Identity = s.disk, "s3://another"
		owner, err := New(s.Context(), other)
		kit.Must(t, err)
		kit.Must(t, owner.Close(context.Background()))
		mend()
		s.wantState(time.Minute, http.StatusOK, "degraded", "s3://another")
		s.read(s.ssts[0])
	})
}

func TestWrongPermissionsStillStopASidecar(t *testing.T) {
	inScene(t, func(s *scene) {
		s.refuseChanges(fs.ErrPermission)
		_, err := New(s.Context(), s.given)
		if !errors.Is(err, fs.ErrPermission) {
			t.Error(err)
		}
	})
}

func TestASidecarWaitsForASlowStart(t *testing.T) {
	inScene(t, func(s *scene) {
		copies := s.fillDirectory()
		s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
			if op == faultfs.OpOpen || op == faultfs.OpList || op == faultfs.OpLock {
				pass(DefaultDiskTimeout * 3 / 4)
			}
			return nil
		})
		s.start()
		if s.Status().Objects != copies {
			t.Errorf("%+v", s.Status())
		}
	})
}
