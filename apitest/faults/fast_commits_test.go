package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// plainAndEncrypted runs a test in a plain file and in an encrypted one.
func plainAndEncrypted(t *testing.T, test func(*testing.T, *session)) {
	for name, encrypted := range map[string]string{"plain": "", "encrypted": "1"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(need.EncryptedVariable, encrypted)
			s := newSession(filepath.Join(need.FastDir(t), "db"))
			defer s.close()
			test(t, s)
		})
	}
}

func stepPut(seed, size int) step {
	return step{fmt.Sprint("put ", seed), func(s *session) error {
		data := halves(uint64(seed), size)
		s.payloads[digestOf(data)] = data
		return errorOf(s.db.Tree().WriteFile(fmt.Sprint("f", seed%7), data, nil))
	}}
}

func dropCopies(s *session) error {
	return access.Engine(s.db).Catalog.WriteBackRecordCopies(context.Background())
}

func (s *session) do(t *testing.T, steps ...step) {
	t.Helper()
	for _, step := range steps {
		kit.Must(t, step.run(s))
	}
}

// powerCut returns what is left if nothing unflushed has reached the disk.
func (r *recorder) powerCut() image {
	var disk crashDisk
	for _, op := range r.ops {
		disk.run(op)
	}
	return disk.cut(func() bool { return false })
}

func TestHowOftenASmallPutFlushes(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, s *session) {
		var flushes atomic.Int64
		access.SetHook(&s.options, func(op container.Op, do func() error) error {
			if op.Kind == container.OpSync {
				flushes.Add(1)
			}
			return do()
		})
		want := func(count int64, by *session, put step) {
			t.Helper()
			flushes.Store(0)
			by.do(t, put)
			if flushes.Load() != count {
				t.Errorf("%s: %d flushes, want %d", put.name, flushes.Load(), count)
			}
		}
		s.options.Shared = !system.Windows
		s.do(t, stepOpen())
		want(1, s, stepPut(1, 1000))
		want(1, s, stepUpload([]byte("unnamed")))
		want(2, s, stepPut(2, 100_000))
		if s.options.Shared {
			guest := &session{path: s.path, options: s.options, payloads: s.payloads}
			guest.do(t, stepOpen())
			defer guest.close()
			want(1, guest, stepPut(3, 1000))
		}
		want(1, s, stepPut(8, 1000))
		want(1, s, stepPut(1, 1000)) // whose content is stored
	})
}

// A reader, its backup, a salvage and a writer must all find the same acknowledged state.
func TestSmallCommitsSurviveEveryPowerCut(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	plainAndEncrypted(t, func(t *testing.T, _ *session) {
		steps := []step{stepOpen()}
		between := map[int][]step{
			4:  {stepForget(1), stepCompact()},
			16: {stepForget(1), stepClose(), stepOpen()},
			20: {stepPut(200, 100_000), stepAbandon(noise.Bytes(1, 10))},
		}
		for i := range 100 { // which fill the log, and the table of copies
			steps = append(append(steps, stepPut(i, []int{9, 1000, 3000, 28_000}[i%4])), between[i]...)
		}
		r := record(t, append(steps, stepClose()))
		random := rand.New(rand.NewPCG(1, 2))
		for _, kind := range []string{"unsynced dropped", "random sectors"} {
			var disk crashDisk
			for n, op := range r.ops {
				disk.run(op)
				first, last := r.allowed(n + 1)
				follows := first > 0 && r.end[first] == n+1 && !strings.HasPrefix(r.steps[first].name, "put")
				sampled := follows && kind == "unsynced dropped" || longTests() || random.IntN(len(r.ops)) < 5
				if first < 0 || !sampled {
					continue
				}
				im, dir := disk.cut(crashKinds(random)[kind]), need.FastDir(t)
				err := errors.Join(r.verifyUnwritten(t, im, first, last), r.verify(dir, im, first, last))
				if err != nil {
					t.Fatalf("%s, after operation %d, in step %d (%s): %v", kind, n, last, r.steps[last].name, err)
				}
			}
		}
	})
}

// verifyUnwritten is verify for those who cannot change the image.
func (r *recording) verifyUnwritten(t *testing.T, im image, first, last int) error {
	dir := need.FastDir(t)
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "db")
	kit.Must(t, im.write(path))
	report, err := stardust.Salvage(t.Context(), path, path+".saved", &stardust.SalvageOptions{Encryption: encryptionOfTests()})
	if err != nil || !report.Lossless() {
		return fmt.Errorf("salvage: %+v, %w", report, err)
	}
	for _, suffix := range []string{"", ".backup", ".saved"} {
		s := newSession(path + suffix)
		s.options.ReadOnly = true
		if err := s.open(); err != nil {
			return err
		}
		defer s.close()
		state, err := stateOf(s.db, r.payloads)
		if err == nil && suffix == "" {
			err = s.db.Backup(t.Context(), path+".backup", nil)
		}
		err = errors.Join(err, checkClean(s.db))
		if err != nil || !slices.Contains(r.states[first:last+1], state) {
			return fmt.Errorf("db%s holds\n%s\n%w", suffix, state, err)
		}
	}
	return nil
}

// After a failed flush, the kernel may drop what it could not write.
func TestAFailedFlushLosesNoFastCommit(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, s *session) {
		var tape recorder
		var failing atomic.Bool
		access.SetHook(&s.options, func(op container.Op, do func() error) error {
			if op.Kind == container.OpSync && !op.WAL && failing.Load() {
				return syscall.EIO
			}
			return tape.hook(op, do)
		})
		s.do(t, stepOpen())
		begin := tape.count()
		s.do(t, stepPut(1, 500), stepPut(2, 5000))
		end := tape.count()
		failing.Store(true)
		if stepPut(3, 100_000).run(s) == nil {
			t.Fatal("a put without a flush")
		}
		failing.Store(false)
		file, err := system.OpenFile(s.path, os.O_WRONLY, 0)
		kit.Must(t, err)
		defer file.Close()
		for _, op := range tape.ops[begin:end] {
			if !op.wal && op.offset > 4*container.PageSize {
				clear(op.data)
				kit.Must(t, errorOf(file.WriteAt(op.data, op.offset)))
			}
		}
		for _, next := range []step{stepPut(4, 500), stepPut(3, 100_000), {"dropping the copies", dropCopies}} {
			s.do(t, next)
			state, err := stateOf(s.db, s.payloads)
			r := recording{steps: []step{next}, states: []string{state}, payloads: s.payloads}
			kit.Must(t, err, checkClean(s.db), r.verify(need.FastDir(t), tape.powerCut(), 0, 0))
		}
	})
}

func TestFastCommitsHideNoMissingLogAndNoShortFile(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, s *session) {
		var tape recorder
		access.SetHook(&s.options, tape.hook)
		s.do(t, stepOpen(), stepClose(), stepOpen(), stepPut(1, 500), stepPut(2, 500))
		withoutLog := image{main: tape.powerCut().main}
		s.do(t, stepPut(3, 100_000), stepPut(4, 500))
		short := tape.powerCut()
		short.main = short.main[:len(short.main)-1]
		for i, im := range []image{withoutLog, short} {
			crashed := newSession(filepath.Join(need.FastDir(t), "db"))
			crashed.options.AcceptMissingContent = true
			kit.Must(t, im.write(crashed.path))
			if err := errors.Join(crashed.open(), crashed.close()); !errors.Is(err, stardust.StatusEvaluationFailed) {
				t.Errorf("image %d: %v", i, err)
			}
		}
	})
}

func TestANewFileIsRefusedWithoutItsLogAfterAPowerCut(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, s *session) {
		var tape recorder
		access.SetHook(&s.options, tape.hook)
		s.do(t, stepOpen(), stepPut(1, 500), stepPut(2, 500))
		copied := newSession(filepath.Join(need.FastDir(t), "db"))
		kit.Must(t, image{main: tape.powerCut().main}.write(copied.path))
		err := errors.Join(copied.open(), copied.close())
		if failure, ok := errors.AsType[*stardust.Error](err); !ok || failure.Code != stardust.CodeLogMissing {
			t.Errorf("the copy opens with %v", err)
		}
	})
}

func TestAnEraseLeavesNoCarriedCopy(t *testing.T) {
	u := newUser(t, nil)
	for _, size := range []int{64, 3000, 12_000} {
		secret := noise.Bytes(uint64(size), size)
		count := func(part []byte) int {
			return bytes.Count(u.read(u.path), part) + bytes.Count(u.read(u.path+"-wal"), part)
		}
		u.put("secret", secret)
		u.put("other", noise.Bytes(1, size))
		u.must(access.Engine(u.DB).Catalog.WithEmptyWAL(t.Context(), func() error { return nil }))
		if count(secret[:32]) < 2 {
			t.Fatal("no copy was carried")
		}
		u.must(u.Erase(t.Context(), "/secret", nil))
		for at := 0; at+32 <= size; at += 500 {
			if count(secret[at:at+32]) != 0 {
				t.Fatalf("byte %d of %d is left", at, size)
			}
		}
	}
}

func TestTheTestsOfFastCommitsCatchPlantedBugs(t *testing.T) {
	need.Long(t)
	const carried = "../../internal/storage/catalog/fast_commits.go"
	for test, bug := range map[string]plant.Bug{
		"TestSmallCommitsSurviveEveryPowerCut": {File: carried, Right: "copies != nil || t.skipsFlush", Wrong: "t.skipsFlush"},
		"TestAFailedFlushLosesNoFastCommit":    {File: carried, Right: "Flush(copies)", Wrong: "Flush(nil)"},
		"TestAnEraseLeavesNoCarriedCopy":       {File: carried, Right: "mayCarry := !t.cacheInvalidation.all && ", Wrong: "mayCarry := "},
	} {
		t.Run(test, func(t *testing.T) { bug.Check(t, test) })
	}
}
