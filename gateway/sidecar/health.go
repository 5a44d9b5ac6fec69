package sidecar

import (
	"cmp"
	"fmt"
)

// state says how much of what the policy keeps is local.
type state string

const (
	warming    state = "warming"         // the sidecar is not ready yet
	warmed     state = "warm"            // all is local now
	idle       state = "no database yet" // there is nothing to keep
	catchingUp state = "catching up"     // what is missing is being downloaded
	degraded   state = "degraded"        // something cannot be made local, and is tried again
)

// health is what the pages say of a sidecar.
type health struct {
	state   state
	missing int
	notice  string // for the operator, though nothing fails
	err     error  // why something is not local, or else of the latest call to the upstream
}

// health returns how the sidecar is doing now.
func (s *Sidecar) health() health {
	start, warmth := s.start.Load(), s.mirror.Handle().Warmth()
	h := health{missing: warmth.Missing, err: cmp.Or(start.err, s.mirror.Handle().DiskErr(), s.manifestErr(), warmth.Err)}
	if s.database != nil {
		h.notice = s.database.Notice()
	}
	if warmth.Unmirrorable > 0 {
		h.notice = fmt.Sprintf("objects that cannot be mirrored: %d; the last: %v", warmth.Unmirrorable, warmth.Refusal)
	}
	switch {
	case !start.ready && !s.admitted.Load():
		h.state = warming
	case h.err != nil:
		h.state = degraded
	case h.missing > 0 || !warmth.Listed:
		h.state = catchingUp
	case s.database != nil && !s.database.hasDatabase(s.mirror.Handle()):
		h.state = idle
	default:
		h.state = warmed
	}
	h.err = cmp.Or(h.err, s.calls.Failure())
	return h
}

// manifestErr says why the database's newest manifest is not mirrored; nil if it is.
func (s *Sidecar) manifestErr() error {
	if s.database == nil {
		return nil
	}
	return s.database.Err()
}
