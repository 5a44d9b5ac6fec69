package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/iotest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

// measuring notes the greatest size that a file has at any write, and may deny packs.
type measuring struct {
	objectstore.Store
	path string
	peak atomic.Int64
	deny atomic.Bool
}

func (s *measuring) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if info, err := os.Stat(s.path); err == nil && info.Size() > s.peak.Load() {
		s.peak.Store(info.Size())
	}
	if s.deny.Load() && strings.HasPrefix(string(path), bucket.PackPrefix) {
		return nil, objectstore.ErrPermissionDenied
	}
	return s.Store.Put(ctx, path, body, options)
}

func openBounded(t *testing.T) (*DB, *measuring) {
	t.Helper()
	store := &measuring{Store: newStore(), path: filepath.Join(need.FastDir(t), "live")}
	return openLiveAt(t, store, store.path, &LiveOptions{Keep: 4 << 20}), store
}

func TestKeepBoundsAFileWhileItIsWritten(t *testing.T) {
	need.SlowUnderWine(t)
	const size, piece = 48 << 20, 32 << 10
	data := noise.Bytes(1, size)
	for name, files := range map[string]int{"one file": 1, "many files": size / piece} {
		t.Run(name, func(t *testing.T) {
			db, store := openBounded(t)
			source := fstest.MapFS{}
			for i := range files {
				source[fmt.Sprint(i)] = &fstest.MapFile{Data: data[i*size/files:][:size/files]}
			}
			if _, err := db.Tree().Import(t.Context(), source, 0, nil); err != nil {
				t.Fatal(err)
			}
			put(t, db.DB, "again", data) // of chunks that have been evicted
			if peak := store.peak.Load(); peak > size/2 {
				t.Errorf("the file grew to %d bytes", peak)
			}
			if batches := len(pathsUnder(t, store, batchlog.Prefix)); batches > 60 {
				t.Errorf("it took %d batches", batches)
			}
			clone := mustClone(t, store)
			mustBeWhole(t, clone)
			mustBeWhole(t, db.DB)
			if last := fmt.Sprint(files - 1); !bytes.Equal(content(t, clone, last), source[last].Data) || !bytes.Equal(content(t, db.DB, "again"), data) {
				t.Error("the content differs")
			}
			var run *stardust.Run
			for transaction := range db.Transactions(0) {
				run = cmp.Or(transaction.Run(), run)
			}
			if run.Bytes < size {
				t.Errorf("the import counts %d bytes", run.Bytes)
			}
		})
	}
}

func TestALongUploadThatFailsLeavesAWholeDatabase(t *testing.T) {
	need.SlowUnderWine(t)
	db, store := openBounded(t)
	data := noise.Bytes(2, 16<<20)
	if _, err := db.Tree().Put("f", io.MultiReader(bytes.NewReader(data[:12<<20]), iotest.ErrReader(io.ErrClosedPipe)), nil); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a source that fails: %v", err)
	}
	mustBeWhole(t, mustClone(t, store))
	store.deny.Store(true)
	_, err := db.Tree().Put("f", bytes.NewReader(data), nil)
	mustHaveCode(t, "a bucket that refuses", err, CodeNotWritten)
	store.deny.Store(false)
	put(t, db.DB, "f", data)
	mustBeWhole(t, db.DB)
	if !bytes.Equal(content(t, mustClone(t, store), "f"), data) {
		t.Error("the content differs")
	}
}
