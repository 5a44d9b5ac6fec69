package mirror_test

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// meteredDisk counts the bytes that are read and written, and can spoil those that are written.
type meteredDisk struct {
	vfs.FS
	read, written atomic.Int64
	spoil         atomic.Bool // the next write of more than a page
}

type meteredFile struct {
	vfs.File
	disk *meteredDisk
}

type meteredWriter struct {
	vfs.Writer
	disk *meteredDisk
}

// options makes a verifying mirror use the disk.
func (d *meteredDisk) options(o *mirror.Options) {
	d.FS = o.VFS
	o.VFS, o.Verify, o.StorePieceSums, o.StreamMisses, o.KeepUploads = d, true, true, true, true
}

func (d *meteredDisk) Open(name string) (vfs.File, error) {
	file, err := d.FS.Open(name)
	return meteredFile{file, d}, err
}

func (d *meteredDisk) Create(name string) (vfs.Writer, error) {
	w, err := d.FS.Create(name)
	return meteredWriter{w, d}, err
}

func (f meteredFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	f.disk.read.Add(int64(n))
	return n, err
}

func (w meteredWriter) WriteAt(p []byte, off int64) (int, error) {
	w.disk.written.Add(int64(len(p)))
	if len(p) > 4096 && w.disk.spoil.Swap(false) {
		p = append([]byte{p[0] ^ 1}, p[1:]...)
	}
	return w.Writer.WriteAt(p, off)
}

// upload writes an object in parts of a size, in an order.
func (e *env) upload(path objectstore.Path, data string, size int, order ...int) {
	e.Helper()
	upload, err := e.m.PutMultipart(e.Context(), path, nil)
	if err != nil {
		e.Fatal(err)
	}
	for _, n := range order {
		part := data[(n-1)*size : min(n*size, len(data))]
		if err := upload.PutPart(e.Context(), n, objectstore.Bytes([]byte(part))); err != nil {
			e.Fatal(err)
		}
	}
	if _, err := upload.Complete(e.Context()); err != nil {
		e.Fatal(err)
	}
}

// wantRange reads 100 bytes.
func (e *env) wantRange(path objectstore.Path, data string, off int64) {
	e.Helper()
	got, err := e.read(path, &objectstore.GetOptions{Range: objectstore.Bounded(off, off+100)})
	if err != nil || got != data[off:off+100] {
		e.Fatalf("wrong bytes at %d: %v", off, err)
	}
}

func TestTheFirstSmallReadOfABlockReadsOnlyItsPiece(t *testing.T) {
	var disk meteredDisk
	bubbleWith(t, disk.options, func(e *env) {
		data := big(3 << 20)
		e.put("a/x", data)
		e.reopen()
		disk.read.Store(0)
		e.wantRange("a/x", data, 1<<20)
		e.wantRange("a/x", data, 2<<20)
		if n := disk.read.Load(); n > 16<<10 {
			t.Errorf("%d bytes were read", n)
		}
		e.damage(".x.obj", 70_000)
		e.wantRange("a/x", data, 70_000)
		if n := e.h.Stats().Heals; n != 1 {
			t.Errorf("%d heals", n)
		}
	})
}

func TestABadSumsFileCostsOnlyTime(t *testing.T) {
	data := big(300_000)
	for name, spoil := range map[string]func(sums, other []byte) []byte{
		"empty":             func(_, _ []byte) []byte { return nil },
		"cut":               func(sums, _ []byte) []byte { return sums[:100] },
		"zeros":             func(sums, _ []byte) []byte { return make([]byte, len(sums)) },
		"a flipped bit":     func(sums, _ []byte) []byte { sums[68] ^= 1; return sums },
		"of another object": func(_, other []byte) []byte { return other },
	} {
		bubbleWith(t, new(meteredDisk).options, func(e *env) {
			e.put("a/x", strings.Repeat("o", len(data)))
			other, _ := e.disk.ReadFile(e.file(".sums"))
			e.put("a/x", data)
			e.reopen()
			sums, _ := e.disk.ReadFile(e.file(".sums"))
			e.disk.WriteFile(e.file(".sums"), spoil(sums, other))
			e.wantRange("a/x", data, 65_536)
			if n := e.remote.count("get", ""); n != 0 {
				t.Errorf("%s: %d GETs", name, n)
			}
			e.damage(".x.obj", 200_000)
			e.wantRange("a/x", data, 200_000)
		})
	}
}

func TestASumsFileGoesWithItsCopy(t *testing.T) {
	bubbleWith(t, new(meteredDisk).options, func(e *env) {
		e.put("a/x", big(300_000))
		e.put("a/x", "small")
		e.wantNoTemps()
		e.put("a/x", big(300_000))
		e.close()
		for _, suffix := range []string{".obj", ".meta"} { // as a release does that knows no .sums
			if err := e.disk.Remove(e.file(suffix)); err != nil {
				t.Fatal(err)
			}
		}
		e.open()
		if left := e.files(); len(left) > 0 {
			t.Errorf("%v are left", left)
		}
	})
}

func TestWhatTheDiskSpoilsOnTheWayInIsNeverServed(t *testing.T) {
	data := big(250_000)
	for name, arrive := range map[string]func(e *env){
		"put":            func(e *env) { e.put("a/x", data) },
		"parts":          func(e *env) { e.upload("a/x", data, 100_000, 1, 2, 3) },
		"parts reversed": func(e *env) { e.upload("a/x", data, 100_000, 3, 2, 1) },
		"download":       func(e *env) { e.store("a/x", data); _ = e.h.Fetch("a/x").Wait(e.Context()) },
		"miss":           func(e *env) { e.store("a/x", data); _, _ = e.read("a/x", nil) },
	} {
		var disk meteredDisk
		bubbleWith(t, disk.options, func(e *env) {
			e.policy.routeReads(mirror.ReadThrough)
			disk.spoil.Store(true)
			arrive(e)
			synctest.Wait()
			got, err := e.read("a/x", nil)
			if err != nil || got != data || disk.spoil.Load() {
				t.Errorf("%s: right bytes %v, spoiled %v, %v", name, got == data, !disk.spoil.Load(), err)
			}
		})
	}
}

func TestPartsOfAnySizeAndOrderGetTheSumsOfTheWhole(t *testing.T) {
	data := big(400_000)
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		size := 30_000 + random.IntN(120_000)
		order := random.Perm((len(data) + size - 1) / size)
		for i := range order {
			order[i]++
		}
		bubbleWith(t, new(meteredDisk).options, func(e *env) {
			e.put("a/x", data)
			want, _ := e.disk.ReadFile(e.file(".sums"))
			e.upload("a/x", data, size, order...)
			got, _ := e.disk.ReadFile(e.file(".sums"))
			if len(got) == 0 || string(got) != string(want) {
				t.Errorf("other sums for parts of %d in the order %v", size, order)
			}
			e.wantLocal("a/x", data)
		})
	}
}

func TestAShortLastPartThatComesFirstDoesNotDoubleTheWrites(t *testing.T) {
	var disk meteredDisk
	bubbleWith(t, disk.options, func(e *env) {
		data := big(3<<20 + 1000)
		e.upload("a/x", data, 1<<20, 4, 1, 3, 2)
		e.wantLocal("a/x", data)
		if n := disk.written.Load(); n > int64(len(data))*101/100 {
			t.Errorf("%d bytes were written for %d", n, len(data))
		}
	})
}
