package stardust

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/salvage"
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
	h := healer{tree: db.Tree().WithContext(ctx), wanted: make(map[Digest]int64)}
	for _, p := range before.DamagedPayloads {
		h.wanted[p.Digest] = p.Size
	}
	if o.Database != nil {
		err = h.fromDatabase(o.Database.Tree().WithContext(ctx))
	}
	if err == nil && o.Directory != "" {
		err = h.fromDirectory(ctx, o.Directory, o.Skipped)
	}
	if err == nil {
		report.After, err = db.Check(ctx, check)
	}
	if err != nil {
		return nil, withOp(op, err)
	}
	// Payloads share chunks, so one that was not found may have been healed with another.
	report.NotFound = slices.DeleteFunc(slices.Clone(report.After.DamagedPayloads), func(p DamagedPayload) bool {
		_, wanted := h.wanted[p.Digest]
		return !wanted
	})
	return report, nil
}

// healer is a heal under way.
type healer struct {
	tree   Tree
	wanted map[Digest]int64 // the sizes of the payloads that were not found yet
}

func (h *healer) fromDatabase(other Tree) error {
	for digest := range h.wanted {
		in, err := other.Open(digest)
		if err == nil {
			err = errors.Join(h.storeCopy(digest, in), in.Close())
		}
		switch {
		case err == nil:
			delete(h.wanted, digest)
		case !errors.Is(err, StatusNotFound) && !errors.Is(err, StatusEvaluationFailed):
			return err
		}
	}
	return nil
}

func (h *healer) storeCopy(digest Digest, other *Reader) error {
	own, err := h.tree.Open(digest)
	if err != nil { // its manifest may be damaged
		return h.store(other)
	}
	defer own.Close()
	return h.store(&eitherReader{first: other, second: own})
}

// eitherReader reads a payload from its first copy, and from the second where that is damaged.
type eitherReader struct {
	first, second *Reader
	offset        int64
}

func (r *eitherReader) Read(p []byte) (int, error) {
	n, err := r.first.ReadAt(p, r.offset)
	if errors.Is(err, StatusEvaluationFailed) {
		more, _ := r.second.ReadAt(p[n:], r.offset+int64(n)) // if it fails, the first error stands
		if n += more; more > 0 {
			err = nil
		}
	}
	r.offset += int64(n)
	return n, err
}

// store uploads a payload once more, which replaces its damaged chunks.
func (h *healer) store(from io.Reader) error {
	upload, err := h.tree.Upload()
	if err != nil {
		return err
	}
	if _, err = upload.ReadFrom(from); err == nil {
		_, err = upload.Finish()
	}
	return errors.Join(err, upload.Close())
}

func (h *healer) fromDirectory(ctx context.Context, dir string, skipped func(error)) error {
	sizes := make(map[int64]bool)
	for _, size := range h.wanted {
		sizes[size] = true
	}
	return eachFile(ctx, dir, sizes, skipped, func(digest Digest, f *os.File, size int64) error {
		if _, wanted := h.wanted[digest]; !wanted {
			return nil
		}
		delete(h.wanted, digest)
		return h.store(io.NewSectionReader(f, 0, size))
	})
}

// eachFile calls fn with each file below a directory that has one of some sizes, or any if that is nil. It passes
// over what cannot be read, since the copies may be elsewhere, and tells skipped unless that is nil.
func eachFile(ctx context.Context, dir string, sizes map[int64]bool, skipped func(error), fn func(Digest, *os.File, int64) error) error {
	skip := func(err error) error {
		if err != nil && skipped != nil {
			skipped(err)
		}
		return nil
	}
	dir += string(filepath.Separator) // which follows a link to it
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if ctx.Err() != nil || path == dir {
			return errors.Join(err, ctx.Err())
		}
		if err != nil || !system.IsRegularEntry(entry) {
			return skip(err)
		}
		info, err := entry.Info()
		if err != nil || sizes != nil && !sizes[info.Size()] {
			return skip(err)
		}
		f, err := os.Open(path)
		if err != nil {
			return skip(err)
		}
		defer f.Close()
		sum := sha256.New()
		if _, err := io.Copy(sum, f); err != nil {
			return skip(err)
		}
		return fn(Digest(sum.Sum(nil)), f, info.Size())
	})
}

// copies returns the function with which a repair opens the copy of a payload.
func (o *RepairOptions) copies(ctx context.Context) salvage.OpenFunc {
	// The size of a payload may be lost too, so no file can be passed over.
	files := sync.OnceValue(func() map[Digest]string {
		paths := make(map[Digest]string)
		_ = eachFile(ctx, o.Directory, nil, nil, func(digest Digest, f *os.File, _ int64) error { // what is not found is reported as lost
			paths[digest] = f.Name()
			return nil
		})
		return paths
	})
	return func(digest Digest) (io.ReadSeekCloser, error) {
		if o.Database != nil {
			reader, err := o.Database.Tree().WithContext(ctx).Open(digest)
			if err == nil {
				return reader, nil
			}
		}
		if o.Directory == "" {
			return nil, fs.ErrNotExist
		}
		return os.Open(files()[digest])
	}
}
