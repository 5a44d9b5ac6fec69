package local

import (
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Trust determines whether the remote must confirm a local copy before the copy is read.
type Trust uint8

// The levels of trust in a local copy, from highest to lowest.
const (
	Trusted     Trust = iota // the copy is read without asking the remote
	Unconfirmed              // the remote is asked, but the copy is read if the remote does not respond
	Suspect                  // the copy is read only after the remote has confirmed it
)

// TrustOf returns the trust level of the local copy of path. It is Suspect for a path under SuspectUntil, and
// otherwise Trusted if the path has no copy.
func (x *Index) TrustOf(path objectstore.Path) Trust {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if _, ok := x.suspectUntil[path]; ok {
		return Suspect
	}
	if e := x.entries[path]; e != nil {
		return e.trust
	}
	return Trusted
}

// SetTrust sets the trust level of the copy e, which may be nil. It never raises Suspect to Unconfirmed: only
// Trusted clears a suspicion.
func (x *Index) SetTrust(e *Entry, trust Trust) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e != nil && (trust == Trusted || trust > e.trust) {
		e.trust = trust
	}
}

// SuspectUntil makes the current and all later copies of path Suspect, until EndSuspicions is called at or after
// the time until.
func (x *Index) SuspectUntil(path objectstore.Path, until time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.suspectUntil[path] = until
}

// EndSuspicions clears the suspicions from SuspectUntil whose time has passed. The copies of those paths still need
// one more confirmation by the remote.
func (x *Index) EndSuspicions(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for path, until := range x.suspectUntil {
		if now.Before(until) {
			continue
		}
		delete(x.suspectUntil, path)
		if e := x.entries[path]; e != nil {
			e.trust = max(e.trust, Unconfirmed)
		}
	}
}
