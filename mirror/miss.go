package mirror

import (
	"context"
	"sync"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// An object is downloaded for the reads of its ranges once it is no larger than
	// freeBytes and downloadFactor times what they have read.
	freeBytes      = 1 << 20
	downloadFactor = 3
	// maxRangeCounts bounds the objects whose ranges are counted.
	maxRangeCounts = 10_000
	// maxLead is how far a read may be ahead of a download, in bytes, and wait for it.
	maxLead = 2 << 20
	// followTimeout is how long a read waits for a download that brings nothing, before it
	// asks the remote itself. It counts real time, as the reader's own time-out does.
	followTimeout = time.Second
)

// getMiss answers a read of an object that is not local without waiting for the rest of the
// object (Options.StreamMisses). Every error is one that the remote gave.
func (m *Mirror) getMiss(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options.Version != "" {
		return m.remote.Get(ctx, path, options)
	}
	f := m.ordering.only(path)
	plain := options.Range == nil && options.IfNoneMatch == "" && options.IfModifiedSince.IsZero()
	if plain {
		f = m.downloads.launchNow(path)
	}
	if f != nil {
		result, err := m.getGrowing(ctx, f, options, plain)
		if result != nil || err != nil {
			return result, err
		}
	}
	if result, err := m.serve(ctx, path, options); result != nil && err == nil {
		return result, nil // it has just been installed
	}
	result, err := m.remote.Get(ctx, path, options)
	if err != nil {
		return nil, err
	}
	m.keeper.note(path)
	length := result.End - result.Start
	switch {
	case plain || !m.ranges.worthDownloading(path, length, result.Meta.Size):
	case result.Start > maxLead || length <= segmentSize:
		m.downloads.launch(path, demand{background: true, detached: true})
	default:
		// The download brings these very bytes: they need not come twice.
		if f := m.downloads.launchNow(path); f != nil {
			_ = result.Body.Close()
			if result, err := m.getGrowing(ctx, f, options, true); result != nil || err != nil {
				return result, err
			}
			return m.remote.Get(ctx, path, options)
		}
	}
	return result, nil
}

// getGrowing answers from a download's file. With wait, it waits for the remote's first
// answer to the download. It returns nil and no error when the download is of no help.
func (m *Mirror) getGrowing(ctx context.Context, f *flight, options *objectstore.GetOptions, wait bool) (*objectstore.GetResult, error) {
	f.growing.follow(1)
	defer f.growing.follow(-1)
	now, changed := f.growing.look()
	for wait && now.file == nil && !now.halted && awaitChange(ctx, changed) {
		now, changed = f.growing.look()
	}
	if now.over && wait {
		return nil, f.notFound()
	}
	if now.over || now.file == nil || options.Check(now.meta) != nil {
		return nil, nil
	}
	start, end, err := options.Range.Resolve(now.meta.Size)
	if err != nil || !wait && start >= now.length {
		return nil, nil //nolint:nilerr // the remote says what is wrong with the range
	}
	result := &objectstore.GetResult{Meta: now.meta, Attributes: now.attributes.Clone(), Start: start, End: end}
	if !f.hold() {
		return nil, nil
	}
	result.Body = m.follow(ctx, f, result, options)
	return result, nil
}

// awaitChange reports whether a download got further within followTimeout.
func awaitChange(ctx context.Context, changed <-chan struct{}) bool {
	timer := time.NewTimer(followTimeout)
	defer timer.Stop()
	select {
	case <-changed:
		return ctx.Err() == nil
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}

// rangeCounts are the bytes that reads took from the remote, by object. The zero value is
// empty. It may be used concurrently.
type rangeCounts struct {
	mu    sync.Mutex
	bytes map[objectstore.Path]int64
}

// worthDownloading counts a read of length bytes, and reports whether the reads so far justify
// a download of the whole object. Then their count begins again.
func (c *rangeCounts) worthDownloading(path objectstore.Path, length, size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	read := c.bytes[path] + length
	if size <= freeBytes+downloadFactor*read {
		delete(c.bytes, path)
		return true
	}
	if c.bytes == nil || len(c.bytes) >= maxRangeCounts {
		c.bytes = map[objectstore.Path]int64{}
	}
	c.bytes[path] = read
	return false
}
