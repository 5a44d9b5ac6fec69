package bucketdb

import (
	"context"
	"errors"
	"iter"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// A group has about groupBytes of chunks at most, and its rows take about groupMemory.
const groupBytes, groupMemory = 64 << 20, 24 << 20

// group is batches on their way into a file. They are applied in one commit: pushes
// are often small, and a durable commit for each would dominate the time.
type group struct {
	update
	requests bucket.Requests
	last     *batchlog.Batch // nil before the first of the log
	batches  int64
	bytes    int64 // of memory that the rows take, about
	content  int64 // bytes of chunks
}

// errReload says that a file cannot get past a batch by applying its rows.
var errReload = errors.New("the batch needs the log's whole state")

// needsReload reports whether taking the log's state may help after an error of applying batches.
// GC may have moved the chunks of a batch, or deleted them once they were forgotten.
func needsReload(err error) bool {
	return errors.Is(err, errReload) || errors.Is(err, bucket.ErrPackLost)
}

// newGroup returns an empty group that follows what the file has.
func (p *puller) newGroup() *group { return &group{update: update{to: p.local}, last: p.last} }

// applyBatches applies the batches after the file's last one, up to the head or the revision of the
// options.
func (p *puller) applyBatches(ctx context.Context, head *batchlog.Batch) error {
	if p.options.At != 0 && p.options.At == p.local.Transaction {
		return nil
	}
	p.tally.expect(head.After.Chunk - p.local.Chunk)
	return p.applyAll(ctx, p.bucket.Log.Range(ctx, batchlog.NumberOf(p.last)+1, head.Number))
}

// applyAll applies batches that follow the file's last one, in groups.
func (p *puller) applyAll(ctx context.Context, batches iter.Seq2[*batchlog.Batch, error]) error {
	g := p.newGroup()
	for l, err := range batches {
		if err != nil {
			return err
		}
		// A removal gets a group of its own, since it may remove rows of the batches before it.
		if p.isFull(g) || l.Rows.Removal != nil {
			if err := p.applyGroup(ctx, g); err != nil {
				return err
			}
			g = p.newGroup()
		}
		if err := p.gather(g, l); err != nil {
			return err
		}
		if p.options.At != 0 && l.After.Transaction >= p.options.At {
			break
		}
	}
	return p.applyGroup(ctx, g)
}

// isFull reports whether it is time to apply a group. Chunks that stay in the bucket count as rows only.
func (p *puller) isFull(g *group) bool {
	return g.rows.Removal != nil || g.batches >= p.options.groupBatches || g.bytes >= groupMemory || !p.partial && g.content >= groupBytes
}

// gather adds the next batch to a group.
func (p *puller) gather(g *group, l *batchlog.Batch) error {
	if l.Expired != nil {
		return errReload
	}
	if err := p.bucket.Follows(g.last, l); err != nil {
		return err
	}
	if l.Abandons || l.Snapshot != (digest.Digest{}) {
		return errReload
	}
	const chunkBytes, payloadBytes, entryBytes, recordBytes = 256, 96, 16, 64
	g.requests.AddBatch(l)
	for _, c := range l.Rows.Chunks {
		g.rows.Chunks = append(g.rows.Chunks, c)
		g.bytes += chunkBytes
		g.content += c.Size
	}
	for _, payload := range l.Rows.Payloads {
		g.rows.Payloads = append(g.rows.Payloads, payload)
		g.bytes += payloadBytes + entryBytes*int64(len(payload.Entries))
	}
	to := l.After
	for _, r := range l.Rows.Records {
		if p.options.At != 0 && r.ID > p.options.At {
			to.Transaction = max(g.to.Transaction, lastOf(g.rows.Records))
			break
		}
		g.rows.Records = append(g.rows.Records, r)
		g.bytes += recordBytes + int64(len(r.Bytes))
	}
	g.rows.Removal, g.to, g.last = l.Rows.Removal, to, l
	g.batches++
	return nil
}

// applyGroup fetches the chunks of a group, and applies it in one commit.
func (p *puller) applyGroup(ctx context.Context, g *group) error {
	if g.batches > 0 {
		// If the last batch is no stray, neither are those that it follows.
		stray, err := p.bucket.Log.IsTrimmed(ctx, g.last.Number, g.last)
		if err != nil {
			return err
		}
		if stray {
			return errReload
		}
	}
	if g.rows.Empty() && g.to == p.local { // such as a batch that moves the horizon
		p.last = g.last
		return nil
	}
	from, draft := p.local, p.db.draft()
	defer draft.Close()
	wanted := g.requests
	if p.partial {
		draft.Leave(lazy.PlacesOf(g.requests))
		wanted = p.worthCaching(g.requests)
	}
	if err := p.fetch(ctx, wanted, draft); err != nil {
		return err
	}
	if err := p.apply(ctx, draft, g.to, g.rows.Pages()); err != nil {
		return p.blame(err, g.last)
	}
	p.last = g.last
	p.tally.committed(from, &g.update, g.batches)
	return nil
}

// worthCaching returns the requests whose content a cached replica keeps unasked: what came inside the newest
// batches. It costs no request, and would be lost with those batches, which the cache could then not send again.
func (p *puller) worthCaching(all bucket.Requests) (worth bucket.Requests) {
	const newest = 1024 // batches, which hold at most 30 MiB
	for _, r := range all {
		if p.options.cached && r.Data != nil && (p.head == nil || r.Number > p.head.Number-newest) {
			worth = append(worth, r)
		}
	}
	return worth
}
