package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"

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
// What the file has forgotten, the database there forgets too; [GC] frees the space. After
// everything is pushed, ErrDamaged says that an object that a clone needs is lost; see [Repair].
//
// Keys that were added to the file or removed from it are added and removed in a bucket with
// the same file key. [stardust.CodeWrongKey] says that all of the file's were removed there.
//
// The report is never nil.
func Push(ctx context.Context, db *stardust.DB, store objectstore.Store, options *PushOptions) (*Report, error) {
	p := &pusher{db: rowsOfFile(db), options: options.normalize(), report: new(Report)}
	p.audits = !p.options.unaudited
	store, err := withKeysOf(ctx, store, db, p.options.Plain)
	if err == nil {
		err = p.run(ctx, store)
	}
	if err == nil {
		err = syncKeys(ctx, db, store, p.options.Problem)
	}
	if err == nil && p.damaged != nil {
		err = fmt.Errorf("everything was pushed, but a clone would fail: %w", p.damaged)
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

	goal replica.Position // the file's, when the push began
	last *batchlog.Batch  // the head of the log
	// wrote, if not nil, is called with each batch that was written.
	wrote func(*batchlog.Batch)

	abandoned bool // it has given up another's unfinished push

	audits  bool      // it is yet to look for lost objects
	damaged error     // what it found
	seen    inventory // the objects, unless one is lost
}

func (p *pusher) run(ctx context.Context, store objectstore.Store) (err error) {
	_, _ = io.ReadFull(p.options.random, p.writer[:]) // it never fails
	if p.bucket, err = openOrCreate(ctx, store); err != nil {
		return err
	}
	p.report.Identity = p.bucket.identity.String()
	p.bucket.set(p.options.sizes, p.options.Problem)
	if err = p.level(ctx); err == nil && p.last != nil && reaches(p.goal, p.last.After) {
		p.bucket.bookmark(p.db, p.last, p.seen)
	}
	if err == nil {
		err = p.bundles(ctx)
	}
	return err
}

// level writes batches until the bucket has what the file had when the push began.
func (p *pusher) level(ctx context.Context) error {
	for {
		// When somebody else's batch is there, comparing it will show what that means.
		if err := p.bucket.besideGC(ctx, func() error { return p.attempt(ctx) }); !errors.Is(err, errTaken) && !errors.Is(err, errOvertaken) {
			return err
		}
	}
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
	if err := p.bucket.log.WriteBundles(ctx, p.last.Base.Number, n-p.report.Batches, n); err != nil {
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
	switch {
	case r.from != 0 && (r.reload || withoutChunks(r.local) != withoutChunks(r.head.After)):
		return fmt.Errorf("%w: %s has revisions up to %d, the file up to %d", ErrBehind, p.bucket.store, r.head.After.Transaction, r.local.Transaction)
	case r.finished != nil && p.abandoned: // or two pushes could go on abandoning each other
		return &DivergedError{Revision: r.end().Transaction, What: "another file is being pushed there"}
	}
	if p.goal == (replica.Position{}) || p.goal.Forgets != r.local.Forgets {
		if err := p.aim(ctx, r); err != nil {
			return err
		}
	}
	if err := p.audit(ctx); err != nil {
		return err
	}
	p.report.Revision = r.end().Transaction
	return p.send(ctx, r.end())
}

// audit looks for lost objects, once. They do not keep the push from sending what it has.
func (p *pusher) audit(ctx context.Context) error {
	if !p.audits {
		return nil
	}
	head := p.last
	err := p.bucket.besideGC(ctx, func() (err error) {
		if head == nil && p.last != nil {
			head, err = p.bucket.head(ctx)
		}
		if err == nil {
			p.seen, err = p.bucket.audit(ctx, head, bookmarkOf(p.db, p.bucket.place()))
		}
		head = nil
		return err
	})
	if p.audits = false; errors.Is(err, ErrDamaged) {
		p.damaged, p.seen, err = err, inventory{}, nil
	} else if p.last == nil || p.seen != (inventory{}) {
		p.wrote = func(l *batchlog.Batch) { p.seen.addBatch(l) }
	}
	return err
}

// aim finds out what to push.
func (p *pusher) aim(ctx context.Context, r *relation) error {
	err := checkRevision("push", p.options.At, r.local.Transaction, r.end().Transaction, "the file", p.bucket.store.String())
	if err != nil {
		return err
	}
	if p.goal = r.local; p.options.At != 0 {
		p.goal, err = goalOf(ctx, p.db, p.options.At, r.end())
	}
	p.report.TotalChunks = max(p.report.TotalChunks, p.report.Chunks+p.goal.Chunk-r.end().Chunk)
	return err
}

// send takes the log from a position to the goal.
func (p *pusher) send(ctx context.Context, at replica.Position) error {
	if reaches(at, p.goal) {
		return nil
	}
	forgets, err := forgetsBetween(ctx, p.db, at, p.goal)
	if err == nil && forgets {
		return p.sendDifference(ctx, at)
	}
	for err == nil && !reaches(at, p.goal) {
		at, err = p.batch(ctx, at)
	}
	return err
}

// next returns the beginning of the batch after a position, which is behind the log's end if the
// chunks after it are to be abandoned.
func (p *pusher) next(from replica.Position) *batch.Batch {
	b := p.bucket.next(p.last, &p.options, p.writer)
	b.Abandons = from.Chunk < b.Before.Chunk
	b.Before, b.Expiring = from, b.Expiring || b.Abandons
	return b
}

// batch writes the next batch after a position and returns where it ends.
func (p *pusher) batch(ctx context.Context, from replica.Position) (replica.Position, error) {
	b := p.next(from)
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
	if b.Tip, err = tipOf(ctx, p.db, end); err != nil {
		return from, err
	}
	if err := checkForgets(ctx, p.db, p.goal); err != nil {
		return from, err
	}
	return end, p.write(ctx, b)
}

// checkForgets returns errOvertaken if a file has forgotten since it was at a position.
func checkForgets(ctx context.Context, db database, at replica.Position) error {
	now, err := db.Position(ctx)
	if err == nil && now.Forgets != at.Forgets {
		return errOvertaken
	}
	return err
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
	if p.abandoned = p.abandoned || b.Abandons; p.wrote != nil {
		p.wrote(p.last)
	}
	p.report.Forgot = p.report.Forgot || b.Before.Forgets != b.After.Forgets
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
