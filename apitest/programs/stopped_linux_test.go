package programs

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestChildHolds(t *testing.T) {
	openAt(t, childPath(t), &stardust.Options{Shared: true})
	fmt.Println("holding")
	_, _ = os.Stdin.Read(make([]byte, 1)) // until the parent has ended
}

// stopHolder starts a holder, lets a guest join it, and stops it as Ctrl-Z does.
func stopHolder(t *testing.T, path string) (holder *os.Process, guest *stardust.DB) {
	cmd := child(t, "TestChildHolds", path)
	ok(t, errorOf(cmd.StdinPipe()))
	out, err := cmd.StdoutPipe()
	ok(t, cmp.Or(err, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context kills it
	ok(t, errorOf(bufio.NewReader(out).ReadString('\n')))
	guest, tree := openAt(t, path, &stardust.Options{Shared: true})
	write(t, tree, "/f", "first")
	suspend(t, cmd.Process)
	return cmd.Process, guest
}

func suspend(t *testing.T, p *os.Process) {
	ok(t, p.Signal(syscall.SIGSTOP))
	ok(t, errorOf(syscall.Wait4(p.Pid, nil, syscall.WUNTRACED, nil)))
}

func TestAWaitForAStoppedHolderEndsAtItsDeadline(t *testing.T) {
	holder, db := stopHolder(t, newPath(t))
	large := noise.Bytes(1, 8<<20)
	for _, c := range []struct {
		name string
		sent bool // the holder has the write, and may still make it
		call func(context.Context) error
	}{
		{"a small put", true, func(ctx context.Context) error {
			return errorOf(db.Tree().WithContext(ctx).WriteFile("/small", nil, nil))
		}},
		{"a transaction", true, func(ctx context.Context) error {
			return errorOf(db.Tree().WithContext(ctx).Transact(func(b *stardust.Batch) error { return b.Mkdir("/d", nil) }))
		}},
		{"a transaction that waits for the write lock", false, func(ctx context.Context) error {
			return errorOf(db.Tree().WithContext(ctx).Atomically(func(b *stardust.Batch) error { return b.Mkdir("/d", nil) }))
		}},
		{"a tag", false, func(ctx context.Context) error { return db.SetTag(ctx, "tag", 0) }},
		{"a compaction", false, func(ctx context.Context) error { return errorOf(db.Compact(ctx, nil)) }},
		{"a large put", false, func(ctx context.Context) error {
			return errorOf(db.Tree().WithContext(ctx).WriteFile("/large", large, nil))
		}},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		err := c.call(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) == c.sent || (codeOf(err) == stardust.CodeUnknownOutcome) != c.sent {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	wantContent(t, db.Tree(), "/f", "first")

	ok(t, holder.Signal(syscall.SIGCONT))
	write(t, db.Tree(), "/f", "second")
	wantCode(t, errorOf(db.Tree().Stat("/large")), "not_found")
	wantCode(t, errorOf((*core.DB)(db).TagRevision("tag")), "not_found")
	wantSound(t, db)
}

func TestOpenAndCloseEndBesideAStoppedHolder(t *testing.T) {
	path := newPath(t)
	_, db := stopHolder(t, path)
	waiting := make(chan error)
	go func() { waiting <- errorOf(db.Tree().WriteFile("/f", []byte("second"), nil)) }()
	_, err := stardust.Open(path, &stardust.Options{Shared: true, LockTimeout: time.Second})
	if codeOf(err) != stardust.CodeInUse || !strings.Contains(err.Error(), "has not answered") || strings.Contains(err.Error(), "option shared") {
		t.Errorf("an open: %v", err)
	}
	ok(t, db.Close())
	wantCode(t, <-waiting, stardust.CodeUnknownOutcome)
}

func TestAnOpenEndsBesideAReaderThatHasStoppedWhileOpening(t *testing.T) {
	path := newPath(t)
	db, _ := openAt(t, path, nil)
	ok(t, db.Close())
	openAt(t, path, &stardust.Options{ReadOnly: true})
	memory, err := os.OpenFile(path+"-shm", os.O_RDWR, 0)
	ok(t, err)
	defer memory.Close()
	const writeLock = 120 // which SQLite holds while it fills that file
	ok(t, unix.FcntlFlock(memory.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: writeLock, Len: 1}))
	for _, shared := range []bool{false, true} {
		_, err := stardust.Open(path, &stardust.Options{Shared: shared, LockTimeout: 20 * time.Millisecond})
		if codeOf(err) != stardust.CodeInUse || !strings.Contains(err.Error(), "a reader has not finished opening") {
			t.Errorf("shared %v: %v", shared, err)
		}
	}
}

// interruption cancels an import when that comes to read it.
type interruption context.CancelFunc

func (cancel interruption) Read([]byte) (int, error) {
	cancel()
	return 0, context.Canceled
}

// interruptedFS cancels an import when that comes to the file a/b/last.
type interruptedFS struct {
	fstest.MapFS
	cancel context.CancelFunc
}

func (f interruptedFS) Open(name string) (fs.File, error) {
	if name == "a/b/last" {
		f.cancel()
	}
	return f.MapFS.Open(name)
}

func TestAnInterruptedImportKeepsItsWorkUnlessTheHolderIsStopped(t *testing.T) {
	for name, run := range map[string]func(context.Context, context.CancelFunc, stardust.Tree) error{
		"files": func(ctx context.Context, cancel context.CancelFunc, tree stardust.Tree) error {
			return errorOf(tree.Import(ctx, interruptedFS{fstest.MapFS{"a/b/last": {}}, cancel}, "/", &stardust.ImportOptions{CommitInterval: time.Nanosecond}))
		},
		"an archive": func(ctx context.Context, cancel context.CancelFunc, tree stardust.Tree) error {
			var archive bytes.Buffer
			ok(t, tar.NewWriter(&archive).WriteHeader(&tar.Header{Name: "a/", Typeflag: tar.TypeDir, Mode: 0o755}))
			return errorOf(tree.ImportTar(ctx, io.MultiReader(&archive, interruption(cancel)), "/", nil))
		},
	} {
		holder, db := stopHolder(t, newPath(t))
		interrupt := func() {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			err := run(ctx, cancel, db.Tree())
			if !errors.Is(err, context.Canceled) {
				t.Errorf("%s: %v", name, err)
			}
		}
		interrupt()
		ok(t, holder.Signal(syscall.SIGCONT))
		wantCode(t, errorOf(db.Tree().Stat("/a")), "not_found")
		interrupt()
		ok(t, errorOf(db.Tree().Stat("/a")))
		wantSound(t, db)
	}
}

func TestKeepingRevisionsEndsBesideAStoppedHolder(t *testing.T) {
	holder, db := stopHolder(t, newPath(t))
	ok(t, holder.Signal(syscall.SIGCONT))
	var needs atomic.Pointer[[]core.Need]
	needs.Store(new([]core.Need))
	stop, err := (*core.DB)(db).KeepNeeded("a test", func() []core.Need { return *needs.Load() })
	ok(t, err)
	suspend(t, holder)
	needs.Store(&[]core.Need{{Revision: 1}})
	stop()
}

func TestAGuestsSmallFilesWaitForNoHolderAndOutlastIt(t *testing.T) {
	holder, guest := stopHolder(t, newPath(t))
	b := guest.Tree().NewBatch(nil)
	ok(t, b.WriteFile("/bytes", []byte("text"), nil))
	ok(t, b.Put("/stream", strings.NewReader("more"), nil))
	ok(t, b.WriteFile("/empty", nil, nil))
	ok(t, errorOf(b.ReadFile("/stream")))
	ok(t, holder.Kill())
	ok(t, errorOf(b.Commit()))
	for path, want := range map[string]string{"/bytes": "text", "/stream": "more", "/empty": ""} {
		wantContent(t, guest.Tree(), path, want)
	}
	wantSound(t, guest)
}
