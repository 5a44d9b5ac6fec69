package payload

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/crc32"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// evicted reads from a payload at offset 0, then pushes its chunk out of the cache,
// so that the next read comes from blocks of the file.
func evicted(t *testing.T, p *fixture, r *Reader) {
	t.Helper()
	if _, err := r.ReadAt(t.Context(), make([]byte, 100), 0); err != nil {
		t.Fatal(err)
	}
	for p.evictChunk() {
	}
	if p.blockHashes.size() == 0 {
		t.Fatal("the verified chunk was forgotten")
	}
}

// record returns the location and bytes of a chunk's record.
func record(t *testing.T, file *os.File, data []byte) (offset int64, raw []byte) {
	t.Helper()
	all, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(all, data)
	head := int((heap.Location{Size: int64(len(data)), Stored: int64(len(data))}).End()) - len(data)
	return int64(at - head), all[at-head : at+len(data)]
}

// TestAReadIsOfTheChunkThatWasAskedFor overwrites a verified chunk with an intact
// record of another chunk of equal size, and with a block that has matching checksums.
// A read from the file must detect both.
func TestAReadIsOfTheChunkThatWasAskedFor(t *testing.T) {
	wrong := map[string]func(own, other []byte, blocks int) []byte{
		"another record": func(_, other []byte, _ int) []byte { return other },
		"a forged block": func(own, _ []byte, blocks int) []byte {
			head, table := 40+4*blocks+4, crc32.MakeTable(crc32.Castagnoli)
			own[head] ^= 1
			binary.LittleEndian.PutUint32(own[40:], crc32.Checksum(own[head:head+heap.BlockSize], table))
			binary.LittleEndian.PutUint32(own[head-4:], crc32.Checksum(own[:head-4], table))
			return own
		},
	}
	for name, change := range wrong {
		t.Run(name, func(t *testing.T) {
			p := newFixture(t, 64<<20)
			const size = 200 << 10
			one, other := noise.Bytes(1, size), noise.Bytes(2, size)
			r := p.open(t, p.upload(t, one))
			p.upload(t, other)
			evicted(t, p, r)

			file, err := os.OpenFile(p.file.Path(), os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = file.Close() }()
			offset, own := record(t, file, one)
			_, others := record(t, file, other)
			if _, err := file.WriteAt(change(own, others, size/heap.BlockSize+1), offset); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, 100)
			if n, err := r.ReadAt(t.Context(), got, 0); n != 0 || !IsDamage(err) {
				t.Errorf("read %d bytes, %v; right: %v", n, err, bytes.Equal(got, one[:100]))
			}
		})
	}
}

// TestBlocksOfAVerifiedChunkAreRead reads all kinds of ranges from blocks.
func TestBlocksOfAVerifiedChunkAreRead(t *testing.T) {
	p := newFixture(t, 64<<20)
	data := noise.Bytes(1, 3*heap.BlockSize+100)
	r := p.open(t, p.upload(t, data))
	evicted(t, p, r)
	for _, r2 := range [][2]int{
		{0, 1},
		{0, len(data)},
		{heap.BlockSize, 2 * heap.BlockSize},
		{heap.BlockSize - 1, heap.BlockSize + 1},
		{1, 3*heap.BlockSize + 1},
		{3 * heap.BlockSize, len(data)},
		{len(data) - 1, len(data)},
	} {
		got := make([]byte, r2[1]-r2[0])
		if n, err := r.ReadAt(t.Context(), got, int64(r2[0])); n != len(got) || err != nil || !bytes.Equal(got, data[r2[0]:r2[1]]) {
			t.Errorf("%v: %d bytes, %v", r2, n, err)
		}
	}
	if p.cache.size() != 0 {
		t.Error("the whole chunk was read")
	}
}

// hashed counts the chunks that a store reads from its file.
type hashed struct {
	Upstream
	chunks atomic.Int64
}

func (*hashed) HintReads(context.Context, []catalog.ChunkRef) {}
func (*hashed) MaxHintBytes() int64                           { return 0 }
func (h *hashed) ReportUse(int64)                             { h.chunks.Add(1) }

func TestReadsInSequenceAreReadAheadForAndLeaveTheCacheToOthers(t *testing.T) {
	p := newFixture(t, 256<<20)
	data := noise.Bytes(1, 24<<20)
	r := p.open(t, p.upload(t, data))
	count := new(hashed)
	p.SetUpstream(count)
	got, chunks := make([]byte, 128<<10), r.segment.Entries
	for at := 0; at < len(data); at += len(got) {
		if _, err := r.ReadAt(t.Context(), got, int64(at)); err != nil || !bytes.Equal(got, data[at:][:len(got)]) {
			t.Fatalf("wrong bytes at %d: %v", at, err)
		}
		r.prefetches.Wait()
		if next := r.lastChunkStarted.next; r.lastChunkStarted.start > 0 && len(next) > 0 && !p.cache.has(next[0].Chunk) {
			t.Fatalf("at %d the next chunk was not read ahead", at)
		}
		if n := len(p.cache.items); n > readAheadChunks+2 || p.MemoryInUse() != 0 {
			t.Fatalf("at %d the cache has %d chunks, and the reader holds %d bytes", at, n, p.MemoryInUse())
		}
	}
	if n := count.chunks.Load(); n != int64(len(chunks)) {
		t.Errorf("%d chunks were read %d times", len(chunks), n)
	}
}

// Chunks are read alone, or as the first or the second of a pair.
func TestDamageAheadIsReportedOnlyWhereItIs(t *testing.T) {
	p := newFixture(t, 64<<20)
	data := noise.Bytes(1, 8<<20)
	published, got := p.upload(t, data), make([]byte, len(data))
	for _, damaged := range []int{4, 3, 2, 1} {
		r := p.open(t, published)
		chunks, good := r.segment.Entries, int64(0)
		for _, c := range chunks[:damaged] {
			good += c.Size
		}
		row, err := p.chunkRow(t.Context(), chunkSpan{row: chunks[damaged].Chunk, size: chunks[damaged].Size})
		if err != nil {
			t.Fatal(err)
		}
		const at = 4096
		write := func(text []byte) {
			if err := p.file.WriteAt(RecordLocation(&row).End()-row.Size+at, text); err != nil {
				t.Fatal(err)
			}
		}
		write([]byte("damage"))
		written := bytes.NewBuffer(got[:0])
		if n, _, err := r.WriteTo(t.Context(), written); n != good || !IsDamage(err) || !bytes.Equal(written.Bytes(), data[:n]) {
			t.Errorf("chunk %d: WriteTo gave %d bytes, %v; want %d and damage", damaged, n, err, good)
		}
		clear(got)
		if n, err := r.ReadAt(t.Context(), got, 0); int64(n) != good || !IsDamage(err) || !bytes.Equal(got[:n], data[:n]) {
			t.Errorf("chunk %d: ReadAt gave %d bytes, %v; want %d and damage", damaged, n, err, good)
		}
		if r.Close(); p.MemoryInUse() != 0 {
			t.Errorf("a closed reader holds %d bytes", p.MemoryInUse())
		}
		write(data[good+at:][:len("damage")])
		for p.evictChunk() || p.evictBlockHashes() {
		}
	}
}

func TestAFullCacheReusesItsBuffers(t *testing.T) {
	p := newFixture(t, 8<<20)
	buffers := make(map[*buffer]bool)
	const chunks, size = 200, 200 << 10
	for row := range int64(chunks) {
		b, err := p.memory.get(t.Context(), size, "a chunk")
		if err != nil {
			t.Fatal(err)
		}
		buffers[b] = true
		p.addToCache(row, b)
	}
	if len(buffers) > 8<<20/size {
		t.Errorf("%d buffers were allocated for %d chunks", len(buffers), chunks)
	}
}

// slowFile holds up every chunk that a store has just read, until it is closed.
type slowFile struct {
	Upstream
	open chan struct{}
}

func (slowFile) MaxHintBytes() int64 { return 0 }
func (s slowFile) ReportUse(int64)   { <-s.open }

func TestABurstOfFirstReadsQueuesAndKeepsWhatWasVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFixture(t, 8<<20)
		readers := make([]*Reader, 40)
		for i := range readers {
			readers[i] = p.open(t, p.upload(t, noise.Bytes(uint64(i), 256<<10)))
		}
		read := func(r *Reader) {
			if _, err := r.ReadAt(t.Context(), make([]byte, 1), 0); err != nil {
				t.Error(err)
			}
		}
		read(readers[0])
		slow := slowFile{open: make(chan struct{})}
		p.SetUpstream(slow)
		var burst sync.WaitGroup
		for _, r := range readers[1:] {
			burst.Go(func() { read(r) })
		}
		synctest.Wait()
		close(slow.open)
		burst.Wait()
		if !p.blockHashes.has(readers[0].payload.SingleChunkID) {
			t.Error("the chunk that was read before must be hashed again")
		}
	})
}
