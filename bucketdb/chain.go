package bucketdb

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// transactions are those of an image of a database's tables.
type transactions interface {
	// Records is as in [replica.DB].
	Records(ctx context.Context, after, last int64, limit int) ([]replica.Record, error)
	Close() error
}

// chain rebuilds the batches of a log from their stubs and the transactions. Since each
// batch has the digest of the one before, the digest of the last one proves that the
// whole chain matches the log.
type chain struct {
	identity batch.Identity
	records  transactions

	number int64
	sum    digest.Digest // of the last batch
	at     replica.Position
	counts Progress

	page []replica.Record // already read, but belonging to later batches
	read int64            // the last transaction read
	// The last rows, which tips are made of.
	record  replica.Record
	chunk   replica.Chunk
	payload replica.Payload
}

// add adds the next batch. It reads only what a stub has.
func (c *chain) add(ctx context.Context, stub *batch.Batch) error {
	b := *stub
	records, err := c.take(ctx, b.After.Transaction)
	if err != nil {
		return err
	}
	b.Identity, b.Number, b.Previous, b.Rows.Records = c.identity, c.number+1, c.sum, records
	if n := len(records); n > 0 {
		c.record = records[n-1]
	}
	if n := len(b.Rows.Chunks); n > 0 {
		c.chunk = b.Rows.Chunks[n-1]
	}
	if n := len(b.Rows.Payloads); n > 0 {
		c.payload = b.Rows.Payloads[n-1]
	}
	b.Tip = c.tip(b.After)
	c.sum, c.number, c.at = batch.Sum(b.Encode()), b.Number, b.After
	c.counts.Batches++
	c.counts.Transactions += int64(len(records))
	c.counts.TotalChunks += int64(len(b.Rows.Chunks))
	return nil
}

func (c *chain) tip(at replica.Position) (t batch.Tip) {
	if c.record.ID == at.Transaction && at.Transaction != 0 {
		t.Record = batch.RecordSum(c.record.Bytes)
	}
	if c.chunk.Row == at.Chunk {
		t.Chunk = c.chunk.Digest
	}
	if c.payload.Row == at.Payload {
		t.Payload = c.payload.Digest
	}
	return t
}

// take returns the next transactions up to an id.
func (c *chain) take(ctx context.Context, last int64) ([]replica.Record, error) {
	size := 0
	for c.read < last {
		more, err := c.records.Records(ctx, c.read, math.MaxInt64-1, 1<<20)
		if err != nil {
			return nil, err
		}
		if len(more) == 0 {
			c.read = math.MaxInt64
			break
		}
		c.page, c.read = append(c.page, more...), lastOf(more)
		if size += 1 << 20; size > 2*batch.MaxSize {
			return nil, damage.Errorf("the transactions up to %d do not fit in one batch", last)
		}
	}
	n, _ := slices.BinarySearchFunc(c.page, last+1, func(r replica.Record, id int64) int { return cmp.Compare(r.ID, id) })
	taken := c.page[:n:n]
	c.page = c.page[n:]
	return taken, nil
}
