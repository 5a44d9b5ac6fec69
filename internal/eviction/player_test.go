package eviction_test

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/simfs"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/slatedb"
)

// traffic is what a bucket is asked for a trace's objects, apart from writes.
type traffic struct{ requests, bytes int64 }

// player plays a trace through a real mirror, in simulated time. All objects are zeros, which neither the bucket nor
// the disk stores.
type player struct {
	*testing.T
	trace     *trace
	bucket    *bucket
	mirror    *mirror.Mirror
	manifests map[int]uint64    // the newest of each database
	lastPolls map[int]time.Time // of the databases that clients have used
	openReads []io.ReadCloser
	buffer    []byte
}

func play(t *testing.T, tr *trace) (asked traffic) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that downloads and reads interleave alike in each run
	synctest.Test(t, func(t *testing.T) {
		p := &player{T: t, trace: tr, bucket: &bucket{Store: memory.New(nil)}, manifests: map[int]uint64{}, lastPolls: map[int]time.Time{}}
		p.buffer = make([]byte, 256*kib)
		for number, object := range tr.objects {
			p.bucket.sizes.Store(p.path(number), object.size)
		}
		p.open()
		began := time.Now()
		for _, s := range tr.steps {
			p.waitUntil(began.Add(s.at))
			p.do(s)
		}
		p.waitUntil(time.Now().Add(time.Minute))
		kit.Must(t, p.mirror.Close())
		asked = traffic{p.bucket.requests.Load(), p.bucket.bytes.Load()}
	})
	return asked
}

func (p *player) open() {
	options := &mirror.Options{
		VFS: hollowDisk{simfs.New()}, WithoutRemoteScan: true, StreamMisses: true, DetachDownloads: true,
		WriteOnce: true, WithoutVerification: true, // a hit costs no request, and the hollow disk keeps no bytes
	}
	lru, err := mirror.NewLRU(p.trace.limit)
	kit.Must(p, err)
	var policy mirror.Policy = lru
	if p.trace.isSlateDB {
		databases, err := slatedb.NewMultiPolicy(slatedb.Selection{Roots: []string{"*"}, Limit: p.trace.limit}, &slatedb.PolicyOptions{PassThrough: true})
		kit.Must(p, err)
		policy, options.Retention = databases, databases.Retention()
		options.Immutable = func(objectstore.Path) bool { return true }
	}
	p.mirror, err = mirror.Open(p.Context(), "/mirror", p.bucket, policy, options)
	kit.Must(p, err)
}

func rootOf(database int) objectstore.Path { return objectstore.Path(fmt.Sprint(database)) }

func idOf(number int) ulid.ULID { return ulid.ULID{1, 14: byte(number >> 8), 15: byte(number)} }

func (p *player) path(number int) objectstore.Path {
	return slateformat.SSTPath(rootOf(p.trace.objects[number].database), idOf(number))
}

func (p *player) waitUntil(then time.Time) {
	for time.Until(then) > 0 {
		kit.Must(p, clock.Sleep(p.Context(), min(time.Until(then), time.Minute)))
		for database := range p.trace.live {
			if p.trace.staysOpen && !p.lastPolls[database].IsZero() {
				p.pollIfDue(database)
			}
		}
	}
}

func (p *player) do(s step) {
	switch s.verb {
	case commit:
		p.commit(s.database, s.live)
		return
	case begin:
		p.bucket.requests.Store(0)
		p.bucket.bytes.Store(0)
		return
	}
	if p.trace.isSlateDB {
		p.pollIfDue(p.trace.objects[s.object].database)
	}
	switch s.verb {
	case write:
		_, err := p.mirror.Put(p.Context(), p.path(s.object), objectstore.ReaderAt(hollowFile{}, s.length), nil)
		kit.Must(p, err)
	case readRange:
		p.beginRead(p.path(s.object), objectstore.Bounded(s.from, s.from+s.length))
	default:
		p.beginRead(p.path(s.object), nil)
	}
	if !s.overlaps {
		p.finishReads()
	}
}

func (p *player) beginRead(path objectstore.Path, part *objectstore.Range) {
	result, err := p.mirror.Get(p.Context(), path, &objectstore.GetOptions{Range: part})
	kit.Must(p, err)
	p.openReads = append(p.openReads, result.Body)
}

// finishReads reads and closes the open bodies. To save time it skips the bytes of a copy, which the mirror has
// counted already.
func (p *player) finishReads() {
	for _, body := range p.openReads {
		_, isCopy := body.(io.ReaderAt)
		if !isCopy {
			_, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, p.buffer)
			kit.Must(p, err)
		}
		kit.Must(p, body.Close())
	}
	p.openReads = nil
}

// commit writes a database's next manifest. A checkpoint keeps the one before, as after a compaction.
func (p *player) commit(database int, live []int) {
	p.manifests[database]++
	m := &slateformat.Manifest{ID: p.manifests[database], FormatVersion: 1, Initialized: true}
	if m.ID > 1 {
		m.Checkpoints = []slateformat.Checkpoint{{ManifestID: m.ID - 1}}
	}
	for _, number := range live {
		info := slateformat.SSTInfo{IndexOffset: uint64(p.trace.objects[number].size - 20), IndexLen: 10}
		m.Root.L0 = append(m.Root.L0, slateformat.SSTView{ID: idOf(number), SST: &slateformat.SST{ID: idOf(number), FormatVersion: 1, Info: info}})
	}
	var store objectstore.Store = p.mirror
	if m.ID == 1 {
		store = p.bucket
	}
	_, err := store.Put(p.Context(), slateformat.ManifestPath(rootOf(database), m.ID), objectstore.Bytes(slatetest.EncodeManifest(m)), nil)
	kit.Must(p, err)
}

func (p *player) pollIfDue(database int) {
	if time.Since(p.lastPolls[database]) >= time.Minute {
		p.lastPolls[database] = time.Now()
		_, _, err := objectstore.ReadAll(p.Context(), p.mirror, slateformat.ManifestPath(rootOf(database), p.manifests[database]))
		kit.Must(p, err)
	}
}

// latency is how long the bucket takes to answer.
const latency = 5 * time.Millisecond

// bucket stores manifests, makes up all other objects, and counts the reads of those.
type bucket struct {
	objectstore.Store
	sizes           sync.Map
	requests, bytes atomic.Int64
}

func (b *bucket) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	size, isMadeUp := b.sizes.Load(path)
	if !isMadeUp {
		return b.Store.Get(ctx, path, options)
	}
	b.requests.Add(1)
	start, end, err := options.Range.Resolve(size.(int64))
	if err != nil {
		return nil, err
	}
	result := &objectstore.GetResult{Meta: objectstore.ObjectMeta{Path: path, Size: size.(int64), ETag: "zeros"}, Start: start, End: end}
	if !options.Head {
		result.Body = io.NopCloser(io.LimitReader(&zeros{count: &b.bytes, isPaced: options.Range == nil}, end-start))
	}
	return result, clock.Sleep(ctx, latency)
}

func (b *bucket) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	_, isMadeUp := b.sizes.Load(path)
	if isMadeUp {
		return &objectstore.PutResult{ETag: "zeros"}, nil
	}
	return b.Store.Put(ctx, path, body, options)
}

// zeros is the body of a GET. That of a whole object is paced: each 8 MiB take as long as a request. A download's
// further GETs would otherwise race with a first one that takes no time, and their number would be chance.
type zeros struct {
	count   *atomic.Int64
	isPaced bool
	sent    int64
}

func (z *zeros) Read(p []byte) (int, error) {
	clear(p)
	z.count.Add(int64(len(p)))
	before := z.sent
	z.sent += int64(len(p))
	if z.isPaced && z.sent/(8*mib) > before/(8*mib) {
		return len(p), clock.Sleep(context.Background(), latency)
	}
	return len(p), nil
}

// hollowDisk stores no bytes of copies, and reads those as zeros.
type hollowDisk struct{ vfs.FS }

var nameOfCopy = regexp.MustCompile(`\.obj(\.\d+)?$`)

func (d hollowDisk) Create(name string) (vfs.Writer, error) {
	w, err := d.FS.Create(name)
	if err == nil && nameOfCopy.MatchString(name) {
		w = hollowWriter{w}
	}
	return w, err
}

func (d hollowDisk) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	if err == nil && nameOfCopy.MatchString(name) {
		f = hollowFile{f}
	}
	return f, err
}

type hollowFile struct{ vfs.File }

func (hollowFile) ReadAt(p []byte, _ int64) (int, error) {
	clear(p)
	return len(p), nil
}

type hollowWriter struct{ vfs.Writer }

func (hollowWriter) WriteAt(p []byte, _ int64) (int, error)  { return len(p), nil }
func (hollowWriter) ReadAt(p []byte, off int64) (int, error) { return hollowFile{}.ReadAt(p, off) }
