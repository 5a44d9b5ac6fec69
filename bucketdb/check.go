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
	// bundle, snapshot and image with the log. Otherwise only the packs' sizes are checked,
	// from a listing.
	Read bool
	// Workers is how many packs are read at a time; zero means the number of
	// processors, at most 4. Each takes up to 80 MiB of memory.
	Workers int
	// Problem is called for each problem, one call at a time.
	Problem func(error)
	// Progress is called now and then, one call at a time.
	Progress func(Progress)
	// Cache, if not nil, is compared with the bucket's log. Only a replica can reveal that the log's newest batches
	// are lost.
	Cache *Cache
}

// CheckReport says what a [Check] saw.
type CheckReport struct {
	Batches, Packs, Chunks, Payloads, Transactions int64
	// Stored is the total size of all packs in bytes. Bytes is the total uncompressed size of their chunks.
	Stored, Bytes int64
	// Unnamed counts the packs that no batch references: an interrupted push left them.
	// They take space and do no harm; [GC] removes them.
	Unnamed int64
	// Bundles is the number of bundles of batches. Snapshots is the number of snapshots, not counting the spare
	// copy.
	Bundles, Snapshots int64
	// Revision is the latest revision.
	Revision int64
	// Damaged counts the problems; Problems are the first 1000.
	Damaged  int64
	Problems []error
	// Lost lists the versions of files whose content is damaged or missing, sorted by path.
	Lost []LostFile
}

// LostFile is a version of a file whose content is not all in the bucket.
type LostFile struct {
	// Path is the file's last known path. A name that is lost too appears as "?" followed by the entity number.
	Path     string
	Revision int64 // the revision that gave the file this content
	Current  bool  // the latest revision still has this content
}

// Check reads the log of the database in a store, looks for every pack that the log refers to, and continues past
// any problems. Damage is listed in the report; the error is only for a failure of the check itself. Check needs
// read and list permissions, and 80 MB of memory plus about 250 bytes for each chunk. Data pushed meanwhile may be
// missed.
//
// The report is never nil.
func Check(ctx context.Context, store objectstore.Store, options *CheckOptions) (*CheckReport, error) {
	options = cmp.Or(options, new(CheckOptions))
	c, err := runCheck(ctx, store, options)
	if err == nil {
		err = checkImages(ctx, c, options)
	}
	report := reportOf(c)
	if err == nil {
		err = report.addLostCommits(ctx, store, options)
	}
	return report, withErrorHint(err, pullPermissionsHint)
}

// addLostCommits adds a problem to the report for each cached replica with commits that the bucket has lost.
func (r *CheckReport) addLostCommits(ctx context.Context, store objectstore.Store, o *CheckOptions) error {
	lost, err := o.Cache.findLostReplicas(ctx, store)
	for _, replica := range lost {
		problem := replica.lostCommitsError()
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
		o.CheckKeys = encrypted.checkKeys
	}
	return check.Run(ctx, store, o)
}

func reportOf(c *check.Result) *CheckReport {
	report := &CheckReport{
		Batches: c.Batches, Packs: c.Packs, Chunks: c.Chunks, Payloads: c.Payloads, Transactions: c.Transactions,
		Stored: c.StoredBytes, Bytes: c.Bytes, Unnamed: c.UnreferencedPacks, Bundles: c.Bundles, Snapshots: c.Snapshots,
		Revision: c.Revision, Damaged: c.Damaged, Problems: c.Problems,
	}
	for _, lost := range c.LostFiles {
		report.Lost = append(report.Lost, LostFile(lost))
	}
	return report
}
