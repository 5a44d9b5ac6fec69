package local

import (
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/maphash"
	"maps"
	"strconv"
	"strings"
	"sync"

	"github.com/stardustdb/stardust/internal/base/invariants"
	"github.com/stardustdb/stardust/objectstore"
)

// LockName is the name of the lock file, which also identifies a directory as a mirror's (RFC 0034, Filesystem
// layout).
const LockName = "LOCK"

// The names, suffixes and length limits of the other files in a mirror's directory.
const (
	indexName     = "INDEX"
	indexTempName = "INDEX.tmp"

	objectSuffix = ".obj"
	metaSuffix   = ".meta"
	sumsSuffix   = ".sums"
	// hashedBasePrefix begins the base of a hashed file name, which has a hash of the whole path in place of the
	// object's own name.
	hashedBasePrefix = "sha256-"

	prefixLength = 2 * md5.Size
	// maxNameLength is the longest file name that common file systems accept, in bytes.
	maxNameLength = 255
	// maxBaseLength is the longest object name that can appear in a file name, in bytes. It allows for the MD5
	// prefix, the suffixes, and the 20 digits of any temporary file's counter.
	maxBaseLength = maxNameLength - prefixLength - len(".") - len(objectSuffix+metaSuffix+".") - 20
)

// FileName is the name of a copy's object file: the MD5 prefix of the parent path, a dot, the base name, and
// ".obj".
type FileName string

func (f FileName) object() string { return string(f) }

// Meta returns the name of the copy's .meta file.
func (f FileName) Meta() string { return string(f) + metaSuffix }

func (f FileName) sums() string { return string(f) + sumsSuffix }

// Temp returns the name of a temporary file of the object.
func (f FileName) Temp(counter uint64) string { return string(f) + "." + decimal(counter) }

func (f FileName) metaTemp(counter uint64) string {
	return string(f) + metaSuffix + "." + decimal(counter)
}

func decimal(n uint64) string { return strconv.FormatUint(n, 10) }

// FileKind is the type of a file in a mirror's directory, as determined from the file's name alone.
type FileKind int

const (
	unrelatedFile FileKind = iota // not one of the mirror's files, and never touched
	// ObjectFile is the kind of a .obj file, which holds an object's content.
	ObjectFile
	// MetaFile is the kind of a .meta file, which holds an object's metadata.
	MetaFile
	sumsFile
	tempFile
)

// Classify returns the kind of the file with the given name. For an object, .meta or .sums file, it also returns
// the FileName of the copy. For a temporary file, it also returns the file's counter.
func Classify(name string) (kind FileKind, of FileName, counter uint64) {
	if len(name) <= prefixLength || name[prefixLength] != '.' || !isLowerHex(name[:prefixLength]) {
		return unrelatedFile, "", 0
	}
	if isObjectName(name) {
		return ObjectFile, FileName(name), 0
	}
	if stem, ok := strings.CutSuffix(name, metaSuffix); ok && isObjectName(stem) {
		return MetaFile, FileName(stem), 0
	}
	stem, ok := strings.CutSuffix(name, sumsSuffix)
	if ok && isObjectName(stem) {
		return sumsFile, FileName(stem), 0
	}
	dot := strings.LastIndexByte(name, '.')
	stem, digits := name[:dot], name[dot+1:]
	if !isObjectName(strings.TrimSuffix(stem, metaSuffix)) || strings.Trim(digits, "0123456789") != "" {
		return unrelatedFile, "", 0
	}
	counter, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return unrelatedFile, "", 0
	}
	return tempFile, "", counter
}

// isObjectName reports whether name is the name of an object file. name must begin with an MD5 prefix and a dot.
func isObjectName(name string) bool {
	return len(name) > prefixLength+len(".")+len(objectSuffix) && strings.HasSuffix(name, objectSuffix)
}

func isLowerHex(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

// Layout gives every object path a file name that no other path has, even on case-insensitive file systems. It also
// maps each MD5 prefix back to its parent path.
//
// A path claims its name while a local copy is being written, and as long as the copy exists. Claims are
// reference-counted for each path.
type Layout struct {
	md5Sum             func(string) [md5.Size]byte
	foldSeed, pathSeed maphash.Seed

	mu       sync.Mutex
	byPrefix map[string]*parentDir // keyed by the hexadecimal MD5 prefix
	byPath   map[string]*parentDir
	claims   int // the total number of claims of all paths
	// plainNameOwners maps the hash of each plain (unhashed) file name in use, in lower case, to the ownerKey of the
	// path that owns the name. extraClaims counts the owner's claims beyond the first, which few paths have.
	plainNameOwners map[uint64]uint64
	extraClaims     map[uint64]int
}

// parentDir is a parent path that has claimed objects, with the MD5 prefix of their file names.
type parentDir struct {
	path, prefix string
	claims       int
}

func newLayout() *Layout {
	return &Layout{
		md5Sum:          func(s string) [md5.Size]byte { return md5.Sum([]byte(s)) },
		foldSeed:        maphash.MakeSeed(),
		pathSeed:        maphash.MakeSeed(),
		byPrefix:        map[string]*parentDir{},
		byPath:          map[string]*parentDir{},
		plainNameOwners: map[uint64]uint64{},
		extraClaims:     map[uint64]int{},
	}
}

// presize makes room for the plain names of count paths.
func (l *Layout) presize(count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	owners := make(map[uint64]uint64, count)
	maps.Copy(owners, l.plainNameOwners)
	l.plainNameOwners = owners
}

// claim reserves a file name for path, and reports whether it is a hashed name. It fails if the path is invalid, or
// if another parent path already uses the same MD5 prefix. Each claim needs a release.
func (l *Layout) claim(path objectstore.Path) (name FileName, hashed bool, err error) {
	if hashed, err = l.claimForm(path, false); err != nil {
		return "", false, err
	}
	return l.Name(path, hashed), hashed, nil
}

// claimForm claims path, and reports whether the path got its hashed name. That is the case if hashed is true, or
// if the path cannot have its plain name.
func (l *Layout) claimForm(path objectstore.Path, hashed bool) (bool, error) {
	if _, err := objectstore.KeyPath(string(path)); err != nil {
		return false, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	dir, err := l.getOrCreateParent(path.Parent())
	if err != nil {
		return false, err
	}
	dir.claims++
	l.claims++
	if hashed || !canUsePlainName(path) {
		return true, nil
	}
	key, owner := l.foldKey(dir.prefix, path.Base()), l.ownerKey(dir.prefix, path.Base())
	switch currentOwner, ok := l.plainNameOwners[key]; {
	case !ok:
		l.plainNameOwners[key] = owner
	case currentOwner == owner:
		l.extraClaims[key]++
	default:
		return true, nil
	}
	return false, nil
}

// reserve keeps paths that differ only in case from taking the name of a file whose path is unknown. The file's own
// path can still claim the name. A reservation is never released.
func (l *Layout) reserve(name FileName) {
	prefix, base := string(name[:prefixLength]), strings.TrimSuffix(string(name[prefixLength+1:]), objectSuffix)
	l.mu.Lock()
	defer l.mu.Unlock()
	key := l.foldKey(prefix, base)
	_, isOwned := l.plainNameOwners[key]
	if !isOwned {
		l.plainNameOwners[key] = l.ownerKey(prefix, base)
	}
}

// release undoes one claim of path. hashed is the form of the name that was claimed.
func (l *Layout) release(path objectstore.Path, hashed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	dir := l.byPath[path.Parent()]
	invariants.Check(dir != nil && dir.claims > 0 && l.claims > 0, "a claim of %q was given back twice", path)
	if dir == nil {
		return
	}
	if !hashed {
		key := l.foldKey(dir.prefix, path.Base())
		switch l.extraClaims[key] {
		case 0:
			delete(l.plainNameOwners, key)
		case 1:
			delete(l.extraClaims, key)
		default:
			l.extraClaims[key]--
		}
	}
	l.claims--
	if dir.claims--; dir.claims == 0 {
		delete(l.byPath, dir.path)
		delete(l.byPrefix, dir.prefix)
	}
}

// Count returns the number of file name claims of all paths.
func (l *Layout) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.claims
}

// Name returns the hashed or plain file name of path, without claiming it.
func (l *Layout) Name(path objectstore.Path, hashed bool) FileName {
	l.mu.Lock()
	dir := l.byPath[path.Parent()]
	l.mu.Unlock()
	var prefix string
	if dir != nil {
		prefix = dir.prefix
	} else {
		prefix = l.prefix(path.Parent())
	}
	if hashed {
		return hashedName(prefix, path)
	}
	return plainName(prefix, path.Base())
}

// isHashedNameOf reports whether found is the hashed rather than the plain file name of path. Any path gets its
// hashed name while a path that differs only in case owns the plain name. The error reports that found is neither
// name.
func (l *Layout) isHashedNameOf(path objectstore.Path, found FileName) (hashed bool, err error) {
	if hashed = !canUsePlainName(path) || found != l.Name(path, false); hashed && found != l.Name(path, true) {
		return false, fmt.Errorf("%q is not a local name of %q", found, string(path))
	}
	return hashed, nil
}

// claimExisting claims path with the form of name that its existing file has. It fails if the path cannot have that
// name, or if its MD5 prefix conflicts with another parent's.
func (l *Layout) claimExisting(path objectstore.Path, hashed bool) error {
	got, err := l.claimForm(path, hashed)
	if err == nil && got != hashed {
		l.release(path, got)
		err = fmt.Errorf("%q cannot have the local name %q", string(path), l.Name(path, hashed))
	}
	return err
}

// PathOf returns the object path of a file name. It returns false for a hashed name, and for an unknown MD5 prefix.
func (l *Layout) PathOf(name FileName) (objectstore.Path, bool) {
	base := strings.TrimSuffix(string(name[prefixLength+1:]), objectSuffix)
	if isHashedBase(base) {
		return "", false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	dir := l.byPrefix[string(name[:prefixLength])]
	switch {
	case dir == nil:
		return "", false
	case dir.path == "":
		return objectstore.Path(base), true
	}
	return objectstore.Path(dir.path + "/" + base), true
}

// getOrCreateParent returns the parentDir for a parent path. It fails if another parent has the same MD5 prefix.
// l.mu is held.
func (l *Layout) getOrCreateParent(path string) (*parentDir, error) {
	if dir := l.byPath[path]; dir != nil {
		return dir, nil
	}
	prefix := l.prefix(path)
	if other := l.byPrefix[prefix]; other != nil {
		return nil, fmt.Errorf("MD5 prefix %s already stands for %q and cannot be used for %q", prefix, other.path, path)
	}
	// Clone the path, so that the parentDir does not keep the longer object path in memory.
	dir := &parentDir{path: strings.Clone(path), prefix: prefix}
	l.byPath[dir.path], l.byPrefix[prefix] = dir, dir
	return dir, nil
}

// prefix returns the MD5 prefix of a parent path. The sum is over the path
// with a leading slash, as in the examples of RFC 0034.
func (l *Layout) prefix(parent string) string {
	sum := l.md5Sum("/" + parent)
	return hex.EncodeToString(sum[:])
}

// ownerKey returns a hash of a plain file name as it is spelled, which identifies its path.
func (l *Layout) ownerKey(prefix, base string) uint64 {
	return maphash.Comparable(l.pathSeed, [2]string{prefix, base})
}

// foldKey returns a hash of a plain file name that ignores the case of ASCII letters.
func (l *Layout) foldKey(prefix, base string) uint64 {
	var h maphash.Hash
	h.SetSeed(l.foldSeed)
	_, _ = h.WriteString(prefix)
	for i := range len(base) {
		c := base[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		_ = h.WriteByte(c)
	}
	return h.Sum64()
}

func plainName(prefix, base string) FileName { return FileName(prefix + "." + base + objectSuffix) }

func hashedName(prefix string, path objectstore.Path) FileName {
	sum := sha256.Sum256([]byte(path))
	return plainName(prefix, hashedBasePrefix+hex.EncodeToString(sum[:]))
}

// canUsePlainName reports whether the object's own name is valid in a file name on every file system.
func canUsePlainName(path objectstore.Path) bool {
	if _, err := objectstore.ParsePath(string(path)); err != nil {
		return false
	}
	base := path.Base()
	if len(base) > maxBaseLength || isHashedBase(base) {
		return false
	}
	for i := range len(base) {
		// Reject non-ASCII bytes too, since some file systems apply Unicode normalization to names.
		if c := base[i]; c < ' ' || c > '~' || strings.IndexByte(`\:*?"<>|`, c) >= 0 {
			return false
		}
	}
	return true
}

// isHashedBase reports whether an object's own name looks like a hashed name, ignoring case. Such an object gets a
// hashed name itself, to avoid collisions.
func isHashedBase(base string) bool {
	return len(base) == len(hashedBasePrefix)+2*sha256.Size &&
		strings.EqualFold(base[:len(hashedBasePrefix)], hashedBasePrefix) &&
		isLowerHex(strings.ToLower(base[len(hashedBasePrefix):]))
}
