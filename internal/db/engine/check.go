package engine

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
)

// CheckOptions has the callbacks of [Engine.Check], which are never called concurrently.
type CheckOptions struct {
	Progress func(ChunkProgress) // may be nil
	Problem  func(error)
}

// CheckReport has the counts and the findings of a check.
type CheckReport struct {
	ChunkProgress
	Payloads, Nodes, Versions, Transactions int64
	// Missing counts the chunks that only a bucket has.
	Missing int64
	// DamagedPayloads lists the payloads that have a damaged chunk.
	DamagedPayloads []catalog.Payload
}

// Check verifies the tables and every chunk, concurrently and on one snapshot. It reports damage to
// options.Problem. The returned error is whatever ended the check early; the report is valid even then.
func (e *Engine) Check(ctx context.Context, options CheckOptions) (CheckReport, error) {
	c := checkJob{engine: e, options: options}
	err := c.run(ctx)
	return c.report, err
}

// checkQueueCapacity is how many chunk rows are queued for a check's workers, so that not every small chunk has to wake
// a worker.
const checkQueueCapacity = 256

// checkJob holds the state of one call of Engine.Check.
type checkJob struct {
	engine  *Engine
	options CheckOptions

	mu               sync.Mutex
	report           CheckReport
	damagedChunkRows map[int64]bool // the row ids of the damaged chunks
}

// run checks the pages, the rows and the chunks concurrently. Damage goes to options.Problem, and is not returned
// as an error.
func (c *checkJob) run(ctx context.Context) error {
	// A check nests one read transaction in another. Running one check at a time leaves enough SQLite connections
	// for that.
	release, err := acquireSemaphore(ctx, c.engine.checkLock)
	if err != nil {
		return err
	}
	defer release()
	// Damage ends only the job that finds it. Any other error cancels all three jobs.
	inner, end := context.WithCancelCause(ctx)
	defer end(nil)
	job := func(check func(context.Context, *catalog.View) error) func(*catalog.View) {
		return func(v *catalog.View) { c.handleJobError(check(inner, v), end) }
	}
	c.handleJobError(c.engine.Catalog.ReadConcurrently(ctx, job(c.checkPages), job(c.checkRows), job(c.checkChunks)), end)
	if err := ctx.Err(); err != nil {
		return err
	}
	return context.Cause(inner)
}

// handleJobError reports err as a problem if err is damage. Any other error cancels the whole check.
func (c *checkJob) handleJobError(err error, end context.CancelCauseFunc) {
	if payload.IsDamage(err) {
		c.reportProblem(err)
	} else if err != nil {
		end(err)
	}
}

func (c *checkJob) checkPages(ctx context.Context, v *catalog.View) error {
	return v.CheckPages(ctx, c.reportProblem)
}

func (c *checkJob) checkRows(ctx context.Context, v *catalog.View) error {
	counts, err := v.CheckRows(ctx, c.reportProblem)
	c.report.Payloads, c.report.Nodes = counts.Payloads, counts.Nodes
	c.report.Versions, c.report.Transactions = counts.Versions, counts.Transactions
	return err
}

// checkChunks reads every chunk in the database file, and checks it against its digest.
func (c *checkJob) checkChunks(ctx context.Context, v *catalog.View) error {
	totals, err := v.ChunkTotals()
	if err != nil {
		return err
	}
	c.report.Missing = totals.MissingChunks
	c.report.TotalChunks, c.report.TotalBytes = totals.Chunks-totals.MissingChunks, totals.Bytes-totals.MissingBytes
	work := make(chan catalog.Chunk, checkQueueCapacity)
	group, inner := errgroup.WithContext(ctx) // inner is canceled when group.Wait returns
	for range runtime.GOMAXPROCS(0) {
		group.Go(func() error { return c.verifyChunksWorker(inner, work) })
	}
	group.Go(func() error {
		defer close(work)
		return v.LocalChunks(0, func(row *catalog.Chunk) bool {
			select {
			case work <- *row:
				return true
			case <-inner.Done():
				return false
			}
		})
	})
	if err := group.Wait(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil || len(c.damagedChunkRows) == 0 {
		return err
	}
	return c.findDamagedPayloads(ctx, v)
}

// findDamagedPayloads adds each payload that has a damaged chunk to the report.
func (c *checkJob) findDamagedPayloads(ctx context.Context, v *catalog.View) error {
	var list []catalog.Payload
	if err := v.Payloads(0, func(p *catalog.Payload) bool {
		list = append(list, *p)
		return ctx.Err() == nil
	}); err != nil {
		return err
	}
	for i := range list {
		p := &list[i]
		for at := int64(0); at < p.Size; {
			segment, err := v.Segment(p, at)
			if payload.IsDamage(err) {
				break // checkRows reports the damaged manifest
			}
			if err != nil {
				return err
			}
			if slices.ContainsFunc(segment.Entries, func(e catalog.ChunkRef) bool { return c.damagedChunkRows[e.Chunk] }) {
				c.report.DamagedPayloads = append(c.report.DamagedPayloads, *p)
				break
			}
			at = segment.End()
		}
	}
	return ctx.Err()
}

// reportDamagedChunk reports err as a problem, and records the chunk's row id for findDamagedPayloads.
func (c *checkJob) reportDamagedChunk(row int64, err error) {
	c.reportProblem(err)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.damagedChunkRows == nil {
		c.damagedChunkRows = make(map[int64]bool)
	}
	c.damagedChunkRows[row] = true
}

// verifyChunksWorker is a worker of checkChunks. It verifies each chunk that it receives from work.
func (c *checkJob) verifyChunksWorker(ctx context.Context, work <-chan catalog.Chunk) error {
	buffer, err := c.engine.Payloads.Buffer(ctx, chunk.Max, "the check's reading buffer")
	if err != nil {
		return err
	}
	defer buffer.Release()
	for row := range work {
		err := payload.CheckSize(&row)
		if err == nil {
			err = c.engine.Payloads.Verify(ctx, &row, buffer.Data[:row.Size])
		}
		if errors.Is(err, payload.ErrNotLocal) {
			err = nil // the chunk was evicted from the file after the check began
		}
		if payload.IsDamage(err) {
			c.reportDamagedChunk(row.ID, err)
		} else if err != nil {
			return err
		}
		c.countChunk(row.Size)
	}
	return nil
}

func (c *checkJob) reportProblem(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.options.Problem(err)
}

func (c *checkJob) countChunk(size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.addChunk(size, c.options.Progress)
}

// If one page of the tables is outdated, a tag could seem absent, and content in use could seem unreferenced. So a
// forget needs tables that have passed the full check, which reads every row.
//
// After that check, the holder's container notices any page that reverts to an older version (see
// container.lostWriteDetector). So the holder checks before it first removes anything, and afterwards only to find damage in
// pages that nobody reads. A guest's container does not track pages. So either the holder rereads the rows on which
// the guest's decision is based, or the guest checks all tables itself.

// tableCheckValidity is how long the holder relies on a successful check of the tables.
const tableCheckValidity = 24 * time.Hour

// checkTableIntegrity checks all tables for damage, and returns the first problem. It skips the check if the holder
// has a recent successful one. Writes continue during the check.
func (e *Engine) checkTableIntegrity(ctx context.Context) error {
	release, err := acquireSemaphore(ctx, e.integrityCheckLock)
	if err != nil {
		return err
	}
	defer release()
	now := e.options.Now()
	recent := !e.lastIntegrityCheck.IsZero() && now.Sub(e.lastIntegrityCheck).Abs() < tableCheckValidity
	if recent && e.Container.LastPageDamage() == nil {
		return nil
	}
	e.lastIntegrityCheck = time.Time{}
	err = e.Catalog.CheckLatest(ctx)
	if err == nil && !e.Container.ReadOnly() {
		e.lastIntegrityCheck = now
		e.hasCheckedTables.Store(true)
	}
	return err
}

// verifyForgetDecisionInputs checks, in the holder, that a guest made its forget decision from undamaged tables. It
// rereads the rows on which the decision is based.
func (e *Engine) verifyForgetDecisionInputs(ctx context.Context, d *forgetDecision) error {
	if err := e.checkTableIntegrity(ctx); err != nil {
		return err
	}
	return e.Catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) error {
		err := v.DropPageCache()
		if err == nil {
			_, _, err = readHistory(v, d.Rules, d.Skim)
		}
		return err
	})
}

// acquireSemaphore locks a channel of capacity one as a mutex, or fails when ctx ends.
func acquireSemaphore(ctx context.Context, token chan struct{}) (release func(), _ error) {
	select {
	case token <- struct{}{}:
		return func() { <-token }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
