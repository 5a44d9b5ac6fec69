package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Usage is the space that the files at and beneath a node take. Sizes are in bytes.
type Usage struct {
	// Path is relative to the node that was measured: empty, or the name of a directory in it.
	Path    string `json:"path"`
	Files   int64  `json:"files"`
	Logical int64  `json:"logical"` // of the files
	Unique  int64  `json:"unique"`  // of their distinct chunks
	Stored  int64  `json:"stored"`  // of those chunks in the file, after any compression
}

// Usage measures a file or directory, and each directory in it, in name order. A shared chunk
// counts in each of those that uses it, and once in the total. It costs little more than
// [Tree.Walk], and about 40 bytes of memory for each distinct chunk.
//
// Its errors are those of [Tree.Walk]. The first damage ends it.
func (v Tree) Usage(entity int64) (total Usage, directories []Usage, err error) {
	pinned, unpin, err := v.Pin()
	if err != nil {
		return Usage{}, nil, withOp(opWalk, err)
	}
	defer unpin()
	sum, parts, err := engine.MeasureUsage(pinned.read, pinned.walk(entity))
	for _, part := range parts {
		directories = append(directories, Usage(part))
	}
	return Usage(sum), directories, withOp(opWalk, err)
}

// UnfinishedBytes returns the size in bytes of what uploads have sent to a bucket without finishing,
// whether they were interrupted or are under way. The same upload would use it, and
// [ForgetOptions.Unnamed] frees it. It reads the rows of all chunks, and returns the errors of [DB.Info].
func (db *DB) UnfinishedBytes(ctx context.Context) (size int64, err error) {
	err = db.view(ctx, catalog.Live, true, func(v *catalog.View) (err error) {
		size, err = v.LooseBytes()
		return err
	})
	return size, withOp("info", err)
}
