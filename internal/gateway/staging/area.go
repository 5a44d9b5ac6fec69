package staging

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// Errors returned by an Area.
var (
	ErrNotFound = errors.New("there is no such upload: it was canceled, has expired, or never existed")
	ErrBusy     = errors.New("another request is writing to this upload")
	ErrTooMany  = errors.New("too many uploads are unfinished: finish or cancel some")
)

// Defaults of [Options].
const (
	DefaultKeep       = 24 * time.Hour
	defaultMaxUploads = 1000
	defaultPerUser    = 200
	keepDone          = 10 * time.Minute
)

// Options are the options of [Open]. Zero fields have defaults.
type Options struct {
	Keep    time.Duration // how long an upload waits for more bytes; 24 hours
	Most    int           // how many may be unfinished; 1000
	PerUser int           // of one owner; 200
	Logger  *slog.Logger  // gets failures that no caller sees; nil means none
	// Cipher, if not nil, encrypts the files of new uploads.
	Cipher *seal.Cipher
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// Area is a directory of uploads. It may be used concurrently. It holds nothing
// open between calls, so there is nothing to close.
type Area struct {
	dir     string
	options Options

	mu      sync.Mutex
	uploads map[string]*Upload
	swept   time.Time
}

// Open reads what an earlier process left in a directory, which need not exist: the
// first upload makes it, and the last removes it when nothing else is in it.
func Open(dir string, options *Options) (*Area, error) {
	a := &Area{dir: dir, uploads: map[string]*Upload{}}
	if options != nil {
		a.options = *options
	}
	o := &a.options
	if o.Keep <= 0 {
		o.Keep = DefaultKeep
	}
	if o.Most <= 0 {
		o.Most = defaultMaxUploads
	}
	if o.PerUser <= 0 {
		o.PerUser = defaultPerUser
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now //nolint:forbidigo // the default clock
	}
	if err := a.load(); err != nil {
		return nil, err
	}
	a.Sweep()
	return a, nil
}

// load reads the directory. Files that do not belong to an upload are left alone.
func (a *Area) load() error {
	entries, err := os.ReadDir(a.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	unread := make(map[string]bool) // not known to be bad, so kept for the next start
	for _, entry := range entries {
		if id, ok := strings.CutSuffix(entry.Name(), descriptionSuffix); ok && validID(id) {
			if err := a.loadOne(id); err != nil {
				_, ofDisk := errors.AsType[*fs.PathError](err)
				unread[id] = ofDisk && !errors.Is(err, fs.ErrNotExist)
				a.options.Logger.Warn("cannot resume unfinished upload", "upload", filepath.Join(a.dir, entry.Name()), "error", err)
			}
		}
	}
	for _, entry := range entries {
		ending := filepath.Ext(entry.Name())
		id := strings.TrimSuffix(entry.Name(), ending)
		left := ending == unfinishedSuffix || (ending == descriptionSuffix || ending == contentSuffix) && a.uploads[id] == nil
		if left && validID(id) && !unread[id] {
			_ = os.Remove(filepath.Join(a.dir, entry.Name())) // a leftover only costs space
		}
	}
	return nil
}

func (a *Area) loadOne(id string) error {
	text, err := readBounded(a.filePath(id, descriptionSuffix))
	if err != nil {
		return err
	}
	var cipher *seal.Cipher
	if a.options.Cipher != nil && !json.Valid(text) { // earlier releases wrote plain ones
		cipher = a.options.Cipher
		text, err = cipher.OpenAlone(text, []byte(id+descriptionSuffix))
		if err != nil {
			return err
		}
	}
	u, err := parseDescription(text, id)
	if err != nil {
		return err
	}
	u.cipher = cipher
	if !u.Done && u.Offset > 0 {
		file, err := a.openContent(u, os.O_RDONLY)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // closing a reader loses nothing
		extent, err := file.Extent()
		if err != nil {
			return err
		}
		u.Offset = min(u.Offset, extent) // the client sends the rest again
	}
	a.uploads[id] = u
	return nil
}

// Create begins an upload and returns it with its id. It returns ErrTooMany when
// there are too many already.
func (a *Area) Create(u Upload) (Upload, error) {
	a.Sweep()
	a.mu.Lock()
	defer a.mu.Unlock()
	all, own := 0, 0
	for _, other := range a.uploads {
		if !other.Done {
			all++
			if other.Owner == u.Owner {
				own++
			}
		}
	}
	if all >= a.options.Most || own >= a.options.PerUser {
		return u, ErrTooMany
	}
	var random [idSize]byte
	_, _ = rand.Read(random[:]) // never fails
	u.ID, u.Offset, u.Done, u.Active = hex.EncodeToString(random[:]), 0, false, false
	u.cipher = a.options.Cipher
	u.Metadata, u.Touched = maps.Clone(u.Metadata), a.options.Now().UTC()
	if err := a.save(&u); err != nil {
		return u, err
	}
	kept := u
	a.uploads[u.ID] = &kept
	return u, nil
}

// Get returns an upload.
func (a *Area) Get(id string) (Upload, error) {
	a.Sweep()
	a.mu.Lock()
	defer a.mu.Unlock()
	u := a.uploads[id]
	if u == nil {
		return Upload{}, ErrNotFound
	}
	return *u, nil
}

// List returns the unfinished uploads, least recently written first.
func (a *Area) List() []Upload {
	a.Sweep()
	a.mu.Lock()
	defer a.mu.Unlock()
	var list []Upload
	for _, u := range a.uploads {
		if !u.Done {
			list = append(list, *u)
		}
	}
	slices.SortFunc(list, func(x, y Upload) int { return x.Touched.Compare(y.Touched) })
	return list
}

// Expires returns when an upload expires if it gets no more bytes.
func (a *Area) Expires(u *Upload) time.Time {
	if u.Done {
		return u.Touched.Add(keepDone)
	}
	return u.Touched.Add(a.options.Keep)
}

// Sweep ends uploads that have expired. It looks at most once a second.
func (a *Area) Sweep() {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.options.Now()
	if since := now.Sub(a.swept); since >= 0 && since < time.Second {
		return
	}
	a.swept = now
	for id, u := range a.uploads {
		if !u.Active && !now.Before(a.Expires(u)) {
			if err := a.remove(id); err != nil {
				a.options.Logger.Warn("cannot remove expired upload", "upload", a.filePath(id, descriptionSuffix), "error", err)
			}
		}
	}
}

// Remove ends an upload and removes its bytes. It returns ErrBusy while bytes
// arrive.
func (a *Area) Remove(id string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch u := a.uploads[id]; {
	case u == nil:
		return ErrNotFound
	case u.Active:
		return ErrBusy
	}
	return a.remove(id)
}
