package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/digest"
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
		if err := lazy.LearnLocations(ctx, p.db.file(), p.bucket, p.head, min(r.Local.Chunk, r.End.Chunk)); err != nil {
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
		draft.Leave(lazy.LocationsOf(g.requests))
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

// A reload gives a file that is behind another state, without going through the batches between:
//
//  1. The file's content is compared with the state's. It keeps what both have.
//  2. New chunks go ahead in commits of their own, so that an interruption loses little.
//  3. One commit removes the rest, and writes the state's other rows, a page at a time.

// stepChunks bounds the chunks that go into a file in one commit, each with some memory until then.
const stepChunks = 1 << 16

// errUndone is told when a file takes back what it alone had forgotten.
var errUndone = errors.New("the file had forgotten revisions that the other side still has, and has them again; forget after a pull, and push then")

// reload gives the file the log's state.
func (p *puller) reload(ctx context.Context, log *bucket.View) error {
	if p.options.At != 0 {
		return p.reloadRevision(ctx, log.Head())
	}
	s, err := log.State(ctx)
	if err != nil {
		return err
	}
	return p.fetchState(ctx, s)
}

// reloadRevision is reload up to the revision of the options, as it was before later forgets.
func (p *puller) reloadRevision(ctx context.Context, head *batchlog.Batch) error {
	at := p.options.At
	p.stayed = at == p.local.Transaction
	if p.stayed {
		return nil
	}
	// The file was compared with the head. A push that stopped at the revision may have left out
	// content without a name, which an earlier state would take from the file.
	payload, err := lastPayload(ctx, p.db, p.local)
	if err != nil {
		return err
	}
	from := func(base bucketformat.Base) error {
		s, err := p.bucket.LoadUpTo(ctx, base, head, at, payload)
		if err == nil {
			err = checkKept(s.Gaps, at)
		}
		if err == nil {
			err = s.Truncate(ctx, at, p.local)
		}
		if err == nil {
			err = s.Verify(ctx)
		}
		if err != nil {
			return err
		}
		return p.fetchState(ctx, s)
	}
	trusted, err := p.bucket.TrustedBase(ctx, head)
	if err != nil {
		return err
	}
	// GC deletes packs before it writes the tombstone that makes its base trusted, if it ever does.
	err = from(trusted)
	if errors.Is(err, ErrDamaged) && trusted != head.Base {
		err = from(head.Base)
	}
	return err
}

// fetchState gives the file a state of the log, whose places are those after the head.
func (p *puller) fetchState(ctx context.Context, s *bucket.State) error {
	err := p.takeState(ctx, s.State, func(ctx context.Context, chunks []bucketformat.Chunk, to draft) error {
		return p.fetch(ctx, bucket.RequestsFor(chunks, s.Packs), to)
	})
	if err == nil {
		p.last = s.Last
	}
	return p.blame(err, s.Last)
}

// bringFunc adds the bytes of chunks to a draft. It may reorder them.
type bringFunc func(ctx context.Context, chunks []bucketformat.Chunk, to draft) error

// takeState is replaceRows, and counts that in the report.
func (p *puller) takeState(ctx context.Context, s *bucketformat.State, bring bringFunc) error {
	from := p.local
	p.tally.expect(s.Position.Chunk - from.Chunk)
	if err := p.replaceRows(ctx, s, bring); err != nil {
		return err
	}
	p.tally.committed(from, &update{to: s.Position, state: s}, 1)
	return nil
}

// replaceRows makes the file's rows those of a state.
func (p *puller) replaceRows(ctx context.Context, s *bucketformat.State, bring bringFunc) error {
	back, err := p.compareContent(ctx, s)
	if err != nil {
		return err
	}
	undone, err := p.undoes(ctx, s, back)
	if err != nil {
		return err
	}
	draft := p.db.draft()
	defer draft.Close()
	if p.partial {
		draft.LeaveAll(lazy.Locator(s))
	} else if err := p.bringChunks(ctx, s, back.Chunks, bring, draft); err != nil {
		return err
	}
	if err := p.apply(ctx, draft, s.Position, pagesOf(ctx, s, p.local, back)); err != nil {
		return err
	}
	if undone && p.options.Problem != nil {
		p.options.Problem(errUndone)
	}
	return nil
}

// compareContent returns the state's content up to the file's position that the file lacks, with
// the removal of what only the file has.
func (p *puller) compareContent(ctx context.Context, s *bucketformat.State) (*replica.Rows, error) {
	removal := &replica.Removal{ID: s.Forget, All: true, Gaps: s.Gaps}
	back := &replica.Rows{Removal: removal}
	ownChunks, theirChunks := replica.ChunksOf(ctx, p.db, 0, p.local.Chunk), replica.ChunksOf(ctx, s, 0, p.local.Chunk)
	errChunks := replica.Join(ownChunks, theirChunks, func(own, theirs *replica.Chunk) {
		same := own != nil && theirs != nil && *own == *theirs
		if own != nil && !same {
			removal.Chunks = append(removal.Chunks, own.Row)
		}
		if theirs != nil && !same {
			back.Chunks = append(back.Chunks, *theirs)
		}
	})
	ownPayloads, theirPayloads := replica.PayloadsOf(ctx, p.db, 0, p.local.Payload), replica.PayloadsOf(ctx, s, 0, p.local.Payload)
	errPayloads := replica.Join(ownPayloads, theirPayloads, func(own, theirs *replica.Payload) {
		same := own != nil && theirs != nil && own.Equal(theirs)
		if own != nil && !same {
			removal.Payloads = append(removal.Payloads, own.Row)
		}
		if theirs != nil && !same {
			back.Payloads = append(back.Payloads, *theirs)
		}
	})
	return back, cmp.Or(errChunks, errPayloads)
}

// undoes reports whether the file gets back something that it has forgotten.
func (p *puller) undoes(ctx context.Context, s *bucketformat.State, back *replica.Rows) (undone bool, err error) {
	if p.local.Forgets == 0 || len(back.Payloads) > 0 {
		return p.local.Forgets > 0, nil
	}
	gaps, err := p.db.Gaps(ctx)
	if err != nil {
		return false, err
	}
	err = replica.RecordsOf(ctx, s, 0, p.local.Transaction).Each(func(r *replica.Record) error {
		undone = undone || gaps.Has(r.ID) && !s.Gaps.Has(r.ID)
		return nil
	})
	return undone, err
}

// bringChunks commits the state's new chunks in steps. It adds those of the last step to a draft,
// with the earlier ones that come back.
func (p *puller) bringChunks(ctx context.Context, s *bucketformat.State, back []replica.Chunk, bring bringFunc, last draft) error {
	withPlaces := func(chunks []replica.Chunk) []bucketformat.Chunk {
		placed := make([]bucketformat.Chunk, len(chunks))
		for i, c := range chunks {
			placed[i], _ = s.Chunk(c.Row)
		}
		return placed
	}
	var step replica.Rows
	commitStep := func() error {
		draft, to := p.db.draft(), p.local
		defer draft.Close()
		to.Chunk = step.Chunks[len(step.Chunks)-1].Row
		if err := bring(ctx, withPlaces(step.Chunks), draft); err != nil {
			return err
		}
		return p.apply(ctx, draft, to, step.Pages())
	}
	size := int64(0)
	err := replica.ChunksOf(ctx, s, p.local.Chunk, s.Position.Chunk).Each(func(c *replica.Chunk) error {
		if size >= p.options.stepBytes || len(step.Chunks) == stepChunks {
			if err := commitStep(); err != nil {
				return err
			}
			step.Chunks, size = step.Chunks[:0], 0
		}
		step.Chunks = append(step.Chunks, *c)
		size += c.Size
		return nil
	})
	if err != nil {
		return err
	}
	return bring(ctx, withPlaces(append(step.Chunks, back...)), last)
}

// pagesOf returns the rows of a state that a file at a position lacks: those that come back, the
// later content, and all transactions.
func pagesOf(ctx context.Context, s *bucketformat.State, at replica.Position, back *replica.Rows) *replica.Pages {
	each := func(fn func(*replica.Rows) error) error {
		pages := statePages{state: s, sent: at, fn: fn}
		return pages.all(ctx, back)
	}
	chunk := func(row int64) (replica.Chunk, bool) {
		c, found := s.Chunk(row)
		return c.Chunk, found && !c.Forgotten
	}
	return &replica.Pages{Removal: back.Removal, Each: each, Chunk: chunk}
}

// statePages hands the rows of a state to a function.
type statePages struct {
	state *bucketformat.State
	sent  replica.Position // of the content
	fn    func(*replica.Rows) error
}

func (p *statePages) all(ctx context.Context, back *replica.Rows) error {
	needed := p.sent.Chunk
	for i := range back.Payloads {
		needed = max(needed, back.Payloads[i].LastChunk())
	}
	if err := p.fn(&replica.Rows{Chunks: back.Chunks}); err != nil {
		return err
	}
	if err := p.chunks(ctx, needed, back.Payloads); err != nil {
		return err
	}
	if err := p.content(ctx, p.state.Position.Payload); err != nil {
		return err
	}
	if err := p.chunks(ctx, p.state.Position.Chunk, nil); err != nil {
		return err
	}
	return replica.RecordsOf(ctx, p.state, 0, p.state.Position.Transaction).Each(func(r *replica.Record) error {
		return p.fn(&replica.Rows{Records: []replica.Record{*r}})
	})
}

// content hands over the payloads up to a row, each page with the chunks that its payloads list.
// A file then stores the digest of a small payload and of its chunk only once.
func (p *statePages) content(ctx context.Context, last int64) error {
	for p.sent.Payload < last {
		payloads, err := p.state.Payloads(ctx, p.sent.Payload, last, replica.PageEntries)
		if err != nil || len(payloads) == 0 {
			return err
		}
		needed := p.sent.Chunk
		for i := range payloads {
			needed = max(needed, payloads[i].LastChunk())
		}
		if err := p.chunks(ctx, needed, payloads); err != nil {
			return err
		}
		p.sent.Payload = payloads[len(payloads)-1].Row
	}
	return nil
}

// chunks hands over the chunks up to a row, and payloads with the last of them.
func (p *statePages) chunks(ctx context.Context, last int64, payloads []replica.Payload) error {
	for {
		chunks, err := p.state.Chunks(ctx, p.sent.Chunk, last, replica.PageEntries)
		if err != nil {
			return err
		}
		if len(chunks) > 0 {
			p.sent.Chunk = chunks[len(chunks)-1].Row
		}
		if len(chunks) < replica.PageEntries || p.sent.Chunk == last {
			return p.fn(&replica.Rows{Chunks: chunks, Payloads: payloads})
		}
		if err := p.fn(&replica.Rows{Chunks: chunks}); err != nil {
			return err
		}
	}
}
