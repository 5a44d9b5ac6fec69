package bucketdb

import (
	"context"
	"errors"
	"runtime"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// maxProblems bounds the problems that a report keeps.
const maxProblems = 1000

// CheckOptions are the options of [Check]. A nil pointer means the zero value.
type CheckOptions struct {
	// Read reads every pack back, and compares every chunk with its digest, and every
	// bundle and snapshot with the log. Otherwise only the packs' sizes are checked,
	// from a listing.
	Read bool
	// Workers is how many packs are read at a time; zero means the number of
	// processors. Each takes up to 80 MiB of memory.
	Workers int
	// Problem is called for each problem, one call at a time.
	Problem func(error)
	// Progress is called now and then, one call at a time.
	Progress func(Progress)
}

// CheckReport says what a [Check] saw.
type CheckReport struct {
	Batches, Packs, Chunks, Payloads, Transactions int64
	// Stored is the bytes of all packs, Bytes those of the chunks in them.
	Stored, Bytes int64
	// Unnamed counts the packs that no batch references: an interrupted push left them.
	// They take space and do no harm; [GC] removes them.
	Unnamed int64
	// Bundles is how many bundles of batches there are, Snapshots how many snapshots.
	Bundles, Snapshots int64
	// Revision is the latest revision.
	Revision int64
	// Damaged counts the problems; Problems are the first 1000.
	Damaged  int64
	Problems []error
}

// Check reads the log of the database in a store, finds every pack that it names, and
// continues past any problems. The error says what ended the check itself. It needs
// read and list permissions. Data pushed meanwhile may be missed.
//
// The report is never nil.
func Check(ctx context.Context, store objectstore.Store, options *CheckOptions) (*CheckReport, error) {
	c := &check{report: new(CheckReport), packs: make(map[objectstore.Path]int64)}
	if options != nil {
		c.options = *options
	}
	if c.options.Workers <= 0 {
		c.options.Workers = runtime.GOMAXPROCS(0)
	}
	return c.report, advise(c.run(ctx, store), pullRights)
}

// check is one Check under way.
type check struct {
	options CheckOptions
	bucket  *bucket
	packs   map[objectstore.Path]int64 // sizes of existing packs not yet referenced
	sums    []digest.Digest            // of the batches, zero for those that are damaged
	objects []digest.Digest            // of the batches including their packs

	mu     sync.Mutex
	report *CheckReport
}

// found notes a problem. If the error is not about the bucket's content, found returns
// it, which ends the check.
func (c *check) found(err error) error {
	if !errors.Is(err, ErrDamaged) {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report.Damaged++
	if len(c.report.Problems) < maxProblems {
		c.report.Problems = append(c.report.Problems, err)
	}
	if c.options.Problem != nil {
		c.options.Problem(err)
	}
	return nil
}

func (c *check) run(ctx context.Context, store objectstore.Store) (err error) {
	if c.bucket, err = open(ctx, store); err != nil {
		return c.found(err)
	}
	if err := c.keys(ctx, store); err != nil {
		return err
	}
	// The log first: a push that comes between the two lists has its packs in the second.
	last, err := c.lastNumber(ctx)
	if err != nil {
		return err
	}
	for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: packPrefix}) {
		if err != nil {
			return err
		}
		c.packs[meta.Path] = meta.Size
	}
	compressor, err := batch.NewCompressor()
	if err != nil {
		return err
	}
	defer compressor.Close()
	group, reading := errgroup.WithContext(ctx)
	group.SetLimit(c.options.Workers)
	err = c.log(reading, last, func(l *batchlog.Batch, pack int) {
		group.Go(func() error { return c.found(c.read(reading, l, pack, compressor)) })
	})
	if read := group.Wait(); read != nil {
		err = read
	}
	if err == nil {
		err = c.bundles(ctx)
	}
	if err == nil {
		err = c.snapshots(ctx)
	}
	c.report.Unnamed = int64(len(c.packs))
	return err
}

// keys checks the objects that open an encrypted database.
func (c *check) keys(ctx context.Context, store objectstore.Store) error {
	encrypted, ok := store.(*EncryptedStore)
	if !ok {
		return nil
	}
	_, problems, err := encrypted.inspectKeys(ctx)
	for _, problem := range problems {
		_ = c.found(problem) // what is no damage is a later version's key
	}
	return err
}

// lastNumber returns the largest number in the log, even if there are gaps.
func (c *check) lastNumber(ctx context.Context) (last int64, err error) {
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.Prefix}) {
		if err != nil {
			return 0, err
		}
		if n, ok := batchlog.Number(meta.Path); ok {
			last = max(last, n)
		}
	}
	return last, nil
}

// log checks the batches up to a number, and the packs that they name.
func (c *check) log(ctx context.Context, last int64, read func(*batchlog.Batch, int)) error {
	var previous *batchlog.Batch
	chunks := make(chunkRows)
	whole := true // there was no gap before
	n := int64(0)
	for l, err := range c.bucket.log.Scan(ctx, last) {
		n++
		c.sums, c.objects = append(c.sums, digest.Digest{}), append(c.objects, digest.Digest{})
		if errors.Is(err, ErrNewer) {
			return err
		}
		if err != nil {
			if err := c.found(err); err != nil {
				return err
			}
			whole = false
			continue
		}
		if whole {
			p := puller{bucket: c.bucket, last: previous}
			if err := c.found(p.follows(l)); err != nil {
				return err
			}
		}
		if err := chunks.add(l); err != nil {
			_ = c.found(damage.Errorf("%q in %s: %w", batchlog.Path(n), c.bucket.store, err)) // damage is noted, not returned
		}
		previous, whole = l, true
		c.sums[n-1], c.objects[n-1] = l.Sum, l.Sum
		if l.Pack != nil {
			c.objects[n-1] = digest.Of(l.Data)
		}
		if err := c.batch(l, read); err != nil {
			return err
		}
	}
	return nil
}

// batch counts what is in a batch, and looks for its packs.
func (c *check) batch(l *batchlog.Batch, read func(*batchlog.Batch, int)) error {
	c.mu.Lock()
	r := c.report
	r.Batches++
	r.Chunks += int64(len(l.Rows.Chunks))
	r.Payloads += int64(len(l.Rows.Payloads))
	r.Transactions += int64(len(l.Rows.Records))
	r.Revision = l.After.Transaction
	for _, row := range l.Rows.Chunks {
		r.Bytes += row.Size
	}
	c.tell()
	c.mu.Unlock()
	for i, ref := range l.Packs {
		path := packPath(ref.Name)
		size, there := c.packs[path]
		delete(c.packs, path)
		if ref.Name.InLog() {
			size, there = ref.Size, true
		}
		var err error
		switch {
		case !there:
			err = damage.Errorf("%q in %s is missing, although %q refers to it: somebody deleted it", path, c.bucket.store, batchlog.Path(l.Number))
		case size != ref.Size:
			err = damage.Errorf("%q in %s has %d bytes, %d were written", path, c.bucket.store, size, ref.Size)
		}
		if err != nil {
			if err := c.found(err); err != nil {
				return err
			}
			continue
		}
		c.mu.Lock()
		r.Packs++
		r.Stored += size
		c.mu.Unlock()
		if c.options.Read {
			read(l, i)
		}
	}
	return nil
}

// bundles counts the bundles, and compares what is in them with the log.
func (c *check) bundles(ctx context.Context) error {
	for meta, err := range c.bucket.store.List(ctx, &objectstore.ListOptions{Prefix: batchlog.BundlePrefix}) {
		if err != nil {
			return err
		}
		s, ok := batchlog.SpanOf(meta.Path)
		if !ok {
			continue // a later version's
		}
		c.report.Bundles++
		if !c.options.Read || s.Last > int64(len(c.sums)) {
			continue
		}
		if err := c.found(c.bundle(ctx, s)); err != nil {
			return err
		}
	}
	return nil
}

// snapshots counts the snapshots, and compares the transactions in them with the log.
func (c *check) snapshots(ctx context.Context) error {
	numbers, err := c.bucket.snapshots(ctx)
	if err != nil {
		return err
	}
	c.report.Snapshots = int64(len(numbers))
	for _, n := range numbers {
		if !c.options.Read || n > int64(len(c.sums)) || c.sums[n-1] == (digest.Digest{}) {
			continue // nothing to compare it with
		}
		if err := c.found(c.snapshot(ctx, n)); err != nil {
			return err
		}
	}
	return nil
}

func (c *check) snapshot(ctx context.Context, n int64) error {
	s, err := c.bucket.getSnapshot(ctx, n)
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, ErrNewer) {
		return nil // deleted by a concurrent GC, or written by a later version
	}
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.fill(); err != nil {
		return err
	}
	if _, err = s.verify(ctx, fileRows{}, n, c.sums[n-1]); errors.Is(err, catalog.ErrNewer) {
		return nil
	}
	return err
}

func (c *check) bundle(ctx context.Context, s batchlog.Span) error {
	u, err := c.bucket.log.GetBundle(ctx, s)
	if err != nil {
		return err
	}
	for i, data := range u.Batches {
		n := s.First + int64(i)
		if sum := c.objects[n-1]; sum != (digest.Digest{}) && sum != digest.Of(data) {
			return damage.Errorf("%q in %s disagrees with the log about batch %d", s.Path(), c.bucket.store, n)
		}
	}
	return nil
}

// tell reports the progress. c.mu is held.
func (c *check) tell() {
	if c.options.Progress != nil {
		r := c.report
		c.options.Progress(Progress{Batches: r.Batches, Chunks: r.Chunks, TotalChunks: r.Chunks, Bytes: r.Bytes, Transactions: r.Transactions})
	}
}

// read compares a pack with its own list and with the batch, and the chunks in it
// with their digests.
func (c *check) read(ctx context.Context, l *batchlog.Batch, pack int, compressor *batch.Compressor) error {
	path := packPath(l.Packs[pack].Name)
	data := l.Pack
	if !l.Packs[pack].Name.InLog() {
		var err error
		data, _, err = objectstore.ReadAll(ctx, c.bucket.store, path)
		if errors.Is(err, objectstore.ErrNotFound) {
			return damage.Errorf("%q in %s disappeared while being read", path, c.bucket.store)
		}
		if err != nil {
			return err
		}
	}
	listed, err := batch.DecodePack(data)
	if err != nil {
		return batchlog.DecodeError(c.bucket.store, path, err)
	}
	own := make(map[int64]batch.Listed, len(listed)) // by offset
	for _, at := range listed {
		own[at.Place.Offset] = at
	}
	for i, place := range l.Places {
		if place.Pack != pack {
			continue
		}
		if err := c.chunk(data, l.Rows.Chunks[i], place, own[place.Offset], compressor); err != nil {
			return damage.Errorf("chunk %v in %q of %s: %w", l.Rows.Chunks[i].Digest, path, c.bucket.store, err)
		}
	}
	return nil
}

func (c *check) chunk(pack []byte, row replica.Chunk, place batch.Place, listed batch.Listed, compressor *batch.Compressor) error {
	if listed.Digest != row.Digest || listed.Place.Stored != place.Stored || listed.Place.Codec != place.Codec {
		return errors.New("the pack's own list disagrees")
	}
	data, err := compressor.Open(nil, pack[place.Offset:place.Offset+place.Stored], place.Codec, row.Size)
	if err == nil && digest.Of(data) != row.Digest {
		err = replica.ErrMismatch
	}
	return err
}
