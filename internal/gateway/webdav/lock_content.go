package webdav

// Only WebDAV knows of locks, so the API, S3 and commands can change a locked file. The lock's owner believes
// that nobody has, and would overwrite that change. So the lock of a file remembers the content that its owner
// has seen or written, and the owner's changes depend on that content.

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
)

var errChangedUnderLock = errors.New("somebody has changed the file another way since it was locked: save under another name, or open the file again")

// requireLockedContent makes a request depend on the content of the locked files that it replaces, moves or removes.
// It returns errChangedUnderLock if one of them has changed already.
func (f *fileSystem) requireLockedContent(r *http.Request, c *pendingChange) error {
	if r.Method == "PROPPATCH" {
		return nil
	}
	named := strings.Join(slices.Concat(r.Header.Values("If-Match"), r.Header.Values("If")), " ")
	for _, one := range f.handler.locks.all() {
		if one.ETag == "" || !c.touches(one.lockScope) {
			continue
		}
		holds := func(look lookupFunc) bool {
			record, err := look(one.Root)
			if err != nil { // a missing file has no change to lose, and another error fails the commit
				return true
			}
			// A client that names the present entity tag has read the file again.
			return etagOf(record) == cmp.Or(f.handler.locks.knownETag(one.Token), one.ETag) || strings.Contains(named, etagOf(record))
		}
		if !holds(resolverOf(f.tree)) {
			return errChangedUnderLock
		}
		f.conditions = append(f.conditions, holds)
	}
	return nil
}

// noteContent tells the lock of a name, if there is one, which node its owner has found or put there.
func (f *fileSystem) noteContent(name string, record stardust.Record) {
	etag := ""
	if record.Kind == stardust.KindFile {
		etag = etagOf(record)
	}
	if err := f.handler.locks.setETag(f.lockPath(name), etag); err != nil {
		f.handler.options.Logger.Error("webdav: cannot save locks", "error", err)
	}
}

// knownETag returns the ETag of the lock with a token, or "" if that has ended.
func (l *lockTable) knownETag(token string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.held, func(one *lock) bool { return one.Token == token }); i >= 0 {
		return l.held[i].ETag
	}
	return ""
}

// setETag sets the ETag of a path's own lock, if there is one.
func (l *lockTable) setETag(path, etag string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.held, func(one *lock) bool { return one.Root == path })
	if i < 0 || l.held[i].ETag == etag {
		return nil
	}
	l.held[i].ETag = etag
	return l.save()
}
