package local

import (
	"encoding/binary"
	"math"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Entry is a local copy in memory. Its fields never change, except the last two. It takes
// 64 bytes on purpose: there may be millions.
type Entry struct {
	Size       int64
	modified   int64                   // nanoseconds since 1970, or noTime
	labels     string                  // see appendLabels
	Attributes *objectstore.Attributes // nil: none
	// The files on disk: the startup index is valid only while they are as
	// they were.
	dataTime, metaTime int64  // nanoseconds since 1970
	metaSize           uint32 // a larger file never matches the index, and is read instead
	hashed             bool   // the form of the local name
	// retired says that the copy was replaced or removed, so its files are not to be kept
	// open. The mutex of OpenFiles guards it.
	retired bool
	trust   Trust // the mutex of Index guards it
}

// noTime stands for the zero time.Time, which has no nanoseconds.
const noTime = math.MinInt64

func newEntry(md Metadata) *Entry {
	e := &Entry{Size: md.Size, modified: noTime, labels: string(appendLabels(nil, md.ETag, md.Version, string(md.Headers)))}
	if !md.Modified.IsZero() {
		e.modified = md.Modified.UnixNano()
	}
	if !md.Attributes.Equal(objectstore.Attributes{}) {
		attributes := md.Attributes.Clone()
		e.Attributes = &attributes
	}
	return e
}

// IsOf reports whether the copy is of the object with an ETag, which may be
// empty: unknown.
func (e *Entry) IsOf(etag string) bool { return etag != "" && e.ETag() == etag }

// appendLabels appends an ETag and a version, each after its length as a varint, and headers.
func appendLabels[T string | []byte](data []byte, etag, version, headers T) []byte {
	data = append(binary.AppendUvarint(data, uint64(len(etag))), etag...)
	data = append(binary.AppendUvarint(data, uint64(len(version))), version...)
	return append(data, headers...)
}

// cutLabel returns the first of some labels, and what follows it.
func cutLabel(labels string) (label, rest string) {
	size, at := binary.Uvarint([]byte(labels))
	return labels[at:][:size], labels[at:][size:]
}

func (e *Entry) splitLabels() (etag, version, headers string) {
	etag, rest := cutLabel(e.labels)
	version, headers = cutLabel(rest)
	return etag, version, headers
}

// ETag returns the object's ETag, or "".
func (e *Entry) ETag() string {
	etag, _ := cutLabel(e.labels)
	return etag
}

// Version returns the object's version, or "".
func (e *Entry) Version() string {
	_, version, _ := e.splitLabels()
	return version
}

// Headers returns what else an S3 bucket has said of the object.
func (e *Entry) Headers() objectstore.S3Headers {
	_, _, headers := e.splitLabels()
	return objectstore.S3Headers(headers)
}

// Meta returns what the entry says about the object at path.
func (e *Entry) Meta(path objectstore.Path) objectstore.ObjectMeta {
	meta := objectstore.ObjectMeta{Path: path, Size: e.Size}
	meta.ETag, meta.Version, _ = e.splitLabels()
	if e.modified != noTime {
		meta.LastModified = time.Unix(0, e.modified).UTC()
	}
	return meta
}

// Index is the in-memory map of local copies.
type Index struct {
	mu      sync.RWMutex
	entries map[objectstore.Path]*Entry
	bytes   int64
	changes uint64
	// hidden are the former entries whose files wait for their removal. Their paths have no entry.
	hidden map[objectstore.Path]*Entry
	// unsettled are the paths of writes that may still be applied, and until when.
	unsettled map[objectstore.Path]time.Time
	overtaken map[objectstore.Path]int // see Overtake
	// common are attributes that several entries share: most objects of a store
	// have the same Content-Type.
	common map[attributesKey]*objectstore.Attributes
}

// maxCommon bounds the attributes that are shared.
const maxCommon = 1024

type attributesKey struct{ contentType, encoding, disposition, language, cache string }

func newIndex() *Index {
	return &Index{
		entries: map[objectstore.Path]*Entry{}, unsettled: map[objectstore.Path]time.Time{}, overtaken: map[objectstore.Path]int{},
		common: map[attributesKey]*objectstore.Attributes{}, hidden: map[objectstore.Path]*Entry{},
	}
}

// Get returns the entry of a path, or nil.
func (x *Index) Get(path objectstore.Path) *Entry {
	x.mu.RLock()
	e := x.entries[path]
	x.mu.RUnlock()
	return e
}

// Overtake keeps writes of a path from installing their copies, until end is called.
func (x *Index) Overtake(path objectstore.Path) (end func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.overtaken[path]++
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.overtaken[path]--
		if x.overtaken[path] == 0 {
			delete(x.overtaken, path)
		}
	}
}

// install is put for a staged copy. It reports false if that is revoked or overtaken.
func (x *Index) install(s *Staged, e *Entry) (old *Entry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	overtaken := s.OfWrite && x.overtaken[s.Path] > 0
	if overtaken || s.revoked.Load() {
		return nil, false
	}
	return x.put(s.Path, e), true
}

// put makes e the entry of path and returns the one before, which may be hidden, or nil. x.mu is held,
// unless nobody else has the index yet.
func (x *Index) put(path objectstore.Path, e *Entry) *Entry {
	e.Attributes = x.share(e.Attributes)
	old := x.entries[path]
	if old != nil {
		x.bytes -= old.Size
	} else {
		old = x.hidden[path]
		delete(x.hidden, path)
	}
	x.entries[path] = e
	x.bytes += e.Size
	x.changes++
	return old
}

// replace makes e the entry of path in place of one of the same size, and reports whether that was still there.
func (x *Index) replace(path objectstore.Path, old, e *Entry) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.entries[path] != old {
		return false
	}
	e.Attributes = x.share(e.Attributes)
	x.entries[path] = e
	x.changes++
	return true
}

// share returns attributes like a, the same for entries that have the same.
// Nobody changes them. x.mu is held.
func (x *Index) share(a *objectstore.Attributes) *objectstore.Attributes {
	if a == nil || len(a.Metadata) > 0 {
		return a
	}
	key := attributesKey{a.ContentType, a.ContentEncoding, a.ContentDisposition, a.ContentLanguage, a.CacheControl}
	if known := x.common[key]; known != nil {
		return known
	}
	if len(x.common) < maxCommon {
		x.common[key] = a
	}
	return a
}

// remove removes the entry of path: any when only is nil, else that one. It
// returns what it removed, or nil.
func (x *Index) remove(path objectstore.Path, only *Entry) *Entry {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.removeLocked(path, only)
}

// hide is remove that keeps the entry for put or takeHidden.
func (x *Index) hide(path objectstore.Path, only *Entry) *Entry {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := x.removeLocked(path, only)
	if old != nil {
		x.hidden[path] = old
	}
	return old
}

// HasFiles reports whether a path has a copy, or a hidden one.
func (x *Index) HasFiles(path objectstore.Path) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.entries[path] != nil || x.hidden[path] != nil
}

// takeHidden removes and returns the hidden entry of path, or nil.
func (x *Index) takeHidden(path objectstore.Path) *Entry {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := x.hidden[path]
	delete(x.hidden, path)
	return old
}

func (x *Index) removeLocked(path objectstore.Path, only *Entry) *Entry {
	old := x.entries[path]
	if old == nil || only != nil && old != only {
		return nil
	}
	delete(x.entries, path)
	x.bytes -= old.Size
	x.changes++
	return old
}

// Totals returns the number of entries, their bytes, and a number that changes
// with every change.
func (x *Index) Totals() (objects, bytes int64, changes uint64) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return int64(len(x.entries)), x.bytes, x.changes
}

// Indexed is an entry with its path.
type Indexed struct {
	Path  objectstore.Path
	Entry *Entry
}

// All returns the entries, in no order.
func (x *Index) All() []Indexed {
	x.mu.RLock()
	defer x.mu.RUnlock()
	all := make([]Indexed, 0, len(x.entries))
	for path, e := range x.entries {
		all = append(all, Indexed{path, e})
	}
	return all
}
