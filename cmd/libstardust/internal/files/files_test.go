package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
)

func open(t *testing.T, budget int64) (*stardust.DB, *Files) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "db")
	db, err := stardust.Open(file, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, MemoryBudget: budget})
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db, New(db, file, budget)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func noise(seed, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(data)
	return data
}

func begin(t *testing.T, f *Files, name string, mode Mode, data []byte) *Writer {
	t.Helper()
	w, err := f.Create(name, mode)
	must(t, err)
	t.Cleanup(func() { _ = w.Close() })
	_, err = w.Write(data)
	must(t, err)
	return w
}

func reader(t *testing.T, db *stardust.DB, f *Files, name string) *Reader {
	t.Helper()
	record, err := db.Tree().Resolve(name)
	must(t, err)
	payload, err := db.Objects().Open(record.Digest.String())
	must(t, err)
	t.Cleanup(func() { _ = payload.Close() })
	return f.Reader(payload)
}

func content(t *testing.T, db *stardust.DB, f *Files, name string) []byte {
	t.Helper()
	data, err := io.ReadAll(reader(t, db, f, name))
	must(t, err)
	return data
}

// Writers move from memory to the disk or to an upload, and from the disk to an upload when others end.
func TestOneThreadWritesAndReadsMoreFilesThanFitInMemory(t *testing.T) {
	const count, size = 24, 900 << 10
	for _, budget := range []int64{8 << 20, 32 << 20} {
		db, f := open(t, budget)
		var writers []*Writer
		for i := range count {
			writers = append(writers, begin(t, f, fmt.Sprint(i), Replace, noise(i, size)[:100]))
			_, err := writers[i].Write(noise(i, size)[100 : size/2])
			must(t, err)
		}
		for i, w := range writers {
			_, err := w.Write(noise(i, size)[size/2:])
			must(t, err)
			if i%2 == 0 {
				_, err = w.Finish()
				must(t, err)
			}
		}
		for i := count - 1; i > 0; i -= 2 {
			_, err := writers[i].Finish()
			must(t, err)
		}
		for i := range count {
			_, err := reader(t, db, f, fmt.Sprint(i)).Read(make([]byte, 1)) // and it stays open
			must(t, err)
			if !bytes.Equal(content(t, db, f, fmt.Sprint(i)), noise(i, size)) {
				t.Errorf("file %d differs", i)
			}
		}
		if taken := len(f.openUploads) + len(f.spoolUploads); taken != 0 {
			t.Errorf("%d slots were not given back", taken)
		}
	}
}

// A second Files stands for another process, whose appends take no turns with the first one's.
func TestAppendsThatMeetAllArriveWhole(t *testing.T) {
	db, one := open(t, 32<<20)
	other := New(db, filepath.Join(t.TempDir(), "db"), 32<<20)
	var want []string
	var all sync.WaitGroup
	for i := range 16 {
		line := strings.Repeat(fmt.Sprint(i, " "), 1+i%4*20_000) + "\n"
		want = append(want, line)
		w := begin(t, []*Files{one, other}[i%2], "logs/today", Append, []byte(line))
		all.Go(func() {
			if _, err := w.Finish(); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	slices.Sort(want)
	if got := slices.Sorted(strings.Lines(string(content(t, db, one, "logs/today")))); !slices.Equal(got, want) {
		t.Errorf("%d lines, of which some differ", len(got))
	}
}

func TestAnAppendFollowsWhatIsAtItsPathInTheEnd(t *testing.T) {
	db, f := open(t, 32<<20)
	old, err := f.Write("log", []byte("old"), Replace)
	must(t, err)
	first, second := begin(t, f, "log", Append, []byte("new")), begin(t, f, "log", Append, []byte("late"))
	if first.Size() != 6 {
		t.Errorf("the size is %d", first.Size())
	}
	must(t, db.Tree().Remove(old.Entity, 0))
	written, err := first.Finish()
	if must(t, err); string(content(t, db, f, "log")) != "new" {
		t.Error("what was removed is back")
	}
	if _, err := first.Finish(); !errors.Is(err, stardust.StatusClosed) {
		t.Errorf("a second finish: %v", err)
	}
	must(t, db.Tree().Remove(written.Entity, 0))
	_, _, err = db.Tree().MakeDirectories("log")
	must(t, err)
	if _, err := second.Finish(); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("an append to a directory: %v", err)
	}
}

func TestAFileWaitsForMemoryThatAPayloadHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, f := open(t, 8<<20)
		var hogs []*stardust.Upload
		for range 2 {
			hog, err := db.Tree().Upload()
			must(t, err)
			_, err = hog.Write(noise(0, 1<<20))
			must(t, err)
			hogs = append(hogs, hog)
		}
		if _, err := f.Write("file", noise(1, 1<<20), Replace); !errors.Is(err, stardust.StatusOutOfMemory) {
			t.Errorf("while the memory is never given back: %v", err)
		}
		time.AfterFunc(10*time.Second, func() { _ = hogs[0].Close() })
		_, err := f.Write("file", noise(1, 1<<20), Replace)
		must(t, err)
	})
}

func TestASpoolLeavesNeitherANameNorPlainTextOnTheDisk(t *testing.T) {
	dir := t.TempDir()
	s := spool{dirs: []string{filepath.Join(dir, "missing"), dir}}
	defer s.close()
	text := bytes.Repeat([]byte("secret "), spoolMemory)
	_, err := s.Write(text)
	must(t, err)
	stored, err := io.ReadAll(io.NewSectionReader(s.disk, 0, s.size))
	must(t, err)
	if names, _ := os.ReadDir(dir); len(names) > 0 || len(stored) != len(text) || bytes.Contains(stored, []byte("secret")) {
		t.Errorf("the disk has %v and %.20q", names, stored)
	}
}
