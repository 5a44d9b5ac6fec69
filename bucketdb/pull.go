package bucketdb

import (
	"cmp"
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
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
	p := newPuller(rowsOfFile(db), options.normalize())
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
	db         database
	bucket     *bucket.Bucket
	options    PullOptions
	report     *Report
	tally      *tally
	cloning    bool // the file is new, and an interrupted clone must recognize it
	triedSpare bool

	kept    Keep // what the file keeps
	keep    Keep // what it is to keep; never zero while it runs
	partial bool // the file lacks content, or may from now on

	local replica.Position
	last  *batchlog.Batch // the last batch that the file has, or nil
	head  *batchlog.Batch // the last batch of the log when the pull looked, or nil
	// stayed says that the file has kept its own state, which may differ from the head's even at the same position.
	stayed bool
}

func newPuller(db database, o PullOptions) *puller {
	report := new(Report)
	return &puller{db: db, options: o, report: report, tally: &tally{report: report, progress: o.Progress}}
}

func (p *puller) run(ctx context.Context, store objectstore.Store) error {
	if err := p.rows(ctx, store); err != nil {
		return err
	}
	switch {
	case p.partial && p.keep == KeepAll:
		return lazy.Fill(ctx, p.db.file(), p.bucket, p.download)
	case p.keep > 0:
		return lazy.Trim(ctx, p.db.file(), p.bucket)
	}
	return nil
}

// rows compares the file with the log, and applies what it lacks.
func (p *puller) rows(ctx context.Context, store objectstore.Store) (err error) {
	if p.bucket == nil {
		if p.bucket, err = bucket.Open(ctx, store); err != nil {
			return err
		}
	}
	p.bucket.Configure(p.options.sizes, p.options.Problem)
	p.report.Identity = p.bucket.Identity.String()
	if err := p.bucket.CheckOrigin(ctx, p.db); err != nil {
		return err
	}
	if err := p.settleKeep(ctx); err != nil {
		return err
	}
	if err := p.bucket.BesideGC(func() error { return p.attempt(ctx) }); err != nil {
		return err
	}
	p.report.ForgottenSince = p.options.At != 0 && p.head != nil && p.head.After.Forgets > p.local.Forgets
	if p.head != nil && p.head.After == p.local && !p.stayed {
		setBookmark(p.db, p.bucket, p.head, check.Inventory{}, "")
	}
	return nil
}

// attempt applies what the file lacks, unless a GC comes in between.
func (p *puller) attempt(ctx context.Context) (err error) {
	var snapshots []bucket.Snapshot
	if p.cloning { // they show where the log ends
		if snapshots, err = p.bucket.Snapshots(ctx); err != nil {
			return err
		}
		p.bucket.Skim(ctx)
	}
	r, err := relate(ctx, p.db, p.bucket)
	if errors.Is(err, ErrDiverged) && r.LeftOut && p.options.At == r.Local.Transaction {
		r.Reload, err = true, nil // a reload of the file's own revision changes nothing
	}
	if err != nil {
		return err
	}
	p.local, p.last, p.head = r.Local, r.Previous, r.log.Head()
	if p.options.cached && r.Order == lineage.Ahead && r.Local != r.End {
		return errUnusable
	}
	if p.options.At == 0 {
		err = p.bucket.CheckEnd(ctx, p.head, snapshots)
	} else {
		err = checkRevision("pull", p.options.At, r.End.Transaction, r.Local.Transaction, p.bucket.Store.String(), "the file")
	}
	if err != nil {
		return err
	}
	if err := p.noteOrigin(ctx, p.bucket.Identity); err != nil {
		return err
	}
	if err := p.setKeep(ctx); err != nil {
		return err
	}
	if p.partial && p.head != nil && !r.Reload {
		if err := lazy.LearnPlaces(ctx, p.db.file(), p.bucket, p.head, min(r.Local.Chunk, r.End.Chunk)); err != nil {
			return err
		}
	}
	p.report.Revision = min(p.local.Transaction, r.End.Transaction)
	p.report.Unpushed = p.local.Transaction > p.report.Revision
	if r.Order == lineage.Ahead {
		return nil
	}
	if p.options.forService && !p.triedSpare && p.local.WithoutChunks() == (replica.Position{}) {
		if done, err := p.restoreFromSpare(ctx, r.log, snapshots); done || err != nil {
			return err
		}
	}
	// Batches cannot stop between a forget and the commits that came with it.
	if r.Reload || p.options.At != 0 && r.End.Forgets > 0 {
		return p.reload(ctx, r.log)
	}
	return p.catchUp(ctx, r.log)
}

// catchUp brings a file that is in the state of its last batch to the head: by the batches, or else
// by the state.
func (p *puller) catchUp(ctx context.Context, log *bucket.View) error {
	err := p.applyBatches(ctx, log.Head())
	if needsReload(err) {
		return p.reload(ctx, log)
	}
	return err
}

// settleKeep finds out how much the file is to keep.
func (p *puller) settleKeep(ctx context.Context) error {
	p.kept, p.keep = KeepAll, KeepAll
	if p.db.file() == nil {
		return nil
	}
	kept, err := lazy.KeepOf(ctx, p.db.file())
	if err != nil {
		return err
	}
	p.kept = Keep(kept)
	p.keep = cmp.Or(p.options.Keep, p.kept)
	p.partial = p.keep != KeepAll || p.kept != KeepAll
	return nil
}

// setKeep makes the file partial if requested.
func (p *puller) setKeep(ctx context.Context) error {
	if p.keep == p.kept || p.keep == KeepAll {
		return nil
	}
	p.kept = p.keep
	return p.db.file().SetKeep(ctx, lazy.Keep(p.keep).Setting())
}

func (p *puller) noteOrigin(ctx context.Context, identity [16]byte) error {
	o, found, err := p.db.Origin(ctx)
	if err != nil || found && (p.options.URL == "" || o.URL == p.options.URL && o.Identity == identity) ||
		!found && p.options.URL == "" && identity == [16]byte{} && !p.cloning {
		return err
	}
	return p.db.SetOrigin(ctx, replica.Origin{URL: p.options.URL, Identity: identity})
}

// download implements lazy.DownloadFunc.
func (p *puller) download(ctx context.Context, requests bucket.Requests, take bucket.TakeFunc) error {
	if p.options.near != nil {
		requests = takeFrom(ctx, p.options.near, requests, take)
	}
	chunks := 0
	for _, r := range requests {
		chunks += len(r.Chunks)
	}
	p.tally.expect(int64(chunks))
	return p.bucket.Download(ctx, requests, p.options.Workers, func(c *bucketformat.Chunk, stored, data []byte) error {
		err := take(c, stored, data)
		if err == nil {
			p.tally.chunk(c.Size, c.Stored)
		}
		return err
	})
}

// takeFrom takes the chunks that a file has under the same rows, and returns the requests for the others.
func takeFrom(ctx context.Context, file database, requests bucket.Requests, take bucket.TakeFunc) bucket.Requests {
	var left []bucketformat.Chunk
	sizes := make(map[bucketformat.Name]int64)
	for _, r := range requests {
		sizes[r.Pack.Name] = r.Pack.Size
		for _, c := range r.Chunks {
			if file.read(ctx, c.Chunk, func(data []byte) error { return take(&c, nil, data) }) != nil { // take compares the digest
				left = append(left, c)
			}
		}
	}
	return bucket.RequestsFor(left, sizes)
}

// fetch brings the bytes of chunks to a draft.
func (p *puller) fetch(ctx context.Context, requests bucket.Requests, to draft) error {
	return p.download(ctx, requests, func(c *bucketformat.Chunk, _, data []byte) error { return to.Add(ctx, c.Chunk, data) })
}

// apply commits a draft, which takes the file to a position.
func (p *puller) apply(ctx context.Context, d draft, to replica.Position, rows *replica.Pages) error {
	err := d.Apply(ctx, p.local, to, rows)
	if err == nil {
		p.local = to
	}
	return err
}

// blame returns the error of rows that contradict themselves as damage to the log up to a batch.
func (p *puller) blame(err error, last *batchlog.Batch) error {
	if !errors.Is(err, ErrDamaged) && (errors.Is(err, replica.ErrMismatch) || errors.Is(err, stardust.StatusEvaluationFailed)) {
		return damage.Errorf("batches up to %d of %s: %w", last.Number, p.bucket.Store, err)
	}
	return err
}
