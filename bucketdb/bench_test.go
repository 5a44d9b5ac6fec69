package bucketdb

import (
	"fmt"
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

// BenchmarkCloneOfALongLog clones a log of 20,000 single-commit batches from a directory,
// with and without bundles, and with and without a 20 ms delay per request.
func BenchmarkCloneOfALongLog(b *testing.B) {
	const batches = 20000
	store, err := file.Open(need.FastDir(b), nil)
	if err != nil {
		b.Fatal(err)
	}
	db := newDB(b)
	put(b, db, "0", nil)
	if _, err := Push(b.Context(), db, store, nil); err != nil {
		b.Fatal(err)
	}
	for i := 1; i < batches; i++ {
		put(b, db, fmt.Sprintf("%d", i%1000), fmt.Appendf(nil, "version %d", i%47))
	}
	p := newPusher(rowsOfFile(db), (*PushOptions)(nil).normalize())
	opened, err := bucket.Open(b.Context(), store)
	if err != nil {
		b.Fatal(err)
	}
	p.log = opened.NewWriter(p.options.Now, p.options.random)
	if p.log.Last, err = opened.Head(b.Context()); err != nil {
		b.Fatal(err)
	}
	_, rows := rowsOf(b, db)
	for _, r := range rows.Records[1:] {
		end, err := db.Replica().Extent(b.Context(), []replica.Record{r})
		if err != nil {
			b.Fatal(err)
		}
		p.goal = farther(p.log.End(), end)
		if err := p.send(b.Context(), p.log.End(), p.beginBatch); err != nil {
			b.Fatal(err)
		}
	}
	start := time.Now()
	if err := opened.Log.WriteBundles(b.Context(), 0, 0, p.log.Last.Number); err != nil {
		b.Fatal(err)
	}
	b.Logf("%d batches; bundles written in %v", p.log.Last.Number, time.Since(start))
	for _, delay := range []time.Duration{0, 20 * time.Millisecond} {
		for name, sizes := range map[string][]int64{"bundles": nil, "log": {1 << 40}} {
			b.Run(fmt.Sprintf("%s/%v", name, delay), func(b *testing.B) {
				var requests atomic.Int64
				slow := storetest.Faulty(store, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
					requests.Add(1)
					return storetest.Fault{Delay: delay}
				}})
				for b.Loop() {
					if _, err := Clone(b.Context(), slow, filepath.Join(need.FastDir(b), "clone"), &PullOptions{sizes: sizes}); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(requests.Load())/float64(b.N), "requests/op")
			})
		}
	}
}

// BenchmarkEncryptedObjects writes and reads 32 MiB packs, each of which the in-memory
// store copies once.
func BenchmarkEncryptedObjects(b *testing.B) {
	data := noise.Bytes(1, 32<<20)
	plain := objectstore.Store(memory.New(nil))
	encrypted, err := Encrypt(b.Context(), memory.New(nil), newIdentity(b))
	if err != nil {
		b.Fatal(err)
	}
	for name, store := range map[string]objectstore.Store{"plain": plain, "encrypted": encrypted} {
		b.Run("put/"+name, func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				if _, err := store.Put(b.Context(), "packs/a", objectstore.Bytes(data), nil); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run("get/"+name, func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				result, err := store.Get(b.Context(), "packs/a", nil)
				if err != nil {
					b.Fatal(err)
				}
				if _, err := io.Copy(io.Discard, result.Body); err != nil {
					b.Fatal(err)
				}
				result.Body.Close()
			}
		})
	}
}

// BenchmarkLittleContent writes 1 kB files sequentially to a bucket with 20 ms latency and
// clones 2,000 such commits, with content in the log and in separate packs.
func BenchmarkLittleContent(b *testing.B) {
	for name, inBatch := range map[string]int{"in the log": mostInBatch, "apart": -1} {
		inner := memory.New(nil)
		slow := storetest.Faulty(inner, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
			return storetest.Fault{Delay: 20 * time.Millisecond}
		}})
		db, err := Open(b.Context(), inner, filepath.Join(need.FastDir(b), "live"), &LiveOptions{
			Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}, Sleep: never,
		})
		if err != nil {
			b.Fatal(err)
		}
		defer db.Close()
		db.live.push.inBatch = inBatch
		for i := range 2000 {
			put(b, db.DB, fmt.Sprint(i), noise.Bytes(uint64(i), 1000))
		}
		if err := db.live.bucket.Log.WriteBundles(b.Context(), 0, 0, db.live.number()); err != nil {
			b.Fatal(err)
		}
		b.Run("clone/"+name, func(b *testing.B) {
			for b.Loop() {
				if _, err := Clone(b.Context(), slow, filepath.Join(need.FastDir(b), "clone"), nil); err != nil {
					b.Fatal(err)
				}
			}
		})
		setStore(db.live.bucket, slow)
		b.Run("write/"+name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				put(b, db.DB, fmt.Sprint(i), noise.Bytes(uint64(5000+b.N+i), 1000))
			}
		})
	}
}
