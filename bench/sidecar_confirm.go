package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	gateway "github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

const (
	// confirmedSize is the size in bytes of the object that is read.
	confirmedSize = 64 << 10
	// confirmedReads is how many reads make one round.
	confirmedReads = 20
)

// confirmedReadCost compares a read of a warm sidecar by default, under each promise, and without a sidecar.
func confirmedReadCost(b *bench) error {
	store := memstore.New(nil)
	if _, err := store.Put(b.ctx, "object", objectstore.Bytes(noise.Bytes(1, confirmedSize)), nil); err != nil {
		return err
	}
	bucket, err := gateway.NewHandler(store, gateway.Options{Bucket: benchBucket, Credentials: map[string]string{benchAccess: benchSecret}, Anonymous: true})
	if err != nil {
		return err
	}
	var requests atomic.Int64
	direct, stop, err := b.serve(serveHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		<-time.After(lakeLatency)
		bucket.ServeHTTP(w, r)
	})))
	if err != nil {
		return err
	}
	defer stop()
	var urls []string
	for i, options := range []sidecar.Options{{}, {Immutable: []string{"**"}}, {WriteOnce: true}} {
		options.Dir, options.Anonymous = filepath.Join(b.dir, fmt.Sprint("sidecar-", i)), true
		options.Policy, options.Warm, options.Mirror.WithoutRemoteScan = &mirror.KeepAll{WithoutWarming: true}, true, true
		url, closeSidecar, err := b.serveSidecar(direct, benchBucket, options)
		if err != nil {
			return err
		}
		defer func() { _ = closeSidecar() }() // its directory is removed
		urls = append(urls, url)
	}
	urls = append(urls, direct)
	steps, counts := make([]step, len(urls)), make([]int64, len(urls))
	for i, url := range urls {
		route := &readRoute{b: b, url: url, folder: "/" + benchBucket + "/"}
		steps[i].work = func() error {
			requests.Store(0)
			for range confirmedReads {
				if _, err := route.get("object", -1, confirmedSize); err != nil {
					return err
				}
			}
			counts[i] = requests.Load()
			return nil
		}
	}
	took, err := turns(b.ctx, b.rounds, steps...)
	if err != nil {
		return err
	}
	times, calls := []string{"ms"}, []string{"requests to the bucket"}
	for i := range urls {
		times = append(times, fmt.Sprintf("%.1f", median(took[i].wall)*1e3/confirmedReads))
		calls = append(calls, fmt.Sprint(float64(counts[i])/confirmedReads))
	}
	b.figures.begin("a read of "+bytesText(confirmedSize), "by default", "`--immutable`", "`--write-once`", "direct")
	b.figures.line(times...)
	b.figures.line(calls...)
	b.add(row{what: "a confirmed read of a small object, time of direct", ratio: median(ratios(took[0].wall, took[3].wall)), bar: 1.1, atMost: true})
	return nil
}
