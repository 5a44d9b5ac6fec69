package stardust

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/stardustdb/stardust/internal/db/engine"
)

// HealOptions say where [DB.Heal] looks for intact content: in a database, a directory or both.
type HealOptions struct {
	// Database, if not nil, is another database, such as a backup. Where a payload is
	// damaged in both, their intact chunks are combined.
	Database *DB
	// Directory, if not empty, is a local directory. All files below it that have the size
	// of a damaged payload are read, whatever their names.
	Directory string
	// Progress, if not nil, is called during the checks before and after, one call at a time.
	Progress func(CheckProgress)
	// Skipped, if not nil, is told of each local file or directory that cannot be read.
	Skipped func(error)
}

// HealReport says what a heal found and left.
type HealReport struct {
	// Damaged counts the payloads that were damaged, and NotFound lists those that still are.
	Damaged  int64
	NotFound []DamagedPayload
	// After is the check at the end. It also has damage that is not of content, which
	// only [Repair] mends.
	After *CheckReport
}

// Heal checks the database and stores damaged payloads again, from copies with the same
// digest. It makes no revision, and others may read and write meanwhile. Content that is
// not found is in the report, not the error.
//
// It returns StatusInvalidArgument when the options name no source, StatusNotFound for a
// missing directory, and the errors of [DB.Check] and of an upload.
func (db *DB) Heal(ctx context.Context, options *HealOptions) (*HealReport, error) {
	const op = "heal"
	o := orZero(options)
	if o.Database == nil && o.Directory == "" {
		return nil, withOp(op, invalid("name a Database or a Directory to heal from"))
	}
	if o.Directory != "" {
		if _, err := os.Stat(o.Directory); errors.Is(err, fs.ErrNotExist) {
			return nil, &Error{Status: StatusNotFound, Op: op, Err: err}
		}
	}
	check := &CheckOptions{Progress: o.Progress}
	before, err := db.Check(ctx, check)
	if err != nil {
		return nil, err
	}
	report := &HealReport{Damaged: int64(len(before.DamagedPayloads)), After: before}
	if report.Damaged == 0 {
		return report, nil
	}
	target := db.Tree().WithContext(ctx)
	h := engine.Healer{Open: target.openContent, Store: target.storeAgain, Wanted: make(map[Digest]int64)}
	for _, p := range before.DamagedPayloads {
		h.Wanted[p.Digest] = p.Size
	}
	if o.Database != nil {
		err = h.FromDatabase(o.Database.Tree().WithContext(ctx).openContent)
	}
	if err == nil && o.Directory != "" {
		err = h.FromDirectory(ctx, o.Directory, o.Skipped)
	}
	if err == nil {
		report.After, err = db.Check(ctx, check)
	}
	if err != nil {
		return nil, withOp(op, err)
	}
	// Payloads share chunks, so one that was not found may have been healed with another.
	report.NotFound = slices.DeleteFunc(slices.Clone(report.After.DamagedPayloads), func(p DamagedPayload) bool {
		_, wanted := h.Wanted[p.Digest]
		return !wanted
	})
	return report, nil
}

// openContent is [Tree.Open] as an [engine.OpenPayload].
func (v Tree) openContent(digest Digest) (engine.PayloadReader, error) {
	reader, err := v.Open(digest)
	if err != nil {
		return nil, err
	}
	return reader, nil
}

// storeAgain uploads a payload that is published already, which replaces its damaged chunks.
func (v Tree) storeAgain(from io.Reader) error {
	upload, err := v.Upload()
	if err != nil {
		return err
	}
	_, err = upload.ReadFrom(from)
	if err == nil {
		_, err = upload.Finish()
	}
	return errors.Join(err, upload.Close())
}
