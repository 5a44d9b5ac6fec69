package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// Errors of Draft.Apply and Draft.Add.
var (
	// ErrMoved: the database has other rows than those that the draft follows.
	ErrMoved = errors.New("somebody else wrote to the database meanwhile")
	// ErrMismatch: a chunk's bytes are not those that its digest names.
	ErrMismatch = errors.New("bytes do not match their digest")
)

// Draft is rows on their way into a database: first Add the bytes of their
// chunks, in parallel if you like, then Apply, then Close.
type Draft struct {
	db *DB
	// ofUpstream says that the rows are those of the file's upstream.
	ofUpstream bool

	mu      sync.Mutex
	records map[int64]heap.Location // by the chunk's row
	applied bool

	partial   bool                    // chunks may be missing
	locations []catalog.PackLocations // where they are
	moves     []catalog.Location
	locate    Locator // or nil
}

// NewDraft returns an empty Draft. The caller closes it.
func (d *DB) NewDraft() *Draft { return &Draft{db: d, records: make(map[int64]heap.Location)} }

// NewUpstreamDraft returns a Draft whose Apply commits for a
// [commit.Upstream]. It uses no memory from the database's budget, since the callers
// waiting for the commit may hold all of it.
func (d *DB) NewUpstreamDraft() *Draft {
	t := d.NewDraft()
	t.ofUpstream = true
	return t
}

// Add compares a chunk's bytes with its digest and stores them. It may be called
// concurrently.
func (t *Draft) Add(ctx context.Context, c Chunk, data []byte) error {
	if err := c.Verify(data); err != nil {
		return err
	}
	_, end, err := t.db.parts.Begin(ctx)
	if err != nil {
		return err
	}
	t.db.parts.Heap.Pace()
	location, err := t.db.parts.Heap.Append(c.Digest, data)
	if err == nil {
		t.mu.Lock()
		t.records[c.Row] = location
		t.mu.Unlock()
	}
	return end(err)
}

// Leave records the locations of chunks that are not added because the file is partial.
// Multi-chunk payloads are then not verified against their digests; only their chunks
// are, when they are read.
func (t *Draft) Leave(locations []PackLocations) {
	t.partial = true
	t.locations = append(t.locations, locations...)
}

// LeaveAll is Leave for a caller that knows where all chunks are, the file's earlier ones too.
func (t *Draft) LeaveAll(locate Locator) { t.partial, t.locate = true, locate }

// Move records new locations of chunks, which ascend by row. They override those given to Leave.
func (t *Draft) Move(to []catalog.Location) { t.moves = to }

// Apply writes the rows in one durable commit. Their chunks must have been passed to
// Add or Leave. The database must be at position after, or Apply returns ErrMoved. The
// rows end at position to, which may be beyond the last chunk and payload if later ones
// were removed. A payload that does not match its chunks is ErrMismatch.
func (t *Draft) Apply(ctx context.Context, after, to Position, rows *Pages) error {
	if err := t.verify(ctx, rows); err != nil {
		return err
	}
	if rows.Removal != nil { // so that nothing freed now is reused while others may read it
		if err := t.db.parts.Heap.Learn(); err != nil {
			return err
		}
	}
	return t.db.queued(ctx, func(ctx context.Context, q *commit.Queue) (err error) {
		plan := func(p *commit.Plan) error { return t.plan(ctx, p, after, to, rows) }
		if t.ofUpstream {
			err = q.ApplyRemoteCommits(ctx, len(t.records) > 0, plan)
		} else {
			_, err = q.Commit(ctx, commit.Write{PublishesChunks: true, Local: true, IsPulledFromBucket: true, Plan: plan})
		}
		t.applied = err == nil
		return err
	})
}

func (t *Draft) plan(ctx context.Context, p *commit.Plan, after, to Position, rows *Pages) error {
	tx := p.Tx()
	at, err := tx.Position()
	if err != nil {
		return err
	}
	if at != after {
		return ErrMoved
	}
	if rows.Removal == nil {
		return t.replay(ctx, p, to, rows)
	}
	depart := func(payloads []catalog.Payload, chunks []catalog.Chunk) error {
		return t.db.parts.Depart(tx, payloads, chunks)
	}
	return tx.ApplyRemoval(ctx, rows.Removal, to, depart, func() error { return t.replay(ctx, p, to, rows) })
}

func (t *Draft) replay(ctx context.Context, p *commit.Plan, to Position, rows *Pages) error {
	tx := p.Tx()
	err := rows.Each(func(page *Rows) error { return cmp.Or(ctx.Err(), t.replayPage(p, page)) })
	if err != nil {
		return err
	}
	for i := range t.locations {
		if err := tx.PutLocations(&t.locations[i]); err != nil {
			return err
		}
	}
	err = tx.MoveLocations(t.moves)
	if err != nil {
		return err
	}
	if t.locate != nil {
		if err := tx.Relocate(t.locate); err != nil {
			return err
		}
	}
	return tx.AdvanceRowIDsTo(to)
}

func (t *Draft) replayPage(p *commit.Plan, rows *Rows) error {
	const nodeBytes = 128 // in a record, about
	count := len(rows.Chunks) + len(rows.Payloads)
	for i := range rows.Records {
		count += len(rows.Records[i].Bytes) / nodeBytes
	}
	if err := p.Tx().ExpectRows(count); err != nil {
		return err
	}
	chunks := make([]catalog.Chunk, len(rows.Chunks))
	for i, c := range rows.Chunks {
		location, ok := t.records[c.Row]
		if !ok && !t.partial {
			return fmt.Errorf("chunk %v was not added", c.Digest)
		}
		if !ok {
			location = heap.Location{Stored: c.Size}
		}
		chunks[i] = catalog.Chunk{ID: c.Row, Digest: c.Digest, Offset: location.Offset, Size: c.Size, StoredSize: location.Stored}
	}
	if err := p.Tx().InsertReplicatedContent(chunks, rows.Payloads); err != nil {
		return err
	}
	for i := range rows.Records {
		transaction, err := catalog.DecodeRecord(rows.Records[i].Bytes)
		if err != nil {
			return err
		}
		if err := p.Replay(transaction); err != nil {
			return err
		}
	}
	return nil
}

// Close frees what was added, unless it was applied. Free space at
// the end of the file is returned to the disk.
func (t *Draft) Close() {
	if t.applied {
		return
	}
	for _, location := range t.records {
		t.db.parts.Heap.Free(location)
	}
	t.records = nil
	_ = t.db.parts.Heap.Shrink() // the space is free in the file, then
}
