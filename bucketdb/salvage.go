package bucketdb

import (
	"context"
	"crypto/rand"
	"maps"

	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/internal/salvage"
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
// what is left. Versions of files whose content is lost are left out, and files whose name or
// directory is lost are put into lost+found. Unless nothing is lost, the file is a database of its
// own, without an origin. At and Keep are ignored, and Problem is called for all damage.
//
// Damage is no error. It returns StatusConflict when the path exists, ErrNoDatabase, and the
// errors of stardust.Open. The report is never nil.
func Salvage(ctx context.Context, store objectstore.Store, path string, options *PullOptions) (*SalvageReport, error) {
	report := &SalvageReport{Check: new(CheckReport)}
	p := &puller{options: options.normalize(), report: &report.Report}
	return report, advise(p.salvage(ctx, store, path, report), pullRights)
}

func (p *puller) salvage(ctx context.Context, store objectstore.Store, path string, report *SalvageReport) (err error) {
	if err := checkNew(path); err != nil {
		return err
	}
	if p.bucket, err = open(ctx, store); err != nil {
		return err
	}
	c, err := runCheck(ctx, store, &CheckOptions{Read: true, Workers: p.options.Workers, Problem: p.options.Problem})
	if report.Check = c.report; err != nil {
		return err
	}
	s := c.state.State
	report.LostCommits, report.Whole = c.partial, !c.partial && len(c.lost) == 0 && s.Check() == nil
	origin := replica.Origin{URL: p.options.URL, Identity: p.bucket.identity}
	if !report.Whole {
		if err := dropLost(ctx, s, c.lost, !c.partial); err != nil {
			return err
		}
	}
	return p.makeFile(path, p.keysOf(store), func(partial string) error {
		if err := p.checkPartial(ctx, partial); err != nil {
			return err
		}
		if err := checkOrigin(ctx, p.db, p.bucket); err != nil {
			return err
		}
		// An interrupted one is recognized by its origin.
		if err := p.db.SetOrigin(ctx, origin); err != nil {
			return err
		}
		err := p.takeState(ctx, s, func(chunks []replica.Chunk, to draft) error {
			packs := requests(s, chunks)
			for i := range packs {
				if n, inLog := packs[i].pack.Name.LogNumber(); inLog {
					packs[i].data = c.bundled[n]
				}
			}
			return p.fetch(ctx, packs, to)
		})
		if err != nil || report.Whole {
			return err
		}
		return p.db.SetOrigin(ctx, replica.Origin{})
	})
}

// dropLost makes a state whole again without some chunks, and whatever else is missing from it.
func dropLost(ctx context.Context, s *batch.State, lost map[int64]bool, complete bool) error {
	for row, c := range s.Chunks {
		if _, there := s.Packs[c.Pack]; !there || c.Forgotten {
			lost[row] = true
		}
	}
	maps.DeleteFunc(s.Chunks, func(row int64, _ *batch.Chunk) bool { return lost[row] })
	whole := wholePayloads(s, lost)
	maps.DeleteFunc(s.Payloads, func(_ int64, p *replica.Payload) bool { return !hasChunks(s, p, lost) })
	log := make(map[int64]*catalog.Transaction, len(s.Records))
	for id, record := range s.Records {
		if t, err := catalog.DecodeRecord(record); err == nil { // decoders let no other in
			log[id] = t
		}
	}
	plan, err := salvage.PlanOfLog(ctx, log, s.Gaps, complete, func(d digest.Digest) bool { return whole[d] })
	if err != nil {
		return err
	}
	clear(s.Records)
	s.Position.Transaction = 0
	for _, t := range plan.Transactions {
		s.Records[t.ID], s.Position.Transaction = catalog.AppendRecord(nil, t), t.ID
	}
	// As after a forget of its own, so that it never passes for a replica.
	s.Gaps, s.Position.Forgets = plan.Gaps, s.Position.Forgets+1
	_, _ = rand.Read(s.Forget[:]) // it never fails
	return nil
}
