package webdav

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/webdav"
)

// maxLocks is how many locks there may be.
const maxLocks = 4096

// tokenScheme begins tokens, which are URIs. Short tokens help: litmus, and possibly
// other clients, allow only 200 bytes for a condition with a token and two entity tags.
const tokenScheme = "lock:"

// lock is what a client holds.
type lock struct {
	Token     string    `json:"token"`
	Root      string    `json:"root"`
	Owner     string    `json:"owner,omitempty"` // XML
	ZeroDepth bool      `json:"zeroDepth,omitempty"`
	Ends      time.Time `json:"ends"`

	inner string // its token in memory
}

// locks are the locks of clients. The protocol's library keeps them in memory under
// tokens that anybody can guess; here they get different tokens, and outlast the
// process.
type locks struct {
	memory webdav.LockSystem
	path   string // of the file that keeps them, if any

	mu   sync.Mutex
	held []lock
	// writers are the requests without a lock of their own that write just now.
	writers map[string]*writers
}

// writers are the requests writing to one path. They prevent others from locking it
// until the last one ends. They don't exclude each other, since no client asked for
// that.
type writers struct {
	inner string // their lock in memory
	n     int
}

// openLocks reads the locks that have not ended. With an error there are none.
func openLocks(path string) (*locks, error) {
	l := &locks{memory: webdav.NewMemLS(), path: path, writers: make(map[string]*writers)}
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
	now := time.Now() //nolint:forbidigo // the protocol's library knows no other clock
	for _, one := range kept {
		if left := one.Ends.Sub(now); left > 0 {
			if one.inner, err = l.memory.Create(now, one.details(left)); err == nil {
				l.held = append(l.held, one)
			}
		}
	}
	return l, nil
}

func (o *lock) details(left time.Duration) webdav.LockDetails {
	return webdav.LockDetails{Root: o.Root, Duration: left, OwnerXML: o.Owner, ZeroDepth: o.ZeroDepth}
}

// save writes the file, if there is one, and drops locks that have ended. The caller
// holds mu.
func (l *locks) save(now time.Time) error {
	l.dropEnded(now)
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
	if err := os.WriteFile(written, text, 0o600); err != nil {
		return errors.Join(err, os.Remove(written))
	}
	return os.Rename(written, l.path)
}

// dropEnded forgets the locks that have ended. The caller holds mu.
func (l *locks) dropEnded(now time.Time) {
	l.held = slices.DeleteFunc(l.held, func(one lock) bool { return !one.Ends.After(now) })
}

// create locks something for a client.
func (l *locks) create(now time.Time, details webdav.LockDetails) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.held) >= maxLocks {
		l.dropEnded(now)
	}
	if len(l.held) >= maxLocks {
		return "", errors.New("there are too many locks: unlock some, or wait until they expire")
	}
	inner, err := l.memory.Create(now, details)
	if err != nil {
		return "", err
	}
	one := lock{tokenScheme + rand.Text(), details.Root, details.OwnerXML, details.ZeroDepth, now.Add(details.Duration), inner}
	l.held = append(l.held, one)
	if err := l.save(now); err != nil {
		l.held = l.held[:len(l.held)-1]
		return "", errors.Join(err, l.memory.Unlock(now, inner))
	}
	return one.Token, nil
}

// find returns the index of a client's lock. The caller holds mu.
func (l *locks) find(token string) (int, error) {
	i := slices.IndexFunc(l.held, func(one lock) bool { return one.Token == token })
	if i < 0 {
		return 0, webdav.ErrNoSuchLock
	}
	return i, nil
}

// inner maps a client's token to its in-memory token, or to an invalid one if unknown.
func (l *locks) inner(token string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i, err := l.find(token); err == nil {
		return l.held[i].inner
	}
	return ""
}

// join adds a request to those that write at a path, unless a client locked it.
func (l *locks) join(now time.Time, details webdav.LockDetails) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if w := l.writers[details.Root]; w != nil {
		w.n++
		return w.inner, nil
	}
	inner, err := l.memory.Create(now, details)
	if err == nil {
		l.writers[details.Root] = &writers{inner, 1}
	}
	return inner, err
}

// leave is the end of a request that joined.
func (l *locks) leave(now time.Time, inner string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for root, w := range l.writers {
		if w.inner != inner {
			continue
		}
		if w.n--; w.n > 0 {
			return nil
		}
		delete(l.writers, root)
		return l.memory.Unlock(now, inner)
	}
	return webdav.ErrNoSuchLock
}
