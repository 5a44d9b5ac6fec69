package local

import (
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Trust says whether the remote is asked before a copy is read.
type Trust uint8

// The grades of trust, from the most to the least.
const (
	Trusted     Trust = iota // it is not asked
	Unconfirmed              // it is asked, and the copy is read if it does not answer
	Suspect                  // the copy is read only once it has answered
)

// TrustOf returns the trust in a path's copy.
func (x *Index) TrustOf(path objectstore.Path) Trust {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if _, ok := x.unsettled[path]; ok {
		return Suspect
	}
	if e := x.entries[path]; e != nil {
		return e.trust
	}
	return Trusted
}

// SetTrust marks a copy, which may be nil. Only Trusted ends a suspicion.
func (x *Index) SetTrust(e *Entry, trust Trust) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if e != nil && (trust == Trusted || trust > e.trust) {
		e.trust = trust
	}
}

// SuspectUntil makes every copy of a path Suspect, later ones too, until Settle is called after a time.
func (x *Index) SuspectUntil(path objectstore.Path, until time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unsettled[path] = until
}

// EndSuspicions ends the marks of Unsettle whose time has passed. Their copies need one more confirmation.
func (x *Index) EndSuspicions(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for path, until := range x.unsettled {
		if now.Before(until) {
			continue
		}
		delete(x.unsettled, path)
		if e := x.entries[path]; e != nil {
			e.trust = max(e.trust, Unconfirmed)
		}
	}
}
