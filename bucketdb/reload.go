package bucketdb

import (
	"cmp"
	"context"
	"errors"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/internal/db/replica"
)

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
