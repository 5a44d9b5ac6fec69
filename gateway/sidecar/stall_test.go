package sidecar

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
)

// freezer stops a disk. The calls that it has held have their effect when it thaws.
type freezer struct {
	mu    sync.Mutex
	reads bool          // are held too
	gate  chan struct{} // nil while the disk works
}

// hold waits while the disk is frozen for a call, and reports whether it was.
func (f *freezer) hold(op faultfs.Op) bool {
	f.mu.Lock()
	gate, reads := f.gate, f.reads
	f.mu.Unlock()
	held := gate != nil && (reads || op != faultfs.OpOpen && op != faultfs.OpRead && op != faultfs.OpList)
	if held {
		<-gate
	}
	return held
}

func (f *freezer) freeze(reads bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads = reads
	if f.gate == nil {
		f.gate = make(chan struct{})
	}
}

func (f *freezer) thaw() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.gate != nil {
		close(f.gate)
		f.gate = nil
	}
}

func (s *scene) wantStatus(status int, r request) {
	s.Helper()
	got := s.call(r.method, "/mirror/"+r.key, r.header, r.body)
	if got.status != status {
		s.Fatalf("%s %s: %d %.200q, want %d", r.method, r.key, got.status, got.body, status)
	}
}

func TestAFrozenDiskIsGoneAroundReportedAndIsCaughtUpWith(t *testing.T) {
	for _, reads := range []bool{false, true} {
		inScene(t, func(s *scene) {
			var disk freezer
			defer disk.thaw()
			s.given.Mirror.VFS = faultfs.New(s.disk, func(op faultfs.Op, _ string) error {
				disk.hold(op)
				return nil
			})
			s.given.WriteOnce = true // so that a read shows what its copy holds
			s.startKeepingAll()
			before := s.Status()
			disk.freeze(reads)
			s.impatient = true
			began := time.Now()
			for i := range 3 {
				s.read(s.ssts[i])
				key := fmt.Sprint("new/", i)
				s.wantStatus(http.StatusOK, request{method: http.MethodPut, key: key, body: []byte(key)})
				s.read(key)
			}
			s.wantStatus(http.StatusNoContent, request{method: http.MethodDelete, key: s.ssts[0]})
			took := time.Since(began)
			if took > 2*DefaultDiskTimeout { // once for reads, once for changes
				t.Errorf("the requests took %v", took)
			}
			s.wantState(time.Hour, http.StatusOK, "degraded", "the disk does not answer")
			disk.thaw()
			s.wantState(5*time.Second, http.StatusOK, "warm", "")
			after := s.Status()
			if after.Objects != before.Objects+2 || after.Counters.Downloads != before.Counters.Downloads+3 {
				t.Errorf("before %+v\nafter %+v", before, after)
			}
		})
	}
}
