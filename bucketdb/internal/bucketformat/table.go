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

// listPage is how many rows a list allocates at a time.
const listPage = 1 << 12

// list is rows in memory, ascending by id. Unlike a slice, it grows without being copied.
type list[T interface{ id() int64 }] struct {
	pages [][]T
	size  int
}

func (l *list[T]) at(i int) *T { return &l.pages[i/listPage][i%listPage] }

// after returns the index of the first row with a greater id.
func (l *list[T]) after(id int64) int {
	return sort.Search(l.size, func(i int) bool { return (*l.at(i)).id() > id })
}

// find returns the row with an id, or nil.
func (l *list[T]) find(id int64) *T {
	i := l.after(id - 1)
	if i == l.size || (*l.at(i)).id() != id {
		return nil
	}
	return l.at(i)
}

// add appends a row. If ids are used again, as after a lost batch, the later row counts.
func (l *list[T]) add(row T) {
	if l.size > 0 && (*l.at(l.size - 1)).id() >= row.id() {
		l.cutAfter(row.id() - 1)
	}
	page := l.size / listPage
	if page == len(l.pages) {
		l.pages = append(l.pages, nil)
	}
	l.pages[page] = append(l.pages[page][:l.size%listPage], row)
	l.size++
}

// cutAfter drops the rows with greater ids.
func (l *list[T]) cutAfter(id int64) { l.size = l.after(id) }

// between yields the rows after one id and up to another.
func (l *list[T]) between(after, last int64) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for i := l.after(after); i < l.size; i++ {
			if row := l.at(i); (*row).id() > last || !yield(row) {
				return
			}
		}
	}
}

func (l *list[T]) all() iter.Seq[*T] { return l.between(0, math.MaxInt64) }

func (l *list[T]) deleteFunc(goes func(*T) bool) {
	kept := 0
	for row := range l.all() {
		if !goes(row) {
			*l.at(kept) = *row
			kept++
		}
	}
	l.size = kept
}

// table is encoded rows in a spool. Only their ids and offsets are in memory.
type table struct {
	index list[tableRow]
	bytes *spool.Spool // each row is its length in 4 bytes, and then itself
	waste int64        // bytes of rows that were replaced
}

type tableRow struct{ row, offset int64 }

func (r tableRow) id() int64 { return r.row }

func newTable() *table { return &table{bytes: new(spool.Spool)} }

func (t *table) add(id int64, data []byte) { t.index.add(tableRow{id, t.write(data)}) }

func (t *table) write(data []byte) (offset int64) {
	offset = t.bytes.Size()
	var size [4]byte
	binary.LittleEndian.PutUint32(size[:], uint32(len(data)))
	_, _ = t.bytes.Write(size[:]) // it never fails
	_, _ = t.bytes.Write(data)
	return offset
}

func (t *table) read(r *tableRow) ([]byte, error) {
	var size [4]byte
	if _, err := t.bytes.ReadAt(size[:], r.offset); err != nil {
		return nil, err
	}
	data := make([]byte, binary.LittleEndian.Uint32(size[:]))
	_, err := t.bytes.ReadAt(data, r.offset+int64(len(size)))
	return data, err
}

// remove drops the rows with some ids, which ascend.
func (t *table) remove(ids []int64) {
	if len(ids) == 0 {
		return
	}
	t.index.deleteFunc(func(r *tableRow) bool {
		_, found := slices.BinarySearch(ids, r.row)
		return found
	})
}

// compact copies the rows to a new spool if most of the old one is waste. Otherwise a log with
// many forgets would fill the disk.
func (t *table) compact() error {
	if t.waste <= t.bytes.Size()/2 {
		return nil
	}
	fresh := newTable()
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

// digestSet is the first 8 bytes of many digests. It serves checks that a file repeats in full.
type digestSet []uint64

func (s *digestSet) add(d digest.Digest) { *s = append(*s, catalog.ShortSum(d)) }

// has reports whether the set, which must be sorted, has a digest.
func (s digestSet) has(d digest.Digest) bool {
	_, found := slices.BinarySearch(s, catalog.ShortSum(d))
	return found
}
