package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// Fetched chunks are recorded in the tables in groups, bounded by size and by time.
const (
	keepBytes = 32 << 20
	keepDelay = time.Second
)

// Keeper puts chunks that were fetched from elsewhere into the file, in the background.
// Until the tables name them, they are read from here. All methods but Close may be
// called concurrently.
type Keeper struct {
	db      *DB
	problem func(error)
	evictor *evictor // nil when all that was read is kept

	// adding is shared while a chunk is on its way into landed. So a Flush after a purge sees all that the purge took.
	adding sync.RWMutex

	mu     sync.Mutex
	landed map[int64]landed // by row
	bytes  int64
	turn   *semaphore.Weighted // held while what landed is committed
	came   chan struct{}       // holds a token when there is something to do
	full   chan struct{}       // holds one when that cannot wait

	stop       chan struct{}
	work       sync.WaitGroup
	unregister func()
}

// landed is a chunk in the heap that the tables do not name yet.
type landed struct {
	chunk    catalog.Chunk // as it was when it was missing or damaged
	location heap.Location
}

// NewKeeper starts a Keeper, or returns nil if the file is read-only, or another process holds it. It calls problem
// when a chunk cannot be stored; the chunk is then fetched again. Unless confirm is nil,
// the file's content stays within the byte limit set by SetKeep, and leaves room on the disk. The caller closes the
// Keeper before the database.
func (d *DB) NewKeeper(confirm Confirm, problem func(error)) *Keeper {
	if d.parts.Queue == nil || d.parts.IsGuest {
		return nil
	}
	k := &Keeper{db: d, problem: problem, landed: make(map[int64]landed), came: make(chan struct{}, 1), full: make(chan struct{}, 1), stop: make(chan struct{})}
	k.turn = semaphore.NewWeighted(1)
	if confirm != nil {
		k.evictor = &evictor{db: d, confirm: confirm, turn: semaphore.NewWeighted(1), used: make(map[int64]struct{})}
	}
	k.unregister = d.parts.Payloads.AddFlusher(k)
	k.work.Go(k.run)
	return k
}

// Add compares a chunk's bytes with its digest, and keeps them. c must match the
// chunk's row. Without a Keeper, or on a disk that is nearly full, the bytes are offered to the cache in memory.
func (d *DB) Add(ctx context.Context, k *Keeper, c *catalog.Chunk, data []byte) error {
	if err := (Chunk{c.ID, c.Digest, c.Size}).Verify(data); err != nil {
		return err
	}
	if k == nil || k.WakeIfFull() {
		d.CacheInMemory(c.ID, data)
		return nil
	}
	k.adding.RLock()
	defer k.adding.RUnlock()
	exists, err := ask(ctx, d, func(v *catalog.View) (bool, error) {
		_, found, err := v.FindChunk(c.ID)
		return found, err
	})
	if err != nil || !exists {
		return err
	}
	_, end, err := d.parts.Begin(ctx)
	if err != nil {
		return err
	}
	location, err := d.parts.Heap.Append(c.Digest, data)
	if err = end(err); err != nil {
		k.problem(fmt.Errorf("content from the bucket is not kept in the file: %w", err))
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, twice := k.landed[c.ID]; twice {
		d.parts.Heap.Free(location)
		return nil
	}
	k.landed[c.ID] = landed{*c, location}
	signal(k.came)
	if k.bytes += location.Stored; k.bytes >= keepBytes {
		signal(k.full)
	}
	return nil
}

// CacheInMemory offers the verified bytes of the chunk with a row id to the cache in memory.
func (d *DB) CacheInMemory(row int64, data []byte) { d.parts.Payloads.CacheChunk(row, data) }

// Read fills data with a chunk that has landed and is not named yet, and reports whether
// it was one.
func (k *Keeper) Read(ctx context.Context, c *catalog.Chunk, data []byte) bool {
	if k == nil {
		return false
	}
	k.mu.Lock()
	there, ok := k.landed[c.ID]
	k.mu.Unlock()
	if !ok {
		return false
	}
	err := k.db.readRecord(ctx, there.location, c.Digest, data)
	if payload.IsDamage(err) { // then it must come again
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.landed, c.ID)
	}
	return err == nil
}

// Has reports whether a chunk has landed and is not named yet.
func (k *Keeper) Has(row int64) bool {
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	_, ok := k.landed[row]
	return ok
}

func (k *Keeper) run() {
	for {
		select {
		case <-k.stop:
			return
		case <-k.came:
		}
		timer := time.NewTimer(keepDelay)
		select {
		case <-k.stop:
		case <-k.full:
		case <-timer.C:
		}
		timer.Stop()
		k.flushAndTrim()
	}
}

// Wake schedules a background flush and eviction. Call it after a write to the file.
func (k *Keeper) Wake() { signal(k.came) }

// WakeIfFull reports whether the content leaves too little of the disk free. If so, it starts an eviction at once,
// in the background. k may be nil.
func (k *Keeper) WakeIfFull() bool {
	if k == nil || k.evictor == nil {
		return false
	}
	_, exceeded := k.evictor.diskBound()
	if exceeded {
		signal(k.came)
		signal(k.full)
	}
	return exceeded
}

// EvictIfDiskIsFull evicts content from a disk that is nearly full, or waits for the eviction that is under way. The
// commit queue must not call it. k may be nil.
func (k *Keeper) EvictIfDiskIsFull() {
	if k == nil || k.evictor == nil {
		return
	}
	most, _ := k.evictor.diskBound()
	if most != math.MaxInt64 {
		k.flushAndTrim()
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// flushAndTrim records the fetched chunks in the tables, then evicts content that exceeds the limit. After a
// failure, a chunk is recorded by a later call, or fetched again.
func (k *Keeper) flushAndTrim() {
	err := k.Flush(context.Background())
	if err != nil && k.Trim(context.Background()) == nil { // the disk may be full
		err = k.Flush(context.Background())
	}
	if err == nil {
		err = k.Trim(context.Background())
	}
	if err != nil {
		k.problem(fmt.Errorf("keep content from the bucket in the file: %w", err))
	}
}

// Trim evicts chunks that were not read recently and that the bucket has, when the
// file's content exceeds its limit.
func (k *Keeper) Trim(ctx context.Context) error {
	if k == nil || k.evictor == nil {
		return nil
	}
	return k.evictor.trim(ctx, 0)
}

// ReportUse says that a chunk in the file was read.
func (k *Keeper) ReportUse(row int64) {
	if k != nil && k.evictor != nil {
		k.evictor.touch(row)
	}
}

// Flush records all landed chunks in the tables.
func (k *Keeper) Flush(ctx context.Context) error {
	if k == nil {
		return nil
	}
	if err := k.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer k.turn.Release(1)
	k.adding.Lock()
	k.mu.Lock()
	all := make([]landed, 0, len(k.landed))
	for _, one := range k.landed {
		all = append(all, one)
	}
	k.mu.Unlock()
	k.adding.Unlock()
	if len(all) == 0 {
		return nil
	}
	var unused []heap.Location
	err := k.db.aside(ctx, true, func(tx *catalog.Tx) error {
		unused = unused[:0]
		for i := range all {
			one := &all[i]
			now, found, err := tx.FindChunk(one.chunk.ID)
			switch {
			case err != nil:
			case found && now.Offset == one.location.Offset: // by a commit that seemed to fail
			case found && now.Offset == one.chunk.Offset:
				err = tx.MoveChunk(now.ID, one.location.Offset, one.location.Stored)
			default:
				unused = append(unused, one.location) // an upload came first, or the chunk was forgotten
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range all {
		if now := k.landed[all[i].chunk.ID]; now.location == all[i].location {
			delete(k.landed, all[i].chunk.ID)
			k.bytes -= all[i].location.Stored
		}
		if k.evictor != nil {
			k.evictor.fetched.Add(all[i].location.Stored)
		}
	}
	// They may be of a purged file.
	for _, location := range unused {
		err = errors.Join(err, k.db.parts.Heap.Erase(location))
	}
	return err
}

// Close ends the background work, records the fetched chunks in the tables, and evicts content that exceeds the
// limit.
func (k *Keeper) Close() {
	if k == nil {
		return
	}
	close(k.stop)
	k.work.Wait()
	k.flushAndTrim()
	k.unregister()
}
