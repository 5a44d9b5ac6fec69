package engine

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/salvage"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// PayloadReader reads a payload. It returns status.EvaluationFailed for a damaged range.
type PayloadReader interface {
	io.ReadSeekCloser
	io.ReaderAt
}

// OpenPayload opens a payload of one database. It returns status.NotFound if the database lacks the payload.
type OpenPayload func(digest.Digest) (PayloadReader, error)

// Healer looks for intact copies of a database's damaged payloads, and stores them again.
// One goroutine uses it at a time.
type Healer struct {
	// OpenDamaged reads the damaged database.
	OpenDamaged OpenPayload
	// Upload uploads a payload to the damaged database. The upload replaces the payload's damaged chunks.
	Upload func(io.Reader) error
	// DamagedPayloadSizes maps the digest of each damaged payload that has not been healed yet to its size in bytes.
	DamagedPayloadSizes map[digest.Digest]int64
}

// FromDatabase heals the wanted payloads from another database. It skips the payloads that the other database
// lacks, or has damaged in the same range.
func (h *Healer) FromDatabase(open OpenPayload) error {
	for id := range h.DamagedPayloadSizes {
		in, err := open(id)
		if err == nil {
			err = errors.Join(h.storeCopy(id, in), in.Close())
		}
		switch {
		case err == nil:
			delete(h.DamagedPayloadSizes, id)
		case !errors.Is(err, status.NotFound) && !errors.Is(err, status.EvaluationFailed):
			return err
		}
	}
	return nil
}

func (h *Healer) storeCopy(id digest.Digest, other PayloadReader) error {
	own, err := h.OpenDamaged(id)
	if err != nil { // the payload's manifest may be damaged, so use only the other copy
		return h.Upload(other)
	}
	defer own.Close()
	return h.Upload(&fallbackReader{first: other, second: own})
}

// fallbackReader reads a payload from its first copy, and from the second copy wherever the first is damaged.
type fallbackReader struct {
	first, second PayloadReader
	offset        int64
}

func (r *fallbackReader) Read(p []byte) (int, error) {
	n, err := r.first.ReadAt(p, r.offset)
	if errors.Is(err, status.EvaluationFailed) {
		more, _ := r.second.ReadAt(p[n:], r.offset+int64(n)) // if this fails too, the first error is returned
		if n += more; more > 0 {
			err = nil
		}
	}
	r.offset += int64(n)
	return n, err
}

// FromDirectory heals the wanted payloads from equal files below a local directory. skipped, if not nil, is called
// with the error of each file or directory that cannot be read.
func (h *Healer) FromDirectory(ctx context.Context, dir string, skipped func(error)) error {
	sizes := make(map[int64]bool)
	for _, size := range h.DamagedPayloadSizes {
		sizes[size] = true
	}
	return hashFilesBelow(ctx, dir, sizes, skipped, func(id digest.Digest, f *os.File, size int64) error {
		if _, wanted := h.DamagedPayloadSizes[id]; !wanted {
			return nil
		}
		delete(h.DamagedPayloadSizes, id)
		return h.Upload(io.NewSectionReader(f, 0, size))
	})
}

// hashFilesBelow hashes each regular file below dir whose size is in sizes, or each file if sizes is nil, and calls fn
// with the file. It skips unreadable files and directories, since the wanted copies may be elsewhere, and passes
// their errors to skipped, if not nil.
func hashFilesBelow(ctx context.Context, dir string, sizes map[int64]bool, skipped func(error), fn func(digest.Digest, *os.File, int64) error) error {
	skip := func(err error) error {
		if err != nil && skipped != nil {
			skipped(err)
		}
		return nil
	}
	dir += string(filepath.Separator) // the trailing separator makes WalkDir follow dir if it is a symbolic link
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
		return fn(digest.Digest(sum.Sum(nil)), f, info.Size())
	})
}

// FindCopies returns the function with which a repair opens the copy of a payload. That function looks
// in another database, unless open is nil, and then below a local directory, unless dir is empty.
func FindCopies(ctx context.Context, open OpenPayload, dir string) salvage.OpenFunc {
	// A payload's size may be lost too, so every file must be hashed.
	files := sync.OnceValue(func() map[digest.Digest]string {
		paths := make(map[digest.Digest]string)
		// After an error, the payloads that were not found are reported as lost.
		_ = hashFilesBelow(ctx, dir, nil, nil, func(id digest.Digest, f *os.File, _ int64) error {
			paths[id] = f.Name()
			return nil
		})
		return paths
	})
	return func(id digest.Digest) (io.ReadSeekCloser, error) {
		if open != nil {
			reader, err := open(id)
			if err == nil {
				return reader, nil
			}
		}
		if dir == "" {
			return nil, fs.ErrNotExist
		}
		return os.Open(files()[id])
	}
}
