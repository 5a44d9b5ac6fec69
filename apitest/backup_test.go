package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestBackupsNeverTouchWhatIsThere backs up to paths occupied by files and by other
// backups, and cancels some backups.
func TestBackupsNeverTouchWhatIsThere(t *testing.T) {
	dir := need.FastDir(t)
	db := openAt(t, filepath.Join(dir, "db"), withObjects())
	digest := upload(t, db, noise.Bytes(1, 3<<20))
	none := func(path string) {
		t.Helper()
		if left, _ := filepath.Glob(path + ".partial*"); len(left) > 0 {
			t.Errorf("left behind: %q", left)
		}
	}

	there := filepath.Join(dir, "there")
	if err := os.WriteFile(there, []byte("mine"), 0o666); err != nil {
		t.Fatal(err)
	}
	if err := db.Backup(t.Context(), there, nil); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("to a file that exists: %v", err)
	}
	if data, _ := os.ReadFile(there); string(data) != "mine" {
		t.Errorf("the file holds %q now", data)
	}
	none(there)

	other := filepath.Join(dir, "other")
	if err := os.WriteFile(other+".partial", []byte("mine"), 0o666); err != nil {
		t.Fatal(err)
	}
	if err := db.Backup(t.Context(), other, nil); !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), "move it away") {
		t.Errorf("beside somebody's .partial: %v", err)
	}
	if data, _ := os.ReadFile(other + ".partial"); string(data) != "mine" {
		t.Errorf("the .partial holds %q now", data)
	}

	theirs := filepath.Join(dir, "theirs")
	if err := openAt(t, theirs+".partial", withObjects()).Close(); err != nil {
		t.Fatal(err)
	}
	if err := db.Backup(t.Context(), theirs, nil); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("beside a database called .partial: %v", err)
	}
	if err := openAt(t, theirs+".partial", withObjects()).Close(); err != nil {
		t.Errorf("the database called .partial: %v", err)
	}

	canceled := filepath.Join(dir, "canceled")
	ctx, cancel := context.WithCancel(t.Context())
	err := db.Backup(ctx, canceled, &stardust.BackupOptions{Progress: func(stardust.ScanProgress) { cancel() }})
	if !errors.Is(err, stardust.StatusCanceled) {
		t.Errorf("a canceled backup: %v", err)
	}
	none(canceled)
	if err := db.Backup(ctx, canceled, nil); !errors.Is(err, stardust.StatusCanceled) {
		t.Errorf("a backup canceled before: %v", err)
	}
	none(canceled)
	if _, err := os.Lstat(canceled); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("there is a file: %v", err)
	}

	late := filepath.Join(dir, "late") // the copy is complete when this one fails
	err = db.Backup(t.Context(), late, &stardust.BackupOptions{Progress: func(stardust.ScanProgress) { _ = os.Mkdir(late, 0o777) }})
	if !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("to a name that is taken meanwhile: %v", err)
	}
	none(late)

	// A second backup to the path of one that is under way, and one after a
	// backup that was killed.
	twice := filepath.Join(dir, "twice")
	var once sync.Once
	err = db.Backup(t.Context(), twice, &stardust.BackupOptions{Progress: func(stardust.ScanProgress) {
		once.Do(func() {
			if err := db.Backup(t.Context(), twice, nil); codeOf(err) != stardust.CodeInUse {
				t.Errorf("a second backup: %v", err)
			}
			for _, suffix := range []string{"", "-wal"} {
				data, err := os.ReadFile(twice + ".partial" + suffix)
				if suffix != "" && errors.Is(err, fs.ErrNotExist) {
					continue
				}
				if err != nil {
					t.Error(err)
				}
				if err := os.WriteFile(filepath.Join(dir, "killed.partial"+suffix), data, 0o666); err != nil {
					t.Error(err)
				}
			}
		})
	}})
	if err != nil {
		t.Errorf("the first backup: %v", err)
	}
	killed := filepath.Join(dir, "killed")
	if err := db.Backup(t.Context(), killed, nil); err != nil {
		t.Errorf("after one that was killed: %v", err)
	}
	for _, path := range []string{twice, killed} {
		none(path)
		copied := openAt(t, path, withObjects())
		if report, err := copied.Check(t.Context(), nil); err != nil || report.Damaged != 0 {
			t.Errorf("%+v, %v", report, err)
		}
		if _, err := download(copied, digest); err != nil {
			t.Error(err)
		}
	}
}

// TestABackupUnderLoadIsWhole backs up during concurrent writes and compares the copy
// with the expected state.
func TestABackupUnderLoadIsWhole(t *testing.T) {
	need.SlowUnderWine(t)
	dir := need.FastDir(t)
	db := openAt(t, filepath.Join(dir, "db"), withObjects())
	upload(t, db, noise.Bytes(1, 9<<20))
	stop := make(chan struct{})
	var writers sync.WaitGroup
	for w := range 3 {
		writers.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				published, err := tryUpload(db, noise.Bytes(uint64(w*1000+i), 1000))
				if err == nil {
					_, err = tryCreate(t, db, fmt.Sprintf(`[{name "%d-%d" digest {#sha256 "%v"}}]`, w, i, published.Digest))
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for i := range 5 {
		path := filepath.Join(dir, fmt.Sprintf("copy%d", i))
		if err := db.Backup(t.Context(), path, nil); err != nil {
			t.Error(err)
			continue
		}
		copied := openAt(t, path, withObjects())
		report, err := copied.Check(t.Context(), nil)
		if err != nil || report.Damaged != 0 {
			t.Errorf("%+v, %v", report, err)
		}
		last, err := copied.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		then, err := db.AsOf(last.Revision())
		if err != nil {
			t.Fatal(err)
		}
		want, got := childrenJSON(t, stardust.Objects(then.Tree())), childrenJSON(t, copied.Objects())
		if want != got {
			t.Errorf("the copy of revision %d differs", last.Revision())
		}
		copied.Close()
	}
	close(stop)
	writers.Wait()
}

func childrenJSON(t *testing.T, objects stardust.Objects) string {
	t.Helper()
	children, err := objects.Children(0)
	if err != nil {
		t.Fatal(err)
	}
	return children.String()
}

// copySlowly copies a file in pieces, like a program unaware of databases, pausing to
// let a writer make progress.
func copySlowly(from, to string, random *rand.Rand) error {
	in, err := os.Open(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	defer out.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	piece := make([]byte, 4096<<random.IntN(6))
	until := io.LimitReader(in, info.Size()) // a file may grow forever
	for {
		n, err := until.Read(piece)
		if n > 0 {
			if _, err := out.Write(piece[:n]); err != nil {
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if random.IntN(8) == 0 {
			<-time.After(time.Duration(random.IntN(3)) * time.Millisecond)
		}
	}
}

// TestCopiesMadeWhileAWriterWorksAreRefusedOrRight copies a database while it is being
// written: with its log, without it, and in both orders. A copy either fails to open or
// has everything acknowledged before copying began, with the exception of errOvertaken.
func TestCopiesMadeWhileAWriterWorksAreRefusedOrRight(t *testing.T) {
	need.Also32Bit(t)
	need.SlowUnderWine(t)
	trials := 20
	if longTests() {
		trials = 1000
	}
	const each = 20 // trials of one database, which grows
	outcomes := make(map[string]int)
	for first := 0; first < trials; first += each {
		copyWhileWritten(t, uint64(first), each, outcomes)
		if t.Failed() {
			break
		}
	}
	t.Log(outcomes)
}

// writing is a database that a goroutine writes to.
type writing struct {
	path         string
	acknowledged atomic.Int64
	stop, begun  chan struct{}
	done         chan struct{}
}

// write fills the database in sessions, until it is stopped.
func (w *writing) write(t *testing.T, seed uint64) {
	defer close(w.done)
	random := rand.New(rand.NewPCG(seed, 2))
	for next := int64(0); ; {
		db, err := stardust.Open(w.path, withObjects())
		if err != nil {
			t.Error(err)
			return
		}
		for range 20 + random.IntN(400) {
			select {
			case <-w.stop:
				if err := db.Close(); err != nil {
					t.Error(err)
				}
				return
			default:
			}
			if err := writeOne(t, db, next); err != nil {
				t.Error(err)
				return
			}
			if next > 10 && random.IntN(150) == 0 {
				if err := forgetSome(t, db, random); err != nil {
					t.Error(err)
					return
				}
			}
			next++
			w.acknowledged.Store(next)
			if next == 300 {
				close(w.begun)
			}
		}
		if err := db.Close(); err != nil {
			t.Error(err)
			return
		}
	}
}

func writeOne(t *testing.T, db *stardust.DB, n int64) error {
	name := fmt.Sprintf("n%06d", n)
	published, err := tryUpload(db, append([]byte("content of "+name), make([]byte, n%50*400)...))
	if err == nil {
		_, err = tryCreate(t, db, fmt.Sprintf(`[{name %q digest {#sha256 "%v"}}]`, name, published.Digest))
	}
	return err
}

// forgetSome overwrites the first few files, forgets their old content, and reclaims
// its space, now or later.
func forgetSome(t *testing.T, db *stardust.DB, random *rand.Rand) error {
	for range 3 {
		data := append([]byte("content of "), noise.Bytes(random.Uint64(), 20_000)...)
		if _, err := db.Tree().Put(fmt.Sprintf("n%06d", random.IntN(10)), bytes.NewReader(data), &stardust.PutOptions{}); err != nil {
			return err
		}
	}
	_, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1 + random.IntN(50)})
	if err == nil && random.IntN(2) == 0 {
		_, err = db.Compact(t.Context(), nil)
	}
	return err
}

func copyWhileWritten(t *testing.T, seed uint64, trials int, outcomes map[string]int) {
	dir, err := os.MkdirTemp(need.FastDir(t), "") //nolint:usetesting // faster than the default directory
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	w := &writing{path: filepath.Join(dir, "db"), stop: make(chan struct{}), begun: make(chan struct{}), done: make(chan struct{})}
	go w.write(t, seed)
	defer func() { close(w.stop); <-w.done }()
	select {
	case <-w.begun:
	case <-w.done:
		return
	}
	random := rand.New(rand.NewPCG(seed, 9))
	for trial := range trials {
		copied := filepath.Join(dir, "copy")
		for _, suffix := range []string{"", "-wal", "-shm"} {
			_ = os.Remove(copied + suffix)
		}
		before := w.acknowledged.Load()
		kind := []string{"file", "file, log", "log, file", "log"}[trial%4]
		order := map[string][]string{"file": {""}, "file, log": {"", "-wal"}, "log, file": {"-wal", ""}, "log": {"-wal"}}[kind]
		for _, suffix := range order {
			if err := copySlowly(w.path+suffix, copied+suffix, random); err != nil {
				t.Fatal(err)
			}
		}
		n, err := wholeCopy(t, copied)
		switch {
		case err == nil && n < before:
			t.Errorf("%s: %d names, %d were acknowledged before", kind, n, before)
		case err == nil:
			outcomes[kind+": right"]++
		case n < 0:
			outcomes[kind+": refused"]++
		case errors.Is(err, errOvertaken) && n >= before:
			outcomes[kind+": overtaken"]++
		default:
			t.Errorf("%s: it opened, and then, after %d names: %v", kind, n, err)
		}
		if t.Failed() {
			keep(t, copied)
			return
		}
	}
}

// keep saves a copy for debugging a failure.
func keep(t *testing.T, path string) {
	to := os.Getenv("STARDUST_KEEP")
	if to == "" {
		return
	}
	for _, suffix := range []string{"", "-wal", "-shm"} {
		if data, err := os.ReadFile(path + suffix); err == nil {
			if err := os.WriteFile(filepath.Join(to, filepath.Base(path)+suffix), data, 0o600); err != nil {
				t.Log(err)
			}
		}
	}
}

// wholeCopy reads all of a copy. The number is negative if the copy failed to open.
func wholeCopy(t *testing.T, path string) (int64, error) {
	db, err := stardust.Open(path, readOnly())
	if err != nil {
		return -1, err
	}
	defer db.Close()
	n := int64(0)
	for record, err := range db.Tree().Children(0) {
		if err != nil {
			return n, err
		}
		if want := fmt.Sprintf("n%06d", n); record.Name != want {
			return n, fmt.Errorf("name %d is %s", n, record.Name)
		}
		n++
	}
	report, err := db.Check(t.Context(), nil)
	if err != nil || report.Damaged == 0 {
		return n, err
	}
	if int64(len(report.DamagedPayloads)) != report.Damaged {
		return n, report.Problems[0]
	}
	source, err := stardust.Open(filepath.Join(filepath.Dir(path), "db"), readOnly())
	if err != nil {
		return n, err
	}
	defer source.Close()
	for _, p := range report.DamagedPayloads {
		if _, err := download(source, p.Digest); !errors.Is(err, stardust.StatusNotFound) {
			return n, report.Problems[0]
		}
	}
	return n, errOvertaken
}

// errOvertaken is a known limit (docs/design/decisions/write-ahead-log.md): a copy opens, and reports content as damaged
// that its source forgot while it was made.
var errOvertaken = errors.New("the copy lacks content that was forgotten meanwhile")

func TestACopyThatAForgetOvertakesSaysWhatItLacks(t *testing.T) {
	dir, old := need.FastDir(t), noise.Bytes(1, 20_000)
	var states [2][]byte
	for i := range 3 { // the third content takes the place of the first
		db := openAt(t, filepath.Join(dir, "db"), withObjects())
		_, put := db.Tree().Put("n000000", bytes.NewReader(noise.Bytes(uint64(i+1), len(old))), nil)
		_, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
		if err := errors.Join(put, err, db.Close()); err != nil {
			t.Fatal(err)
		}
		if states[min(i, 1)], err = os.ReadFile(filepath.Join(dir, "db")); err != nil {
			t.Fatal(err)
		}
	}
	at := bytes.Index(states[0], old)
	copy(states[0][at:], states[1][at:])
	if err := os.WriteFile(filepath.Join(dir, "copy"), states[0], 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := wholeCopy(t, filepath.Join(dir, "copy")); !errors.Is(err, errOvertaken) {
		t.Error(err)
	}
}

// TestACopyOverWholeSessionsIsRefusedOrRight splices the file's states before and after
// writer sessions at every page boundary, simulating a slow copy that reads the start
// before the sessions and the end after them.
func TestACopyOverWholeSessionsIsRefusedOrRight(t *testing.T) {
	need.NoRace(t)
	need.AlsoEncrypted(t)
	need.Also32Bit(t)
	need.SlowUnderWine(t)
	dir := need.FastDir(t)
	path := filepath.Join(dir, "db")
	var states [][]byte
	next := int64(0)
	for _, writes := range []int{200, 1, 60, 1, 400} {
		db := openAt(t, path, withObjects())
		for range writes {
			if err := writeOne(t, db, next); err != nil {
				t.Fatal(err)
			}
			next++
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		state, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		states = append(states, state)
	}
	counts := []int64{200, 201, 261, 262, 662}
	outcomes := make(map[string]int)
	copied := filepath.Join(dir, "copy")
	step := 4096 * 11
	if longTests() {
		step = 4096
	}
	for i := range states {
		for j := i + 1; j < min(len(states), i+3); j++ {
			for cut := step; cut < len(states[i]); cut += step {
				mixed := append(append([]byte(nil), states[i][:cut]...), states[j][min(cut, len(states[j])):]...)
				if err := os.WriteFile(copied, mixed, 0o600); err != nil {
					t.Fatal(err)
				}
				n, err := wholeCopy(t, copied)
				switch {
				case err == nil && (n == counts[i] || n == counts[j]):
					outcomes["right"]++
				case n < 0:
					outcomes["refused"]++
				default:
					t.Errorf("state %d up to %d, then state %d: %d names, %v", i, cut, j, n, err)
				}
			}
		}
	}
	t.Log(outcomes)
}
