package faults

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

const rotten = "this content will rot"

// crashedWithRot returns what a kill leaves of a plain database whose file "rotten" has a
// damaged byte. The kill comes before or after the last commit is noted in the file. The last files end with the padding.
func crashedWithRot(t *testing.T, noted bool, padding ...byte) (im image, acked *ledger) {
	t.Helper()
	s, acked := newSession(filepath.Join(need.FastDir(t), "db")), &ledger{prefix: "file", padding: padding}
	s.options.Encryption = nil
	take := func() {
		im.main, _ = os.ReadFile(s.path)
		im.wal, _ = os.ReadFile(s.path + "-wal")
	}
	access.SetHook(&s.options, func(op container.Op, do func() error) error {
		if op.WAL && op.Kind == container.OpSync && acked.tried == 2 && im.main == nil {
			take()
		}
		return do()
	})
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	_, err := s.db.Tree().Put("rotten", strings.NewReader(rotten), nil)
	if err := errors.Join(err, s.close(), s.open()); err != nil { // old content has no carried copy
		t.Fatal(err)
	}
	if err := errors.Join(acked.put(s.db), acked.put(s.db)); err != nil {
		t.Fatal(err)
	}
	if noted {
		take()
	}
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	im.main[bytes.Index(im.main, []byte(rotten))] ^= 1
	return im, acked
}

func plainSession(t *testing.T, im image) *session {
	t.Helper()
	s := newSession(filepath.Join(need.FastDir(t), "db"))
	s.options.Encryption = nil
	if err := im.write(s.path); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.close() })
	return s
}

// healFrom heals a database with one damaged payload from a directory that has the content.
func healFrom(t *testing.T, db *stardust.DB, content string) {
	t.Helper()
	dir := t.TempDir()
	if report, err := db.Heal(t.Context(), &stardust.HealOptions{Directory: dir}); err != nil || len(report.NotFound) != 1 {
		t.Fatalf("from an empty directory: %+v, %v", report, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "any name"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if report, err := db.Heal(t.Context(), &stardust.HealOptions{Directory: dir}); err != nil || report.Damaged != 1 || report.After.Damaged != 0 {
		t.Errorf("heal: %+v, %v", report, err)
	}
}

func TestOldDamageAndACrashLockNobodyOut(t *testing.T) {
	for _, noted := range []bool{true, false} {
		im, acked := crashedWithRot(t, noted)
		s := plainSession(t, im)
		s.options.ReadOnly = true
		if err := s.open(); err != nil {
			t.Fatalf("noted %v: %v", noted, err)
		}
		if _, err := load(s.db, digestOf([]byte(acked.acked[0]))); err != nil {
			t.Error(err)
		}
		s.options.ReadOnly = false
		if err := errors.Join(s.close(), s.open()); err != nil {
			t.Fatal(err)
		}
		healFrom(t, s.db, rotten)
	}
}

func TestATornCopyOpensToBeHealed(t *testing.T) {
	im, acked := crashedWithRot(t, false, noise.Bytes(1, 20_000)...) // a fast commit would have the content in the log
	last := acked.acked[1] + string(acked.padding)
	im.main = bytes.Replace(im.main, []byte("uhis content"), []byte("this content"), 1)
	im.main[bytes.LastIndex(im.main, []byte(last))] ^= 1
	s := plainSession(t, im)
	if err := s.open(); !errors.Is(err, container.ErrTornCopy) {
		t.Fatalf("content of a commit that the file does not know of is missing: %v", err)
	}
	s.options.AcceptMissingContent = true
	if err := s.open(); err != nil {
		t.Fatal(err)
	}
	healFrom(t, s.db, last)
}

// Whenever a repair is killed, the name has a database with all intact files, and the next
// repair completes. No writer gets in at any of these moments.
func TestARepairMayBeKilledAtAnyStep(t *testing.T) {
	im, acked := crashedWithRot(t, true)
	s := plainSession(t, im)
	var kills []string
	var repaired []bool
	original, _ := system.Stat(s.path)
	hook := func(op container.Op, do func() error) error {
		if op.Kind == container.OpWrite && len(kills) > 2 {
			return do()
		}
		if err := s.open(); !errors.Is(err, container.ErrLocked) {
			t.Errorf("a writer before %v: %v", op.Kind, errors.Join(err, s.close()))
		}
		now, _ := os.Stat(s.path)
		kills, repaired = append(kills, copyWithLinks(t, filepath.Dir(s.path))), append(repaired, !os.SameFile(now, original))
		return do()
	}
	var options stardust.RepairOptions
	access.SetHook(&options, hook)
	report, err := stardust.Repair(t.Context(), s.path, &options)
	if err != nil || len(report.LostFiles) != 1 || filepath.Base(report.Original) != "db.damaged" {
		t.Fatalf("%+v, %v", report, err)
	}
	if left, _ := filepath.Glob(s.path + "*"); len(left) != 3 {
		t.Errorf("want the two files and the damaged one's log: %v", left)
	}
	for i, dir := range append(kills, filepath.Dir(s.path)) {
		path := filepath.Join(dir, "db")
		if i < len(kills) && !repaired[i] {
			if _, err := stardust.Repair(t.Context(), path, nil); err != nil {
				t.Fatalf("after kill %d: %v", i, err)
			}
		}
		file, _ := os.ReadFile(path + ".damaged")
		log, _ := os.ReadFile(path + ".damaged-wal")
		if !bytes.Equal(file, im.main) || !bytes.Equal(log, im.wal) {
			t.Errorf("after kill %d the damaged file or its log is not kept", i)
		}
		if err := acked.verify(path, new(ledger)); err != nil {
			t.Errorf("after kill %d: %v", i, err)
		}
	}
}

// copyWithLinks copies the files of a directory; hard links stay so.
func copyWithLinks(t *testing.T, from string) (to string) {
	t.Helper()
	to = need.FastDir(t)
	entries, err := os.ReadDir(from)
	seen := make(map[string]os.FileInfo)
files:
	for _, entry := range entries {
		info, _ := os.Stat(filepath.Join(from, entry.Name()))
		for name, other := range seen {
			if os.SameFile(info, other) {
				err = errors.Join(err, os.Link(filepath.Join(to, name), filepath.Join(to, entry.Name())))
				continue files
			}
		}
		seen[entry.Name()] = info
		data, failed := os.ReadFile(filepath.Join(from, entry.Name()))
		err = errors.Join(err, failed, os.WriteFile(filepath.Join(to, entry.Name()), data, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return to
}

func TestAWriterThatWaitsForARepairGetsTheRepairedFile(t *testing.T) {
	im, acked := crashedWithRot(t, true)
	s := plainSession(t, im)
	s.options.LockTimeout = time.Minute
	var wrote chan error
	_, err := stardust.Repair(t.Context(), s.path, &stardust.RepairOptions{Progress: func(stardust.ScanProgress) {
		if wrote == nil {
			wrote = make(chan error, 1)
			go func() {
				err := s.open()
				if err == nil {
					err = acked.put(s.db)
				}
				wrote <- errors.Join(err, s.close())
			}()
		}
	}})
	if err := errors.Join(err, <-wrote, acked.verify(s.path, new(ledger))); err != nil {
		t.Error(err)
	}
}

func TestRepairTouchesNothingOfOthers(t *testing.T) {
	im, _ := crashedWithRot(t, true)
	archive := plainSession(t, image{main: append([]byte("an archive's header"), im.main...)})
	if _, err := stardust.Repair(t.Context(), archive.path, nil); !errors.Is(err, container.ErrNotDatabase) {
		t.Errorf("a file that holds a database: %v", err)
	}
	s := plainSession(t, im)
	if err := os.WriteFile(s.path+".damaged", []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := stardust.Repair(t.Context(), s.path, nil); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("a file in the way: %v", err)
	}
	if now, _ := os.ReadFile(s.path); !bytes.Equal(now, im.main) {
		t.Error("a refused repair changed the file")
	}
}

func TestARepairAndTheReaderOfTheOldFileBothWarn(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	im, _ := crashedWithRot(t, true)
	reader := plainSession(t, im)
	var log strings.Builder
	reader.options.ReadOnly, reader.options.Logger = true, slog.New(slog.NewTextHandler(&log, nil))
	if err := reader.open(); err != nil {
		t.Fatal(err)
	}
	report, err := stardust.Repair(t.Context(), reader.path, nil)
	if err != nil || !report.StillRead {
		t.Fatalf("%+v, %v", report, err)
	}
	for range 2 {
		if _, err := reader.db.Tree().Stat("rotten"); err != nil {
			t.Fatal(err)
		}
	}
	if strings.Count(log.String(), "sees no later commit") != 1 {
		t.Errorf("the reader's log: %s", log.String())
	}
}
