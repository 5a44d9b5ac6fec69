package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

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
	return (&route{db: db, store: store}).push(ctx, options)
}

// route is a file and the store that it is pushed to again and again, by one goroutine at a time.
type route struct {
	db    *stardust.DB
	store objectstore.Store
	log   *bucket.Writer // as the last push left it; nil unless that succeeded
}

// push is Push. With the option brief it goes on from the last one, if the bucket has not changed since.
func (r *route) push(ctx context.Context, options *PushOptions) (*Report, error) {
	p := newPusher(rowsOfFile(r.db), options.normalize())
	p.audits = !p.options.unaudited
	last := r.log
	r.log = nil
	unpin, err := r.db.Replica().Pin(ctx)
	if err != nil {
		return p.report, err
	}
	defer unpin()
	err = errChanged
	if p.options.brief && last != nil && last.Last != nil {
		err = p.resume(ctx, last)
	}
	if errors.Is(err, errChanged) {
		err = r.pushAnew(ctx, p)
	}
	if err == nil {
		r.log = p.log
	}
	return p.report, advise(err, pushRights)
}

// pushAnew assumes nothing of the store.
func (r *route) pushAnew(ctx context.Context, p *pusher) error {
	store, err := withKeysOf(ctx, r.store, r.db, p.options.Plain)
	if err == nil {
		err = p.run(ctx, store)
	}
	if err == nil {
		err = syncKeys(ctx, r.db, store, p.options.Problem)
	}
	if err == nil && p.damaged != nil {
		err = fmt.Errorf("everything was pushed, but a clone would fail: %w", p.damaged)
	}
	return err
}

// pusher is one Push under way.
type pusher struct {
	sender
	options PushOptions
	report  *Report
	log     *bucket.Writer
	// wrote, if not nil, is called with each batch that was written.
	wrote func(*batchlog.Batch)
	// put, if not nil, appends a batch in place of log.Append.
	put func(context.Context, *bucketformat.Batch) error
	// uploaded has packs that are in the bucket already.
	uploaded *uploadedPacks

	abandoned bool // it has given up another's unfinished push

	audits  bool            // it is yet to look for lost objects
	damaged error           // what it found
	seen    check.Inventory // the objects, unless one is lost
}

func newPusher(db database, o PushOptions) *pusher {
	report := new(Report)
	return &pusher{
		sender:  sender{db: db, revision: o.At, differenceBytes: o.differenceBytes, together: o.together, tally: &tally{report: report, progress: o.Progress}},
		options: o, report: report, uploaded: newUploadedPacks(),
	}
}

func (p *pusher) run(ctx context.Context, store objectstore.Store) error {
	b, err := bucket.OpenOrCreate(ctx, store)
	if err != nil {
		return err
	}
	b.Configure(p.options.sizes, p.options.Problem)
	p.log = b.NewWriter(p.options.Now, p.options.random)
	p.report.Identity = b.Identity.String()
	// When somebody else's batch is there, comparing it will show what that means.
	err = untilAlone(b.Known, func() error {
		return b.BesideGC(func() error { return p.attempt(ctx) })
	})
	if err != nil {
		return err
	}
	return p.finish(ctx)
}

// errChanged says that a push cannot go on from the last one.
var errChanged = errors.New("the bucket has changed since the last push")

// resume is run for a log whose last batch is known. One read shows that the bucket has not gone
// back, and the write itself that it has not gone on.
func (p *pusher) resume(ctx context.Context, log *bucket.Writer) error {
	p.log, p.report.Identity = log, log.Identity.String()
	r := &relation{log: log.View(log.Last)}
	err := log.Log.Confirm(ctx, log.Last)
	if err == nil {
		r.Relation, err = lineage.Relate(ctx, p.db, r.log, placeOf(log.Bucket))
	}
	if err == nil && r.Order != lineage.Ahead {
		err = errChanged
	}
	if err == nil {
		err = p.sendAfter(ctx, r)
	}
	switch {
	case err == nil:
		return p.finish(ctx)
	case errors.Is(err, ErrDamaged), errors.Is(err, bucket.ErrTaken), errors.Is(err, errOvertaken), batchlog.IsExpired(err):
		return errChanged
	}
	return err
}

// finish follows the last batch of a push.
func (p *pusher) finish(ctx context.Context) error {
	if p.goal.Reaches(p.log.End()) {
		setBookmark(p.db, p.log.Bucket, p.log.Last, p.seen, p.options.Place)
	}
	return p.bundles(ctx)
}

// untilAlone repeats an attempt during which another writer has appended to the log, or the file has
// forgotten. reached says how far the work has come, as for [batchlog.Restarts].
func untilAlone(reached func() int64, attempt func() error) error {
	var restarts batchlog.Restarts
	for {
		err := attempt()
		if !errors.Is(err, bucket.ErrTaken) && !errors.Is(err, errOvertaken) {
			return err
		}
		if !restarts.Allow(reached()) {
			return restarts.GaveUp(err)
		}
	}
}

// leaseForRetry has other writers wait while a job repeats an attempt that took some time, and came too late.
// The job's push ends the lease.
func leaseForRetry(ctx context.Context, store objectstore.Store, took time.Duration) error {
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return err
	}
	options := new(PushOptions).normalize()
	log := b.NewWriter(options.Now, options.random)
	log.Last, err = b.Head(ctx)
	if err != nil {
		return err
	}
	return lease.NewJob(log, func(context.Context, *batchlog.Batch) error { return nil }).Acquire(ctx, 2*took+time.Second)
}

// bundles writes bundles, which shorten the log for readers, once its length has passed
// a multiple of the bundle size. Their failure does not fail the push.
func (p *pusher) bundles(ctx context.Context) error {
	if p.report.Batches == 0 {
		return nil
	}
	b, last := p.log.Bucket, p.log.Last
	since, size := last.Number-p.report.Batches, b.Log.BundleSizes[0]
	if last.Number/size == since/size {
		return nil
	}
	if err := b.Log.WriteBundles(ctx, last.Base.Number, since, last.Number); err != nil {
		b.Tell(fmt.Errorf("everything was pushed, but a bundle of batches, which only saves time, was not written: %w", err))
	}
	return ctx.Err()
}

// attempt writes batches until the bucket has what the file had when the push began,
// or another's batch comes in between.
func (p *pusher) attempt(ctx context.Context) error {
	r, err := relate(ctx, p.db, p.log.Bucket)
	if err != nil {
		return err
	}
	return p.sendAfter(ctx, r)
}

// sendAfter writes the batches that follow the head with which the file was compared.
func (p *pusher) sendAfter(ctx context.Context, r *relation) error {
	p.log.Last = r.log.Head()
	switch {
	case p.options.presence.withholds(r):
		p.report.Revision = r.End.Transaction
		return nil
	case r.Order == lineage.Behind && (r.Reload || r.Local.WithoutChunks() != r.End.WithoutChunks()):
		return behind(p.log.Store.String(), r.Local, r.End)
	case r.Unfinished && p.abandoned: // or two pushes could go on abandoning each other
		return &DivergedError{Revision: r.End.Transaction, What: "another file is being pushed there"}
	}
	// Another push may have sent chunks beyond the goal, but not its commits. The goal must then include those chunks.
	partlyPassed := !p.goal.Reaches(r.End) && !r.End.Reaches(p.goal)
	if p.goal == (replica.Position{}) || p.goal.Forgets != r.Local.Forgets || partlyPassed {
		if err := p.setGoal(ctx, "push", r.Local, r.End, p.log.Store.String()); err != nil {
			return err
		}
	}
	if err := p.audit(ctx); err != nil {
		return err
	}
	p.report.Revision = r.End.Transaction
	if err := p.options.presence.yield(p.log.Last); err != nil && !r.End.Reaches(p.goal) {
		return err
	}
	return p.send(ctx, r.End, p.beginBatch)
}

// audit looks for lost objects, once. They do not keep the push from sending what it has.
func (p *pusher) audit(ctx context.Context) error {
	if !p.audits {
		return nil
	}
	var err error
	p.seen, err = audit(ctx, p.db, p.log.Bucket, p.log.Last)
	p.audits = false
	if errors.Is(err, ErrDamaged) {
		p.damaged, p.seen = err, check.Inventory{}
		return nil
	}
	if p.log.Last == nil || p.seen != (check.Inventory{}) {
		p.wrote = p.seen.AddBatch
	}
	return err
}

// audit is [check.Audit] from a file's bookmark. It starts again from the latest batch if a GC interferes.
func audit(ctx context.Context, db database, b *bucket.Bucket, head *batchlog.Batch) (seen check.Inventory, err error) {
	again := false
	err = b.BesideGC(func() (err error) {
		if again {
			head, err = b.Head(ctx)
		}
		if err == nil {
			seen, err = check.Audit(ctx, b, head, lineage.BookmarkOf(db, placeOf(b)))
		}
		again = true
		return err
	})
	return seen, err
}

// packer is the step of a push: it puts chunks into packs, sends those, and writes their batch.
type packer struct {
	*pusher
	batch      *bucketformat.Batch
	compressor *bucketformat.Compressor // nil until there is a chunk
	uploads    *errgroup.Group
	uploading  context.Context //nolint:containedctx // of uploads; it ends with the first that fails

	// pack has the bytes of the one that is being filled, and open its places.
	pack bucketformat.Pack
	open *uploadedPack
	sent []*uploadedPack // by this step
	// packOf has the pack of each of the batch's Places.
	packOf []*uploadedPack
}

// beginBatch implements beginStep. from is behind the log's end if chunks are to be abandoned.
func (p *pusher) beginBatch(ctx context.Context, from replica.Position) (step, error) {
	k := &packer{pusher: p, batch: p.log.Next(), compressor: p.options.compressor, open: new(uploadedPack)}
	k.batch.Abandons = from.Chunk < k.batch.Before.Chunk
	k.batch.Before = from
	if p.options.presence != nil {
		k.batch.SetPresent(1)
	}
	k.uploads, k.uploading = errgroup.WithContext(ctx)
	k.uploads.SetLimit(p.options.Workers)
	return k, nil
}

func (k *packer) reuse(c replica.Chunk) bool {
	pack := k.uploaded.find(c.Digest, k.batch.Horizon)
	if pack != nil {
		k.place(c, pack)
	}
	return pack != nil
}

func (k *packer) place(c replica.Chunk, in *uploadedPack) {
	k.batch.Locations = append(k.batch.Locations, in.places[c.Digest])
	k.packOf = append(k.packOf, in)
}

func (k *packer) add(_ context.Context, c replica.Chunk, data []byte) (err error) {
	if k.compressor == nil {
		if k.compressor, err = bucketformat.NewCompressor(); err != nil {
			return err
		}
	}
	k.open.add(c.Digest, k.pack.Add(c.Digest, data, k.compressor))
	k.place(c, k.open)
	if k.pack.Len() < k.options.packSize {
		return nil
	}
	return k.upload()
}

func (k *packer) full() bool {
	return len(k.batch.Locations) >= k.options.batchChunks || len(k.sent) >= k.options.Workers
}

// upload begins to send the pack, unless it is empty.
func (k *packer) upload() error {
	if k.pack.Len() == 0 {
		return nil
	}
	name, err := k.log.NewPackName(k.batch.Horizon)
	if err != nil {
		return err
	}
	k.sent = append(k.sent, k.open)
	data := k.finishPack(name)
	k.uploads.Go(func() error { return k.log.PutPack(k.uploading, name, data) })
	return k.uploading.Err()
}

// finishPack gives the open pack a name, and returns its bytes.
func (k *packer) finishPack(name bucketformat.Name) []byte {
	data := k.pack.Finish()
	k.open.PackRef = bucketformat.PackRef{Name: name, Size: int64(len(data))}
	k.pack, k.open = bucketformat.Pack{}, new(uploadedPack)
	k.report.Stored += int64(len(data))
	return data
}

// listPacks gives the batch its packs, beginning with some, and returns them all.
func (k *packer) listPacks(first []*uploadedPack) (packs []*uploadedPack) {
	index := make(map[*uploadedPack]int)
	for _, pack := range slices.Concat(first, k.packOf) {
		_, listed := index[pack]
		if !listed {
			index[pack] = len(packs)
			packs = append(packs, pack)
			k.batch.Packs = append(k.batch.Packs, pack.PackRef)
		}
	}
	for i, pack := range k.packOf {
		k.batch.Locations[i].Pack = index[pack]
	}
	return packs
}

// commit sends the last pack, and then the batch.
func (k *packer) commit(ctx context.Context, u *update) error {
	var enclosed []*uploadedPack
	// A little content lies in the batch's own object, and takes one request to write and to read.
	// An unfinished push uses a pack instead: if it is abandoned, GC finds that without reading the batches.
	size := k.pack.Len()
	if u.tip != nil && len(k.sent) == 0 && 0 < size && size <= k.options.inBatch {
		enclosed = append(enclosed, k.open)
		k.batch.Pack = k.finishPack(bucketformat.LogName(k.batch.Number))
	}
	if err := cmp.Or(k.upload(), k.uploads.Wait()); err != nil {
		return err
	}
	named := k.listPacks(enclosed)
	err := k.write(ctx, u)
	if errors.Is(err, bucket.ErrTaken) {
		k.uploaded.add(k.sent...)
		k.uploaded.spares = append(k.uploaded.spares, k.sent...)
		return err
	}
	// The log has the batch, or may yet get it. No other may name its packs.
	k.uploaded.remove(slices.Concat(named, k.uploaded.spares))
	k.uploaded.spares = nil
	return err
}

// write writes the batch, whose packs are in the bucket.
func (k *packer) write(ctx context.Context, u *update) error {
	b := k.batch
	b.After, b.Rows = u.to, u.rows
	if u.tip != nil {
		b.Tip = *u.tip
	} else {
		b.Tip.Chunk = u.rows.Chunks[len(u.rows.Chunks)-1].Digest
	}
	if u.state == nil {
		err := k.append(ctx, b)
		if !errors.Is(err, bucket.ErrTooLarge) {
			return err
		}
		// One commit or payload is larger than a batch, and cannot be cut. A snapshot has no limit.
		u.state, err = k.stateAt(ctx, u.to)
		if err != nil {
			return err
		}
		b.Rows = replica.Rows{Chunks: b.Rows.Chunks}
	}
	snapshot, err := putState(ctx, k.log.Bucket, u.state, b.Number)
	if err != nil {
		return err
	}
	b.Snapshot = snapshot.Sum
	return k.append(ctx, b)
}

// stateAt returns the file's rows up to a position, or errOvertaken if it has forgotten since.
func (p *pusher) stateAt(ctx context.Context, at replica.Position) (s *bucketformat.State, err error) {
	err = p.db.view(ctx, func(db database) (err error) {
		if err := checkForgets(ctx, db, at); err != nil {
			return err
		}
		s, err = stateOf(ctx, db, at)
		return err
	})
	return s, err
}

func (k *packer) close() error {
	if k.compressor != k.options.compressor {
		k.compressor.Close()
	}
	return k.uploads.Wait()
}

// append writes the next batch of the log.
func (p *pusher) append(ctx context.Context, b *bucketformat.Batch) (err error) {
	if p.put == nil {
		err = p.log.Append(ctx, b)
	} else {
		err = p.put(ctx, b)
	}
	if err != nil {
		return err
	}
	p.abandoned = p.abandoned || b.Abandons
	if p.options.presence != nil {
		p.options.presence.counted = &b.After
	}
	if p.wrote != nil {
		p.wrote(p.log.Last)
	}
	return nil
}

// putState writes the snapshot of batch n that a batch is about to name.
func putState(ctx context.Context, b *bucket.Bucket, s *bucketformat.State, n int64) (bucket.Snapshot, error) {
	encoded, err := b.Encode(ctx, s, bucket.Named, n)
	if err != nil {
		return bucket.Snapshot{}, err
	}
	defer encoded.Close()
	return encoded.Snapshot, b.PutSnapshot(ctx, encoded)
}

// Pushes returns the places that a file was pushed to, as far as [RecordPush] noted them: the
// last eight. A name of over 400 bytes may be cut, and a damaged list has only words in its place.
func Pushes(db *stardust.DB) ([]string, error) { return db.Replica().Pushes().Pushes() }

// RecordPush notes in the file, durably, that it is pushed to a place, which should hold no
// credential. It makes no commit, and works on a database that is open read-only, also beside
// a writer, provided that this process may write the file. It is safe for concurrent use.
func RecordPush(db *stardust.DB, place string) error { return db.Replica().Pushes().AddPush(place) }

// ClearPushes empties the list that [Pushes] returns.
func ClearPushes(db *stardust.DB) error { return db.Replica().Pushes().SetPushes(nil) }
