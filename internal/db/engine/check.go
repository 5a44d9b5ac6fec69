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

// CheckOptions has the callbacks of [Engine.Check], which get one call at a time.
type CheckOptions struct {
	Progress func(ChunkProgress) // may be nil
	Problem  func(error)
}

// CheckReport is what a check saw.
type CheckReport struct {
	ChunkProgress
	Payloads, Nodes, Versions, Transactions int64
	// Missing counts the chunks that only a bucket has.
	Missing int64
	// DamagedPayloads are those with a damaged chunk.
	DamagedPayloads []catalog.Payload
}

// Check verifies the tables and every chunk, at the same time and on one snapshot. Damage goes to options.Problem; the error
// says what ended the check early, and the report is valid then, too.
func (e *Engine) Check(ctx context.Context, options CheckOptions) (CheckReport, error) {
	c := checking{engine: e, options: options}
	err := c.run(ctx)
	return c.report, err
}

// rowsAhead is how many rows wait for the workers, so that small chunks do not each wake one.
const rowsAhead = 256

// checking is one check under way.
type checking struct {
	engine  *Engine
	options CheckOptions

	mu     sync.Mutex
	report CheckReport
	bad    map[int64]bool // damaged chunks, by row
}

// run checks everything. Damage is not returned as an error.
func (c *checking) run(ctx context.Context) error {
	// A check nests one read in another. Running one check at a time leaves enough
	// connections for that.
	release, err := acquire(ctx, c.engine.checking)
	if err != nil {
		return err
	}
	defer release()
	// Damage ends only the job that meets it. Any other error ends all three.
	inner, end := context.WithCancelCause(ctx)
	defer end(nil)
	job := func(check func(context.Context, *catalog.View) error) func(*catalog.View) {
		return func(v *catalog.View) { c.ended(check(inner, v), end) }
	}
	c.ended(c.engine.Catalog.ReadTogether(ctx, job(c.pages), job(c.rows), job(c.chunks)), end)
	if err := ctx.Err(); err != nil {
		return err
	}
	return context.Cause(inner)
}

// ended reports a job's error as a problem if it is damage, and otherwise ends the check with it.
func (c *checking) ended(err error, end context.CancelCauseFunc) {
	if payload.IsDamage(err) {
		c.problem(err)
	} else if err != nil {
		end(err)
	}
}

func (c *checking) pages(ctx context.Context, v *catalog.View) error {
	return v.CheckPages(ctx, c.problem)
}

func (c *checking) rows(ctx context.Context, v *catalog.View) error {
	counts, err := v.CheckRows(ctx, c.problem)
	c.report.Payloads, c.report.Nodes = counts.Payloads, counts.Nodes
	c.report.Versions, c.report.Transactions = counts.Versions, counts.Transactions
	return err
}

// chunks reads every chunk and checks it against its digest.
func (c *checking) chunks(ctx context.Context, v *catalog.View) error {
	totals, err := v.ChunkTotals()
	if err != nil {
		return err
	}
	c.report.Missing = totals.Missing
	c.report.TotalChunks, c.report.TotalBytes = totals.Chunks-totals.Missing, totals.Bytes-totals.MissingBytes
	work := make(chan catalog.Chunk, rowsAhead)
	group, inner := errgroup.WithContext(ctx) // which ends with the group
	for range runtime.GOMAXPROCS(0) {
		group.Go(func() error { return c.verify(inner, work) })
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
	if err := ctx.Err(); err != nil || len(c.bad) == 0 {
		return err
	}
	return c.payloads(ctx, v)
}

// payloads finds out which payloads have damaged chunks.
func (c *checking) payloads(ctx context.Context, v *catalog.View) error {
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
				break // it has been reported
			}
			if err != nil {
				return err
			}
			if slices.ContainsFunc(segment.Entries, func(e catalog.ChunkRef) bool { return c.bad[e.Chunk] }) {
				c.report.DamagedPayloads = append(c.report.DamagedPayloads, *p)
				break
			}
			at = segment.End()
		}
	}
	return ctx.Err()
}

// damagedChunk reports a chunk.
func (c *checking) damagedChunk(row int64, err error) {
	c.problem(err)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bad == nil {
		c.bad = make(map[int64]bool)
	}
	c.bad[row] = true
}

func (c *checking) verify(ctx context.Context, work <-chan catalog.Chunk) error {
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
			err = nil // it left the file since the check began
		}
		if payload.IsDamage(err) {
			c.damagedChunk(row.ID, err)
		} else if err != nil {
			return err
		}
		c.step(row.Size)
	}
	return nil
}

func (c *checking) problem(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.options.Problem(err)
}

func (c *checking) step(size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.step(size, c.options.Progress)
}

// With one page out of date, a tag could seem absent, and content in use could pass for free. So a forget
// needs tables that have passed the full check, which reads every row.
//
// The holder's container notices any page that goes back after that (container/ledger.go). So the holder
// checks before its first forget, and then only to find damage in pages that nobody reads. A guest has no
// such memory: the holder reads again what it has decided by, or it checks all tables itself.

// recheckAfter is how long the holder relies on a check.
const recheckAfter = 24 * time.Hour

// needSound returns nil if the tables are sound. Writes go on meanwhile.
func (e *Engine) needSound(ctx context.Context) error {
	release, err := acquire(ctx, e.proving)
	if err != nil {
		return err
	}
	defer release()
	now := e.options.Now()
	recent := !e.soundAt.IsZero() && now.Sub(e.soundAt).Abs() < recheckAfter
	if recent && e.Container.Damage() == nil {
		return nil
	}
	e.soundAt = time.Time{}
	err = e.Catalog.Sound(ctx)
	if err == nil && !e.Container.ReadOnly() {
		e.soundAt = now
	}
	return err
}

// vouchFor returns nil if a guest has made a decision from sound tables.
func (e *Engine) vouchFor(ctx context.Context, d *decision) error {
	if err := e.needSound(ctx); err != nil {
		return err
	}
	return e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		err := v.Reread()
		if err == nil {
			_, _, err = readHistory(v, d.Rules, d.Skim)
		}
		return err
	})
}

// acquire waits for the one token of a channel.
func acquire(ctx context.Context, token chan struct{}) (release func(), _ error) {
	select {
	case token <- struct{}{}:
		return func() { <-token }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
