package dbstore

import (
	"io"

	"github.com/stardustdb/stardust"
)

// body reads a range of a payload.
type body struct {
	*io.SectionReader
	payload *stardust.Reader
	db      *stardust.DB
	of      original
}

// WriteN writes up to n bytes to w without a buffer of the caller's; the S3 endpoint looks
// for it.
func (b *body) WriteN(w io.Writer, n int64) (int64, error) {
	_, start, size := b.Outer()
	at, _ := b.Seek(0, io.SeekCurrent) // these seeks of sections cannot fail
	_, _ = b.payload.Seek(start+at, io.SeekStart)
	n, err := b.payload.WriteN(w, min(n, size-at))
	_, _ = b.Seek(n, io.SeekCurrent)
	return n, err
}

func (b *body) Close() error { return b.payload.Close() }

// published returns the file that a body to be written is, if it is all of what a Get
// returned from this database. Such a copy moves no bytes, also between buckets.
func (s *Store) published(content io.Reader) (from original, ok bool) {
	section, ok := content.(interface {
		Outer() (io.ReaderAt, int64, int64)
	})
	if !ok {
		return from, false
	}
	outer, offset, size := section.Outer()
	b, ok := outer.(*body)
	if !ok || b.db != s.db || offset != 0 || size != b.Size() || size != b.payload.Size() {
		return from, false
	}
	return b.of, true
}
