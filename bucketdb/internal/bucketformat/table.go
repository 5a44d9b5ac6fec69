package bucketformat

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// rowsPerPage is how many rows one page of a pagedList holds.
const rowsPerPage = 1 << 12

// pagedList holds rows in memory, ascending by id. Unlike a slice, it grows without copying all its rows.
type pagedList[T interface{ id() int64 }] struct {
	pages [][]T
	size  int
}

func (l *pagedList[T]) at(i int) *T { return &l.pages[i/rowsPerPage][i%rowsPerPage] }

// indexAfter returns the index of the first row whose id is greater than id.
func (l *pagedList[T]) indexAfter(id int64) int {
	return sort.Search(l.size, func(i int) bool { return (*l.at(i)).id() > id })
}

// find returns the row with an id, or nil.
func (l *pagedList[T]) find(id int64) *T {
	i := l.indexAfter(id - 1)
	if i == l.size || (*l.at(i)).id() != id {
		return nil
	}
	return l.at(i)
}

// add appends a row. If its id was already used, as after a lost batch, the rows from that id on are dropped first.
func (l *pagedList[T]) add(row T) {
	if l.size > 0 && (*l.at(l.size - 1)).id() >= row.id() {
		l.truncateAfter(row.id() - 1)
	}
	page := l.size / rowsPerPage
	if page == len(l.pages) {
		l.pages = append(l.pages, nil)
	}
	l.pages[page] = append(l.pages[page][:l.size%rowsPerPage], row)
	l.size++
}

// truncateAfter drops the rows whose ids are greater than id.
func (l *pagedList[T]) truncateAfter(id int64) { l.size = l.indexAfter(id) }

// between yields the rows whose ids are greater than after and at most last.
func (l *pagedList[T]) between(after, last int64) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for i := l.indexAfter(after); i < l.size; i++ {
			if row := l.at(i); (*row).id() > last || !yield(row) {
				return
			}
		}
	}
}

func (l *pagedList[T]) all() iter.Seq[*T] { return l.between(0, math.MaxInt64) }

func (l *pagedList[T]) deleteFunc(shouldDelete func(*T) bool) {
	kept := 0
	for row := range l.all() {
		if !shouldDelete(row) {
			*l.at(kept) = *row
			kept++
		}
	}
	l.size = kept
}

// spooledTable stores encoded rows in a spool, which spills to a temporary file. Only the rows' ids and offsets are
// always in memory.
type spooledTable struct {
	index      pagedList[tableRow]
	bytes      *spool.Spool // holds each row as a 4-byte length followed by the row's bytes
	staleBytes int64        // total size of the rows in the spool that were replaced
}

// tableRow is a row's id and its offset in a spooledTable's spool.
type tableRow struct{ row, offset int64 }

func (r tableRow) id() int64 { return r.row }

func newSpooledTable() *spooledTable { return &spooledTable{bytes: new(spool.Spool)} }

func (t *spooledTable) add(id int64, data []byte) { t.index.add(tableRow{id, t.write(data)}) }

func (t *spooledTable) write(data []byte) (offset int64) {
	offset = t.bytes.Size()
	var size [4]byte
	binary.LittleEndian.PutUint32(size[:], uint32(len(data)))
	_, _ = t.bytes.Write(size[:]) // writing to a spool never fails
	_, _ = t.bytes.Write(data)
	return offset
}

func (t *spooledTable) read(r *tableRow) ([]byte, error) {
	var size [4]byte
	if _, err := t.bytes.ReadAt(size[:], r.offset); err != nil {
		return nil, err
	}
	data := make([]byte, binary.LittleEndian.Uint32(size[:]))
	_, err := t.bytes.ReadAt(data, r.offset+int64(len(size)))
	return data, err
}

// remove drops the rows with the given ids, which must be sorted.
func (t *spooledTable) remove(ids []int64) {
	if len(ids) == 0 {
		return
	}
	t.index.deleteFunc(func(r *tableRow) bool {
		_, found := slices.BinarySearch(ids, r.row)
		return found
	})
}

// compact copies the current rows to a new spool if more than half of the old spool is stale. Otherwise a log with
// many forgets would fill the disk.
func (t *spooledTable) compact() error {
	if t.staleBytes <= t.bytes.Size()/2 {
		return nil
	}
	fresh := newSpooledTable()
	for r := range t.index.all() {
		data, err := t.read(r)
		if err != nil {
			return err
		}
		fresh.add(r.row, data)
	}
	t.bytes.Close()
	*t = *fresh
	return nil
}

// digestSet is a set of digests, each shortened to 8 bytes to save memory. That is enough here, since a database
// file repeats these checks with whole digests.
type digestSet []uint64

func (s *digestSet) add(d digest.Digest) { *s = append(*s, catalog.ShortHash(d)) }

// has reports whether the set contains d. The set must be sorted.
func (s digestSet) has(d digest.Digest) bool {
	_, found := slices.BinarySearch(s, catalog.ShortHash(d))
	return found
}
