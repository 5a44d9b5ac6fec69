package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// errReload says that a file cannot get past a batch by applying its rows.
var errReload = errors.New("the batch needs the log's whole state")

// errUndone is told when a file takes back what it alone had forgotten.
var errUndone = errors.New("the file had forgotten revisions that the other side still has, and has them again; forget after a pull, and push then")

// needsState reports whether a batch takes a reload.
func needsState(l *batchlog.Batch) bool {
	return l.Expired != nil || l.Abandons || l.Snapshot != digest.Digest{}
}

// reload gives a file that is behind the log's state, without going through the batches between.
// The file keeps the chunks that it has.
func (p *puller) reload(ctx context.Context, r *relation) (err error) {
	if p.options.At != 0 {
		return p.reloadRevision(ctx, r.head)
	}
	s := r.state
	if s == nil {
		if s, err = p.bucket.load(ctx, r.head); err != nil {
			return err
		}
	}
	return p.fetchState(ctx, s, r.head)
}

// reloadRevision is reload up to the revision of the options, as it was before later forgets.
func (p *puller) reloadRevision(ctx context.Context, head *batchlog.Batch) error {
	at := p.options.At
	if at == p.local.Transaction {
		return nil
	}
	from := func(base batch.Base) error {
		s, err := p.bucket.loadUpTo(ctx, base, head, at)
		if err == nil {
			err = checkKept(s.Gaps, at)
		}
		if err != nil {
			return err
		}
		s.Truncate(at, p.local)
		if err := s.about(head, s.Check()); err != nil {
			return err
		}
		return p.fetchState(ctx, s, head)
	}
	trusted, err := p.bucket.trustedBase(ctx, head)
	if err != nil {
		return err
	}
	// GC deletes packs before it writes the tombstone that makes its base trusted, if it ever does.
	if err = from(trusted); errors.Is(err, ErrDamaged) && trusted != head.Base {
		err = from(head.Base)
	}
	return err
}

// fetchState gives the file a state, whose places are those after the head.
func (p *puller) fetchState(ctx context.Context, s *logState, head *batchlog.Batch) error {
	p.last, p.group = head, group{}
	err := p.takeState(ctx, s.State, func(chunks []replica.Chunk, to draft) error {
		if p.partial {
			to.LeaveAll(locator(s.State))
			return nil
		}
		return p.fetch(ctx, requests(s.State, chunks), to)
	})
	p.next = p.local
	return p.blame(err)
}

// bring adds the bytes of chunks to a draft.
type bring func(chunks []replica.Chunk, to draft) error

// takeState makes the file's rows those of a state.
func (p *puller) takeState(ctx context.Context, s *batch.State, bring bring) error {
	rows, before := s.Rows(), p.local
	rows.Removal = &replica.Removal{ID: s.Forget, All: true, Gaps: s.Gaps}
	chunks, err := p.db.Chunks(ctx, 0, math.MaxInt64, math.MaxInt)
	if err != nil {
		return err
	}
	payloads, err := p.db.Payloads(ctx, 0, math.MaxInt64, math.MaxInt)
	if err != nil {
		return err
	}
	ownChunks, ownPayloads := make(map[int64]bool, len(chunks)), make(map[int64]bool, len(payloads))
	for _, c := range chunks {
		if ownChunks[c.Row] = s.Has(c); !ownChunks[c.Row] {
			rows.Removal.Chunks = append(rows.Removal.Chunks, c.Row)
		}
	}
	for i := range payloads {
		own := &payloads[i]
		if ownPayloads[own.Row] = hasPayload(s, own) && slices.Equal(own.Entries, s.Payloads[own.Row].Entries); !ownPayloads[own.Row] {
			rows.Removal.Payloads = append(rows.Removal.Payloads, own.Row)
		}
	}
	rows.Chunks = slices.DeleteFunc(rows.Chunks, func(c replica.Chunk) bool { return ownChunks[c.Row] })
	rows.Payloads = slices.DeleteFunc(rows.Payloads, func(p replica.Payload) bool { return ownPayloads[p.Row] })
	undone, err := p.undoes(ctx, s, rows)
	if err == nil {
		err = p.install(ctx, s.Position, rows, bring)
	}
	if err != nil {
		return err
	}
	p.report.count(s, before)
	if p.applied(s.Position, &replica.Rows{Removal: rows.Removal}, 1); undone && p.options.Problem != nil {
		p.options.Problem(errUndone)
	}
	return nil
}

// undoes reports whether the file gets back something that it has forgotten.
func (p *puller) undoes(ctx context.Context, s *batch.State, rows *replica.Rows) (bool, error) {
	if len(rows.Payloads) > 0 && rows.Payloads[0].Row <= p.local.Payload {
		return p.local.Forgets > 0, nil
	}
	gaps, err := p.db.Gaps(ctx)
	for id := range s.Records {
		if gaps.Has(id) && !s.Gaps.Has(id) {
			return true, nil
		}
	}
	return false, err
}

// install applies rows that have a removal. Their new chunks go ahead in commits of their own, so
// that an interruption loses little.
func (p *puller) install(ctx context.Context, goal replica.Position, rows *replica.Rows, bring bring) error {
	p.report.TotalChunks = max(p.report.TotalChunks, p.report.Chunks+int64(len(rows.Chunks)))
	step := func(to replica.Position, rows *replica.Rows) error {
		draft := p.db.draft()
		defer draft.Close()
		err := bring(rows.Chunks, draft)
		if err == nil {
			err = draft.Apply(ctx, p.local, to, rows)
		}
		if err == nil {
			p.local = to
		}
		return err
	}
	last := *rows
	old, _ := slices.BinarySearchFunc(rows.Chunks, p.local.Chunk+1, func(c replica.Chunk, row int64) int { return cmp.Compare(c.Row, row) })
	for begin, size, i := old, int64(0), old; i < len(rows.Chunks)-1 && !p.partial; i++ {
		if size += rows.Chunks[i].Size; size < p.options.stepBytes {
			continue
		}
		to := p.local
		to.Chunk = rows.Chunks[i].Row
		if err := step(to, &replica.Rows{Chunks: rows.Chunks[begin : i+1]}); err != nil {
			return err
		}
		begin, size = i+1, 0
	}
	last.Chunks = slices.Concat(rows.Chunks[:old], slices.DeleteFunc(slices.Clone(rows.Chunks[old:]), func(c replica.Chunk) bool { return c.Row <= p.local.Chunk }))
	return step(goal, &last)
}

// requests returns what fetches some chunks of a state.
func requests(s *batch.State, chunks []replica.Chunk) (packs []packFetch) {
	placed := make([]*batch.Chunk, len(chunks))
	for i, c := range chunks {
		placed[i] = s.Chunks[c.Row]
	}
	slices.SortFunc(placed, func(a, b *batch.Chunk) int { return cmp.Or(a.Pack.Compare(b.Pack), cmp.Compare(a.Offset, b.Offset)) })
	for i, c := range placed {
		if i == 0 || c.Pack != placed[i-1].Pack || !within(c.Offset-placed[i-1].Offset-placed[i-1].Stored, nearby) {
			packs = append(packs, packFetch{pack: batch.PackRef{Name: c.Pack, Size: s.Packs[c.Pack]}})
		}
		f := &packs[len(packs)-1]
		f.chunks, f.places = append(f.chunks, c.Chunk), append(f.places, batch.Place{Offset: c.Offset, Stored: c.Stored, Codec: c.Codec})
	}
	return packs
}

func within(n, most int64) bool { return 0 <= n && n <= most }

// locator returns where a state has the chunks of a file.
func locator(s *batch.State) replica.Locator {
	return func(own *catalog.Chunk) (catalog.Location, bool) {
		c := s.Chunks[own.ID]
		if c == nil || c.Digest != own.Digest {
			return catalog.Location{}, false
		}
		size, there := s.Packs[c.Pack]
		return catalog.Location{Pack: c.Pack, Size: size, Place: replica.Place{Chunk: c.Row, Offset: c.Offset, Stored: c.Stored, Codec: byte(c.Codec)}}, there
	}
}
