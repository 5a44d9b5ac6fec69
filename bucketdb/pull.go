package bucketdb

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// Pull applies the batches that a file lacks from the database in a store, several per
// durable commit. Every chunk and payload is verified against its digest before
// anything references it. Nothing else may write to the file during the pull. What the
// bucket has forgotten, the file forgets too; [stardust.DB.Compact] gives the space back.
//
// It returns [DivergedError] when the two have diverged; ErrDamaged, naming the object, when
// one is missing or not what was written; ErrNoDatabase; ErrOtherDatabase; and
// StatusNotFound when the database has no revision At. Changes applied before an error
// are kept, and the next Pull resumes from there.
//
// The report is never nil.
func Pull(ctx context.Context, db *stardust.DB, store objectstore.Store, options *PullOptions) (*Report, error) {
	p := &puller{db: rowsOfFile(db), options: options.normalize(), report: new(Report)}
	store, err := withKeysOf(ctx, store, db, true)
	if err == nil {
		err = p.run(ctx, store)
	}
	return p.report, advise(err, pullRights)
}

// Origin returns the URL from which a file came; see PullOptions.URL. It is
// empty if none is noted.
func Origin(ctx context.Context, db *stardust.DB) (string, error) {
	o, _, err := db.Replica().Origin(ctx)
	return o.URL, err
}

// puller is one Pull under way.
type puller struct {
	db      database
	bucket  *bucket
	options PullOptions
	report  *Report
	cloning bool // the file is new, and an interrupted clone must recognize it
	kept    Keep // what the file keeps
	keep    Keep // what it is to keep; never zero while it runs
	partial bool // the file lacks content, or may from now on

	local replica.Position
	next  replica.Position // where the file will be once the group is applied
	group group
	last  *batchlog.Batch // the last batch of the group, or that the file has, or nil
	head  *batchlog.Batch // the last batch of the log when the pull looked, or nil
}

func (p *puller) run(ctx context.Context, store objectstore.Store) error {
	if err := p.rows(ctx, store); err != nil {
		return err
	}
	return p.content(ctx)
}

// rows compares the file with the log, and applies what it lacks.
func (p *puller) rows(ctx context.Context, store objectstore.Store) (err error) {
	if p.bucket == nil {
		if p.bucket, err = open(ctx, store); err != nil {
			return err
		}
	}
	p.bucket.set(p.options.sizes, p.options.Problem)
	p.report.Identity = p.bucket.identity.String()
	if err := checkOrigin(ctx, p.db, p.bucket); err != nil {
		return err
	}
	if err := p.settleKeep(ctx); err != nil {
		return err
	}
	if p.cloning { // the log ends soon after its snapshots
		if _, err := p.bucket.listSnapshots(ctx); err != nil {
			return err
		}
	}
	if err := p.bucket.besideGC(ctx, func() error { return p.attempt(ctx) }); err != nil {
		return err
	}
	if p.head != nil && p.head.After == p.local {
		p.bucket.bookmark(p.db, p.head, inventory{})
	}
	return nil
}

// attempt applies what the file lacks, unless a GC comes in between.
func (p *puller) attempt(ctx context.Context) error {
	p.group = group{}
	r, err := p.bucket.compare(ctx, p.db)
	if err != nil {
		return err
	}
	if err := checkRevision("pull", p.options.At, r.end().Transaction, r.local.Transaction, p.bucket.store.String(), "the file"); err != nil {
		return err
	}
	if err := p.noteOrigin(ctx, [16]byte(p.bucket.identity)); err != nil {
		return err
	}
	if err := p.learn(ctx, r); err != nil {
		return err
	}
	p.local, p.last, p.head = r.local, r.previous, r.head
	p.report.Revision = min(p.local.Transaction, r.end().Transaction)
	p.report.Unpushed = p.local.Transaction > p.report.Revision
	if r.from == 0 {
		return nil
	}
	return p.catchUp(ctx, r)
}

// catchUp brings a file that is behind to the head: by the batches, or else by the state.
func (p *puller) catchUp(ctx context.Context, r *relation) error {
	if r.reload || r.head.Expiring && p.options.At != 0 {
		return p.reload(ctx, r)
	}
	err := p.batches(ctx, r)
	// GC may have moved the chunks of a batch, or deleted them once they were forgotten.
	if errors.Is(err, errReload) || r.head.Expiring && errors.Is(err, errPackLost) {
		return p.reload(ctx, r)
	}
	return err
}

// batches applies the batches that the file lacks.
func (p *puller) batches(ctx context.Context, r *relation) error {
	p.report.TotalChunks = r.end().Chunk - p.local.Chunk
	p.next = p.local
	for l, err := range p.bucket.log.Range(ctx, r.from, r.head.Number) {
		if err != nil {
			return err
		}
		if err := p.take(ctx, l); err != nil {
			return err
		}
		if p.done() {
			break
		}
		if p.full() {
			if err := p.apply(ctx); err != nil {
				return err
			}
		}
	}
	return p.apply(ctx)
}

// take adds the next batch to the group. One with a removal gets a group of its own, since it may
// remove rows of those before it.
func (p *puller) take(ctx context.Context, l *batchlog.Batch) error {
	if l.Expired == nil {
		if err := p.bucket.follows(p.last, l); err != nil {
			return err
		}
	}
	if needsState(l) {
		return errReload
	}
	if l.Rows.Removal != nil {
		if err := p.apply(ctx); err != nil {
			return err
		}
	}
	p.gather(l)
	return nil
}

// checkOrigin refuses a bucket when the file is a replica of another. Both
// might have the same content, which comparing would show, but a wrong URL is
// more likely. Pushing to several buckets is normal.
func checkOrigin(ctx context.Context, db database, b *bucket) error {
	o, found, err := db.Origin(ctx)
	if err == nil && found && o.Identity != [16]byte{} && o.Identity != [16]byte(b.identity) {
		err = fmt.Errorf("%w: it replicates %s, from %s, but %s holds %s", ErrOtherDatabase, batch.Identity(o.Identity), o.URL, b.store, b.identity)
	}
	return err
}

// done reports whether the last batch had the revision to stop at. What follows
// would only add chunks that nothing names.
func (p *puller) done() bool {
	at := p.options.At
	return at != 0 && (p.next.Transaction >= at || p.last != nil && p.last.After.Transaction >= at)
}

func (p *puller) noteOrigin(ctx context.Context, identity [16]byte) error {
	o, found, err := p.db.Origin(ctx)
	if err != nil || found && (p.options.URL == "" || o.URL == p.options.URL && o.Identity == identity) ||
		!found && p.options.URL == "" && identity == [16]byte{} && !p.cloning {
		return err
	}
	return p.db.SetOrigin(ctx, replica.Origin{URL: p.options.URL, Identity: identity})
}

// apply fetches the chunks of the batches that were gathered, and applies them in one
// commit.
func (p *puller) apply(ctx context.Context) error {
	g := p.group
	p.group = group{}
	if g.rows.Empty() && p.next == p.local {
		return nil // such as a batch that moves the horizon
	}
	draft := p.db.draft()
	defer draft.Close()
	if p.partial {
		draft.Leave(placesOf(g.packs))
	} else if err := p.fetch(ctx, g.packs, draft); err != nil {
		return err
	}
	if err := draft.Apply(ctx, p.local, p.next, &g.rows); err != nil {
		return p.blame(err)
	}
	p.applied(p.next, &g.rows, g.batches)
	return nil
}

// blame returns the error of rows that contradict themselves as damage to the log.
func (p *puller) blame(err error) error {
	if !errors.Is(err, ErrDamaged) && (errors.Is(err, replica.ErrMismatch) || errors.Is(err, stardust.StatusEvaluationFailed)) {
		return damage.Errorf("batches up to %d of %s: %w", p.last.Number, p.bucket.store, err)
	}
	return err
}

// applied takes note of rows that were applied up to a position.
func (p *puller) applied(to replica.Position, rows *replica.Rows, batches int64) {
	p.local = to
	p.report.Batches += batches
	p.report.Payloads += int64(len(rows.Payloads))
	p.report.Transactions += int64(len(rows.Records))
	p.report.Revision = to.Transaction
	p.report.Forgot = p.report.Forgot || rows.Removal != nil && to.Forgets > 0
	p.progress()
}

func (p *puller) progress() {
	if p.options.Progress != nil {
		p.options.Progress(p.report.Progress)
	}
}
