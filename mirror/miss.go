package mirror

import (
	"context"
	"io"
	"math"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/draft"
	"github.com/stardustdb/stardust/mirror/internal/source"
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
	draft   *draft.Draft
}

// getMiss answers a miss from the object's draft if that offers its bytes, and otherwise by a
// GET. Every error is one that the remote gave.
func (m *Mirror) getMiss(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options.Version != "" {
		return m.remote.Get(ctx, path, options)
	}
	x := miss{m: m, path: path, options: options}
	lead := false
	if isWhole(options) {
		x.draft, lead = m.drafts.Join(ctx, path, draft.AllBytes)
	} else {
		x.draft = m.drafts.Acquire(path)
	}
	defer func() { m.drafts.Release(x.draft) }()
	if lead {
		defer x.draft.Answered(ctx)
	} else if result, err := x.fromDraft(ctx); result != nil || err != nil {
		return result, err
	}
	if result, err := m.serve(ctx, path, options); result != nil && err == nil {
		return result, nil // it has just been installed
	}
	if !lead && x.draft.IsRetired() {
		m.drafts.Release(x.draft)
		x.draft = m.drafts.Acquire(path)
	}
	return x.fromRemote(ctx)
}

// isWhole reports whether the answer to a read will have the whole object.
func isWhole(options *objectstore.GetOptions) bool {
	return options.Range == nil && options.IfNoneMatch == "" && options.IfModifiedSince.IsZero()
}

// fromDraft answers from the draft. It returns nil and no error when that is of no help.
//
// A client that reads in ranges gets those that the draft lacks from the remote, and must not get
// the others from an older version. So the remote is asked for the version first, unless one
// running GET will bring the whole object, or the version is known.
func (x *miss) fromDraft(ctx context.Context) (*objectstore.GetResult, error) {
	offered, fresh := x.draft.Offers(x.options)
	if !offered {
		return nil, nil
	}
	_, confirmed := objectstore.ExtensionOf[Confirmed](x.options.Extensions)
	named := x.options.Range == nil && fresh
	if !named && !confirmed && !x.m.isImmutable(x.path) {
		_, err := x.m.witness.Get(ctx, x.path, &objectstore.GetOptions{Head: true, Extensions: x.options.Extensions})
		if err != nil {
			return nil, err
		}
	}
	// A download may have installed it meanwhile.
	result, r := x.draft.Read(ctx, x.options)
	if r != nil {
		result.Body = x.body(r, result.Meta.Size, r.CloseAfter)
	}
	return result, nil
}

// fromRemote makes the read's own GET. Unless it is a short range, its bytes go through the draft.
func (x *miss) fromRemote(ctx context.Context) (*objectstore.GetResult, error) {
	m := x.m
	from, to, err := x.options.Range.Resolve(math.MaxInt64)
	if err != nil || to-from < draft.MinFeed {
		result, err := m.witness.Get(ctx, x.path, x.options)
		if err != nil {
			return nil, err
		}
		m.keeper.note(x.path)
		return x.passOn(result, result.Body, true), nil
	}
	answer, err := m.drafts.Get(ctx, x.path, x.options)
	if err != nil && ctx.Err() != nil {
		err = m.fail(objectstore.OpGet, x.path, ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	m.keeper.note(x.path)
	result := answer.Result
	if !m.canShare(x.path, result.Meta) {
		return x.passOn(result, answer, true), nil
	}
	r := x.draft.ReadAnswer(ctx, answer, x.options.Extensions)
	if r == nil {
		return x.passOn(result, answer, false), nil // an object that may have no draft needs no download
	}
	result.Body = x.body(r, result.Meta.Size, r.CloseAfter)
	return result, nil
}

// canShare reports whether reads of a version may write into a draft. Whether an object that did not
// fit fits now is for a download to find out.
func (m *Mirror) canShare(path objectstore.Path, object objectstore.ObjectMeta) bool {
	return source.IsStrong(object.ETag) && !m.local.Room.Lacked(path)
}

// passOn makes the remote's body that of the miss, which closes get. counts says that its bytes count
// towards a download.
func (x *miss) passOn(result *objectstore.GetResult, get io.Closer, counts bool) *objectstore.GetResult {
	result.Body = x.body(result.Body, result.Meta.Size, func(count func()) {
		_ = get.Close() // it was only read
		if counts {
			count()
		}
	})
	return result
}

// body returns the Body of a miss. end closes r, and calls count if the bytes that were taken
// count towards a download of the object, which has size bytes.
func (x *miss) body(r io.Reader, size int64, end func(count func())) io.ReadCloser {
	m, path := x.m, x.path
	b := &missBody{Reader: m.downloads.Prefer(r)}
	b.end = sync.OnceFunc(func() {
		end(func() {
			if !m.local.Contains(path) && m.reads.worthDownloading(path, b.taken.Load(), size) {
				m.downloads.Launch(path, download.Demand{Background: true, Detached: true})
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
