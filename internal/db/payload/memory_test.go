package payload

import (
	"errors"
	"io"
	"runtime"
	"runtime/metrics"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// slack is the allowance on top of the memory budget for the catalog's connections,
// stacks and small objects.
const slack = 24 << 20

// heapObjects returns the bytes of objects on the heap, dead ones not yet swept
// included.
func heapObjects() int64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

func TestBufferClasses(t *testing.T) {
	last := -1
	for size := int64(1); size <= chunk.Max; size += 1 + size/97 {
		got := classSize(size)
		if got < size || got > minBufferSize && got > size+size/8+1 {
			t.Fatalf("%d bytes get %d", size, got)
		}
		c := sizeClass(size)
		if c < last || c > last+1 || sizeClass(got) != c {
			t.Fatalf("%d bytes are of class %d after %d; the buffer of %d is of class %d", size, c, last, got, sizeClass(got))
		}
		last = c
	}
	if classSize(chunk.Max) != chunk.Max {
		t.Error("the largest buffers are too large")
	}
}

// TestReadersKeepToTheBudget opens readers of chunks just above 256 KiB until there is
// no room, and measures their actual memory use.
func TestReadersKeepToTheBudget(t *testing.T) {
	const budget = 32 << 20
	p := newFixture(t, budget)
	readers := make([]*Reader, 160)
	for i := range readers {
		readers[i] = p.open(t, p.upload(t, noise.Bytes(uint64(i), 260<<10)))
	}
	runtime.GC()
	before := heapObjects()
	opened := 0
	for ; opened < len(readers); opened++ {
		if _, err := readers[opened].Read(t.Context(), make([]byte, 1)); err != nil {
			if !errors.Is(err, ErrNoMemory) {
				t.Fatal(err)
			}
			break
		}
	}
	if taken := heapObjects() - before; taken > budget+slack/4 {
		t.Errorf("%d readers take %d bytes, the budget is %d", opened, taken, budget)
	}
	if opened < 100 || opened == len(readers) {
		t.Errorf("%d readers of 260 KiB in a budget of 32 MiB", opened)
	}
}

// TestManyUploadsKeepToTheBudget has 200 uploads of 8 MiB compete for the memory of
// 16, and watches the heap.
func TestManyUploadsKeepToTheBudget(t *testing.T) {
	need.SlowUnderWine(t)
	const budget = 64 << 20
	p := newFixture(t, budget)
	data := noise.Bytes(1, 8<<20)
	runtime.GC()
	watch := &heapWatch{before: heapObjects(), limit: budget + slack}
	var work sync.WaitGroup
	for range 200 {
		work.Go(func() {
			for {
				d, err := p.tryDraft(t, data, watch)
				if err == nil {
					d.Abandon()
					return
				}
				if !errors.Is(err, ErrNoMemory) {
					t.Error(err)
					return
				}
				runtime.Gosched()
			}
		})
	}
	work.Wait()
	if watch.peak > budget+slack {
		t.Errorf("uploads took %d bytes, the budget is %d", watch.peak, budget)
	}
	if held := p.MemoryInUse(); held != 0 {
		t.Errorf("%d bytes are still in use", held)
	}
}

// heapWatch finds how far the heap grows beside concurrent callers. Past the limit, it
// collects garbage. The callers pause for that, or their new garbage would count as live.
type heapWatch struct {
	before, limit int64

	running sync.RWMutex // each caller holds it for reading
	peak    int64        // the greatest growth that a collection left
}

// look measures the heap. The caller holds w.running for reading.
func (w *heapWatch) look() {
	w.running.RUnlock()
	defer w.running.RLock()
	if heapObjects()-w.before <= w.limit {
		return
	}
	w.running.Lock()
	defer w.running.Unlock()
	runtime.GC()
	w.peak = max(w.peak, heapObjects()-w.before)
}

// tryDraft stores a payload in small writes, and looks at the heap after each.
func (p *fixture) tryDraft(t *testing.T, data []byte, watch *heapWatch) (*Draft, error) {
	watch.running.RLock()
	defer watch.running.RUnlock()
	u, err := p.NewUpload(t.Context())
	if err != nil {
		return nil, err
	}
	defer u.Close()
	for len(data) > 0 {
		n, err := u.Write(t.Context(), data[:min(len(data), 512<<10)])
		if err != nil {
			return nil, err
		}
		data = data[n:]
		watch.look()
	}
	return u.Detach(t.Context())
}

// TestIdleWorkAheadStarvesNobody has as many large uploads under way as the budget
// has working buffers for, although each may take four while there is room.
func TestIdleWorkAheadStarvesNobody(t *testing.T) {
	p := newFixture(t, 4*largeBufferSize+mediumBufferSize) // one that grows has both buffers for a moment
	data := noise.Bytes(1, 12<<20)
	for i := range 4 {
		u, err := p.NewUpload(t.Context())
		if err != nil {
			t.Fatalf("upload %d: %v", i, err)
		}
		defer u.Close()
		for part := data; len(part) > 0; part = part[1<<20:] {
			if _, err := u.Write(t.Context(), part[:1<<20]); err != nil {
				t.Fatalf("upload %d: %v", i, err)
			}
		}
	}
}

// TestIdleReadAheadStarvesNobody opens readers that have read a byte and hold their
// chunk. Their read-ahead memory is reclaimed when others need it.
func TestIdleReadAheadStarvesNobody(t *testing.T) {
	const budget = 16 << 20
	p := newFixture(t, budget)
	published := p.upload(t, noise.Bytes(1, 12<<20))
	current := int64(0)
	var readers []*Reader
	for current < budget-2*chunk.Max {
		r := p.open(t, published)
		if _, err := r.Seek(0, io.SeekStart); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Read(t.Context(), make([]byte, 1)); err != nil {
			t.Fatalf("reader %d, with %d bytes of chunks in use: %v", len(readers), current, err)
		}
		current += r.readAhead.current.buffer.size()
		readers = append(readers, r)
	}
	// What was reclaimed is read again.
	want := noise.Bytes(1, 12<<20)
	for _, r := range readers[1:] {
		r.Close()
	}
	got := make([]byte, len(want)-1)
	for at := 0; at < len(got); {
		n, err := readers[0].Read(t.Context(), got[at:])
		if err != nil {
			t.Fatal(err)
		}
		at += n
	}
	if string(got) != string(want[1:]) {
		t.Error("wrong bytes")
	}
}

// TestSmallUploadsTakeLittle holds thousands of uploads of ten bytes open.
func TestSmallUploadsTakeLittle(t *testing.T) {
	p := newFixture(t, 64<<20)
	for i := range 4000 {
		u, err := p.NewUpload(t.Context())
		if err != nil {
			t.Fatalf("upload %d: %v", i, err)
		}
		defer u.Close()
		if _, err := u.Write(t.Context(), []byte("ten bytes.")); err != nil {
			t.Fatalf("upload %d: %v", i, err)
		}
	}
}

// TestASmallUploadNeedsLittleRoom starts an upload with less memory free than a large
// upload's buffer needs.
func TestASmallUploadNeedsLittleRoom(t *testing.T) {
	p := newFixture(t, 2*largeBufferSize+mediumBufferSize/2)
	for range 2 {
		large, err := p.NewUpload(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer large.Close()
		if _, err := large.Write(t.Context(), noise.Bytes(1, largeBufferSize)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range mediumBufferSize / 2 / smallBufferSize {
		u, err := p.NewUpload(t.Context())
		if err != nil {
			t.Fatalf("upload %d: %v", i, err)
		}
		defer u.Close()
	}
	if _, err := p.NewUpload(t.Context()); !errors.Is(err, ErrNoMemory) {
		t.Errorf("an upload beyond the budget: %v", err)
	}
}

// TestNoBufferIsHeldDuringACommit looks at the memory in use while uploads are
// being published.
func TestNoBufferIsHeldDuringACommit(t *testing.T) {
	p := newFixture(t, 64<<20)
	for _, size := range []int{10, 3 << 20, 20 << 20} {
		u, err := p.NewUpload(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer u.Close()
		if _, err := u.Write(t.Context(), noise.Bytes(1, size)); err != nil {
			t.Fatal(err)
		}
		_, err = u.Finish(t.Context(), func(d *Draft) error {
			if held := p.MemoryInUse(); held != 0 {
				t.Errorf("an upload of %d bytes holds %d while it is published", size, held)
			}
			return p.commit(d)
		})
		if err != nil {
			t.Error(err)
		}
	}
}
