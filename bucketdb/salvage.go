package bucketdb

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/salvage"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// SalvageReport says what a [Salvage] saved.
type SalvageReport struct {
	Report
	// Check lists the damage, and the files that it has cost. It is never nil.
	Check *CheckReport
	// Whole says that nothing is lost, so that the file is a replica like any clone.
	Whole bool
	// LostCommits says that a part of the log is lost. What it did is not known.
	LostCommits bool
}

// Salvage is [Clone] for a damaged database: it reads everything as [Check] does, and then takes
// what is left, from the spare snapshot if need be. Versions of files whose content is lost are left out, and files whose name or
// directory is lost are put into lost+found. Unless nothing is lost, the file is a database of its
// own, without an origin. At and Keep are ignored, and Problem is called for all damage.
//
// Damage is no error. It returns StatusConflict when the path exists, ErrNoDatabase, and the
// errors of stardust.Open. The report is never nil.
func Salvage(ctx context.Context, store objectstore.Store, path string, options *PullOptions) (*SalvageReport, error) {
	report := &SalvageReport{Check: new(CheckReport)}
	p := newPuller(nil, options.normalize())
	p.report, p.tally.report = &report.Report, &report.Report
	return report, advise(p.salvage(ctx, store, path, report), pullRights)
}

func (p *puller) salvage(ctx context.Context, store objectstore.Store, path string, report *SalvageReport) (err error) {
	if err := checkNew(path); err != nil {
		return err
	}
	c, err := runCheck(ctx, store, &CheckOptions{Read: true, Workers: p.options.Workers, Problem: p.options.Problem})
	report.Check = reportOf(c)
	if err != nil {
		return err
	}
	if c.Bucket == nil {
		return c.Problems[0]
	}
	p.bucket = c.Bucket
	s := c.State.State
	report.LostCommits = c.Partial
	report.Whole = !c.Partial && len(c.LostChunks) == 0 && s.Check(ctx) == nil
	origin := replica.Origin{URL: p.options.URL, Identity: p.bucket.Identity}
	if !report.Whole {
		if err := dropLost(ctx, c); err != nil {
			return err
		}
	}
	return p.makeFile(path, p.keysOf(store), func(partial string) error {
		if err := p.checkPartial(ctx, partial); err != nil {
			return err
		}
		if err := p.bucket.CheckOrigin(ctx, p.db); err != nil {
			return err
		}
		// An interrupted one is recognized by its origin.
		if err := p.db.SetOrigin(ctx, origin); err != nil {
			return err
		}
		err := p.takeState(ctx, s, func(ctx context.Context, chunks []bucketformat.Chunk, to draft) error {
			requests := bucket.RequestsFor(chunks, s.Packs)
			for i := range requests {
				if n, inLog := requests[i].Pack.Name.LogNumber(); inLog {
					requests[i].Data = c.Bundled[n]
				}
			}
			return p.fetch(damage.Tolerate(ctx), requests, to) // the draft verifies each chunk
		})
		if err != nil || report.Whole {
			return err
		}
		return p.db.SetOrigin(ctx, replica.Origin{})
	})
}

// dropLost makes the state of a check whole again, without whatever is missing from it.
func dropLost(ctx context.Context, c *check.Result) error {
	s := c.State.State
	for chunk := range s.AllChunks() {
		if _, there := s.Packs[chunk.Pack]; !there || c.LostChunks[chunk.Row] {
			chunk.Forgotten = true
			s.SetChunk(chunk)
		}
	}
	s.DropForgotten()
	var payloads []replica.Payload
	whole := make(map[digest.Digest]bool)
	errPayloads := s.EachPayload(ctx, func(p *replica.Payload) error {
		if c.IsWhole(p) {
			payloads = append(payloads, *p)
			whole[p.Digest] = true
		}
		return nil
	})
	log := make(map[int64]*catalog.Transaction)
	errLog := s.EachTransaction(ctx, func(t *catalog.Transaction) error {
		log[t.ID] = t
		return nil
	})
	if err := cmp.Or(errPayloads, errLog); err != nil {
		return err
	}
	plan, err := salvage.PlanOfLog(ctx, log, s.Gaps, !c.Partial, func(d digest.Digest) bool { return whole[d] })
	if err != nil {
		return err
	}
	s.DropRows()
	for i := range payloads {
		s.AddPayload(&payloads[i])
	}
	s.Position.Transaction = 0
	for _, t := range plan.Transactions {
		s.AddRecord(replica.Record{ID: t.ID, Bytes: catalog.AppendRecord(nil, t)})
		s.Position.Transaction = t.ID
	}
	// As after a forget of its own, so that it never passes for a replica.
	s.Gaps, s.Position.Forgets = plan.Gaps, s.Position.Forgets+1
	_, _ = rand.Read(s.Forget[:]) // it never fails
	return nil
}
