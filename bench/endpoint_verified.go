package main

import (
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"

	"github.com/stardustdb/stardust/objectstore"
)

// verifiedGet compares a GET of the whole object from a verifying mirror with one from the
// least server that checks the same checksums.
func (b *bench) verifiedGet(store objectstore.Store, path string) error {
	m, closeMirror, err := b.endpointMirror("checked", store, true)
	if err != nil {
		return err
	}
	defer func() { _ = closeMirror() }()
	ours, stop, err := b.serveEndpoint(m, true)
	if err != nil {
		return err
	}
	defer stop()
	checker := &crcServer{path: path, size: b.size}
	if err := checker.blocks(io.Discard, checker.note); err != nil {
		return err
	}
	theirs, stop, err := b.serve(serveHTTP(checker))
	if err != nil {
		return err
	}
	defer stop()
	var steps []step
	for _, url := range []string{ours, theirs} {
		client, err := newReadClient(b.ctx, url+endpointTarget, url == ours)
		if err != nil {
			return err
		}
		steps = append(steps, step{work: func() error { return client.reads(1, b.size, b.size) }})
	}
	took, err := turns(b.ctx, 5*b.rounds, steps...)
	if err != nil {
		return err
	}
	b.add(row{
		what:    "endpoint over a mirror, verified: GET of " + bytesText(b.size) + ", rate of a server that checks the same CRC32C in a plain loop",
		ratio:   median(ratios(took[1].wall, took[0].wall)),
		details: fmt.Sprintf("%.0f and %.0f MB/s; %.2f times the CPU", took[0].rate(b.size), took[1].rate(b.size), median(ratios(took[0].cpu, took[1].cpu))),
	})
	return nil
}

// The sizes in which a mirror checks a file, and in which the endpoint reads and sends it.
const (
	crcBlock  = 64 << 10
	crcBuffer = 512 << 10
)

// crcServer answers every request with one file, and checks each block before it sends it.
type crcServer struct {
	path string
	size int64
	sums []uint32
}

func (s *crcServer) note(_ int, sum uint32) bool {
	s.sums = append(s.sums, sum)
	return true
}

// ServeHTTP implements http.Handler.
func (s *crcServer) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Length", strconv.FormatInt(s.size, 10))
	_ = s.blocks(w, func(i int, sum uint32) bool { return s.sums[i] == sum }) // the client notices a short body
}

// blocks copies the file to w, as long as accept takes the checksums of its blocks.
func (s *crcServer) blocks(w io.Writer, accept func(block int, sum uint32) bool) error {
	f, err := os.Open(s.path)
	if err != nil {
		return err
	}
	defer f.Close()
	buffer, castagnoli, i := make([]byte, crcBuffer), crc32.MakeTable(crc32.Castagnoli), 0
	for left := s.size; left > 0; left -= crcBuffer {
		part := buffer[:min(left, crcBuffer)]
		if _, err := io.ReadFull(f, part); err != nil {
			return err
		}
		for block := range slices.Chunk(part, crcBlock) {
			if !accept(i, crc32.Checksum(block, castagnoli)) {
				return fmt.Errorf("block %d of %s has changed", i, s.path)
			}
			i++
		}
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}
