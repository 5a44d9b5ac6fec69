package local

import (
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// Entry is the in-memory metadata of one local copy. Its fields never change, except isRetired and trust. It is
// packed into 64 bytes on purpose, since there may be millions of entries.
type Entry struct {
	Size           int64
	modified       int64                   // last-modified time in nanoseconds since 1970, or noTime
	packedMetadata string                  // ETag, version and headers, encoded by packMetadata
	Attributes     *objectstore.Attributes // nil if the object has no attributes
	// The next three fields describe the copy's files on disk. A record of the startup index is valid only while
	// the files still match them.
	objectFileTime, metaFileTime int64  // nanoseconds since 1970
	metaFileSize                 uint32 // a larger .meta file never matches, and is read at startup
	hasHashedName                bool   // the file name has a hash in place of the object's name
	// isRetired is true once the copy was replaced or removed, so that its files must not be kept open.
	// OpenFiles.mu guards it.
	isRetired bool
	trust     Trust // guarded by Index.mu
}

// noTime encodes the zero time.Time, which cannot be expressed in nanoseconds since 1970.
const noTime = math.MinInt64

func newEntry(md Metadata) *Entry {
	e := &Entry{Size: md.Size, modified: noTime, packedMetadata: string(packMetadata(nil, md.ETag, md.Version, string(md.Headers)))}
	if !md.Modified.IsZero() {
		e.modified = md.Modified.UnixNano()
	}
	if !md.Attributes.Equal(objectstore.Attributes{}) {
		attributes := md.Attributes.Clone()
		e.Attributes = &attributes
	}
	return e
}

// HasETag reports whether the copy has the given ETag. An empty etag means unknown, and matches no copy.
func (e *Entry) HasETag(etag string) bool { return etag != "" && e.ETag() == etag }

// packMetadata appends etag and version to data, each preceded by its length as a varint, and then appends headers.
func packMetadata[T string | []byte](data []byte, etag, version, headers T) []byte {
	data = append(binary.AppendUvarint(data, uint64(len(etag))), etag...)
	data = append(binary.AppendUvarint(data, uint64(len(version))), version...)
	return append(data, headers...)
}

// cutField splits the first length-prefixed field from a string that packMetadata has encoded.
func cutField(labels string) (label, rest string) {
	size, at := binary.Uvarint([]byte(labels))
	return labels[at:][:size], labels[at:][size:]
}

func (e *Entry) unpackMetadata() (etag, version, headers string) {
	etag, rest := cutField(e.packedMetadata)
	version, headers = cutField(rest)
	return etag, version, headers
}

// ETag returns the object's ETag, or "".
func (e *Entry) ETag() string {
	etag, _ := cutField(e.packedMetadata)
	return etag
}

// Version returns the object's version, or "".
func (e *Entry) Version() string {
	_, version, _ := e.unpackMetadata()
	return version
}

// Headers returns the additional S3 response headers that are stored with the copy, such as its encryption
// settings.
func (e *Entry) Headers() objectstore.S3Headers {
	_, _, headers := e.unpackMetadata()
	return objectstore.S3Headers(headers)
}

// Meta returns the entry's metadata as the ObjectMeta of the object at path.
func (e *Entry) Meta(path objectstore.Path) objectstore.ObjectMeta {
	meta := objectstore.ObjectMeta{Path: path, Size: e.Size}
	meta.ETag, meta.Version, _ = e.unpackMetadata()
	if e.modified != noTime {
		meta.LastModified = time.Unix(0, e.modified).UTC()
	}
	return meta
}

// Index is the in-memory map from each path to the Entry of its local copy. It may be used concurrently.
type Index struct {
	// IsImmutable selects the paths that CountImmutable counts. It may be nil, and must be set before the index is
	// used.
	IsImmutable func(objectstore.Path) bool

	mu             sync.RWMutex
	entries        map[objectstore.Path]*Entry
	bytes          int64
	immutableCount int64
	changeCount    uint64
	// hidden holds the entries that reads must not see, but whose files are not yet removed. Their paths are absent
	// from entries.
	hidden map[objectstore.Path]*Entry
	// unfreed is what Dir.UnfreedBytes returns. It is here, since hiding an entry must add to it in the same step.
	unfreed atomic.Int64
	// suspectUntil has the paths with a failed write that the remote may still apply, and the time until which that
	// is possible.
	suspectUntil    map[objectstore.Path]time.Time
	blockedInstalls map[objectstore.Path]int // the number of active BlockWriteInstalls calls, by path
	// sharedAttributes interns attribute values, so that entries can share them. Most objects of a store have the
	// same Content-Type.
	sharedAttributes map[attributesKey]*objectstore.Attributes
}

// maxSharedAttributes limits how many distinct attribute values the index interns.
const maxSharedAttributes = 1024

type attributesKey struct{ contentType, encoding, disposition, language, cache string }

func newIndex() *Index {
	return &Index{
		entries: map[objectstore.Path]*Entry{}, suspectUntil: map[objectstore.Path]time.Time{}, blockedInstalls: map[objectstore.Path]int{},
		sharedAttributes: map[attributesKey]*objectstore.Attributes{}, hidden: map[objectstore.Path]*Entry{},
	}
}

// Get returns the entry of a path, or nil.
func (x *Index) Get(path objectstore.Path) *Entry {
	x.mu.RLock()
	e := x.entries[path]
	x.mu.RUnlock()
	return e
}

// BlockWriteInstalls prevents writes of path from installing their local copies until end is called. A write or
// delete that has bypassed the path's queue uses it, so that an earlier write cannot install an outdated copy.
func (x *Index) BlockWriteInstalls(path objectstore.Path) (end func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.blockedInstalls[path]++
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.blockedInstalls[path]--
		if x.blockedInstalls[path] == 0 {
			delete(x.blockedInstalls, path)
		}
	}
}

// install makes e the entry of the staged copy's path, and returns the previous entry. It returns false if the
// staged copy was revoked, or if BlockWriteInstalls blocks it.
func (x *Index) install(s *StagedCopy, e *Entry) (old *Entry, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	overtaken := s.IsFromWrite && x.blockedInstalls[s.Path] > 0
	if overtaken || s.revoked.Load() {
		return nil, false
	}
	return x.put(s.Path, e), true
}

// put makes e the entry of path. It returns the previous entry, which may be a hidden entry, or nil. x.mu is held,
// unless no other goroutine can use the index yet.
func (x *Index) put(path objectstore.Path, e *Entry) *Entry {
	e.Attributes = x.internAttributes(e.Attributes)
	old := x.entries[path]
	if old != nil {
		x.bytes -= old.Size
	} else {
		old = x.hidden[path]
		delete(x.hidden, path)
		x.countIfImmutable(path, 1)
		if old != nil {
			x.unfreed.Add(-old.Size) // the new files have replaced the hidden ones
		}
	}
	x.entries[path] = e
	x.bytes += e.Size
	x.changeCount++
	return old
}

// replace swaps the entry old for e, which must have the same size. It returns false, and changes nothing, if old
// is not the path's current entry.
func (x *Index) replace(path objectstore.Path, old, e *Entry) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.entries[path] != old {
		return false
	}
	e.Attributes = x.internAttributes(e.Attributes)
	x.entries[path] = e
	x.changeCount++
	return true
}

// internAttributes returns attributes equal to a, shared with other entries where possible. The result must not be
// modified. x.mu is held.
func (x *Index) internAttributes(a *objectstore.Attributes) *objectstore.Attributes {
	if a == nil || len(a.Metadata) > 0 {
		return a
	}
	key := attributesKey{a.ContentType, a.ContentEncoding, a.ContentDisposition, a.ContentLanguage, a.CacheControl}
	if known := x.sharedAttributes[key]; known != nil {
		return known
	}
	if len(x.sharedAttributes) < maxSharedAttributes {
		x.sharedAttributes[key] = a
	}
	return a
}

// remove removes and returns the entry of path, or returns nil. If only is not nil, the entry is removed only if it
// equals only.
func (x *Index) remove(path objectstore.Path, only *Entry) *Entry {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.removeLocked(path, only)
}

// hide is like remove, but keeps the entry in x.hidden until put or takeHidden takes it.
func (x *Index) hide(path objectstore.Path, only *Entry) *Entry {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := x.removeLocked(path, only)
	if old != nil {
		x.hidden[path] = old
		x.unfreed.Add(old.Size)
	}
	return old
}

// HasFiles reports whether path has a local copy, or a hidden copy whose files are not yet removed.
func (x *Index) HasFiles(path objectstore.Path) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.entries[path] != nil || x.hidden[path] != nil
}

// takeHidden removes and returns the hidden entry of path, or nil. The caller takes its size from x.unfreed.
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
	x.countIfImmutable(path, -1)
	x.bytes -= old.Size
	x.changeCount++
	return old
}

// Totals returns the number of entries, their total size in bytes, and a counter that grows with every change to
// the entries.
func (x *Index) Totals() (objects, bytes int64, changes uint64) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return int64(len(x.entries)), x.bytes, x.changeCount
}

// countIfImmutable adds change to the count of immutable copies, if path is immutable. x.mu is held.
func (x *Index) countIfImmutable(path objectstore.Path, change int64) {
	if x.IsImmutable != nil && x.IsImmutable(path) {
		x.immutableCount += change
	}
}

// CountImmutable returns the number of entries whose paths IsImmutable selects.
func (x *Index) CountImmutable() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.immutableCount
}

// takeEntriesOf moves all entries of other into x, which has none. other must not be used again.
func (x *Index) takeEntriesOf(other *Index) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.entries, x.hidden, x.sharedAttributes = other.entries, other.hidden, other.sharedAttributes
	x.bytes, x.immutableCount, x.changeCount = other.bytes, other.immutableCount, other.changeCount
	x.unfreed.Add(other.unfreed.Load())
}

// PathEntry is an index entry together with its object path.
type PathEntry struct {
	Path  objectstore.Path
	Entry *Entry
}

// All returns a snapshot of all entries, in no particular order.
func (x *Index) All() []PathEntry {
	x.mu.RLock()
	defer x.mu.RUnlock()
	all := make([]PathEntry, 0, len(x.entries))
	for path, e := range x.entries {
		all = append(all, PathEntry{path, e})
	}
	return all
}
