package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// batchBytes is the approximate size of the rows in one batch.
const batchBytes = 8 << 20

// Push uploads everything that a file has when the call begins and the database in a
// store lacks. The first push creates that database. The file may be open read-only,
// even while another process writes it.
//
// It returns [DivergedError] when the two have diverged, including when a concurrent push of
// different data wins; ErrBehind when the store has data that the file lacks;
// ErrUnknown when an answer was lost and asking again failed;
// objectstore.ErrUnsupported when the store does not honor create-only writes; and
// ErrEncrypted for an encrypted file unless the options allow it. Data written before
// an error is kept, and the next push resumes from there; only the packs of an
// unwritten batch are sent again. StatusNotFound means that the file has no revision
// At, StatusConflict that the store is beyond it.
//
// Keys that were added to the file or removed from it are added and removed in a bucket with
// the same file key. [stardust.CodeWrongKey] says that all of the file's were removed there.
//
// The report is never nil.
func Push(ctx context.Context, db *stardust.DB, store objectstore.Store, options *PushOptions) (*Report, error) {
	p := &pusher{db: rowsOfFile(db), options: options.normalize(), report: new(Report)}
	store, err := withKeysOf(ctx, store, db, p.options.Plain)
	if err == nil {
		err = p.run(ctx, store)
	}
	if err == nil {
		err = syncKeys(ctx, db, store, p.options.Problem)
	}
	return p.report, advise(err, pushRights)
}

// pusher is one Push under way.
type pusher struct {
	db      database
	bucket  *bucket
	options PushOptions
	writer  batch.Nonce
	report  *Report

	goal  replica.Position // the file's, when the push began
	began replica.Position // the log's
	last  *batchlog.Batch  // the head of the log
}

func (p *pusher) run(ctx context.Context, store objectstore.Store) (err error) {
	_, _ = io.ReadFull(p.options.random, p.writer[:]) // it never fails
	if p.bucket, err = openOrCreate(ctx, store); err != nil {
		return err
	}
	p.report.Identity = p.bucket.identity.String()
	p.bucket.set(p.options.sizes, p.options.Problem)
	err = p.attempt(ctx)
	for errors.Is(err, errTaken) {
		// Somebody else's batch is there. Comparing it will show what that means.
		err = p.attempt(ctx)
	}
	if err == nil {
		err = p.bundles(ctx)
	}
	if err == nil {
		err = p.snapshot(ctx)
	}
	return err
}

// snapshot writes a snapshot, which shortens the log for a clone, when it is
// due. Its failure does not fail the push.
func (p *pusher) snapshot(ctx context.Context) error {
	if p.report.Batches == 0 || p.options.At != 0 || !p.bucket.passes(p.began, p.last.After) {
		return nil
	}
	err := p.bucket.snapshot(ctx, p.db, func(ctx context.Context, at replica.Position) (*batchlog.Batch, error) {
		if p.last.After != at { // the file has gone on meanwhile: the log follows it
			p.goal = at
			if err := p.attempt(ctx); err != nil || p.last.After != at {
				return nil, err
			}
		}
		return p.last, nil
	})
	if err != nil {
		p.bucket.tell(fmt.Errorf("everything was pushed, but a snapshot, which only saves time, was not written: %w", err))
	}
	return ctx.Err()
}

// bundles writes bundles, which shorten the log for readers, once its length has passed
// a multiple of the bundle size. Their failure does not fail the push.
func (p *pusher) bundles(ctx context.Context) error {
	if p.report.Batches == 0 {
		return nil
	}
	n, size := p.last.Number, p.bucket.log.BundleSizes[0]
	if n/size == (n-p.report.Batches)/size {
		return nil
	}
	if err := p.bucket.log.WriteBundles(ctx, n-p.report.Batches, n); err != nil {
		p.bucket.tell(fmt.Errorf("everything was pushed, but a bundle of batches, which only saves time, was not written: %w", err))
	}
	return ctx.Err()
}

// errTaken says that another batch has the number of the one to be written.
var errTaken = errors.New("somebody else pushed meanwhile")

// attempt writes batches until the bucket has what the file had when the push began,
// or another's batch comes in between.
func (p *pusher) attempt(ctx context.Context) error {
	r, err := p.bucket.compare(ctx, p.db)
	if err != nil {
		return err
	}
	p.last = r.head
	if r.from != 0 {
		return fmt.Errorf("%w: %s has revisions up to %d, the file up to %d", ErrBehind, p.bucket.store, r.head.After.Transaction, r.local.Transaction)
	}
	if p.goal == (replica.Position{}) {
		if err := p.aim(ctx, r); err != nil {
			return err
		}
	}
	p.report.Revision = r.end().Transaction
	for at := r.end(); !reaches(at, p.goal); {
		if at, err = p.batch(ctx, at); err != nil {
			return err
		}
	}
	return nil
}

// aim finds out what to push.
func (p *pusher) aim(ctx context.Context, r *relation) error {
	err := checkRevision("push", p.options.At, r.local.Transaction, r.end().Transaction, "the file", p.bucket.store.String())
	if err != nil {
		return err
	}
	p.goal = r.local
	if p.options.At != 0 {
		p.goal, err = goalAt(ctx, p.db, p.options.At, r.end())
	}
	p.began = r.end()
	p.report.TotalChunks = p.goal.Chunk - r.end().Chunk
	return err
}

// batch writes the next batch after a position and returns where it ends.
func (p *pusher) batch(ctx context.Context, from replica.Position) (replica.Position, error) {
	b := &batch.Batch{
		Identity: p.bucket.identity, Number: 1, Writer: p.writer,
		Time: p.options.Now().UTC().Truncate(time.Millisecond), Before: from,
	}
	_, _ = io.ReadFull(p.options.random, b.Nonce[:]) // it never fails
	if p.last != nil {
		b.Number, b.Previous, b.Horizon = p.last.Number+1, p.last.Sum, p.last.Horizon
	}
	end, err := p.chunks(ctx, b, from)
	if err != nil {
		return from, err
	}
	// Rows that reference chunks wait until all chunks have been written.
	if end.Chunk == p.goal.Chunk {
		if b.Rows.Payloads, b.Rows.Records, end, err = names(ctx, p.db, end, p.goal); err != nil {
			return from, err
		}
	}
	b.After = end
	if b.Tip, err = p.tip(ctx, end); err != nil {
		return from, err
	}
	return end, p.write(ctx, b)
}

// tip returns the last rows up to a position. Removed chunks and payloads have
// a zero digest.
func (p *pusher) tip(ctx context.Context, at replica.Position) (batch.Tip, error) {
	record, chunk, payload, err := p.db.At(ctx, at)
	return batch.Tip{Record: batch.RecordSum(record), Chunk: chunk, Payload: payload}, err
}

// names returns the next payloads and transactions of a file after a position
// and up to another, and where they end.
func names(ctx context.Context, db database, at, goal replica.Position) (payloads []replica.Payload, records []replica.Record, end replica.Position, err error) {
	const most = batchBytes / 16 // entries
	if payloads, err = db.Payloads(ctx, at.Payload, goal.Payload, most); err != nil {
		return nil, nil, at, err
	}
	entries := 0
	for i := range payloads {
		entries += 1 + len(payloads[i].Entries)
		at.Payload = payloads[i].Row
	}
	if entries >= most && at.Payload < goal.Payload {
		return payloads, nil, at, nil
	}
	at.Payload = goal.Payload
	if records, err = db.Records(ctx, at.Transaction, goal.Transaction, batchBytes); err != nil {
		return nil, nil, at, err
	}
	if len(records) == 0 {
		at.Transaction = goal.Transaction
	} else {
		at.Transaction = lastOf(records)
	}
	return payloads, records, at, nil
}

// write puts a batch at the end of the log.
func (p *pusher) write(ctx context.Context, b *batch.Batch) error {
	data := b.Encode()
	if len(data) > batch.MaxSize {
		return fmt.Errorf("batch %d has %d bytes, more than a batch can have: a payload has too many chunks", b.Number, len(data))
	}
	ours, err := p.bucket.log.Append(ctx, b.Number, data, p.bucket.again)
	if err != nil {
		return err
	}
	if !ours {
		return errTaken
	}
	p.last = batchlog.NewBatch(b, data)
	p.report.Batches++
	p.report.Payloads += int64(len(b.Rows.Payloads))
	p.report.Transactions += int64(len(b.Rows.Records))
	p.report.Revision = b.After.Transaction
	p.progress()
	return nil
}

func (p *pusher) progress() {
	if p.options.Progress != nil {
		p.options.Progress(p.report.Progress)
	}
}
