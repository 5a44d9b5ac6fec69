package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestCompactGivesSpaceBackWhileOthersRead forgets most of a database, then compacts it
// while readers on this handle and another read the rest and a writer keeps writing.
func TestCompactGivesSpaceBackWhileOthersRead(t *testing.T) {
	need.SlowUnderWine(t)
	db, options, path := aging(t)
	kept := make(map[stardust.Digest][]byte)
	const size = 700 << 10
	for i := range 20 {
		data := noise.Bytes(uint64(i), size)
		r := put(t, db, "changing", data)
		stays := noise.Bytes(uint64(100+i), 20<<10)
		kept[put(t, db, fmt.Sprint("stays", i), stays).Digest] = stays
		if i == 19 {
			kept[r.Digest] = data
		}
	}
	var many []stardust.NewNode // names to be removed
	for i := range 4000 {
		many = append(many, stardust.NewNode{Name: fmt.Sprintf("%0200d", i)})
	}
	made, err := db.Tree().Create(many...)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range made {
		if err := db.Tree().Remove(r.Entity, 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	before := sizeOf(t, path)
	if db, err = stardust.Open(path, options); err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	read := *options
	read.ReadOnly, read.Now = true, nil
	other, err := stardust.Open(path, &read)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	stop := make(chan struct{})
	var readers sync.WaitGroup
	rounds := make(chan struct{}, 100)
	for _, from := range []*stardust.DB{db, other} {
		readers.Go(func() {
			for {
				for digest, want := range kept {
					got, err := download(from, digest)
					if err != nil || !bytes.Equal(got, want) {
						t.Errorf("payload %v: %d bytes, %v", digest, len(got), err)
						return
					}
				}
				if n, err := count(from); n != 21 || err != nil {
					t.Errorf("%d files, %v", n, err)
					return
				}
				select {
				case rounds <- struct{}{}:
				default:
				}
				select {
				case <-stop:
					return
				default:
				}
			}
		})
	}
	<-rounds
	report, err := db.Compact(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", report)
	close(stop)
	readers.Wait()
	for report.Waiting { // nobody reads now
		if report, err = db.Compact(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		t.Logf("again: %+v", report)
	}
	if report.Holes && report.StoredAfter > before/2 {
		t.Errorf("of %d bytes, %d are still taken", before, report.StoredAfter)
	}
	if data := noise.Bytes(50, size); true {
		kept[put(t, db, "new", data).Digest] = data
	}
	for digest, want := range kept {
		digestOfRecord(t, db, digest, want)
		digestOfRecord(t, other, digest, want)
	}
	clean(t, db)
	clean(t, other)
	if err := errors.Join(other.Close(), db.Close()); err != nil {
		t.Fatal(err)
	}
	if db, err = stardust.Open(path, options); err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for digest, want := range kept {
		digestOfRecord(t, db, digest, want)
	}
	clean(t, db)
}

func count(db *stardust.DB) (n int, err error) {
	for _, err := range db.Tree().Children(0) {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func TestCompactRefusesWhatItCannotDo(t *testing.T) {
	db, options, path := aging(t)
	release, err := db.HoldWrites(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := db.Compact(t.Context(), nil); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("while writes are held: %v", err)
	}
	release()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Compact(t.Context(), nil); !errors.Is(err, stardust.StatusClosed) {
		t.Errorf("closed: %v", err)
	}
	read := *options
	read.ReadOnly = true
	if db, err = stardust.Open(path, &read); err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Compact(t.Context(), nil); !errors.Is(err, stardust.StatusUnavailable) {
		t.Errorf("read-only: %v", err)
	}
}

func TestTablesOfVersions3And4KeepTheirDataThroughWritesAndACompaction(t *testing.T) {
	need.SlowUnderWine(t)
	for _, name := range []string{"tables3", "tables4"} {
		t.Run(name, func(t *testing.T) {
			path, _ := earlier(t, name)
			db := openAt(t, path, withObjects())
			if err := errors.Join(db.Backup(t.Context(), path+".dense", nil), db.Close()); err != nil {
				t.Fatal(err)
			}
			writeAndCompact(t, path)
			writeAndCompact(t, path+".dense")
		})
	}
}

func writeAndCompact(t *testing.T, path string) {
	for i, compact := range []bool{false, true, false} {
		db := openAt(t, path, withObjects())
		upload(t, db, []byte{byte(i)})
		for name, want := range map[string]string{"a.txt": "hello\n", "d/b.txt": "again\n"} {
			record, err := nodes.Resolve(db.Tree(), name)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := download(db, record.Digest); string(body) != want || err != nil {
				t.Errorf("%s: %q, %v", name, body, err)
			}
			if _, err := db.Tree().Put("/copy of "+record.Name, strings.NewReader(want), nil); err != nil {
				t.Error(err)
			}
		}
		record, err := nodes.Resolve(db.Tree(), "a.txt")
		if err != nil {
			t.Fatal(err)
		}
		file, err := nodes.FileAttributes(db.Tree(), record.Entity)
		if want := time.Date(2026, 12, 2, 10, 15, 30, 123456789, time.UTC); file.Mode != 0o640 || !file.ModTime.Equal(want) || err != nil {
			t.Errorf("attributes %+v, %v", file, err)
		}
		if compact {
			if _, err := db.Compact(t.Context(), nil); err != nil {
				t.Error(err)
			}
		}
		if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged > 0 {
			t.Errorf("%+v, %v", report, err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The goal is 300 bytes among 200,000 (docs/design/decisions/small-files.md), and 35 for the indexes of sizes and times.
// Among so few, the unused pages of the last extent add up to 52.
func TestASmallFileTakesLittleSpace(t *testing.T) {
	need.NoRace(t)
	const files = 5000
	source := fstest.MapFS{}
	for i := range files {
		source[fmt.Sprintf("f%04d.txt", i)] = &fstest.MapFile{
			Data: bytes.Repeat(fmt.Appendf(nil, "file %d\n", i), 1+i%24), Mode: 0o644, ModTime: time.Unix(1.8e9, int64(i)*77_777),
		}
	}
	path := filepath.Join(need.FastDir(t), "db")
	db := openAt(t, path, withObjects())
	_, err := db.Tree().Import(t.Context(), source, "/", nil)
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil || len(data) > 387*files {
		t.Errorf("%d bytes a file, %v", len(data)/files, err)
	}
	if report, err := openAt(t, path, withObjects()).Check(t.Context(), nil); err != nil || report.Damaged > 0 || report.Nodes != files {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestAnInterruptedCompactionDoesNotHideThatANameStays(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db := openAt(t, path, withObjects())
	put(t, db, "stays", []byte("content"))
	put(t, db, "private name", nil)
	readOnly := withObjects()
	readOnly.ReadOnly = true
	var once sync.Once
	duringRead := func() {
		_, err := db.Purge(t.Context(), []string{"/private name"}, nil)
		if err != nil {
			t.Error(err)
		}
		// A compaction waits twice for the reader, half a second each time. This one ends in the second wait.
		ctx, cancel := context.WithTimeout(t.Context(), 900*time.Millisecond)
		defer cancel()
		_, _ = db.Compact(ctx, nil)
		report, err := db.Compact(t.Context(), nil)
		if err != nil || !report.Unerased {
			t.Errorf("beside the reader: %+v, %v", report, err)
		}
	}
	_, err := openAt(t, path, readOnly).Check(t.Context(), &stardust.CheckOptions{Progress: func(stardust.ScanProgress) { once.Do(duringRead) }})
	if err != nil {
		t.Fatal(err)
	}
	report, err := db.Compact(t.Context(), nil)
	if err != nil || report.Unerased {
		t.Errorf("after the reader: %+v, %v", report, err)
	}
}
