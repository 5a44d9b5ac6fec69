package mirror_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

const kib = 1 << 10

// metered is a mirror with an LRU, which counts the bytes that are read from it and those that it fetches.
type metered struct {
	*env
	asked, fetched atomic.Int64
}

// withLimit runs a test of a metered mirror over objects that are named by numbers from 0. A call of the remote takes
// 20 ms.
func withLimit(t *testing.T, limit int64, objects, size int, test func(m *metered)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := &metered{env: newEnv(t, nil)}
		for i := range objects {
			m.store(numbered(i), strings.Repeat("x", size))
		}
		m.remote.body = func(_ call, result *objectstore.GetResult) {
			if result.Body != nil {
				result.Body = countedBody{result.Body, &m.fetched}
			}
		}
		m.remote.setHook(func(ctx context.Context, _ call) error { return mirror.SystemClock{}.Sleep(ctx, 20*time.Millisecond) })
		lru, err := mirror.NewLRU(limit)
		kit.Must(t, err)
		link := throttle.New(m.remote, &throttle.Options{BytesPerSecond: 100 * mib})
		m.m, err = mirror.Open(t.Context(), dir, link, lru, &mirror.Options{VFS: m.disk, WithoutRemoteScan: true, WriteOnce: true, StreamMisses: true, DetachDownloads: true})
		kit.Must(t, err)
		defer m.close()
		m.h = m.m.Handle()
		test(m)
	})
}

func numbered(i int) objectstore.Path { return objectstore.Path(fmt.Sprint(i)) }

// readRange may be called concurrently.
func (m *metered) readRange(object, from, length int) {
	result, err := m.m.Get(m.Context(), numbered(object), &objectstore.GetOptions{Range: objectstore.Bounded(int64(from), int64(from+length))})
	if err != nil {
		m.Error(err)
		return
	}
	defer result.Body.Close()
	n, err := io.Copy(io.Discard, result.Body)
	if err != nil || n != result.End-result.Start {
		m.Errorf("%d bytes of object %d from %d: %v", n, object, from, err)
	}
	m.asked.Add(n)
}

// wantCost fails the test if work, with the downloads that it starts, fetches more than most times what it reads.
func (m *metered) wantCost(most float64, work func()) {
	m.Helper()
	m.sleep(time.Second)
	m.asked.Store(0)
	m.fetched.Store(0)
	work()
	m.sleep(time.Second)
	cost := float64(m.fetched.Load()) / float64(m.asked.Load())
	m.Logf("%.2f times the direct bytes", cost)
	if cost > most {
		m.Errorf("the mirror fetched %.2f times the direct bytes, not at most %.2f", cost, most)
	}
}

func TestAnLRUThatIsTooSmallFetchesLittleMoreThanItsReaders(t *testing.T) {
	const objects, size, rounds = 12, 64 * kib, 16
	each := func(read func(m *metered, object int)) func(*metered, *rand.Rand) {
		return func(m *metered, _ *rand.Rand) {
			for object := range objects {
				read(m, object)
			}
		}
	}
	for name, workload := range map[string]struct {
		most  float64
		round func(m *metered, random *rand.Rand)
	}{
		"a loop over a hot range":   {0.8, each(func(m *metered, object int) { m.readRange(object, size/4, size/16) })},
		"a loop over large columns": {0.8, each(func(m *metered, object int) { m.readRange(object, size/4, size*2/5) })},
		"a loop over footers":       {0.8, each(func(m *metered, object int) { m.readRange(object, size-kib, kib) })},
		"a loop over whole objects": {1.0, each(func(m *metered, object int) { m.readRange(object, 0, size) })},
		"a scan in ranges": {1.1, each(func(m *metered, object int) {
			for from := 0; from < size; from += size / 4 {
				m.readRange(object, from, size/4)
			}
		})},
		"one scan of each object, out of order": {1.1, func(m *metered, random *rand.Rand) {
			for range objects {
				path := objects + random.IntN(1<<30)
				m.store(numbered(path), strings.Repeat("x", size))
				m.readRange(path, size-kib, kib)
				for _, part := range random.Perm(4) {
					m.readRange(path, part*size/4, size/4)
				}
			}
		}},
		"one burst for each object": {1.7, func(m *metered, random *rand.Rand) {
			for range objects {
				path := objects + random.IntN(1<<30)
				m.store(numbered(path), strings.Repeat("x", size))
				for range 24 { // just enough for a download, which nobody then reads
					m.readRange(path, size/2, size/16)
				}
			}
		}},
		"uniform ranges": {0.8, func(m *metered, random *rand.Rand) {
			for range 2 * objects {
				m.readRange(random.IntN(objects), random.IntN(size-size/8), size/8)
			}
		}},
		"Zipf's law": {0.5, func(m *metered, random *rand.Rand) {
			zipf := rand.NewZipf(random, 1.1, 1, objects-1)
			for range 2 * objects {
				m.readRange(int(zipf.Uint64()), random.IntN(size-size/8), size/8)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLimit(t, objects/3*size, objects, size, func(m *metered) {
				random := rand.New(rand.NewPCG(1, 2))
				run := func() {
					for range rounds {
						workload.round(m, random)
						m.sleep(3 * time.Minute) // partial copies expire
					}
				}
				run()
				m.wantCost(workload.most, run)
			})
		})
	}
}

func TestAnLRUFollowsItsReadersToOtherObjects(t *testing.T) {
	const size = 256 * kib
	withLimit(t, 4*size, 8, size, func(m *metered) {
		for _, first := range []int{0, 4} {
			run := func() {
				for i := range 4 * 20 {
					m.readRange(first+i%4, i/4%16*size/16, size/16)
				}
			}
			run()
			m.wantCost(0, run)
		}
	})
}

func TestAFullLRUCopiesANewHotObjectAfterOneAndAHalfPasses(t *testing.T) {
	const size, piece = 2 * mib, 16 * kib
	withLimit(t, 2*size, 3, size, func(m *metered) {
		for object, reads := range []int{size / piece / 3, size / piece / 3, size / piece * 3 / 2} {
			for i := range reads {
				m.readRange(object, i*7*piece%size, piece)
			}
			m.sleep(time.Second)
			if !m.h.Contains(numbered(object)) {
				t.Errorf("object %d has no copy after %d reads", object, reads)
			}
		}
	})
}

func TestADownloadEvictsNoCopyThatSavesMore(t *testing.T) {
	const size = 256 * kib
	withLimit(t, size, 2, size, func(m *metered) {
		for range 40 {
			m.readRange(0, 0, size/2)
			m.sleep(time.Second)
			m.readRange(1, 0, size/4)
			m.sleep(time.Second)
		}
		stats := m.h.Stats()
		if !m.h.Contains("0") || stats.Evictions > 1 {
			t.Errorf("%+v", stats.Counters)
		}
	})
}

func TestAScanDownloadsNothingForAnLRU(t *testing.T) {
	withLimit(t, mib, 1, kib, func(m *metered) {
		m.readRange(0, 0, kib)
		m.sleep(time.Second)
		m.store("0", "new")
		_, err := m.m.Scan(m.Context())
		if err != nil || m.h.Contains("0") || m.fetched.Load() != kib {
			t.Errorf("%d bytes were fetched: %v", m.fetched.Load(), err)
		}
	})
}

func TestAnUploadThatLeavesNoCopyDownloadsNothingForAnLRU(t *testing.T) {
	withLimit(t, mib, 0, 0, func(m *metered) {
		id, err := m.m.CreateMultipart(m.Context(), "x", nil)
		kit.Must(m, err)
		part, err := m.remote.UploadPart(m.Context(), "x", id, 1, objectstore.Bytes([]byte("sent past the mirror")))
		kit.Must(m, err)
		_, err = m.m.CompleteMultipart(m.Context(), "x", id, []objectstore.Part{part}, nil)
		kit.Must(m, err)
		m.sleep(time.Minute)
		if m.fetched.Load() != 0 {
			t.Errorf("%d bytes were fetched", m.fetched.Load())
		}
	})
}

func TestBytesThatHaveArrivedAreNotFetchedAgain(t *testing.T) {
	for name, read := range map[string]struct{ size, from, piece int }{
		"a small object as one range":  {100_000, 0, 100_000},
		"a range beyond the end":       {100_000, 0, 128 * kib},
		"the footer of a small object": {100_000, 40_000, 64 * kib},
		"a large object in pieces":     {3 * mib, 0, 64 * kib},
	} {
		t.Run(name, func(t *testing.T) {
			withLimit(t, 100*mib, 1, read.size, func(m *metered) {
				for from := read.from; from < read.size; from += read.piece {
					m.readRange(0, from, read.piece)
				}
				m.sleep(time.Second)
				if !m.h.Contains("0") || m.fetched.Load() != int64(read.size) {
					t.Errorf("%d bytes were fetched for %d", m.fetched.Load(), read.size)
				}
			})
		})
	}
}

func TestAShortRangeWaitsForOneCallOnly(t *testing.T) {
	withLimit(t, mib, 1, kib, func(m *metered) {
		m.within(25*time.Millisecond, func() { m.readRange(0, 0, kib) })
	})
}

func TestRangedReadersOfAColdObjectFetchItOnce(t *testing.T) {
	const size = 12 * mib
	for _, shape := range []struct{ programs, readers, piece int }{{1, 1, 3 * mib}, {1, 1, 700 * kib}, {1, 4, mib}, {1, 10, 300 * kib}, {4, 4, mib}} {
		t.Run(fmt.Sprintf("%+v", shape), func(t *testing.T) {
			withLimit(t, 100*mib, 1, size, func(m *metered) {
				m.wantCost(1.05, func() {
					var readers sync.WaitGroup
					for range shape.programs {
						var next atomic.Int64
						take := func() int { return int(next.Add(1)-1) * shape.piece }
						for range shape.readers {
							readers.Go(func() {
								for from := take(); from < size; from = take() {
									m.readRange(0, from, shape.piece)
								}
							})
						}
					}
					readers.Wait()
				})
				if !m.h.Contains("0") {
					t.Error("the object has no copy")
				}
			})
		})
	}
}
