package bucketdb

import (
	"context"

	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/replica"
)

// sendDifference takes the log from a position to the state of a file that has forgotten: any
// number of batches with chunks alone, and then one with all else.
func (p *pusher) sendDifference(ctx context.Context, from replica.Position) error {
	d, err := differenceOf(ctx, p.db, from, p.options.At, p.options.differenceBytes)
	if err != nil {
		return err
	}
	p.goal = d.goal
	for unsent := len(d.rows.Chunks); ; {
		b := p.next(from)
		if b.After, err = p.chunks(ctx, b, from); err != nil {
			return err
		}
		unsent -= len(b.Rows.Chunks)
		last := b.After.Chunk == d.goal.Chunk
		if last && unsent == 0 {
			return p.finish(ctx, b, d)
		}
		if n := len(b.Rows.Chunks); n > 0 {
			b.After.Chunk, b.Tip.Chunk = b.Rows.Chunks[n-1].Row, b.Rows.Chunks[n-1].Digest
			if err := p.write(ctx, b); err != nil {
				return err
			}
		}
		if from = b.After; last {
			return errOvertaken
		}
	}
}

// finish writes the batch that has the last chunks and the rest of a difference.
func (p *pusher) finish(ctx context.Context, b *batch.Batch, d *difference) error {
	b.Expiring, b.After, b.Tip = true, d.goal, d.tip
	b.Rows.Payloads, b.Rows.Records, b.Rows.Removal = d.rows.Payloads, d.rows.Records, d.rows.Removal
	if d.state == nil {
		return p.write(ctx, b)
	}
	object, sum, err := d.state.Snapshot(p.bucket.identity, b.Number)
	if err == nil {
		b.Snapshot, err = sum, p.bucket.putState(ctx, b.Number, sum, object)
	}
	if err == nil {
		err = p.write(ctx, b)
	}
	if err == nil {
		p.report.count(d.state, b.Before)
	}
	return err
}

// count adds the payloads and transactions that a state has beyond a position.
func (r *Report) count(s *batch.State, after replica.Position) {
	for row := range s.Payloads {
		if row > after.Payload {
			r.Payloads++
		}
	}
	for id := range s.Records {
		if id > after.Transaction {
			r.Transactions++
		}
	}
}
