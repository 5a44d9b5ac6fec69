package webdav

import (
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/webdav"
)

// maxTimeout is the longest that a lock lasts without renewal, whatever the client
// requests: a vanished client must not lock others out forever.
const maxTimeout = 24 * time.Hour

// boundTimeout caps a lock request at maxTimeout, so that the response is accurate.
func boundTimeout(header http.Header) {
	first, _, _ := strings.Cut(header.Get("Timeout"), ",")
	first = strings.TrimSpace(first)
	seconds, err := strconv.ParseUint(strings.TrimPrefix(first, "Second-"), 10, 64)
	if first == "" || first == "Infinite" || err == nil && seconds > uint64(maxTimeout/time.Second) {
		header.Set("Timeout", "Second-"+strconv.Itoa(int(maxTimeout/time.Second)))
	}
}

// requestLocks are the locks as one request has them. Its paths begin at a directory of
// the tree; the locks are of the whole tree.
type requestLocks struct {
	locks *locks
	root  string
	// method tells whose locks they are: those that LOCK makes are the client's, and
	// other requests make some that end with them.
	method string
}

func (r *requestLocks) path(name string) string {
	if name == "" {
		return ""
	}
	return path.Join("/", r.root, name)
}

// beneath returns a lock's root as the request knows it, if it may.
func (r *requestLocks) beneath(full string) (string, bool) {
	if r.root == "" {
		return full, true
	}
	rest, ok := strings.CutPrefix(full, "/"+r.root)
	return "/" + strings.TrimPrefix(rest, "/"), ok && (rest == "" || rest[0] == '/')
}

// Confirm implements webdav.LockSystem.
func (r *requestLocks) Confirm(now time.Time, name0, name1 string, conditions ...webdav.Condition) (func(), error) {
	known := make([]webdav.Condition, len(conditions))
	for i, c := range conditions {
		c.Token = r.locks.inner(c.Token)
		known[i] = c
	}
	return r.locks.memory.Confirm(now, r.path(name0), r.path(name1), known...)
}

// Create implements webdav.LockSystem.
func (r *requestLocks) Create(now time.Time, details webdav.LockDetails) (string, error) {
	details.Root = r.path(details.Root)
	if r.method != "LOCK" {
		return r.locks.join(now, details)
	}
	return r.locks.create(now, details)
}

// Refresh implements webdav.LockSystem.
func (r *requestLocks) Refresh(now time.Time, token string, duration time.Duration) (webdav.LockDetails, error) {
	l := r.locks
	l.mu.Lock()
	defer l.mu.Unlock()
	i, err := l.find(token)
	if err != nil {
		return webdav.LockDetails{}, err
	}
	root, ok := r.beneath(l.held[i].Root)
	if !ok {
		return webdav.LockDetails{}, webdav.ErrNoSuchLock
	}
	details, err := l.memory.Refresh(now, l.held[i].inner, duration)
	if err != nil {
		return details, err
	}
	details.Root = root
	l.held[i].Ends = now.Add(duration)
	return details, l.save(now)
}

// Unlock implements webdav.LockSystem.
func (r *requestLocks) Unlock(now time.Time, token string) error {
	l := r.locks
	if r.method != "LOCK" && r.method != "UNLOCK" {
		return l.leave(now, token)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i, err := l.find(token)
	if err != nil {
		return err
	}
	if _, ok := r.beneath(l.held[i].Root); !ok {
		return webdav.ErrNoSuchLock
	}
	if err := l.memory.Unlock(now, l.held[i].inner); err != nil {
		return err
	}
	l.held = slices.Delete(l.held, i, i+1)
	return l.save(now)
}

var _ webdav.LockSystem = (*requestLocks)(nil)
