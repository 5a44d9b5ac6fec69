package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// clientFlag makes the program the client of sidecarCPU, whose CPU then does not count.
	clientFlag    = "-range-client"
	rangeRequests = 40_000
	rangeLength   = 4 << 10
)

// sidecarCPU compares the server's CPU for a warm range with that of a handler that only reads the file.
func sidecarCPU(b *bench) error {
	upstream, err := b.openUpstream()
	if err != nil {
		return err
	}
	defer upstream.close()
	ours, closeSidecar, err := b.openSidecar(upstream, "db")
	if err != nil {
		return err
	}
	defer func() { _ = closeSidecar() }() // its directory is removed
	file, err := b.writeThrough(ours)
	if err != nil {
		return err
	}
	defer file.Close()
	bare, stop, err := b.serve(serveHTTP(bareRanges(file)))
	if err != nil {
		return err
	}
	defer stop()
	var clients [2][]float64
	reading := func(route int, url string) step {
		return step{work: func() error {
			took, err := timedCommand(b.command(os.Args[0], clientFlag, url+"/"+benchBucket+"/"+string(readPath)))
			clients[route] = append(clients[route], took.cpu.Seconds())
			return err
		}}
	}
	took, err := turns(b.ctx, b.rounds, reading(0, ours), reading(1, bare))
	if err != nil {
		return err
	}
	cells := []string{"a warm range of 4 KiB"}
	for route, both := range took {
		for round := range both.cpu {
			both.cpu[round] -= clients[route][round]
		}
		cells = append(cells, fmt.Sprintf("%.1f", median(both.cpu)*1e6/rangeRequests))
	}
	b.figures.begin("µs of the server's CPU", "sidecar", "bare `net/http`")
	b.figures.line(cells...)
	b.add(row{what: cells[0] + ", CPU of the bare handler", ratio: median(took[0].cpu) / median(took[1].cpu), bar: 1.3, atMost: true})
	return nil
}

// writeThrough writes an SST through the sidecar of "db", and opens its copy.
func (b *bench) writeThrough(url string) (*os.File, error) {
	store, err := openS3(b.ctx, url, benchBucket)
	if err != nil {
		return nil, err
	}
	_, err = store.Put(b.ctx, readPath, objectstore.Bytes(noise.Bytes(4, readObject)), nil)
	if err != nil {
		return nil, err
	}
	files, _ := filepath.Glob(filepath.Join(b.dir, "sidecar-db", "*.obj"))
	if len(files) != 1 {
		return nil, fmt.Errorf("%d local copies, want one", len(files))
	}
	return os.Open(files[0])
}

// bareRanges serves ranges of rangeLength bytes from an open file, and checks nothing.
func bareRanges(file *os.File) http.HandlerFunc {
	buffers := sync.Pool{New: func() any { return new([rangeLength]byte) }}
	return func(w http.ResponseWriter, r *http.Request) {
		first, _, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Range"), "bytes="), "-")
		offset, _ := strconv.ParseInt(first, 10, 64)
		buffer := buffers.Get().(*[rangeLength]byte)
		defer buffers.Put(buffer)
		n, _ := file.ReadAt(buffer[:], offset) // the client checks the length
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(n))
		w.WriteHeader(http.StatusPartialContent)
		_, _ = w.Write(buffer[:n])
	}
}

func runRangeClient(url string) error {
	client, err := newReadClient(context.Background(), url, true)
	if err != nil {
		return err
	}
	return client.reads(rangeRequests, rangeLength, readObject)
}
