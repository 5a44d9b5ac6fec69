package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// copying is a mirror whose copies and renames go to the remote, so that it can
// run the whole suite; its reads must then not trust local copies.
type copying struct {
	*mirror.Mirror
	remote *memory.Store
}

func (c *copying) Copy(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	return c.remote.Copy(ctx, from, to, options)
}

func (c *copying) Rename(ctx context.Context, from, to objectstore.Path, options *objectstore.CopyOptions) error {
	return c.remote.Rename(ctx, from, to, options)
}

func TestAMirrorIsAStoreLikeAnyOther(t *testing.T) {
	need.SlowUnderWine(t)
	for name, read := range map[string]mirror.ReadRoute{
		"refetch": mirror.ReadRefetch, "observe": mirror.ReadObserve, "remote": mirror.ReadRemote,
	} {
		t.Run(name, func(t *testing.T) {
			storetest.Run(t, func(t *testing.T) objectstore.Store {
				policy := &hookPolicy{}
				policy.routeReads(read)
				remote := memory.New(nil)
				m, err := mirror.Open(t.Context(), t.TempDir(), remote, policy, nil)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					if err := m.Close(); err != nil {
						t.Error(err)
					}
					if s := m.Handle().Stats(); s.BusyPaths != 0 || s.OpenFiles != 0 {
						t.Errorf("left over: %+v", s)
					}
				})
				return &copying{m, remote}
			}, storetest.Features{})
		})
	}
}

func TestATransientRemoteUnderARealRetryLoop(t *testing.T) {
	// With seeded faults of every kind below the mirror, successful reads are correct and
	// fetches complete.
	for seed := range uint64(5) {
		inner := memory.New(nil)
		remote := storetest.Faulty(inner, storetest.FaultyOptions{
			Script: storetest.Seeded(seed, storetest.Rates{Before: 0.2, After: 0.1, Cut: 0.2, CutSend: 0.1, MaxBody: 100_000}),
		})
		policy := &hookPolicy{}
		policy.routeReads(mirror.ReadThrough)
		m, err := mirror.Open(t.Context(), t.TempDir(), remote, policy, &mirror.Options{Identity: "faulty", Backoff: objectstore.Backoff{Init: 1, Max: 1}})
		if err != nil {
			t.Fatal(err)
		}
		data := big(150_000)
		for i, path := range []objectstore.Path{"a/1", "a/2", "a/3", "a/4", "a/5", "a/6"} {
			want := data[i*1000:]
			_, err := m.Put(t.Context(), path, objectstore.Bytes([]byte(want)), nil)
			if err != nil && !objectstore.IsTransient(err) && !errors.Is(err, storetest.ErrInjected) {
				t.Errorf("seed %d: put: %v", seed, err)
			}
			if _, err := inner.Get(t.Context(), path, nil); err != nil {
				continue // it did not get there
			}
			if err := m.Handle().Fetch(path).Wait(t.Context()); err != nil {
				t.Errorf("seed %d: fetch: %v", seed, err)
			}
			got, _, err := objectstore.ReadAll(t.Context(), m, path)
			if err != nil || string(got) != want {
				t.Errorf("seed %d: %s: %d bytes, %v", seed, path, len(got), err)
			}
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestConcurrentOperationsNeverServeWrongBytes runs everything at once on the
// real file system, for the race detector: a read gives the right bytes or one
// of the errors that it may give.
func TestConcurrentOperationsNeverServeWrongBytes(t *testing.T) {
	for _, verify := range []bool{false, true} {
		t.Run(fmt.Sprint("verify ", verify), func(t *testing.T) {
			remote := newHookStore()
			policy := &hookPolicy{}
			policy.read = func(_ objectstore.Path, options *objectstore.GetOptions) (mirror.ReadRoute, error) {
				route, _ := objectstore.ExtensionOf[mirror.ReadRoute](options.Extensions)
				return route, nil
			}
			m, err := mirror.Open(t.Context(), t.TempDir(), remote, policy, &mirror.Options{WithoutVerification: !verify, MaxIdleFiles: 3, DownloadConcurrency: 3})
			if err != nil {
				t.Fatal(err)
			}
			h := m.Handle()
			content := func(i int) string { return strings.Repeat(fmt.Sprintf("%03d.", i), 30_000*(1+i%3)) }
			path := func(i int) objectstore.Path { return objectstore.Path(fmt.Sprintf("dir%d/%03d", i%3, i)) }
			const objects, workers, rounds = 12, 8, 150
			var wg sync.WaitGroup
			for w := range workers {
				random := rand.New(rand.NewPCG(uint64(w), 7))
				wg.Go(func() {
					for range rounds {
						i := random.IntN(objects)
						var err error
						switch random.IntN(12) {
						case 0:
							_, err = m.Put(t.Context(), path(i), objectstore.Bytes([]byte(content(i))), nil)
						case 1:
							err = m.Delete(t.Context(), path(i))
						case 2, 3:
							err = h.Fetch(path(i), path(random.IntN(objects))).Wait(t.Context())
						case 4:
							h.Prefetch(path(i))
						case 5:
							h.Evict(path(i))
						case 6:
							f := h.Fetch(path(i))
							f.Cancel()
						case 7:
							_ = h.Stats()
							_, err = m.Scan(t.Context())
						default:
							route := mirror.ReadRoute(2 + random.IntN(3))
							options := &objectstore.GetOptions{Extensions: objectstore.WithExtension(objectstore.Extensions{}, route)}
							start := random.IntN(100_000)
							if random.IntN(2) == 0 {
								options.Range = objectstore.From(int64(start))
							} else {
								start = 0
							}
							var result *objectstore.GetResult
							if result, err = m.Get(t.Context(), path(i), options); err == nil {
								var got []byte
								got, err = io.ReadAll(result.Body)
								if err == nil && string(got) != content(i)[start:] {
									t.Errorf("%s: wrong bytes from %d", path(i), start)
								}
								if e := result.Body.Close(); e != nil {
									t.Error(e)
								}
							}
						}
						if err != nil && !errors.Is(err, objectstore.ErrNotFound) && !isNotLocal(err) {
							t.Errorf("%s: %v", path(i), err)
						}
					}
				})
			}
			wg.Wait()
			if err := m.Close(); err != nil {
				t.Fatal(err)
			}
			if s := h.Stats(); s.BusyPaths != 0 || s.PendingEvictions != 0 || s.QueuedDownloads != 0 || s.OpenFiles != 0 {
				t.Errorf("left over: %+v", s)
			}
		})
	}
}
