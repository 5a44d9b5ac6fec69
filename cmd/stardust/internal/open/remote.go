package open

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// Remote is where push, clone and pull find the other database: in a file, or in a
// store.
type Remote struct {
	Text string // the URL or path as the user gave it
	File string // the path of a database file; empty for a store
}

// FindRemote tells files from stores: a URL is a store and so is a directory; every
// other path is a file.
func FindRemote(text string) (Remote, error) {
	text = fileurl.Slashed(text)
	if !fileurl.IsPath(text) {
		if u, err := url.Parse(text); err == nil && len(u.Scheme) > 1 { // one letter is a drive
			return Remote{Text: text}, nil
		}
	}
	if err := checkLocal(text); err != nil {
		return Remote{}, err
	}
	info, err := os.Stat(text)
	switch {
	case err == nil && info.IsDir():
		if !fileurl.IsPath(text) {
			text = "./" + text
		}
		return Remote{Text: text}, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return Remote{}, ui.About(ui.Quote(text), err)
	}
	return Remote{text, text}, nil
}

// Absolute returns the place in a form that works from every directory.
func (p Remote) Absolute() (string, error) {
	if p.File != "" {
		return filepath.Abs(p.Text)
	}
	absolute, err := bucketurl.Absolute(p.Text)
	return absolute, asUsage(err)
}

// LocalDir returns the directory of a store on this machine, and nothing for any other place.
func LocalDir(text string) string {
	p, err := FindRemote(text)
	if text == "" || err != nil || p.File != "" {
		return ""
	}
	absolute, err := p.Absolute()
	if err != nil || fileurl.IsPath(absolute) {
		return absolute
	}
	u, err := url.Parse(absolute)
	if err != nil || u.Scheme != "file" {
		return ""
	}
	return fileurl.Path(u)
}

// CheckOther refuses a place that is the database itself.
func (p Remote) CheckOther(file string) error {
	one, err := os.Stat(file)
	if err != nil || p.File == "" {
		return nil // opening it will say what is wrong
	}
	if two, err := os.Stat(p.File); err == nil && os.SameFile(one, two) {
		return ui.Usagef("%s is the database itself", ui.Quote(p.Text))
	}
	return nil
}

// InStore calls fn with the store. With write, a local directory that is missing is made, for this user alone.
func (p Remote) InStore(ctx context.Context, o *Opener, write bool, fn func(objectstore.Store) error) error {
	return o.WithPrefix(ctx, p.Text, write, func(store objectstore.Store) error {
		// Within an existing store, the database's directory would be made like any other.
		if dir := LocalDir(p.Text); write && dir != "" && !Exists(dir) {
			if err := system.MkdirPrivate(dir); err != nil {
				return err
			}
			defer os.Remove(dir) // succeeds only if nothing was stored
		}
		return fn(store)
	})
}

// Connect opens the store for a caller that keeps it until it calls end, and tries again by itself. Only a
// patient one waits for an outage as a job does. A local directory must exist: it may be a disk that is not mounted.
func (p Remote) Connect(ctx context.Context, o *Opener, patient bool) (_ objectstore.Store, end func() error, _ error) {
	own := Opener{Bandwidth: o.Bandwidth, KnownDir: o.KnownDir, storedURL: o.storedURL}
	if patient {
		own.Outage = o.Outage
	}
	return own.openPrefix(ctx, p.Text, file.Options{MustExist: true}, upstreamRetries)
}

// InBucket is InStore for the database there, which is opened if it is encrypted; see
// Opener.unlock.
func (p Remote) InBucket(ctx context.Context, o *Opener, db *stardust.DB, fn func(objectstore.Store) error) error {
	return p.InStore(ctx, o, false, func(store objectstore.Store) error {
		store, err := o.unlock(ctx, store, db)
		if err != nil {
			return err
		}
		if isEncrypted(store) {
			_ = p.Cache(store).Observe(store) // only an unencrypted store can fail this
		}
		return fn(store)
	})
}

// InFile calls fn with the database in the file, which must exist. db is the command's other database, or nil.
func (p Remote) InFile(ctx context.Context, o *Opener, db *stardust.DB, write bool, fn func(*stardust.DB) error) error {
	if (*core.DB)(db).Encrypted() {
		o.Keys.AllowPlain(p.File)
	}
	run := func(s *Session) error { return fn(s.DB) }
	if !write {
		if _, err := os.Stat(p.File); errors.Is(err, fs.ErrNotExist) {
			return ui.About(ui.Quote(p.Text), errors.New("there is no such file or directory"))
		}
		return o.Read(ctx, p.File, nil, run)
	}
	if (*core.DB)(db).Encrypted() { // as for a bucket: after a change of passphrase, the copy has only the old one
		o.Keys.like = (*core.DB)(db)
		err := o.Write(ctx, p.File, false, run)
		o.Keys.like = nil
		if !isKeyError(err) {
			return err
		}
	}
	return o.Write(ctx, p.File, false, run)
}
