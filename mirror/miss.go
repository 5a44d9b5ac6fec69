package mirror

import (
	"context"
	"io"
	"math"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/objectstore"
)

const (
	// An object is downloaded for its reads once it is no larger than freeBytes and
	// downloadFactor times what they have taken.
	freeBytes      = 1 << 20
	downloadFactor = 3
	// maxReadCounts bounds the objects whose reads are counted.
	maxReadCounts = 10_000
)

// miss is a read of an object that is not local, and does not wait for its download
// (Options.StreamMisses).
type miss struct {
	m       *Mirror
	path    objectstore.Path
	options *objectstore.GetOptions
	draft   *draft
}

// getMiss answers a miss from the object's draft if that offers the first byte, and otherwise by a
// GET. Every error is one that the remote gave.
func (m *Mirror) getMiss(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options.Version != "" {
		return m.remote.Get(ctx, path, options)
	}
	x := miss{m: m, path: path, options: options}
	lead := false
	if options.Range == nil && options.IfNoneMatch == "" && options.IfModifiedSince.IsZero() {
		x.draft, lead = m.drafts.join(ctx, path, func(d *draft) bool { return d.offers(span{0, d.object.Meta.Size}) })
	} else {
		x.draft = m.drafts.acquire(path)
	}
	defer func() { m.drafts.release(x.draft) }()
	if lead {
		defer x.draft.answered(ctx)
	} else if result, err := x.fromDraft(ctx); result != nil || err != nil {
		return result, err
	}
	if result, err := m.serve(ctx, path, options); result != nil && err == nil {
		return result, nil // it has just been installed
	}
	if !lead && x.draft.holds(func() bool { return x.draft.retired }) {
		m.drafts.release(x.draft)
		x.draft = m.drafts.acquire(path)
	}
	return x.fromRemote(ctx)
}

// fromDraft answers from the draft. It returns nil and no error when that is of no help.
//
// A client that reads in ranges gets those that the draft lacks from the remote, and must not get
// the others from an older version. So the remote is asked for the version first, unless one
// running GET will bring the whole object.
func (x *miss) fromDraft(ctx context.Context) (*objectstore.GetResult, error) {
	d := x.draft
	var bytes span
	offered := func() bool {
		if !d.usable() || x.options.Check(d.object.Meta) != nil {
			return false
		}
		var err error
		bytes.from, bytes.to, err = x.options.Range.Resolve(d.object.Meta.Size)
		return err == nil && d.offers(bytes)
	}
	if !d.holds(offered) {
		return nil, nil
	}
	if x.options.Range != nil || !d.holds(d.bringsAll) {
		if _, err := x.m.witness.Get(ctx, x.path, &objectstore.GetOptions{Head: true, Extensions: x.options.Extensions}); err != nil {
			return nil, err
		}
	}
	var result *objectstore.GetResult
	d.change(func() {
		// A download may have installed it meanwhile.
		if !offered() {
			return
		}
		r := d.newReader(ctx, bytes, x.options.Extensions)
		r.follow(d.feedNear(d.present.skip(bytes.from), leadOf(bytes), anyFeed))
		result = &objectstore.GetResult{
			Meta: d.object.Meta, Attributes: d.object.Attributes.Clone(), Headers: d.object.Headers,
			Start: bytes.from, End: bytes.to, Body: x.body(r, d.object.Meta.Size, r.closeAfter),
		}
	})
	return result, nil
}

// bringsAll reports whether a running GET of the whole object feeds the draft. d.mu is held.
func (d *draft) bringsAll() bool {
	for _, f := range d.feeds {
		if f.bytes == (span{0, d.object.Meta.Size}) {
			return true
		}
	}
	return false
}

// fromRemote makes the read's own GET. Unless it is a short range, its bytes go through the draft.
func (x *miss) fromRemote(ctx context.Context) (*objectstore.GetResult, error) {
	m, d := x.m, x.draft
	if from, to, err := x.options.Range.Resolve(math.MaxInt64); err != nil || to-from < minFeed {
		result, err := m.witness.Get(ctx, x.path, x.options)
		if err != nil {
			return nil, err
		}
		m.keeper.note(x.path)
		x.passOn(result, true, func() {})
		return result, nil
	}
	// A feed outlives the read that started it if others follow it.
	call, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)
	var src source
	result, err := src.open(call, m.witness, x.path, x.options, 0)
	if err != nil {
		detach()
		cancel()
		if ctx.Err() != nil {
			err = m.fail(objectstore.OpGet, x.path, ctx.Err())
		}
		return nil, err
	}
	m.keeper.note(x.path)
	// Whether an object that did not fit fits now is for a download to find out.
	shareable := isStrong(result.Meta.ETag) && !m.local.Room.Lacked(x.path)
	var r *draftReader
	if shareable && x.beginDraft(ctx, result) {
		d.change(func() {
			if d.usable() && detach() {
				bytes := span{result.Start, result.End}
				r = d.newReader(ctx, bytes, x.options.Extensions)
				d.startFeed(call, cancel, r, bytes, src)
			}
		})
	}
	if r != nil {
		result.Body = x.body(r, result.Meta.Size, r.closeAfter)
		return result, nil
	}
	// An object that may have no draft needs no download.
	x.passOn(result, !shareable, func() {
		detach()
		cancel()
		src.call.Stop()
	})
	return result, nil
}

// beginDraft reports whether the draft is open for the bytes of an answer.
func (x *miss) beginDraft(ctx context.Context, answer *objectstore.GetResult) bool {
	err := x.draft.begin(ctx, answer, x.options.Range == nil)
	if err != nil {
		x.m.noteOutcome(x.path, answer.Meta.Size, err)
	}
	return err == nil
}

// passOn makes the remote's body that of the miss. counts says that its bytes count towards a
// download, and closed runs once it is closed.
func (x *miss) passOn(result *objectstore.GetResult, counts bool, closed func()) {
	body := result.Body
	result.Body = x.body(body, result.Meta.Size, func(count func()) {
		_ = body.Close() // it was only read
		closed()
		if counts {
			count()
		}
	})
}

// body returns the Body of a miss. end closes r, and calls count if the bytes that were taken
// count towards a download of the object, which has size bytes.
func (x *miss) body(r io.Reader, size int64, end func(count func())) io.ReadCloser {
	m, path := x.m, x.path
	b := &missBody{Reader: &timedReader{Reader: r, priority: &m.downloads.priority}}
	b.end = sync.OnceFunc(func() {
		end(func() {
			if !m.local.Contains(path) && m.reads.worthDownloading(path, b.taken.Load(), size) {
				m.downloads.launch(path, demand{background: true, detached: true})
			}
		})
	})
	return b
}

// missBody counts the bytes that its reader takes.
type missBody struct {
	io.Reader
	taken atomic.Int64
	end   func()
}

func (b *missBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.taken.Add(int64(n))
	return n, err
}

func (b *missBody) Close() error {
	b.end()
	return nil
}

// readCounts are the bytes that misses have taken, by object. The zero value is empty. It may be
// used concurrently.
type readCounts struct {
	mu    sync.Mutex
	bytes map[objectstore.Path]int64
}

// worthDownloading counts a read that took length bytes, and reports whether the reads so far
// justify a download of the whole object. Then their count begins again.
func (c *readCounts) worthDownloading(path objectstore.Path, length, size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	read := c.bytes[path] + length
	if size <= freeBytes+downloadFactor*read {
		delete(c.bytes, path)
		return true
	}
	if c.bytes == nil || len(c.bytes) >= maxReadCounts {
		c.bytes = map[objectstore.Path]int64{}
	}
	c.bytes[path] = read
	return false
}
