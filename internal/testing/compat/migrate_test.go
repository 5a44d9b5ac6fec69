package compat

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// image is a database file and its write-ahead log, which is nil if there is none.
type image struct{ main, log []byte }

func imageOf(t *testing.T, path string) image {
	main, err := os.ReadFile(path)
	must(t, err)
	log, err := os.ReadFile(path + "-wal")
	if !errors.Is(err, fs.ErrNotExist) {
		must(t, err)
	}
	return image{main, log}
}

func (im image) equal(other image) bool {
	return bytes.Equal(im.main, other.main) && bytes.Equal(im.log, other.log)
}

// recordedFile is a database file that a release has left.
type recordedFile struct {
	*testing.T
	image
	key  *stardust.Encryption
	path string // where restore puts an image
	want string // what describe says of the recorded file
}

// oneOfEachKind matches ARCHIVE/FILE for a file of the oldest format, and for killed, encrypted, partial and live ones.
const oneOfEachKind = `d9dafe9/files|killed/39de5140|812e4774/(encrypted|lazy)\.|53ba4fea/(encrypted|partial|live)\.`

// eachRecordedFile runs a test for each database file whose ARCHIVE/FILE matches a pattern. It leaves out the files that
// only a repair opens.
func eachRecordedFile(t *testing.T, pattern string, test func(*recordedFile)) {
	need.SlowUnderWine(t)
	isWanted := regexp.MustCompile(pattern).MatchString
	archives, err := filepath.Glob("testdata/stored/*.tar.gz")
	must(t, err)
	for _, archive := range archives {
		release := strings.TrimSuffix(filepath.Base(archive), ".tar.gz")
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, archive)
			paths, err := filepath.Glob(filepath.Join(dir, "*.db"))
			if len(paths) == 0 {
				t.Fatalf("the archive has no database: %v", err)
			}
			for _, path := range paths {
				name := filepath.Base(path)
				needsRepair := strings.HasSuffix(name, "-uploaded.db") || strings.HasSuffix(name, "-died.db") // see killed_test.go
				if needsRepair || !isWanted(release+"/"+name) {
					continue
				}
				t.Run(name, func(t *testing.T) {
					f := &recordedFile{T: t, image: imageOf(t, path), path: filepath.Join(need.FastDir(t), "db")}
					if strings.HasPrefix(name, "encrypted") {
						f.key = &stardust.Encryption{Passphrase: readLines(t, filepath.Join(dir, "passphrase"))[0], Cache: new(stardust.KeyCache)}
					}
					f.restore(f.image)
					f.want, _ = f.describe(stardust.Options{ReadOnly: true})
					if !imageOf(t, f.path).equal(f.image) {
						t.Error("reading has changed the file")
					}
					test(f)
				})
			}
		})
	}
}

func (f *recordedFile) restore(im image) {
	dir := filepath.Dir(f.path)
	must(f.T, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.WriteFile(f.path, im.main, 0o600)))
	if im.log != nil {
		must(f.T, os.WriteFile(f.path+"-wal", im.log, 0o600))
	}
}

func (f *recordedFile) open(options stardust.Options) (*stardust.DB, error) {
	options.Encryption = f.key
	db, _, err := stardust.OpenTree(f.path, &options)
	return db, err
}

// describe checks the file. It returns the file's history, tree and kind as text, and whether the tables are current.
func (f *recordedFile) describe(options stardust.Options) (text string, isCurrent bool) {
	f.Helper()
	db, err := f.open(options)
	must(f.T, err)
	defer func() { must(f.T, db.Close()) }()
	access.Engine(db).OnStaleRead.Store(new(func() {})) // like the command, read a live file whose replicate does not run
	for transaction, err := range db.Tree().Commits(0) {
		must(f.T, err)
		text += fmt.Sprintln(transaction.ID, len(transaction.Facts))
	}
	for entry, err := range db.Tree().Walk("/") {
		must(f.T, err)
		file, err := db.Tree().Stat(entry.Path)
		must(f.T, err)
		text += fmt.Sprintln(entry.Path, entry.Record, file.Mode(), file.ModTime().UnixNano())
	}
	tables := access.Engine(db).Catalog
	must(f.T, tables.Read(f.Context(), catalog.LatestRevision, func(v *catalog.View) error {
		totals, errTotals := v.Totals()
		isPartial, errPartial := v.IsPartial()
		text += fmt.Sprintln(totals, isPartial, tables.IsLiveReplica())
		isCurrent, err = v.IsCurrent()
		return errors.Join(errTotals, errPartial, err)
	}))
	if report, err := db.Check(f.Context(), nil); err != nil || report.Damaged > 0 {
		f.Fatalf("the check: %+v, %v", report, err)
	}
	return text, isCurrent
}

// checkNothingIsLost reads the file, lets a writer migrate it, and reads it again.
func (f *recordedFile) checkNothingIsLost(when string) {
	f.Helper()
	// Such a file first loses a commit that was never acknowledged, before its migration begins. A third kill in that
	// step leaves what killed_test.go repairs.
	if now := imageOf(f.T, f.path); strings.HasSuffix(f.Name(), "-idled.db") && bytes.Equal(now.log, f.log) && !now.equal(f.image) {
		return
	}
	for _, readOnly := range []bool{true, false} {
		got, isCurrent := f.describe(stardust.Options{ReadOnly: readOnly})
		if got != f.want || !readOnly && !isCurrent {
			f.Fatalf("%s, read-only %t: current %t, and it has\n%s\nwant\n%s", when, readOnly, isCurrent, got, f.want)
		}
	}
}

// migrateWith opens and closes a new copy of the file for writing. It passes the operations on the disk through a hook,
// one at a time. It returns the error of opening.
func (f *recordedFile) migrateWith(hook container.Hook) (upgrades []stardust.Upgrade, _ error) {
	f.restore(f.image)
	options := stardust.Options{Upgraded: func(u stardust.Upgrade) { upgrades = append(upgrades, u) }}
	var mu sync.Mutex
	access.SetHook(&options, func(op container.Op, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		return hook(op, do)
	})
	db, err := f.open(options)
	if err == nil {
		_ = db.Close() // the hook may make it fail; the caller checks what it has left
	}
	return upgrades, err
}

func TestAKillAtAnyStepOfAMigrationLosesNothing(t *testing.T) {
	t.Parallel()
	eachRecordedFile(t, oneOfEachKind, killAtEachStep)
}

func TestAMigrationOnAFullDiskSaysWhatItNeedsAndLeavesTheFileReadable(t *testing.T) {
	t.Parallel()
	eachRecordedFile(t, oneOfEachKind, fillDiskAtEachStep)
}

func TestTheMigrationOfEveryRecordedFileSurvivesKillsAndAFullDisk(t *testing.T) {
	need.BeforeRelease(t)
	eachRecordedFile(t, "", func(f *recordedFile) {
		killAtEachStep(f)
		fillDiskAtEachStep(f)
	})
}

func killAtEachStep(f *recordedFile) {
	var kills []image
	upgrades, err := f.migrateWith(func(_ container.Op, do func() error) error {
		err := do()
		kills = append(kills, imageOf(f.T, f.path))
		return err
	})
	if err != nil || len(upgrades) == 0 || upgrades[len(upgrades)-1].To != 10 {
		f.Fatalf("the upgrades are %v: %v", upgrades, err)
	}
	for i, im := range slices.CompactFunc(kills, image.equal) {
		f.restore(im)
		f.checkNothingIsLost(fmt.Sprint("after change ", i))
	}
}

func fillDiskAtEachStep(f *recordedFile) {
	for allowed := 0; ; allowed++ {
		writes := 0
		_, err := f.migrateWith(func(op container.Op, do func() error) error {
			if op.Kind != container.OpWrite {
				return do()
			}
			if writes++; writes > allowed {
				return syscall.ENOSPC
			}
			return do()
		})
		failure, _ := errors.AsType[*stardust.Error](err)
		if err != nil && (failure.Code != stardust.CodeNoSpace || !strings.Contains(failure.Message, " KiB of free space")) || err == nil && allowed == 0 {
			f.Fatalf("with room for %d writes: %v", allowed, err)
		}
		f.checkNothingIsLost(fmt.Sprintf("after %d writes", allowed))
		if err == nil {
			return
		}
	}
}

func TestAProcessBesideAnOldHolderIsToldWhichToStop(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	dir := unpack(t, "testdata/stored/53ba4fea.tar.gz")
	for name, messageVersion := range map[string]int{"files.db": 1, "live.db": 1001} { // as release 0.12 has them
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(dir, name)
			old, err := container.Open(path, container.Options{})
			must(t, err)
			defer old.Close()
			server, err := holder.Listen(old, container.RankAny, messageVersion, nil, func(func()) (holder.Handler[string], func()) {
				t.Error("the handshake has succeeded")
				return nil, func() {}
			})
			must(t, err)
			defer server.Shutdown(context.Background())
			_, err = stardust.Open(path, &stardust.Options{Shared: true, LockTimeout: time.Second})
			failure, _ := errors.AsType[*stardust.Error](err)
			want := fmt.Sprintf("process %d, is of an earlier release", os.Getpid())
			if failure == nil || failure.Code != stardust.CodeInUse || !strings.Contains(failure.Message, want) {
				t.Errorf("the refusal is %v", err)
			}
		})
	}
}

// The first byte of a page of a table with rows is 13, and that of an index's page is 10.
func TestARepairMendsAnOldFileWithAnyDamagedPage(t *testing.T) {
	need.SlowUnderWine(t)
	t.Parallel()
	path := peertest.Program(t)
	for _, release := range []string{"d9dafe9", "ccbeb64", "53ba4fea"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, "testdata/stored/"+release+".tar.gz")
			intact, damaged := imageOf(t, filepath.Join(dir, "files.db")).main, 0
			for at := 0; at+container.PageSize <= len(intact); at += container.PageSize {
				if intact[at] != 13 && intact[at] != 10 {
					continue
				}
				damaged++
				p, db, data := program{t, path, dir}, fmt.Sprint("page", at/container.PageSize, ".db"), slices.Clone(intact)
				data[at+container.PageSize/2] ^= 1
				p.write(db, string(data))
				_, _, repair := p.try(nil, "check", "--repair", db, "files.db") // a salvage that has lost anything exits with 1
				if _, _, err := p.try(nil, "check", db); err != nil {
					t.Fatalf("%v, after the repair: %v", err, repair)
				}
				p.checkOutput("second", "cat", db, "docs/note.txt")
				p.run("mkdir", db, "later")
			}
			if damaged < 10 {
				t.Errorf("only %d pages were found", damaged)
			}
		})
	}
}
