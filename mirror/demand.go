package mirror

import (
	"container/list"
	"sync"

	"github.com/stardustdb/stardust/internal/eviction"
	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/objectstore"
)

// A streamed miss fetches only the bytes that its reader asks for. This file decides two things about such a read:
//
//   - Whether its bytes are kept in the object's draft, so that a download need not fetch them again. Scattered
//     short ranges of a large object are not kept, since a download would need a GET for each gap between them.
//   - Whether the rest of the object is now downloaded. That waits until reads have taken about a third of the
//     object. It also waits while readers are likely to fetch the rest themselves, since a download would race
//     with their GETs for the same bytes.
//
// A policy with a limit can refuse both; see package eviction.

const (
	// An object is due for a download once its size is at most smallObjectSize plus downloadFactor times the bytes
	// that misses have read.
	smallObjectSize = 1 << 20
	downloadFactor  = 3
	// maxDraftGaps is the number of gaps to which the short ranges that are kept can break a draft.
	maxDraftGaps = 64
	// maxDemands limits the number of objects in a demandTable.
	maxDemands = 10_000
)

// demand is what streamed misses have asked of one object. demandTable.mu guards its fields.
type demand struct {
	path      objectstore.Path
	openReads int
	cost      int64      // the bytes that were read, plus what the policy counts for the requests
	run       draft.Span // the last series of adjacent ranges
}

// demandTable has the demands for the objects that were missed last. The zero value is empty. It may be used
// concurrently.
type demandTable struct {
	mu        sync.Mutex
	byRecency list.List // of *demand, most recent first
	byPath    map[objectstore.Path]*list.Element
}

// beginRead returns the demand for path, with one more open read.
func (t *demandTable) beginRead(path objectstore.Path) *demand {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byPath == nil {
		t.byPath = map[objectstore.Path]*list.Element{}
	}
	element := t.byPath[path]
	if element == nil {
		element = t.byRecency.PushFront(&demand{path: path})
		t.byPath[path] = element
	}
	t.byRecency.MoveToFront(element)
	if len(t.byPath) > maxDemands {
		delete(t.byPath, t.byRecency.Remove(t.byRecency.Back()).(*demand).path)
	}
	d := element.Value.(*demand)
	d.openReads++
	return d
}

func (t *demandTable) endRead(d *demand) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d.openReads--
}

// restart counts the misses of an object from zero, so that a download that fails is not repeated at once.
func (t *demandTable) restart(d *demand) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d.cost = 0
}

// forget drops the demand for a path that has got a local copy.
func (t *demandTable) forget(path objectstore.Path) {
	t.mu.Lock()
	defer t.mu.Unlock()
	element := t.byPath[path]
	if element != nil {
		t.byRecency.Remove(element)
		delete(t.byPath, path)
	}
}

// isWorthKeeping reports whether the bytes of a response to this miss should be written into the draft.
func (x *streamedMiss) isWorthKeeping(response *objectstore.GetResult) bool {
	size, length := response.Meta.Size, response.End-response.Start
	t := &x.m.demands
	t.mu.Lock()
	run, openReads := x.demand.run, x.demand.openReads
	t.mu.Unlock()
	runLength := length
	if run.To == response.Start {
		runLength += run.To - run.From
	}
	if size > smallObjectSize && runLength < min(draft.MinFeedSize, size/maxDraftGaps) {
		return false
	}
	_, isBegun := x.draft.Version()
	mayReadAll := response.Start == 0 || openReads > 1 && length >= draft.MinFeedSize // in order, or in parallel parts
	return isBegun || x.m.cache == nil || x.m.cache.AdmitsBytes(eviction.Miss{Path: x.path, Size: size, Length: length}, mayReadAll)
}

// countAndDownloadIfDue counts a finished read of length bytes from the offset start, and starts the download of the
// object if that is due. size is the object's size.
func (x *streamedMiss) countAndDownloadIfDue(start, length, size int64) {
	m := x.m
	if m.local.Contains(x.path) {
		return
	}
	miss := eviction.Miss{Path: x.path, Size: size, Length: length, Missing: size}
	current := m.drafts.Find(x.path)
	if current != nil {
		miss.Missing = max(0, size-current.CountBytes())
	}
	isDue := x.count(draft.Span{From: start, To: start + length}, size) && m.pathQueues.IsIdle(x.path)
	if m.cache != nil {
		isDue = m.cache.Missed(miss, isDue)
	}
	if !isDue {
		return
	}
	m.demands.restart(x.demand)
	if m.admits(x.path, size) { // the download would ask only after its GET
		m.downloads.Launch(x.path, download.Request{Background: true, Detached: true})
	}
}

// count adds a finished read to the miss's demand, and reports whether an object of size bytes is due for a download.
func (x *streamedMiss) count(read draft.Span, size int64) bool {
	t, d := &x.m.demands, x.demand
	length, requestCost := read.To-read.From, int64(0)
	if x.m.cache != nil {
		requestCost = x.m.cache.RequestCost
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	d.cost += length + requestCost
	isInOrder := read.From == d.run.To || read.From == 0
	if read.From != d.run.To {
		d.run.From = read.From
	}
	d.run.To = read.To
	isDue := size <= smallObjectSize+downloadFactor*d.cost
	// Each open read may belong to another program that reads everything. Bytes beyond that are read repeatedly.
	mayBeFirstPass := d.cost/int64(d.openReads+1) < size && length >= requestCost
	isLongRange := x.isRanged && length >= draft.MinFeedSize
	readersGoOn := d.openReads > 0 || isLongRange && isInOrder && read.To < size
	return isDue && (!mayBeFirstPass || !readersGoOn)
}

// isWorthDownloading decides a miss that is not streamed, and so would wait for the download of the whole object.
func (m *Mirror) isWorthDownloading(path objectstore.Path) bool {
	if m.cache == nil {
		return true
	}
	size, _ := m.cache.Lookup(path)
	miss := eviction.Miss{Path: path, Size: size, Length: size, Missing: size}
	if m.cache.AdmitsBytes(miss, true) {
		return true
	}
	m.cache.Read(path, 0, size)
	return m.cache.Missed(miss, false)
}
