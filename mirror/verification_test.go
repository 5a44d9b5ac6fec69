package mirror_test

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/testing/simfs"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

func TestVerifiedReadHealsADamagedBlockInsideTheRead(t *testing.T) {
	bubble(t, func(e *env) {
		data := big(500_000)
		e.store("a/x", data)
		e.fetch("a/x")
		e.reopen() // no file is open
		e.damage(".x.obj", 200_000)
		for _, r := range []*objectstore.Range{objectstore.Bounded(0, 10), nil, objectstore.Bounded(199_990, 200_010), objectstore.Suffix(5)} {
			start, end, err := r.Resolve(int64(len(data)))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := e.read("a/x", &objectstore.GetOptions{Range: r}); err != nil || got != data[start:end] {
				t.Errorf("%v: wrong bytes, %v", r, err)
			}
		}
		// One GET for each of the two copies, and at most one for the rest of the read.
		s := e.h.Stats()
		if s.Heals != 1 || s.HealFailures != 0 || e.remote.count("get", "a/x") > 3 {
			t.Errorf("stats: %+v, %d GETs", s.Counters, e.remote.count("get", "a/x"))
		}
	})
}

// A read of many blocks at once finds damage in any of them, and the bytes of one
// that ends within a block are checked, too.
func TestALongVerifiedReadHealsDamageWhereverItIs(t *testing.T) {
	bubble(t, func(e *env) {
		data := big(700_001)
		e.store("a/x", data)
		e.fetch("a/x")
		for _, at := range []int64{0, 65_535, 65_536, 400_000, 655_359, 700_000} {
			for _, bounds := range [][2]int64{{0, 700_001}, {at / 65_536 * 65_536, 700_001}, {1, at + 1}, {0, min(at+70_000, 700_001)}} {
				if at < bounds[0] {
					continue
				}
				e.fetch("a/x")
				e.reopen()
				e.damage(".x.obj", int(at))
				result, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Range: objectstore.Bounded(bounds[0], bounds[1])})
				if err != nil {
					t.Fatal(err)
				}
				got := make([]byte, result.End-result.Start)
				_, err = io.ReadFull(result.Body, got)
				if err != nil || string(got) != data[result.Start:result.End] {
					t.Errorf("damage at %d, read of %v: %v", at, bounds, err)
				}
				if err := result.Body.Close(); err != nil {
					t.Error(err)
				}
				if s := e.h.Stats(); s.Heals != 1 || s.HealFailures != 0 {
					t.Errorf("damage at %d, read of %v: %+v", at, bounds, s.Counters)
				}
			}
		}
	})
}

func TestVerifiedReadOfAnUntouchedBlockDoesNotRefetch(t *testing.T) {
	bubble(t, func(e *env) {
		data := big(500_000)
		e.put("a/x", data)
		e.damage(".x.obj", 0)
		if got, err := e.read("a/x", &objectstore.GetOptions{Range: objectstore.From(70_000)}); err != nil || got != data[70_000:] {
			t.Errorf("read: %v", err)
		}
		if n := e.remote.count("get", "a/x"); n != 0 {
			t.Errorf("%d GETs", n)
		}
	})
}

func TestDamageIsNoticedByEveryReadNotOnlyTheFirst(t *testing.T) {
	bubble(t, func(e *env) {
		data := big(500_000)
		e.store("a/x", data)
		e.fetch("a/x")
		small := func(off int64) {
			t.Helper()
			got, err := e.read("a/x", &objectstore.GetOptions{Range: objectstore.Bounded(off, off+100)})
			if err != nil || got != data[off:off+100] {
				t.Errorf("at %d: wrong bytes, %v", off, err)
			}
		}
		for heals, off := range []int64{5000, 8150, 70_000, 65_500, 499_900, 0} {
			synctest.Wait() // for the new copy
			small(off)
			small(off) // by the sums of the pieces
			e.damage(".x.obj", int(off)+50)
			small(off)
			if s := e.h.Stats(); s.Heals != int64(heals+1) {
				t.Errorf("%d: %d heals", off, s.Heals)
			}
		}
	})
}

func TestVerificationHealsWhatAPowerCutLeaves(t *testing.T) {
	for name, fate := range map[string]simfs.Fate{"zeroed": simfs.Zeroed, "empty": simfs.Empty, "cut": simfs.Cut} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newEnv(t, nil)
				e.open()
				data := big(200_000)
				e.put("a/x", data)
				e.put("a/empty", "")
				e.disk.CrashWith(func(name string) simfs.Fate {
					if e.remote.count("get", "") == 0 && len(name) > 4 && name[len(name)-6:] == ".x.obj" {
						return fate
					}
					return simfs.Kept
				})
				_ = e.m.Close() // the old process is dead; its errors don't matter
				e.open()
				e.policy.routeReads(mirror.ReadThrough)
				if got, err := e.read("a/x", nil); err != nil || got != data {
					t.Errorf("read: %v", err)
				}
				e.wantLocal("a/empty", "") // a real 0-byte object is kept
				if s := e.h.Stats(); (fate == simfs.Zeroed) != (s.Heals == 1) {
					t.Errorf("stats: %+v, startup %+v", s.Counters, s.Startup)
				}
				e.close()
			})
		})
	}
}

func Test500ReadersOfADamagedCopyMakeAtMostThreeGETs(t *testing.T) {
	for _, streaming := range []bool{false, true} {
		for _, together := range []bool{false, true} {
			for size, at := range map[int]int64{300_000: 100, 3_000_000: 2_900_000} {
				bubbleWith(t, func(o *mirror.Options) { o.StreamMisses, o.DetachDownloads = streaming, streaming }, func(e *env) {
					gets := e.readDamaged(big(size), at, together)
					if gets > 3 {
						t.Errorf("streaming %v, together %v, damage at %d: %d GETs", streaming, together, at, gets)
					}
				})
			}
		}
	}
}

// readDamaged opens 500 readers of a copy, damages it, has them read, and returns how many GETs that made.
func (e *env) readDamaged(data string, at int64, together bool) int {
	e.put("a/x", data)
	var reads []func()
	for i := range 500 {
		ranges := []*objectstore.Range{objectstore.Bounded(at, at+1000), objectstore.From(max(0, at-100_000))}
		result, err := e.m.Get(e.Context(), "a/x", &objectstore.GetOptions{Range: ranges[i%2]})
		if err != nil {
			e.Fatal(err)
		}
		reads = append(reads, func() {
			defer result.Body.Close()
			got := make([]byte, result.End-result.Start)
			_, err := io.ReadFull(result.Body, got)
			if err != nil || string(got) != data[result.Start:result.End] {
				e.Errorf("reader %d: wrong bytes, %v", i, err)
			}
		})
	}
	e.damage(".x.obj", int(at))
	if together {
		open := e.gateOn("get", "a/x")
		var readers sync.WaitGroup
		for _, read := range reads {
			readers.Go(read)
		}
		synctest.Wait()
		open(nil)
		readers.Wait()
	} else {
		for _, read := range reads {
			read()
		}
	}
	synctest.Wait()
	e.wantLocal("a/x", data)
	return e.remote.count("get", "a/x")
}

func TestReadersThatFindTheDamageLaterDoNotDropTheNewCopy(t *testing.T) {
	bubble(t, func(e *env) {
		data := big(300_000)
		e.store("a/x", data)
		e.fetch("a/x")
		var bodies []io.ReadCloser
		for range 5 {
			result, err := e.m.Get(e.Context(), "a/x", nil)
			if err != nil {
				t.Fatal(err)
			}
			bodies = append(bodies, result.Body)
		}
		e.damage(".x.obj", 250_000)
		for _, body := range bodies {
			if got, err := io.ReadAll(body); err != nil || string(got) != data {
				t.Errorf("read: %v", err)
			}
			if err := body.Close(); err != nil {
				t.Error(err)
			}
			synctest.Wait()
		}
		if s := e.h.Stats(); s.Counters.Downloads != 2 || s.Objects != 1 || s.OpenFiles > 5 {
			t.Errorf("%+v", s)
		}
	})
}

func TestDamageThatCannotBeHealedIsAnErrorNotWrongBytes(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", big(100_000))
		e.unstore("a/x")
		e.damage(".x.obj", 5)
		got, err := e.read("a/x", nil)
		if !errors.Is(err, objectstore.ErrNotFound) || len(got) != 0 {
			t.Errorf("read %d bytes, %v", len(got), err)
		}
		synctest.Wait()
		if s := e.h.Stats(); s.HealFailures != 1 || s.BusyPaths != 0 {
			t.Errorf("stats: %+v", s.Counters)
		}
	})
}

// The new copy waits for the writes of its path, and they may be waiting for the read.
func TestWritesFromDamagedCopiesDoNotWaitForEachOther(t *testing.T) {
	for name, sources := range map[string]map[objectstore.Path]objectstore.Path{
		"over itself": {"a/x": "a/x"},
		"crosswise":   {"a/x": "a/y", "a/y": "a/x"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				data := big(200_000)
				for path := range sources {
					e.store(path, data)
					e.fetch(path)
					e.damage("."+string(path[2:])+".obj", 100_000)
				}
				ctx, cancel := context.WithTimeout(e.Context(), time.Hour)
				defer cancel()
				begin := make(chan struct{})
				e.remote.setHook(func(context.Context, call) error {
					<-begin
					return nil
				})
				var writes []<-chan error
				for to, from := range sources {
					source, err := e.m.Get(ctx, from, nil)
					if err != nil {
						t.Fatal(err)
					}
					defer source.Body.Close()
					writes = append(writes, background(func() error {
						_, err := e.m.Put(ctx, to, objectstore.Stream(source.Body, source.Meta.Size), nil)
						return err
					}))
				}
				synctest.Wait() // all have their turns
				close(begin)
				for _, done := range writes {
					if err := <-done; err != nil {
						t.Errorf("put: %v", err)
					}
				}
				synctest.Wait()
				for path := range sources {
					e.fetch(path)
					e.wantLocal(path, data)
				}
			})
		})
	}
}

func TestHealEndsWithTheCallersContextAndWithClose(t *testing.T) {
	for name, end := range map[string]func(cancel context.CancelFunc, body io.Closer){
		"context": func(cancel context.CancelFunc, _ io.Closer) { cancel() },
		"close":   func(_ context.CancelFunc, body io.Closer) { _ = body.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(e *env) {
				e.put("a/x", big(100_000))
				e.damage(".x.obj", 5)
				open := e.gateOn("get", "a/x")
				ctx, cancel := context.WithCancel(e.Context())
				defer cancel()
				result, err := e.m.Get(ctx, "a/x", nil)
				if err != nil {
					t.Fatal(err)
				}
				done := background(func() error { _, err := io.ReadAll(result.Body); return err })
				if !pending(done) {
					t.Fatal("no heal")
				}
				end(cancel, result.Body)
				if err := <-done; err == nil {
					t.Error("read succeeded")
				}
				_ = result.Body.Close()
				open(nil) // for the new copy
				synctest.Wait()
				if s := e.h.Stats(); s.BusyPaths != 0 {
					t.Errorf("stats: %+v", s)
				}
			})
		})
	}
}

func TestCopyWithoutChecksumsIsReplacedWhenVerificationIsOn(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/x", "bytes")
		e.close()
		if err := e.disk.Remove(dir + "/INDEX"); err != nil {
			t.Fatal(err)
		}
		e.open()
		e.disk.WriteFile(e.file(".x.obj.meta"), []byte("gone")) // after startup has read it
		e.wantRead("a/x", nil, "bytes")
		synctest.Wait()
		e.wantLocal("a/x", "bytes")
		if s := e.h.Stats(); s.Heals != 1 {
			t.Errorf("stats: %+v", s.Counters)
		}
	})
}

func TestVerifiedBodiesAreNotSentByTheKernel(t *testing.T) {
	for _, verify := range []bool{false, true} {
		m, err := mirror.Open(t.Context(), t.TempDir(), newHookStore(), &hookPolicy{}, &mirror.Options{WithoutVerification: !verify})
		if err != nil {
			t.Fatal(err)
		}
		data := big(100_000)
		if _, err := m.Put(t.Context(), "a/x", objectstore.Bytes([]byte(data)), nil); err != nil {
			t.Fatal(err)
		}
		result, err := m.Get(t.Context(), "a/x", &objectstore.GetOptions{Range: objectstore.Bounded(100, 200)})
		if err != nil {
			t.Fatal(err)
		}
		file, ok := result.Body.(objectstore.FileBody)
		if ok == verify {
			t.Errorf("verification %v: FileBody %v", verify, ok)
		}
		if ok {
			got := make([]byte, 100)
			if _, err := io.ReadFull(file.File(), got); err != nil || string(got) != data[100:200] {
				t.Errorf("file: %v", err)
			}
		}
		if err := errors.Join(result.Body.Close(), m.Close()); err != nil {
			t.Error(err)
		}
	}
}

func TestEachFileBodyHasAFileOfItsOwn(t *testing.T) {
	m, err := mirror.Open(t.Context(), t.TempDir(), newHookStore(), &hookPolicy{}, &mirror.Options{WithoutVerification: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Put(t.Context(), "a/x", objectstore.Bytes([]byte("0123456789")), nil); err != nil {
		t.Fatal(err)
	}
	var files []objectstore.FileBody
	for i := range 4 {
		result, err := m.Get(t.Context(), "a/x", &objectstore.GetOptions{Range: objectstore.From(int64(i))})
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, result.Body.(objectstore.FileBody))
	}
	open := make([]io.Reader, len(files))
	for i, body := range files {
		open[i] = body.File()
	}
	for i := range files {
		if got, err := io.ReadAll(open[i]); err != nil || string(got) != "0123456789"[i:] {
			t.Errorf("%d: %q, %v", i, got, err)
		}
		if err := files[i].Close(); err != nil {
			t.Error(err)
		}
	}
	if n := m.Handle().Stats().OpenFiles; n != 4 {
		t.Errorf("%d files are kept open", n)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if n := m.Handle().Stats().OpenFiles; n != 0 {
		t.Errorf("%d files are open after Close", n)
	}
}

func TestVerifyNamesTheDamagedCopies(t *testing.T) {
	bubble(t, func(e *env) {
		e.put("a/bad", big(200_000))
		e.put("a/cut", big(200_000))
		e.put("a/empty", "")
		e.put("a/good", big(200_000))
		e.damage(".bad.obj", 150_000)
		e.disk.WriteFile(e.file(".cut.obj"), []byte(big(100_000)))
		var all []objectstore.Path
		for path, err := range e.m.Verify(e.Context()) {
			all = append(all, path)
			var failure *mirror.Local
			if bad := path == "a/bad" || path == "a/cut"; errors.As(err, &failure) != bad || (err != nil) != bad {
				t.Errorf("%s: %v", path, err)
			}
		}
		if len(all) != 4 || all[0] != "a/bad" || all[3] != "a/good" {
			t.Errorf("verified %v", all)
		}
		ctx, cancel := context.WithCancel(e.Context())
		cancel()
		n := 0
		for _, err := range e.m.Verify(ctx) {
			if n++; !errors.Is(err, context.Canceled) {
				t.Errorf("ended context: %v", err)
			}
		}
		if n != 1 {
			t.Errorf("yielded %d times", n)
		}
	})
}

func TestAReadOfADamagedCopyFailsOnlyIfBytesThatWereTakenBackWereWrong(t *testing.T) {
	for _, wrong := range []bool{false, true} {
		bubble(t, func(e *env) {
			data := big(200_000)
			e.put("a/x", data)
			e.damage(".x.obj", 5)
			first, sender := io.Pipe()
			var once sync.Once
			e.remote.body = func(_ call, result *objectstore.GetResult) {
				if result.Body != nil {
					once.Do(func() { result.Body = first })
				}
			}
			done := background(func() error {
				got, err := e.read("a/x", nil)
				if err == nil && got != data {
					t.Error("the read ended well with wrong bytes")
				}
				return err
			})
			sent := []byte(data)
			if wrong {
				sent[0] ^= 1
			}
			synctest.Wait()
			_, _ = sender.Write(sent[:100_000])
			synctest.Wait()
			_, _ = sender.Write(sent[100_000:])
			sender.CloseWithError(io.ErrUnexpectedEOF)
			if err := <-done; (err != nil) != wrong {
				t.Errorf("wrong bytes %v: the read ended with %v", wrong, err)
			}
		})
	}
}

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
	o.VFS, o.StorePieceSums, o.StreamMisses, o.KeepUploads = d, true, true, true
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
