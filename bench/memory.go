package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

// childFlag makes this program run one memory case in a process of its own, whose
// peak the parent reads.
const childFlag = "-child"

// memory measures the peak resident memory of large work over that of an idle
// database. A child starts at idle, says so, works, and says its peak.
func memory(b *bench) error {
	for _, c := range []struct{ name, what string }{
		{"upload", "upload of " + bytesText(10*b.size)},
		{"list", fmt.Sprintf("listing a directory of %d", 10*b.objects)},
		{"import", fmt.Sprintf("import of %d files", syntheticTree(b.objects).total())},
	} {
		dir := filepath.Join(b.dir, "memory")
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		if err := (memoryChild{dir: dir, size: 10 * b.size, objects: b.objects}).prepare(c.name); err != nil {
			return err
		}
		start := time.Now()
		idle, peak, err := b.inChild(c.name, dir)
		if err != nil {
			return err
		}
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		b.add(row{
			what: "the library's memory over idle, MiB: " + c.what, ratio: float64(peak-idle) / (1 << 20), bar: 64, atMost: true,
			details: fmt.Sprintf("idle %s, peak %s, %.1f s", bytesText(idle), bytesText(peak), time.Since(start).Seconds()),
		})
	}
	return nil
}

// inChild runs a case in a process of its own, and returns its resident bytes.
func (b *bench) inChild(name, dir string) (idle, peak int64, err error) {
	out, err := exec.CommandContext(b.ctx, os.Args[0], childFlag, name, dir, strconv.FormatInt(10*b.size, 10), strconv.Itoa(b.objects)).Output()
	if err == nil {
		_, err = fmt.Sscan(string(out), &idle, &peak)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %q: %w", name, out, err)
	}
	return idle, peak, nil
}

type memoryChild struct {
	dir     string
	size    int64
	objects int
}

func runChild(args []string) error {
	if len(args) != 4 {
		return errors.New("a child needs a case, a directory, a size and a number of objects")
	}
	size, err := strconv.ParseInt(args[2], 10, 64)
	if err != nil {
		return err
	}
	objects, err := strconv.Atoi(args[3])
	if err != nil {
		return err
	}
	child := memoryChild{args[1], size, objects}
	db, err := openDB(child.path())
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := db.Tree().Resolve("/"); err != nil {
		return err
	}
	debug.FreeOSMemory()
	idle, err := resident("VmRSS:")
	if err != nil {
		return err
	}
	if err := child.work(args[0], db); err != nil {
		return err
	}
	peak, err := resident("VmHWM:")
	if err != nil {
		return err
	}
	fmt.Println(idle, peak)
	return nil
}

func (c memoryChild) path() string { return filepath.Join(c.dir, "db.stardust") }

// prepare makes what a case works on, outside the process that is measured.
func (c memoryChild) prepare(name string) error {
	db, err := openDB(c.path())
	if err != nil {
		return err
	}
	if name == "list" {
		_, err = makeFiles(db, 10*c.objects)
	}
	if closed := db.Close(); err == nil {
		err = closed
	}
	return err
}

func (c memoryChild) work(name string, db *stardust.DB) error {
	switch name {
	case "upload":
		stream, err := db.Tree().Upload()
		if err != nil {
			return err
		}
		defer stream.Close()
		if _, err := io.Copy(stream, io.LimitReader(noise.Reader(3), c.size)); err != nil {
			return err
		}
		_, err = stream.Finish()
		return err
	case "list":
		count := 0
		for _, err := range db.Tree().Children(0) {
			if err != nil {
				return err
			}
			count++
		}
		if count != 10*c.objects {
			return fmt.Errorf("listed %d", count)
		}
		return nil
	case "mirror":
		m, err := (&bench{ctx: context.Background(), dir: c.dir}).openMirror("build", memstore.New(nil), localPolicy{}, false)
		if err != nil {
			return err
		}
		return m.Close()
	case "import":
		source := syntheticTree(c.objects)
		report, err := db.Tree().Import(context.Background(), source, 0, nil)
		if err == nil && (report.Files != int64(source.total()) || report.Failed > 0) {
			err = fmt.Errorf("imported %+v", report)
		}
		return err
	}
	return fmt.Errorf("no case %q", name)
}

// resident reads a line of the process's status, in bytes.
func resident(label string) (int64, error) {
	f, err := os.Open("/proc/self/status")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), label); ok {
			kib, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
			return kib << 10, err
		}
	}
	return 0, fmt.Errorf("no %s in the process's status", label)
}

// syntheticFS is a tree of small files that takes no space: so many directories
// with so many files each.
type syntheticFS struct{ directories, files int }

// syntheticTree returns a tree of at least so many files.
func syntheticTree(files int) syntheticFS { return syntheticFS{(files + 999) / 1000, 1000} }

func (s syntheticFS) total() int { return s.directories * s.files }

type syntheticFile struct {
	*strings.Reader
	name string
	mode fs.FileMode
	fsys syntheticFS
	next int
}

func (s syntheticFS) Open(name string) (fs.File, error) {
	if name == "." || !strings.Contains(name, "/") {
		return &syntheticFile{strings.NewReader(""), name, fs.ModeDir | 0o755, s, 0}, nil
	}
	return &syntheticFile{strings.NewReader("the content of " + name), name, 0o644, s, 0}, nil
}

func (f *syntheticFile) Stat() (fs.FileInfo, error) { return f, nil }
func (f *syntheticFile) Close() error               { return nil }
func (f *syntheticFile) Name() string               { return f.name }
func (f *syntheticFile) Mode() fs.FileMode          { return f.mode }
func (f *syntheticFile) ModTime() time.Time         { return time.Time{} }
func (f *syntheticFile) IsDir() bool                { return f.mode.IsDir() }
func (f *syntheticFile) Sys() any                   { return nil }

func (f *syntheticFile) ReadDir(n int) (entries []fs.DirEntry, err error) {
	total, mode := f.fsys.files, fs.FileMode(0o644)
	if f.name == "." {
		total, mode = f.fsys.directories, fs.ModeDir|0o755
	}
	for f.next < total && (n <= 0 || len(entries) < n) {
		child := &syntheticFile{strings.NewReader(""), fmt.Sprintf("n%04d", f.next), mode, f.fsys, 0}
		entries = append(entries, fs.FileInfoToDirEntry(child))
		f.next++
	}
	if n > 0 && len(entries) == 0 {
		return nil, io.EOF
	}
	return entries, nil
}
