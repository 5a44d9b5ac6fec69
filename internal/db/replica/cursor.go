package replica

import (
	"cmp"
	"context"
)

// Reader reads the rows of a database, a page at a time. The methods are those of [DB].
type Reader interface {
	Chunks(ctx context.Context, after, last int64, limit int) ([]Chunk, error)
	Payloads(ctx context.Context, after, last int64, limit int) ([]Payload, error)
	Records(ctx context.Context, after, last int64, limit int) ([]Record, error)
	LastNamed(ctx context.Context) (payload int64, err error)
}

// The limits of one page, for each method of a Reader.
const (
	PageChunks  = 4096
	PageEntries = 8192
	PageBytes   = 1 << 20
)

// Cursor goes once through the rows of one kind, ascending, and holds one page of them.
type Cursor[T any] struct {
	read  func(after int64) ([]T, error)
	id    func(*T) int64
	after int64
	page  []T
	ended bool
}

// ChunksOf returns a Cursor of the chunks after one row and up to another.
func ChunksOf(ctx context.Context, r Reader, after, last int64) *Cursor[Chunk] {
	read := func(after int64) ([]Chunk, error) { return r.Chunks(ctx, after, last, PageChunks) }
	return &Cursor[Chunk]{read: read, id: func(c *Chunk) int64 { return c.Row }, after: after}
}

// PayloadsOf returns a Cursor of the payloads after one row and up to another.
func PayloadsOf(ctx context.Context, r Reader, after, last int64) *Cursor[Payload] {
	read := func(after int64) ([]Payload, error) { return r.Payloads(ctx, after, last, PageEntries) }
	return &Cursor[Payload]{read: read, id: func(p *Payload) int64 { return p.Row }, after: after}
}

// RecordsOf returns a Cursor of the transactions after one id and up to another.
func RecordsOf(ctx context.Context, r Reader, after, last int64) *Cursor[Record] {
	read := func(after int64) ([]Record, error) { return r.Records(ctx, after, last, PageBytes) }
	return &Cursor[Record]{read: read, id: func(r *Record) int64 { return r.ID }, after: after}
}

// Peek returns the next row without taking it, or nil at the end.
func (c *Cursor[T]) Peek() (_ *T, err error) {
	if len(c.page) == 0 && !c.ended {
		if c.page, err = c.read(c.after); err != nil {
			return nil, err
		}
		c.ended = len(c.page) == 0
	}
	if c.ended {
		return nil, nil
	}
	return &c.page[0], nil
}

// Skip takes the row that Peek returned.
func (c *Cursor[T]) Skip() {
	c.after = c.id(&c.page[0])
	c.page = c.page[1:]
}

// Each calls fn with each of the remaining rows, until it returns an error.
func (c *Cursor[T]) Each(fn func(*T) error) error {
	for {
		row, err := c.Peek()
		if err != nil || row == nil {
			return err
		}
		c.Skip()
		if err := fn(row); err != nil {
			return err
		}
	}
}

// Join calls fn once for each id that either Cursor has, with the two rows of that id. The row of
// a side that lacks it is nil.
func Join[T any](a, b *Cursor[T], fn func(a, b *T)) error {
	for {
		x, errA := a.Peek()
		y, errB := b.Peek()
		if err := cmp.Or(errA, errB); err != nil || x == nil && y == nil {
			return err
		}
		if x != nil && y != nil && a.id(x) < b.id(y) {
			y = nil
		} else if x != nil && y != nil && a.id(x) > b.id(y) {
			x = nil
		}
		fn(x, y)
		if x != nil {
			a.Skip()
		}
		if y != nil {
			b.Skip()
		}
	}
}
