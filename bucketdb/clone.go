package bucketdb

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/db/salvage"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// Clone creates a new file from the database in a store: a replica with the same tree,
// ids, revisions and history, which [Pull] keeps up to date with later pushes. All of
// it is verified. The file is written under its name with ".clone" added, and is
// renamed once it is complete; an interrupted Clone resumes from that file.
//
// It returns StatusConflict when the path exists, and the errors of Pull and of
// stardust.Open.
//
// The report is never nil.
func Clone(ctx context.Context, store objectstore.Store, path string, options *PullOptions) (*Report, error) {
	p := newPuller(nil, options.normalize())
	return p.report, advise(p.clone(ctx, store, path), pullRights)
}

func (p *puller) clone(ctx context.Context, store objectstore.Store, path string) (err error) {
	// Check that there is something to clone before making a file.
	if err := checkNew(path); err != nil {
		return err
	}
	if p.bucket, err = bucket.Open(ctx, store); err != nil {
		return err
	}
	return p.makeFile(path, p.keysOf(store), func(partial string) error {
		if err := p.checkPartial(ctx, partial); err != nil {
			return err
		}
		if err := p.run(ctx, store); err != nil {
			if errors.Is(err, ErrOtherDatabase) {
				err = fmt.Errorf("%s: %w: %w", partial, errForeign, err)
			}
			return err
		}
		if p.options.forService && !p.partial { // or else the service's first push would read the log again
			seen, err := check.TakeInventory(ctx, p.bucket)
			if err != nil {
				return err
			}
			setBookmark(p.db, p.bucket, p.head, seen, "")
		}
		var problems []error
		err := p.db.CheckTables(ctx, func(problem error) { problems = append(problems, problem) })
		if len(problems) > 0 {
			err = damage.Errorf("the log of %s makes tables that contradict themselves: %w", store, problems[0])
		}
		return err
	})
}

// restoreFromSpare brings a new file to the head without reading the batches up to the spare snapshot,
// which hold the small files. It returns false if the log must be read instead.
func (p *puller) restoreFromSpare(ctx context.Context, log *bucket.View, snapshots []bucket.Snapshot) (done bool, err error) {
	head := log.Head()
	spare := bucket.NewestSpare(snapshots)
	if spare.Number <= head.Base.Number || spare.Number > head.Number {
		return false, nil
	}
	p.triedSpare = true // in case that it is damaged
	s, err := p.bucket.ReadSpare(ctx, spare, head)
	if s == nil {
		return false, err
	}
	if s.Position.Forgets != head.After.Forgets { // the file must not get what was purged since
		err = s.Each(ctx, head, func(l *batchlog.Batch) error { return s.Take(ctx, l) })
	}
	if err == nil {
		err = s.Verify(ctx)
	}
	if err == nil {
		err = p.fetchState(ctx, s)
	}
	if err != nil {
		return false, err
	}
	return true, p.catchUp(ctx, log)
}

// keysOf returns the keys of an encrypted store, or nil. The new file gets them, unless the
// options say otherwise.
func (p *puller) keysOf(store objectstore.Store) *container.Sealing {
	e, ok := store.(*EncryptedStore)
	if !ok {
		return nil
	}
	if p.options.Encryption == nil && !p.options.Plain {
		p.options.Encryption = &stardust.Encryption{Like: e}
	}
	return e.Sealing()
}

// cloneSuffix is added to the name of a clone until it is complete.
const cloneSuffix = ".clone"

// makeFile makes a new file or continues an interrupted one, calls fill, and
// gives the file its name. source has the keys of what is cloned, or is nil.
func (p *puller) makeFile(path string, source *container.Sealing, fill func(partial string) error) error {
	if err := checkNew(path); err != nil {
		return err
	}
	partial := path + cloneSuffix
	_, missing := os.Lstat(partial)
	db, err := stardust.Open(partial, &stardust.Options{Encryption: p.options.Encryption})
	if err != nil {
		return err
	}
	if with := p.options.Encryption; source != nil && with.Required() && with.Like == nil && db.Sealing().Key == source.Key {
		return errors.Join(fmt.Errorf("%s is an interrupted clone with the keys of its source, not with new ones; clone to another name", partial), db.Close())
	}
	p.db, p.cloning = rowsOfFile(db), true
	err = fill(partial)
	if err == nil && p.options.live {
		err = db.Replica().MakeLive(context.Background())
	}
	empty := p.local == (replica.Position{})
	if closed := db.Close(); err == nil {
		err = closed
	}
	if err == nil && p.options.forDirectory {
		err = newfile.GiveToDirectory(partial)
	}
	if err == nil {
		return rename(partial, path)
	}
	if empty && errors.Is(missing, fs.ErrNotExist) {
		err = errors.Join(err, os.Remove(partial))
	}
	return err
}

// errForeign reports that a different database occupies the clone's path.
var errForeign = errors.New("it is not what an interrupted clone of this database left; move it away")

// checkPartial refuses a file that is another database.
func (p *puller) checkPartial(ctx context.Context, partial string) error {
	_, replicated, err := p.db.Origin(ctx)
	if err != nil {
		return err
	}
	at, err := p.db.Position(ctx)
	if err != nil {
		return err
	}
	if !replicated && at != (replica.Position{}) {
		return fmt.Errorf("%s: %w", partial, errForeign)
	}
	p.local = at
	return nil
}

func checkNew(path string) error {
	_, err := os.Lstat(path)
	switch {
	case err == nil:
		return &stardust.Error{Status: stardust.StatusConflict, Op: "clone", Message: path + " already exists; a clone makes a new file"}
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return &stardust.Error{Status: stardust.StatusIO, Op: "clone", Err: err}
}

// rename durably gives the finished file its final name. It never replaces another
// file.
func rename(from, to string) error {
	err := newfile.NameDurably(from, to)
	if errors.Is(err, fs.ErrExist) {
		return checkNew(to)
	}
	return err
}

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
