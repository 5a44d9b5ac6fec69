package container

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
)

// Sparse files let many processes each write their own tables, and share the pages that they have not changed.
//
// A base is a closed database file without content, which never changes. A sparse file is a copy of it whose pages are
// holes. Beside it lie a hard link to the base (FILE-base), a list of the pages that it has written (FILE-pages), and its
// chunk records (FILE-records).
//
// Invariants:
//
//   - A valid page is never all zeros. So a page of zeros is a hole, and is read from the base.
//   - A page is durably in the list before SQLite's WAL stops having it. A listed page is never read from the base. So if
//     a fault zeroes a written page, the read fails its checksum, and does not show the older page of the base.
//   - A record only waits for its upload, so it is never synced. It keeps its offset, but lies in a file of its own, because a
//     sync of the tables would write it to the disk too.
//   - A sparse file is disposable: its writer goes on if it loses its names. Those names are never used again.

const (
	baseSuffix     = "-base"
	pageListSuffix = "-pages"
	recordsSuffix  = "-records"
	// pageListMagic and the file's identity begin the list. Each entry is a page's index, in four bytes.
	pageListMagic = "SDl\x01"
	// minSparseSpare is how many bytes a sparse file backs beyond those that it needs, until it has grown much.
	minSparseSpare = 256 << 10
)

// BasePath returns the path of a sparse file's link to its base.
func BasePath(path string) string { return path + baseSuffix }

// MakeSparse creates a sparse file over a closed database file that has no content, and must never change again.
func MakeSparse(basePath, path string) (err error) {
	if err := linkOrCopy(basePath, BasePath(path)); err != nil {
		return err
	}
	from, s, err := openBaseFile(BasePath(path))
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := system.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, newFileMode)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, to.Close()) }()
	for _, e := range []Extent{{0, headSize}, {s.trailerOffset, trailerSize}} {
		if _, err := io.CopyN(io.NewOffsetWriter(to, e.Offset), io.NewSectionReader(from, e.Offset, e.Size), e.Size); err != nil {
			return err
		}
	}
	return cmp.Or(to.Truncate(s.tail), os.WriteFile(path+recordsSuffix, nil, newFileMode),
		os.WriteFile(path+pageListSuffix, pageListHeader(s.identity), newFileMode))
}

func pageListHeader(identity [16]byte) []byte {
	return slices.Concat([]byte(pageListMagic), identity[:])
}

// openBaseFile opens a base, and returns its superblock. That needs no key, since each page is authenticated.
func openBaseFile(path string) (*os.File, *superblock, error) {
	f, _, err := openFile(path, true)
	if err != nil {
		return nil, nil, err
	}
	s, _, _, err := readSuperblock(f.ReadAt, nil)
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return f, s, nil
}

// base has the pages that are holes in a sparse file. It may be used concurrently.
type base struct {
	file    *os.File
	extents extents
	list    *os.File
	records *disk

	mu       sync.Mutex
	written  map[uint32]bool // the indexes of the pages that the sparse file has written
	listSize int64
	unlisted []byte // the entries that the list still lacks
}

// openBase sets c.base if the file is sparse.
func (c *Container) openBase() (err error) {
	list, _, err := openFile(c.path+pageListSuffix, c.readOnly)
	if err != nil {
		return nil //nolint:nilerr // the name is free or another's; holes then read as damage
	}
	header := pageListHeader(c.identity)
	found := make([]byte, len(header))
	if _, err := io.ReadFull(list, found); err != nil || !slices.Equal(found, header) {
		return list.Close()
	}
	entries, err := io.ReadAll(list)
	file, s, errBase := openBaseFile(BasePath(c.path))
	if errBase != nil {
		return errors.Join(fmt.Errorf("%w: its base: %s", ErrDamaged, errBase.Error()), list.Close())
	}
	records, _, errRecords := openFile(c.path+recordsSuffix, c.readOnly)
	if errRecords != nil {
		return errors.Join(fmt.Errorf("%w: its records: %s", ErrDamaged, errRecords.Error()), list.Close(), file.Close())
	}
	c.base = &base{file: file, extents: s.extents, list: list, records: &disk{file: records}, written: make(map[uint32]bool), listSize: int64(len(header))}
	for ; len(entries) >= 4; entries = entries[4:] {
		c.base.written[binary.LittleEndian.Uint32(entries)] = true
		c.base.listSize += 4
	}
	return err
}

// IsSparse reports whether the file was made by [MakeSparse].
func (c *Container) IsSparse() bool { return c.base != nil }

// recordDisk returns the file that has the bytes of the chunk records.
func (c *Container) recordDisk() *disk {
	if c.base != nil {
		return c.base.records
	}
	return c.disk
}

// onEachDisk calls fn with the file, and with that of the records if it is another. It stops at an error.
func (c *Container) onEachDisk(fn func(*disk) error) error {
	if err := fn(c.disk); err != nil || c.base == nil {
		return err
	}
	return fn(c.base.records)
}

// readStoredPage fills p with the stored form of the page at the offset off of SQLite's database, whose file offset is at.
func (c *Container) readStoredPage(p []byte, off, at int64) (int, error) {
	n, err := c.disk.readAt(p, at)
	if c.base == nil || n < PageSize || [PageSize]byte(p) != [PageSize]byte{} || c.base.isWritten(off) {
		return n, err
	}
	if inBase, found := c.base.extents.locate(off); found {
		return c.base.file.ReadAt(p, inBase)
	}
	return n, err
}

func (b *base) isWritten(off int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.written[uint32(off/PageSize)]
}

// noteWritten records that the sparse file has its own version of a page. b may be nil.
func (b *base) noteWritten(off int64) {
	if b == nil || off >= b.extents.capacity() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if index := uint32(off / PageSize); !b.written[index] {
		b.written[index] = true
		b.unlisted = binary.LittleEndian.AppendUint32(b.unlisted, index)
	}
}

// syncList makes the list of written pages durable. b may be nil.
func (b *base) syncList() error {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.unlisted) == 0 {
		return nil
	}
	if _, err := b.list.WriteAt(b.unlisted, b.listSize); err != nil {
		return err
	}
	if err := syncFile(b.list); err != nil {
		return err
	}
	b.listSize, b.unlisted = b.listSize+int64(len(b.unlisted)), nil
	return nil
}

// mostSpare returns how many bytes beyond need a sparse file may back, so that it takes little more than its changes.
func (b *base) mostSpare(need int64) int64 {
	return max(minSparseSpare, (need-b.extents.capacity())/growthDivisor/PageSize*PageSize)
}

// close closes the files. b may be nil.
func (b *base) close() error {
	if b == nil {
		return nil
	}
	return errors.Join(b.file.Close(), b.list.Close(), b.records.file.Close())
}
