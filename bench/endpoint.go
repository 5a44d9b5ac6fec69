package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	gateway "github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// endpointPath is the object that is read. Its name tells its type, so that
// net/http's file server needs not read the file to guess it.
const endpointPath objectstore.Path = "object.wasm"

// endpoint compares reads through the S3 endpoint with those from net/http's
// file server. Every request to the endpoint is signed, and its signature checked.
func endpoint(b *bench) error {
	root := filepath.Join(b.dir, "endpoint")
	defer os.RemoveAll(root)
	store, err := file.Open(filepath.Join(root, benchBucket), nil)
	if err != nil {
		return err
	}
	defer store.Close()
	if _, err := store.Put(b.ctx, endpointPath, objectstore.Stream(io.LimitReader(noise.Reader(6), b.size), b.size), nil); err != nil {
		return err
	}
	fileServer, stop, err := b.serve(serveHTTP(http.FileServer(http.Dir(root))))
	if err != nil {
		return err
	}
	defer stop()
	if err := b.endpointRows(fileServer, store, "the file store", 0.85); err != nil {
		return err
	}
	m, err := b.openMirror(filepath.Join("endpoint", "verified"), store, localPolicy{}, true)
	if err != nil {
		return err
	}
	defer m.Close()
	if err := m.Handle().Fetch(endpointPath).Wait(b.ctx); err != nil {
		return err
	}
	return b.endpointRows(fileServer, m, "a mirror, verified", 0)
}

// endpointTarget is the path of the object's URL.
const endpointTarget = "/" + benchBucket + "/" + string(endpointPath)

func (b *bench) serveEndpoint(store objectstore.Store) (url string, stop func(), err error) {
	handler, err := gateway.NewHandler(store, gateway.Options{
		Bucket: benchBucket, Region: benchRegion, Credentials: map[string]string{benchAccess: benchSecret},
	})
	if err != nil {
		return "", nil, err
	}
	return b.serve(gateway.NewServer(handler, gateway.ServerOptions{}).Serve)
}

func (b *bench) endpointRows(fileServer string, store objectstore.Store, name string, bar float64) error {
	url, stop, err := b.serveEndpoint(store)
	if err != nil {
		return err
	}
	defer stop()
	plain, err := newReadClient(b.ctx, fileServer+endpointTarget, false)
	if err != nil {
		return err
	}
	ours, err := newReadClient(b.ctx, url+endpointTarget, true)
	if err != nil {
		return err
	}
	for _, load := range []struct {
		what     string
		requests int
		length   int64
		rounds   int
	}{
		{"ranged GET of 4 KiB", 1000, 4 << 10, 5 * b.rounds},
		{"ranged GET of 64 KiB", 1000, 64 << 10, 5 * b.rounds},
		{"GET of " + bytesText(b.size), 1, b.size, 5 * b.rounds},
	} {
		took, err := turns(b.ctx, load.rounds,
			step{work: func() error { return plain.reads(load.requests, load.length, b.size) }},
			step{work: func() error { return ours.reads(load.requests, load.length, b.size) }})
		if err != nil {
			return err
		}
		ratio := median(ratios(took[0].wall, took[1].wall))
		cpu := median(ratios(took[1].cpu, took[0].cpu))
		ours, theirs := median(took[1].wall), median(took[0].wall)
		details := fmt.Sprintf("%.1f and %.1f k requests/s; %.2f times the CPU", float64(load.requests)/ours/1e3, float64(load.requests)/theirs/1e3, cpu)
		if load.requests == 1 {
			details = fmt.Sprintf("%.0f and %.0f MB/s; %.2f times the CPU", float64(b.size)/1e6/ours, float64(b.size)/1e6/theirs, cpu)
		}
		b.add(row{what: "endpoint over " + name + ": " + load.what + ", rate of net/http's", ratio: ratio, bar: bar, details: details})
	}
	return nil
}
