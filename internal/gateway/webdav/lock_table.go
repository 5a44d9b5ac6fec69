package webdav

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

const (
	// maxLocks is how many locks there may be.
	maxLocks = 4096
	// movedLockLifetime is how long a lock that has moved waits for its token to be used again.
	movedLockLifetime = time.Minute
)

var (
	errTooManyLocks = errors.New("there are too many locks: unlock some, or wait until they expire")
	errNoSuchLock   = errors.New("there is no such lock here: it has ended, or is of another file")
	errNotHolder    = errors.New("the lock is another user's")
)

// lockedError says that a lock is in the way.
type lockedError struct{ root string }

func (*lockedError) Error() string { return "it is locked" }

// lockScope is a node of the tree, by its clean path with a slash in front, and perhaps all beneath it.
type lockScope struct {
	Root      string `json:"root"`
	ZeroDepth bool   `json:"zeroDepth,omitempty"`
}

func (s lockScope) covers(path string) bool {
	return path == s.Root || !s.ZeroDepth && strings.HasPrefix(path, strings.TrimSuffix(s.Root, "/")+"/")
}

func (s lockScope) overlaps(other lockScope) bool {
	return s.covers(other.Root) || other.covers(s.Root)
}

// lock is an exclusive WebDAV write lock.
type lock struct {
	lockScope
	Token string    `json:"token"`
	Owner string    `json:"owner,omitempty"` // the client's description of the owner, as XML
	User  string    `json:"user,omitempty"`  // who alone may use the token; empty for anybody
	Ends  time.Time `json:"ends"`
	// Account is the account of the user's grant. It is nil in files of earlier releases.
	Account *string `json:"account,omitempty"`
	// ETag is that of the file as the owner knows it. It is empty for a directory, and in files of earlier releases.
	ETag string `json:"etag,omitempty"`

	// mover is the client that moved the file, until the token is used again; Ends then
	// becomes granted. Under RFC 4918 a move ends a lock, so that client may have dropped it.
	mover   string
	granted time.Time
}

func (o *lock) heldBy(user string) bool { return o.User == "" || o.User == user }

// isAllowedBy reports whether a grant is of the account that made the lock, and may still write there.
func (o *lock) isAllowedBy(g *grant.Grant) bool {
	_, inside := g.Relative(o.Root)
	return (o.Account == nil || *o.Account == g.Account) && g.Write && inside
}

// pendingChange describes a writing request for the check against locks.
type pendingChange struct {
	user   string
	client string // tells clients apart as far as a request does
	scopes []lockScope
	tokens []string // the lock tokens that the request submits
	exists func(path string) bool
}

func (c *pendingChange) touches(s lockScope) bool { return slices.ContainsFunc(c.scopes, s.overlaps) }

// lockTable holds the WebDAV locks of clients, all exclusive. It is safe for concurrent use.
type lockTable struct {
	path     string // the file that stores the locks, or empty
	now      func() time.Time
	accounts Accounts // may be nil

	mu   sync.Mutex
	held []*lock
	// changes are the running writes. They block new locks, but not each other, since no client asked for that.
	changes map[*pendingChange]bool
}

// all returns copies of the locks that have not ended.
func (l *lockTable) all() []lock {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []lock
	ended := l.endedFunc()
	for _, one := range l.held {
		if !ended(one) {
			all = append(all, *one)
		}
	}
	return all
}

// endedFunc returns a function that reports whether a lock has expired by now, or has lost its account.
func (l *lockTable) endedFunc() func(*lock) bool {
	now := l.now()
	grants := make(map[string][]*grant.Grant)
	return func(one *lock) bool {
		if !one.Ends.After(now) {
			return true
		}
		if l.accounts == nil || one.User == "" {
			return false
		}
		if _, known := grants[one.User]; !known {
			grants[one.User] = l.accounts.Grants(one.User)
		}
		return !slices.ContainsFunc(grants[one.User], one.isAllowedBy)
	}
}

// isBeingChanged reports whether a change of a scope is under way. The caller holds mu.
func (l *lockTable) isBeingChanged(s lockScope) bool {
	for c := range l.changes {
		if c.touches(s) {
			return true
		}
	}
	return false
}

// removeEnded removes the locks that have ended, and the locks for which ends returns true. The caller
// holds mu.
func (l *lockTable) removeEnded(ends func(*lock) bool) (changed bool) {
	ended, before := l.endedFunc(), len(l.held)
	l.held = slices.DeleteFunc(l.held, func(one *lock) bool { return ended(one) || ends(one) })
	return len(l.held) < before
}

// beginChange admits a change that has the tokens of all locks in its way. It also grants the new
// lock wanted, unless that is nil. After success, call endChange.
func (l *lockTable) beginChange(c *pendingChange, wanted *lock) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	submits := func(one *lock) bool { return one.heldBy(c.user) && slices.Contains(c.tokens, one.Token) }
	conflicts := func(one *lock) bool { return wanted != nil && wanted.overlaps(one.lockScope) }
	changed := l.removeEnded(func(one *lock) bool {
		if !c.touches(one.lockScope) && !conflicts(one) {
			return false
		}
		// Other front ends remove and move files without regard to locks.
		return one.mover == c.client && !submits(one) || !l.isBeingChanged(one.lockScope) && !c.exists(one.Root)
	})
	for _, one := range l.held {
		if conflicts(one) || c.touches(one.lockScope) && !submits(one) {
			return &lockedError{one.Root}
		}
		if one.mover != "" && submits(one) {
			one.mover, one.Ends, changed = "", one.granted, true
		}
	}
	switch {
	case wanted == nil:
		if changed {
			_ = l.save() // a full disk must not keep a file from being deleted
		}
	case l.isBeingChanged(wanted.lockScope):
		return &lockedError{wanted.Root}
	case len(l.held) >= maxLocks:
		return errTooManyLocks
	default:
		l.held = append(l.held, new(*wanted))
		if err := l.save(); err != nil {
			l.held = l.held[:len(l.held)-1]
			return err
		}
	}
	l.changes[c] = true
	return nil
}

// endChange records that a change which beginChange admitted has finished.
func (l *lockTable) endChange(c *pendingChange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.changes, c)
}

// afterRemove ends the locks of a path and of all beneath it.
func (l *lockTable) afterRemove(path string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.removeEnded(func(one *lock) bool { return lockScope{Root: path}.covers(one.Root) }) {
		return l.save()
	}
	return nil
}

// afterReplace updates the locks after a client's move to a path, or after a copy if from is empty. The path keeps its
// own lock, which is what a save through a temporary file holds; those beneath it end. The source's locks move along,
// unless that lock or one above it is in their way.
func (l *lockTable) afterReplace(from, to, client string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	changed := l.removeEnded(func(one *lock) bool { return one.Root != to && lockScope{Root: to}.covers(one.Root) })
	over := slices.DeleteFunc(slices.Clone(l.held), func(one *lock) bool { return !one.covers(to) })
	l.removeEnded(func(one *lock) bool {
		if from == "" || !(lockScope{Root: from}).covers(one.Root) {
			return false
		}
		changed, one.Root = true, to+one.Root[len(from):]
		one.mover, one.granted = client, one.Ends
		if soon := l.now().Add(movedLockLifetime); soon.Before(one.Ends) {
			one.Ends = soon
		}
		return slices.ContainsFunc(over, func(other *lock) bool { return other.overlaps(one.lockScope) })
	})
	if changed {
		return l.save()
	}
	return nil
}

// refresh extends the lock of a path, if the request submits its token.
func (l *lockTable) refresh(c *pendingChange, path string, ends time.Time) (lock, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removeEnded(func(one *lock) bool {
		return one.covers(path) && !l.isBeingChanged(one.lockScope) && !c.exists(one.Root)
	})
	for _, one := range l.held {
		if one.covers(path) && one.heldBy(c.user) && slices.Contains(c.tokens, one.Token) {
			one.Ends, one.mover = ends, ""
			return *one, l.save()
		}
	}
	return lock{}, errNoSuchLock
}

// unlock ends a user's lock within a scope.
func (l *lockTable) unlock(token, user string, within lockScope) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.held, func(one *lock) bool { return one.Token == token && within.covers(one.Root) })
	switch {
	case i < 0 || l.endedFunc()(l.held[i]):
		return errNoSuchLock
	case !l.held[i].heldBy(user):
		return errNotHolder
	}
	l.held = slices.Delete(l.held, i, i+1)
	return l.save()
}

// openLocks loads the locks stored in a file, unless path is empty. After an error it returns an empty table.
func openLocks(path string) (*lockTable, error) {
	l := &lockTable{path: path, now: time.Now, changes: make(map[*pendingChange]bool)} //nolint:forbidigo // clients count in real seconds
	if path == "" {
		return l, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	var kept []lock
	if err == nil {
		err = json.Unmarshal(text, &kept)
	}
	if err != nil {
		return l, err
	}
	for _, one := range kept {
		if !isWellFormedProperty(ownerName, one.Owner) {
			one.Owner = escape(one.Owner) // malformed XML would spoil the listing of the whole directory
		}
		l.held = append(l.held, &one)
	}
	return l, nil
}

// save writes the locks to their file, if there is one. The caller holds mu.
func (l *lockTable) save() error {
	if l.path == "" {
		return nil
	}
	if len(l.held) == 0 {
		if err := os.Remove(l.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	text, err := json.Marshal(l.held)
	if err != nil {
		return err
	}
	written := l.path + ".new"
	if err := system.WritePrivate(written, text); err != nil {
		return errors.Join(err, os.Remove(written))
	}
	return system.Rename(written, l.path)
}
