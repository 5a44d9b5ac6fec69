package local

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"io/fs"

	"github.com/stardustdb/stardust/objectstore"
)

// fileState is one of the two files of a local copy, as a listing or the startup index
// describes it.
type fileState struct {
	of         FileName
	kind       FileKind
	size, time int64
}

// files returns the files that a record of the startup index describes.
func (r *Recovery) files(x Indexed) [2]fileState {
	name, e := r.d.Layout.Name(x.Path, x.Entry.hashed), x.Entry
	return [2]fileState{{name, ObjectFile, e.Size, e.dataTime}, {name, MetaFile, int64(e.metaSize), e.metaTime}}
}

// fromIndex lists the directory, and adopts the copies whose files are as the startup index
// says. A missing or damaged index only costs time.
//
// It reads the index twice, before the listing and after it, so that neither the listing
// nor its garbage is in memory beside the entries: that would double the peak.
func (r *Recovery) fromIndex(ctx context.Context) error {
	index, err := r.d.FS.Open(r.d.Join(indexName))
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			r.d.logger.Warn("cannot read startup index", "error", err)
		}
		return r.listRest(ctx)
	}
	defer func() { _ = index.Close() }()
	seen, err := r.match(ctx, index)
	if err != nil {
		return err
	}
	// Nobody else has the maps yet. Growing them would leave as much garbage as they hold.
	r.d.Index.entries = make(map[objectstore.Path]*Entry, len(seen))
	r.d.Layout.folded = make(map[uint64]uint64, len(seen))
	for x, err := range readIndex(index) {
		if err != nil || len(seen) == 0 || ctx.Err() != nil {
			break
		}
		r.fromRecord(x, seen[0])
		seen = seen[1:]
	}
	if len(seen) > 0 { // it could be read only once, and the names of the rest were not kept
		return r.listRest(ctx)
	}
	return nil
}

// match lists the directory, and reports for each record of the index which of its two files
// are as it says. Other files are noted.
func (r *Recovery) match(ctx context.Context, index io.ReaderAt) (seen [][2]bool, err error) {
	seed := maphash.MakeSeed()
	expected := make(map[uint64]int) // twice the record's number, plus one for its .meta file
	for x, err := range readIndex(index) {
		if ctx.Err() != nil {
			return nil, Fail("read the startup index", "", ctx.Err())
		}
		if err != nil {
			r.d.logger.Warn("startup index is damaged", "error", err)
			break
		}
		for i, f := range r.files(x) {
			expected[maphash.Comparable(seed, f)] = 2*len(seen) + i
		}
		seen = append(seen, [2]bool{})
	}
	return seen, r.list(ctx, func(f fileState) bool {
		at, ok := expected[maphash.Comparable(seed, f)]
		if ok {
			seen[at/2][at%2] = true
		}
		return ok
	})
}

// fromRecord adopts a copy if both of its files were seen, and otherwise notes those that were.
func (r *Recovery) fromRecord(x Indexed, seen [2]bool) {
	if seen[0] && seen[1] && r.adopt(x.Path, x.Entry) == nil {
		r.Result.FromIndex++
		return
	}
	for i, f := range r.files(x) {
		if seen[i] {
			r.note(f)
		}
	}
}

// listRest lists the directory without an index, and notes the files of all copies that have
// not been adopted.
func (r *Recovery) listRest(ctx context.Context) error {
	adopted := make(map[FileName]bool)
	for _, x := range r.d.Index.All() {
		adopted[r.d.Layout.Name(x.Path, x.Entry.hashed)] = true
	}
	return r.list(ctx, func(f fileState) bool { return adopted[f.of] })
}
