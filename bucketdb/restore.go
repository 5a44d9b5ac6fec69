package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// begin begins a clone with the newest valid snapshot. A damaged or missing one
// only costs time: the log has everything.
func (p *puller) begin(ctx context.Context) (err error) {
	if !p.cloning {
		return nil
	}
	if p.local, err = p.db.Position(ctx); err != nil || p.local.Transaction != 0 {
		return err
	}
	if at := p.options.At; at != 0 { // before the file has anything
		head, err := p.bucket.head(ctx)
		if err != nil || head == nil {
			return err
		}
		if err := checkRevision("pull", at, head.After.Transaction, 0, p.bucket.store.String(), "the file"); err != nil {
			return err
		}
	}
	numbers, err := p.bucket.snapshots(ctx)
	if err != nil || len(numbers) == 0 || p.db.Sealed() {
		return err
	}
	p.bucket.near(numbers[0])
	if head, err := p.bucket.head(ctx); err != nil || head == nil || head.Expiring { // its packs may be gone
		return err
	}
	for _, n := range numbers {
		l, err := p.bucket.log.Get(ctx, n)
		if errors.Is(err, objectstore.ErrNotFound) {
			p.bucket.tell(damage.Errorf("%q in %s is missing, of which there is a snapshot: somebody deleted it", batchlog.Path(n), p.bucket.store))
			continue
		}
		if err != nil {
			return err
		}
		if l.Expired != nil || p.options.At != 0 && l.After.Transaction > p.options.At || !reaches(l.After, p.local) {
			continue
		}
		err = p.restore(ctx, l)
		if err == nil {
			return nil
		}
		if !batchlog.CanFallBack(err) {
			return err
		}
		p.bucket.tell(err)
		p.last, p.group = nil, group{}
	}
	return nil
}

// restore gives the file the state that the log has at a batch, from the batch's
// snapshot.
func (p *puller) restore(ctx context.Context, l *batchlog.Batch) error {
	s, err := p.bucket.getSnapshot(ctx, l.Number)
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.fill(); err != nil {
		return err
	}
	counts, err := s.verify(ctx, p.db, l.Number, l.Sum)
	if err != nil {
		return err
	}
	if err := p.noteOrigin(ctx, [16]byte(p.bucket.identity)); err != nil {
		return err
	}
	p.report.TotalChunks = counts.TotalChunks
	if err := p.contents(ctx, s); err != nil {
		return err
	}
	if err := p.db.LoadImage(ctx, s.image(), l.After); err != nil {
		if errors.Is(err, catalog.ErrCorrupt) || errors.Is(err, catalog.ErrNewer) {
			return s.wrong("has tables that contradict the log: " + err.Error())
		}
		return err
	}
	p.report.Transactions, p.report.Batches, p.report.Revision = counts.Transactions, counts.Batches, l.After.Transaction
	p.local, p.next, p.last, p.whole = l.After, l.After, l, true
	p.progress()
	return nil
}

// contents fetches the chunks and payloads of all batches of a snapshot, which an
// interrupted clone may have in part.
func (p *puller) contents(ctx context.Context, s *snapshot) error {
	had := comparison{bucket: p.bucket, db: p.db, local: p.local}
	p.next = p.local
	n := int64(0)
	for stub, err := range batch.Stubs(s.stubs()) {
		if err != nil {
			return s.readError(err)
		}
		n++
		stub.Number = n
		stub.Before.Transaction, stub.After.Transaction = 0, 0 // they come later, all at once
		next := &batchlog.Batch{Batch: stub}
		if had.local.Chunk > stub.Before.Chunk || had.local.Payload > stub.Before.Payload {
			what, err := had.content(ctx, next)
			if err != nil {
				return err
			}
			if what != "" {
				return fmt.Errorf("what an interrupted clone left is not of %s: %s; %w", p.bucket.store, what, batchlog.ErrFallback)
			}
		}
		p.gather(next)
		if p.full() {
			if err := p.apply(ctx); err != nil {
				return err
			}
		}
	}
	return p.apply(ctx)
}

// snapshot is a snapshot being read.
type snapshot struct {
	*batch.Snapshot
	bucket *bucket
	path   objectstore.Path
	body   *errorReader
	size   int64 // of the object
	dir    string
	file   *os.File // the stubs, compressed
}

// getSnapshot begins to read the snapshot of a batch, up to the end of its stubs. The
// caller closes it. An error after which the log can be read instead wraps batchlog.ErrFallback.
func (b *bucket) getSnapshot(ctx context.Context, n int64) (*snapshot, error) {
	s := &snapshot{bucket: b, path: snapshotPath(n)}
	result, err := b.store.Get(ctx, s.path, nil)
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, fmt.Errorf("%w; %w", err, batchlog.ErrFallback)
	}
	if err != nil {
		return nil, err
	}
	s.body, s.size = &errorReader{ReadCloser: result.Body}, result.Meta.Size
	if err := s.begin(n); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *snapshot) begin(n int64) error {
	header := make([]byte, batch.SnapshotHeader)
	_, err := io.ReadFull(s.body, header)
	if err == nil {
		s.Snapshot, err = batch.DecodeSnapshot(header)
	}
	if err != nil {
		return s.readError(err)
	}
	if s.Identity != s.bucket.identity || s.Number != n {
		return s.wrong("is not the snapshot of its name")
	}
	if s.dir, err = os.MkdirTemp("", "stardust-snapshot-"); err != nil {
		return s.noRoom(err)
	}
	if s.file, err = os.Create(filepath.Join(s.dir, "stubs")); err != nil {
		return s.noRoom(err)
	}
	return s.copy(s.file, io.LimitReader(s.body, s.Stubs), s.Stubs)
}

// fill reads the rest: the tables.
func (s *snapshot) fill() error {
	frame, err := batch.OpenFrame(s.body)
	if err != nil {
		return s.readError(err)
	}
	defer frame.Close()
	file, err := os.Create(s.image())
	if err != nil {
		return s.noRoom(err)
	}
	defer file.Close()
	// Tables compress by a small factor; data that expands a thousandfold is not an
	// image.
	most := 1000*s.size + 1<<20
	return s.copy(file, io.LimitReader(frame, most), -1)
}

// copy copies what is read to a file: a number of bytes, or all when that is negative.
func (s *snapshot) copy(to io.Writer, from io.Reader, want int64) error {
	written := &errorWriter{Writer: to}
	n, err := io.Copy(written, from)
	switch {
	case written.err != nil:
		return s.noRoom(written.err)
	case err == nil && want >= 0 && n != want:
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return s.readError(err)
	}
	return nil
}

// errorWriter records write errors, to distinguish them from read errors.
type errorWriter struct {
	io.Writer
	err error
}

func (w *errorWriter) Write(p []byte) (n int, err error) {
	n, w.err = w.Writer.Write(p)
	return n, w.err
}

// errorReader records store errors, to distinguish them from corrupt data.
type errorReader struct {
	io.ReadCloser
	err error
}

func (r *errorReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

func (s *snapshot) image() string { return filepath.Join(s.dir, "image") }

func (s *snapshot) stubs() io.Reader { return io.NewSectionReader(s.file, 0, s.Stubs) }

// Close closes the snapshot and removes its temporary files.
func (s *snapshot) Close() error {
	err := s.body.Close()
	if s.file != nil {
		err = errors.Join(err, s.file.Close())
	}
	if s.dir != "" {
		err = errors.Join(err, os.RemoveAll(s.dir))
	}
	return err
}

// verify rebuilds the batches from the stubs and the transactions, up to the
// one that the log has.
func (s *snapshot) verify(ctx context.Context, db database, n int64, sum digest.Digest) (Progress, error) {
	records, err := db.OpenImage(s.image())
	if err != nil {
		return Progress{}, s.readError(err)
	}
	defer records.Close()
	chain := chain{identity: s.bucket.identity, records: records}
	for stub, err := range batch.Stubs(s.stubs()) {
		if err == nil {
			err = chain.add(ctx, stub)
		}
		if err != nil {
			return Progress{}, s.readError(err)
		}
	}
	if chain.number != n || chain.sum != sum {
		return Progress{}, s.wrong(fmt.Sprintf("does not make %q", batchlog.Path(n)))
	}
	return chain.counts, nil
}

// wrong returns the error for a bad snapshot, in which case the log is read instead.
func (s *snapshot) wrong(what string) error {
	return fmt.Errorf("%w; %w", damage.Errorf("%q in %s %s", s.path, s.bucket.store, what), batchlog.ErrFallback)
}

// noRoom returns the error for a snapshot that could not be stored on disk.
func (s *snapshot) noRoom(err error) error {
	return fmt.Errorf("%q in %s needs room for a while in %s: %w; %w", s.path, s.bucket.store, os.TempDir(), err, batchlog.ErrFallback)
}

// readError says whether the snapshot is damaged, or could not be read.
func (s *snapshot) readError(err error) error {
	switch {
	case s.body.err != nil:
		return &objectstore.Error{Op: objectstore.OpGet, Store: s.bucket.store.String(), Path: string(s.path), Err: s.body.err}
	case errors.Is(err, batchlog.ErrFallback), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, batch.ErrNewer), errors.Is(err, catalog.ErrNewer):
		return fmt.Errorf("%q in %s: %w; %w", s.path, s.bucket.store, err, batchlog.ErrFallback)
	}
	return s.wrong(err.Error())
}

// content describes the first difference between the chunks and payloads of a
// batch and those of the file, or returns "".
func (c *comparison) content(ctx context.Context, l *batchlog.Batch) (string, error) {
	if what, err := c.payloads(ctx, l); what != "" || err != nil {
		return what, err
	}
	return c.chunks(ctx, l)
}

// relate is [bucket.compare], also for a file that began with a snapshot.
func (p *puller) relate(ctx context.Context) (*relation, error) {
	if !p.whole {
		return p.bucket.compare(ctx, p.db)
	}
	head, err := p.bucket.head(ctx)
	if err != nil {
		return nil, err
	}
	if head == nil || head.Number < p.last.Number {
		return nil, p.bucket.missing(batchlog.Path(p.last.Number))
	}
	r := &relation{local: p.local, head: head, previous: p.last}
	if head.After != p.local {
		r.from = p.last.Number + 1
	}
	return r, nil
}

var _ transactions = (*replica.Image)(nil)
