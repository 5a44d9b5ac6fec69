package local

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"io/fs"

	"github.com/stardustdb/stardust/objectstore"
)

// fileState describes the object file or the .meta file of a local copy, according to a directory listing or the
// startup index.
type fileState struct {
	copyName      FileName
	kind          FileKind
	size, modTime int64
}

// expectedFiles returns the object file and the .meta file that a record of the startup index describes.
func (r *Recovery) expectedFiles(x PathEntry) [2]fileState {
	name, e := r.d.Layout.Name(x.Path, x.Entry.hasHashedName), x.Entry
	return [2]fileState{{name, ObjectFile, e.Size, e.objectFileTime}, {name, MetaFile, int64(e.metaFileSize), e.metaFileTime}}
}

// recoverFromIndex lists the directory, and adopts the copies whose files match their records in the startup index.
// A missing or damaged index only costs time.
//
// It reads the startup index twice, before and after the listing. That way neither the listing nor its garbage is
// in memory together with the entries, which would double the peak memory use.
func (r *Recovery) recoverFromIndex(ctx context.Context) error {
	index, err := r.d.FS.Open(r.d.Join(indexName))
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			r.d.logger.Warn("cannot read startup index", "error", err)
		}
		return r.listWithoutIndex(ctx)
	}
	defer func() { _ = index.Close() }()
	matched, err := r.matchIndexToListing(ctx, index)
	if err != nil {
		return err
	}
	// Presize the maps. Growing them would leave as much garbage as they hold.
	r.d.Index.entries = make(map[objectstore.Path]*Entry, len(matched))
	r.d.Layout.presize(len(matched))
	for x, err := range readIndex(index) {
		if err != nil || len(matched) == 0 || ctx.Err() != nil {
			break
		}
		r.recoverRecord(x, matched[0])
		matched = matched[1:]
	}
	// The second read of the index ended early. The names of the remaining files were not kept, so list the
	// directory again.
	if len(matched) > 0 {
		return r.listWithoutIndex(ctx)
	}
	return nil
}

// matchIndexToListing lists the directory. For each record of the startup index, it reports whether the object file
// and the .meta file match the record. It adds all other files of copies to r.pairs.
func (r *Recovery) matchIndexToListing(ctx context.Context, index io.ReaderAt) (matched [][2]bool, err error) {
	seed := maphash.MakeSeed()
	expected := make(map[uint64]int) // file hash -> 2 * record number, plus 1 for a .meta file
	for x, err := range readIndex(index) {
		if ctx.Err() != nil {
			return nil, WrapError("read the startup index", "", ctx.Err())
		}
		if err != nil {
			r.d.logger.Warn("startup index is damaged", "error", err)
			break
		}
		for i, f := range r.expectedFiles(x) {
			expected[maphash.Comparable(seed, f)] = 2*len(matched) + i
		}
		matched = append(matched, [2]bool{})
	}
	return matched, r.listDir(ctx, func(f fileState) bool {
		at, ok := expected[maphash.Comparable(seed, f)]
		if ok {
			matched[at/2][at%2] = true
		}
		return ok
	})
}

// recoverRecord adopts the copy x if both of its files matched the startup index. Otherwise it adds the matched
// files to r.pairs, so that the copy is checked by its .meta file.
func (r *Recovery) recoverRecord(x PathEntry, matched [2]bool) {
	if matched[0] && matched[1] && r.adopt(x.Path, x.Entry) == nil {
		r.Result.FromIndex++
		return
	}
	for i, f := range r.expectedFiles(x) {
		if matched[i] {
			r.addToPairs(f)
		}
	}
}

// listWithoutIndex lists the directory without using the startup index, and adds to r.pairs the files of all copies
// that are not adopted yet.
func (r *Recovery) listWithoutIndex(ctx context.Context) error {
	adopted := make(map[FileName]bool)
	for _, x := range r.d.Index.All() {
		adopted[r.d.Layout.Name(x.Path, x.Entry.hasHashedName)] = true
	}
	return r.listDir(ctx, func(f fileState) bool { return adopted[f.copyName] })
}
