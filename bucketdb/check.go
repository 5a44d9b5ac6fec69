package bucketdb

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust/bucketdb/internal/check"
	"github.com/stardustdb/stardust/objectstore"
)

// CheckOptions are the options of [Check]. A nil pointer means the zero value.
type CheckOptions struct {
	// Read reads every pack back, and compares every chunk with its digest, and every
	// bundle and snapshot with the log. Otherwise only the packs' sizes are checked,
	// from a listing.
	Read bool
	// Workers is how many packs are read at a time; zero means the number of
	// processors, at most 4. Each takes up to 80 MiB of memory.
	Workers int
	// Problem is called for each problem, one call at a time.
	Problem func(error)
	// Progress is called now and then, one call at a time.
	Progress func(Progress)
	// Cache, if not nil, is compared with the log. Only a replica can show that its newest batches are lost.
	Cache *Cache
}

// CheckReport says what a [Check] saw.
type CheckReport struct {
	Batches, Packs, Chunks, Payloads, Transactions int64
	// Stored is the bytes of all packs, Bytes those of the chunks in them.
	Stored, Bytes int64
	// Unnamed counts the packs that no batch references: an interrupted push left them.
	// They take space and do no harm; [GC] removes them.
	Unnamed int64
	// Bundles is how many bundles of batches there are, Snapshots how many snapshots, without the spare.
	Bundles, Snapshots int64
	// Revision is the latest revision.
	Revision int64
	// Damaged counts the problems; Problems are the first 1000.
	Damaged  int64
	Problems []error
	// Lost lists the versions of files whose content the damage has taken, by path.
	Lost []LostFile
}

// LostFile is a version of a file whose content is not all in the bucket.
type LostFile struct {
	// Path is the file's last one. A name that is lost too reads "?" and the entity.
	Path     string
	Revision int64 // that gave it this content
	Current  bool  // the latest revision has it
}

// Check reads the log of the database in a store, finds every pack that it names, and
// continues past any problems. The error says what ended the check itself. It needs
// read and list permissions, and about 250 bytes of memory for each chunk, beside 80 MB.
// Data pushed meanwhile may be missed.
//
// The report is never nil.
func Check(ctx context.Context, store objectstore.Store, options *CheckOptions) (*CheckReport, error) {
	c, err := runCheck(ctx, store, options)
	report := reportOf(c)
	if err == nil {
		err = report.addLost(ctx, store, cmp.Or(options, new(CheckOptions)))
	}
	return report, advise(err, pullRights)
}

// addLost adds the commits that only the cache has to the problems.
func (r *CheckReport) addLost(ctx context.Context, store objectstore.Store, o *CheckOptions) error {
	lost, err := o.Cache.lost(ctx, store)
	for _, replica := range lost {
		problem := replica.lostError()
		r.Damaged++
		r.Problems = append(r.Problems, problem)
		if o.Problem != nil {
			o.Problem(problem)
		}
	}
	return err
}

func runCheck(ctx context.Context, store objectstore.Store, options *CheckOptions) (*check.Result, error) {
	var o check.Options
	if options != nil {
		o = check.Options{Read: options.Read, Workers: options.Workers, Problem: options.Problem}
	}
	if options != nil && options.Progress != nil {
		o.Progress = func(n check.Counts) {
			options.Progress(Progress{Batches: n.Batches, Chunks: n.Chunks, TotalChunks: n.Chunks, Bytes: n.Bytes, Transactions: n.Transactions})
		}
	}
	if encrypted, ok := store.(*EncryptedStore); ok {
		o.Keys = encrypted.checkKeys
	}
	return check.Run(ctx, store, o)
}

func reportOf(c *check.Result) *CheckReport {
	report := &CheckReport{
		Batches: c.Batches, Packs: c.Packs, Chunks: c.Chunks, Payloads: c.Payloads, Transactions: c.Transactions,
		Stored: c.Stored, Bytes: c.Bytes, Unnamed: c.Unnamed, Bundles: c.Bundles, Snapshots: c.Snapshots,
		Revision: c.Revision, Damaged: c.Damaged, Problems: c.Problems,
	}
	for _, lost := range c.LostFiles {
		report.Lost = append(report.Lost, LostFile(lost))
	}
	return report
}
