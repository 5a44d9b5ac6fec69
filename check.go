package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/engine"
)

// maxProblems bounds the problems that a report keeps.
const maxProblems = 1000

// CheckOptions are the options of [DB.Check]. A nil pointer means the zero value.
type CheckOptions struct {
	// Progress, when not nil, is called now and then, one call at a time.
	Progress func(CheckProgress)
	// Problem, if not nil, is called for every problem found, one call at a time.
	Problem func(error)
}

// CheckProgress reports the progress of checking the chunks.
type CheckProgress struct {
	Chunks, TotalChunks int64
	Bytes, TotalBytes   int64
}

// CheckReport is what a check saw and found.
type CheckReport struct {
	CheckProgress
	Payloads     int64
	Nodes        int64
	Versions     int64
	Transactions int64
	// Missing counts chunks that are stored only in the bucket that the file
	// replicates. The other counts exclude them; use bucketdb.Check to verify a bucket.
	Missing int64
	// Problems holds the first 1000 problems; Damaged counts all of them.
	Problems []error
	Damaged  int64
	// DamagedPayloads are the payloads that have a damaged chunk. Uploading one
	// again heals it.
	DamagedPayloads []DamagedPayload
}

// DamagedPayload is a payload that cannot be read whole.
type DamagedPayload struct {
	Digest Digest
	Size   int64 // in bytes
}

// Check verifies the whole file: the tables, by themselves and against each
// other, the tree, the history, and every chunk against its digest. It reads
// while others write, and checks what was there when it began. A second check
// waits for the first. It takes 4 MiB for each processor from the memory
// budget.
//
// Damage is in the report, not the error, which says what ended the check
// early: StatusCanceled when ctx ends, StatusIO, StatusOutOfMemory,
// StatusClosed. The report is valid then too.
func (db *DB) Check(ctx context.Context, options *CheckOptions) (*CheckReport, error) {
	o, r := orZero(options), new(CheckReport)
	problem := func(err error) {
		err = asError(err)
		if r.Damaged++; len(r.Problems) < maxProblems {
			r.Problems = append(r.Problems, err)
		}
		if o.Problem != nil {
			o.Problem(err)
		}
	}
	progress := callback(o.Progress, func(p engine.ChunkProgress) CheckProgress { return CheckProgress(p) })
	return r, db.run(ctx, "check", func(ctx context.Context) error {
		saw, err := db.engine.Check(ctx, engine.CheckOptions{Progress: progress, Problem: problem})
		r.CheckProgress, r.Missing = CheckProgress(saw.ChunkProgress), saw.Missing
		r.Payloads, r.Nodes, r.Versions, r.Transactions = saw.Payloads, saw.Nodes, saw.Versions, saw.Transactions
		for _, p := range saw.DamagedPayloads {
			r.DamagedPayloads = append(r.DamagedPayloads, DamagedPayload{p.Digest, p.Size})
		}
		return err
	})
}
