package programs

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestWhatIsUnderWayOutlastsItsHolders(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	path, large := newPath(t), noise.Bytes(1, 12<<20)
	holder, _ := openAt(t, path, &stardust.Options{Shared: true})
	second, _ := openAt(t, path, &stardust.Options{Shared: true})
	db, tree := openAt(t, path, &stardust.Options{Guest: true}) // as a command opens it
	write(t, tree, "/open", "read later")
	file, err := tree.OpenFile("/open")
	ok(t, err)
	batch := tree.NewBatch(nil)
	ok(t, batch.WriteFile("/small", []byte("sent to the first holder"), nil))
	upload, err := tree.Upload()
	ok(t, err)
	ok(t, errorOf(upload.Write(large[:9<<20])))

	ok(t, holder.Close())
	ok(t, errorOf(upload.Write(large[9<<20:])))
	ok(t, batch.PutUpload("/large", upload, nil))
	ok(t, second.Close())
	ok(t, errorOf(batch.Commit()))

	wantContent(t, tree, "/small", "sent to the first holder")
	wantContent(t, tree, "/large", string(large))
	ok(t, iotest.TestReader(file, []byte("read later")))
	wantSound(t, db)
	ok(t, db.Close())
	names, err := os.ReadDir(filepath.Dir(path))
	if len(names) != 1 {
		t.Errorf("at rest there are %v: %v", names, err)
	}
}

func TestWritersComeAndGoAtOnce(t *testing.T) {
	need.SlowUnderWine(t)
	path := newPath(t)
	var group errgroup.Group
	for writer := range 4 {
		group.Go(func() error {
			for round := range 15 {
				db, tree, err := stardust.OpenTree(path, &stardust.Options{Shared: true, LockTimeout: time.Minute})
				if err != nil {
					return err
				}
				name := fmt.Sprint(writer, "-", round)
				if err := errors.Join(errorOf(tree.WriteFile(name, []byte(name), &stardust.PutOptions{New: true})), db.Close()); err != nil {
					return err
				}
			}
			return nil
		})
	}
	ok(t, group.Wait())
	db, _ := openAt(t, path, nil)
	wantSound(t, db)
	files := infoOf(t, db).Files
	if files != 60 {
		t.Errorf("%d files, want 60", files)
	}
}

func TestInUseNamesTheOption(t *testing.T) {
	path := newPath(t)
	openAt(t, path, nil)
	for _, options := range []*stardust.Options{nil, {Shared: true, LockTimeout: time.Millisecond}} {
		_, err := stardust.Open(path, options)
		if codeOf(err) != stardust.CodeInUse || !strings.Contains(err.Error(), "option shared") {
			t.Errorf("got %v", err)
		}
	}
}

func TestAnEncryptedFileIsTakenOver(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	path, options := newPath(t), &stardust.Options{Shared: true, Encryption: &stardust.Encryption{Passphrase: "secret"}}
	holder, _ := openAt(t, path, options)
	_, tree := openAt(t, path, options)
	ok(t, holder.Close())
	write(t, tree, "/f", "text")
	wantContent(t, tree, "/f", "text")
}

// TestChildCounts adds one to two counters in each batch, and names a receipt after the attempt.
func TestChildCounts(t *testing.T) {
	_, tree := openAt(t, childPath(t), &stardust.Options{Shared: true, LockTimeout: time.Minute})
	for attempt := range 100_000 {
		receipt := fmt.Sprint("/receipts/", os.Getpid(), "-", attempt)
		_, err := tree.Transact(func(b *stardust.Batch) error {
			for _, name := range []string{"/a", "/b"} {
				text, read, err := tree.ReadVersion(name)
				ok(t, err)
				count, err := strconv.Atoi(string(text))
				ok(t, cmp.Or(err, b.WriteFile(name, fmt.Append(nil, count+1), &stardust.PutOptions{ExpectedRevision: read.Revision})))
			}
			return b.WriteFile(receipt, []byte(receipt), &stardust.PutOptions{Parents: true})
		})
		if codeOf(err) == stardust.CodeStaleRevision {
			fmt.Println("refused", receipt)
			continue
		}
		ok(t, err)
		fmt.Println("made", receipt)
	}
}

// counter is a running TestChildCounts.
type counter struct {
	cmd           *exec.Cmd
	working, done chan struct{}
	lines         []string
}

func startCounter(t *testing.T, path string) *counter {
	c := &counter{cmd: child(t, "TestChildCounts", path), working: make(chan struct{}), done: make(chan struct{})}
	out, err := c.cmd.StdoutPipe()
	ok(t, cmp.Or(err, c.cmd.Start()))
	go func() {
		defer close(c.done)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.lines = append(c.lines, lines.Text())
			if len(c.lines) == 3 {
				close(c.working)
			}
		}
	}()
	select {
	case <-c.working:
	case <-c.done:
	}
	return c
}

func (c *counter) kill() []string {
	_ = c.cmd.Process.Kill() // or it has failed, as its lines say
	<-c.done
	_ = c.cmd.Wait()
	return c.lines
}

func TestKilledHoldersLoseAndDoubleNothing(t *testing.T) {
	need.Long(t)
	need.NotOnWindows(t, need.NoGuests)
	path, kills := filepath.Join(t.TempDir(), "db"), 30
	if os.Getenv(need.LongVariable) != "" {
		kills = 600
	}
	db, tree := openAt(t, path, nil)
	write(t, tree, "/a", "0")
	write(t, tree, "/b", "0")
	ok(t, db.Close())
	var lines []string
	running := []*counter{startCounter(t, path), startCounter(t, path), startCounter(t, path)}
	for i := range kills {
		lines = append(lines, running[i%3].kill()...)
		running[i%3] = startCounter(t, path)
	}
	for _, c := range running {
		lines = append(lines, c.kill()...)
	}
	db, tree = openAt(t, path, nil)
	for _, line := range lines {
		switch outcome, receipt, _ := strings.Cut(line, " "); outcome {
		case "made":
			wantContent(t, tree, receipt, receipt)
		case "refused":
			wantCode(t, errorOf(tree.Stat(receipt)), "not_found")
		default:
			t.Error(line)
		}
	}
	receipts := fmt.Sprint(infoOf(t, db).Files - 2)
	wantContent(t, tree, "/a", receipts)
	wantContent(t, tree, "/b", receipts)
	wantSound(t, db)
}

func TestAWorkerThatLosesTheFileWhileItGetsItsKeyJoinsTheWinner(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	const timeout = 3 * time.Second
	path := newPath(t)
	quick := &stardust.Options{Shared: true, Encryption: &stardust.Encryption{Passphrase: "correct horse"}}
	db, _ := openAt(t, path, quick)
	ok(t, db.Close())
	lose := sync.OnceFunc(func() {
		openAt(t, path, quick)
		ok(t, clock.Sleep(t.Context(), timeout))
	})
	slow := &stardust.Encryption{AskPassphrase: func(bool) (string, error) {
		lose()
		return quick.Encryption.Passphrase, nil
	}}
	_, tree := openAt(t, path, &stardust.Options{Shared: true, LockTimeout: timeout, Encryption: slow})
	write(t, tree, "/f", "text")
}
