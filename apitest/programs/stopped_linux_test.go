package programs

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/noise"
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
	ok(t, cmd.Process.Signal(syscall.SIGSTOP))
	ok(t, errorOf(syscall.Wait4(cmd.Process.Pid, nil, syscall.WUNTRACED, nil)))
	return cmd.Process, guest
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
	wantCode(t, errorOf(db.TagRevision("tag")), "not_found")
	wantSound(t, db)
}

func TestOpenAndCloseEndBesideAStoppedHolder(t *testing.T) {
	path := newPath(t)
	_, db := stopHolder(t, path)
	waiting := make(chan error)
	go func() { waiting <- errorOf(db.Tree().WriteFile("/f", []byte("second"), nil)) }()
	wantCode(t, errorOf(stardust.Open(path, &stardust.Options{Shared: true, LockTimeout: time.Second})), stardust.CodeInUse)
	ok(t, db.Close())
	wantCode(t, <-waiting, stardust.CodeUnknownOutcome)
}
