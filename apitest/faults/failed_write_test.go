package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestATrailerThatMovedDespiteAnErrorOverwritesNothing(t *testing.T) {
	u := newUser(t, nil)
	u.atRest()
	var slots atomic.Int32
	u.open(func(op container.Op, do func() error) error {
		if !op.WAL && op.Kind == container.OpWrite && op.Offset < 2*container.PageSize && slots.Add(1) == 2 {
			return syscall.EIO // the copy of the new superblock
		}
		return do()
	})
	for i := uint64(0); slots.Load() < 2; i++ { // until the tables grow
		u.must(u.Tree().Put(fmt.Sprintf("%x", noise.Bytes(i, 1000)), strings.NewReader(""), nil))
	}
	u.put("f", noise.Bytes(1, 7000))
	u.atRest()
	u.open(nil)
	u.must(nil, checkClean(u.DB))
}

func TestAWriteAfterAFailedFinishIsRefusedOrCounts(t *testing.T) {
	need.Also32Bit(t)
	var full atomic.Bool
	u := newUser(t, func(op container.Op, do func() error) error {
		if op.Kind == container.OpWrite && full.Load() {
			return syscall.ENOSPC
		}
		return do()
	})
	for _, size := range []int{100, 4<<20 + 1000} {
		data := noise.Bytes(1, size+4)
		upload, err := u.Tree().Upload()
		u.must(nil, err)
		u.must(upload.Write(data[:size]))
		full.Store(true)
		if _, err := upload.Finish(); err == nil {
			t.Fatal("it finished on a full disk")
		}
		full.Store(false)
		n, _ := upload.Write(data[size:])
		published, err := upload.Finish()
		u.must(nil, errors.Join(err, upload.Close()))
		if got, err := load(u.DB, published.Digest); err != nil || !bytes.Equal(got, data[:size+n]) {
			t.Errorf("%d and %d bytes were written, %d are read: %v", size, n, len(got), err)
		}
	}
}

// The directory has the damaged content under an earlier name, so heal can still use it.
func TestAnExportThatFailsRemovesNoLastCopy(t *testing.T) {
	u, data := newUser(t, nil), noise.Bytes(1, 5000)
	u.put("new", data)
	file := u.atRest()
	file[bytes.Index(file, data)] ^= 1
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	u.open(nil)
	for _, name := range []string{"old", "new/old"} {
		dir := need.FastDir(t)
		u.must(nil, os.CopyFS(dir, fstest.MapFS{name: {Data: data}}))
		if report, err := u.Tree().Export(t.Context(), 0, dir, &stardust.ExportOptions{Delete: true}); err != nil || report.Failed != 1 {
			t.Errorf("%+v, %v", report, err)
		}
		u.read(filepath.Join(dir, name))
	}
}

// failingLog fails the operations of some kinds on the log, while it has any.
type failingLog struct {
	kinds atomic.Pointer[[]container.OpKind]
	err   error
}

func (l *failingLog) fail(kinds ...container.OpKind) { l.kinds.Store(&kinds) }

func (l *failingLog) hook(op container.Op, do func() error) error {
	if kinds := l.kinds.Load(); kinds != nil && op.WAL && slices.Contains(*kinds, op.Kind) {
		return l.err
	}
	return do()
}

func TestACommitThatMeetsAFullDiskGivesItsSpaceBack(t *testing.T) {
	log := failingLog{err: syscall.ENOSPC}
	u := newUser(t, log.hook)
	before := len(u.read(u.path))
	log.fail(container.OpWrite)
	_, err := u.Tree().Transact(func(b *stardust.Batch) error { return b.WriteFile("f", noise.Bytes(1, 2<<20), nil) })
	if e, _ := errors.AsType[*stardust.Error](err); e == nil || e.Code != stardust.CodeNoSpace {
		t.Fatal(err)
	}
	if after := len(u.read(u.path)); after != before {
		t.Errorf("the file has grown from %d to %d bytes", before, after)
	}
}

func TestAFailedCommitThatCannotBeErasedKeepsItsContentUntilItIs(t *testing.T) {
	log := failingLog{err: syscall.EIO}
	u, data := newUser(t, log.hook), noise.Bytes(1, 5000)
	afterCrash := func() ([]byte, error) {
		crashed := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
		u.must(nil, image{u.read(u.path), u.read(u.path + "-wal")}.write(crashed.path))
		crashed.open(nil)
		defer crashed.Close()
		u.must(nil, checkClean(crashed.DB))
		return crashed.Tree().ReadFile("doubtful")
	}
	log.fail(container.OpSync, container.OpTruncate)
	for _, name := range []string{"doubtful", "refused"} {
		_, err := u.Tree().WriteFile(name, append(data, name[0]), nil)
		if e, _ := errors.AsType[*stardust.Error](err); e == nil || e.Status != stardust.StatusIO || e.Code != stardust.CodeUnknownOutcome {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if got, err := afterCrash(); err != nil || !bytes.Equal(got, append(data, 'd')) {
		t.Errorf("a crash leaves %d bytes: %v", len(got), err)
	}
	log.fail()
	u.put("later", noise.Bytes(2, 5000))
	if _, err := afterCrash(); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("after a later write: %v", err)
	}
}
