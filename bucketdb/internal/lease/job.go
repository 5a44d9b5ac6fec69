package lease

import (
	"context"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
)

// Job is a [Writer] for a task that has no live database file, such as a GC. It is not safe for concurrent use.
type Job struct {
	*Writer
	log jobLog
}

// NewJob returns a Job that continues the log from to.Last, and keeps to.Last up to date. It calls onBatch with
// each later batch, including the Job's own, before that batch becomes to.Last.
func NewJob(to *bucket.Writer, onBatch func(context.Context, *batchlog.Batch) error) *Job {
	j := new(Job)
	j.Writer = NewWriter(&j.log, to)
	j.log = jobLog{j.Writer, onBatch}
	return j
}

// Commit appends batch b, which must follow the current head. It returns the errors of [Writer.Append].
func (j *Job) Commit(ctx context.Context, b *bucketformat.Batch) error {
	return j.Append(ctx, func(to *bucket.Writer) error { return j.log.Append(ctx, to, b) })
}

// jobLog implements Log for a Job, by reading the bucket directly.
type jobLog struct {
	writer  *Writer
	onBatch func(context.Context, *batchlog.Batch) error
}

func (l *jobLog) Read(ctx context.Context, window int) error {
	_, err := l.read(ctx, window)
	return err
}

func (l *jobLog) read(ctx context.Context, window int) (atEnd bool, err error) {
	b := l.writer.bucket
	batches, atEnd, err := b.Log.ReadAfter(ctx, b.Last, window)
	for i := 0; i < len(batches) && err == nil; i++ {
		err = l.advance(ctx, batches[i])
	}
	return atEnd, err
}

func (l *jobLog) CatchUp(ctx context.Context) error {
	atEnd, err := batchlog.ReadToEnd(1, func(window int) (bool, error) { return l.read(ctx, window) })
	if atEnd || err != nil {
		return err
	}
	b := l.writer.bucket
	head, err := b.Head(ctx)
	if err != nil {
		return err
	}
	for next, err := range b.Log.Range(ctx, b.Last.Number+1, batchlog.NumberOf(head)) {
		if err == nil {
			err = l.advance(ctx, next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *jobLog) Append(ctx context.Context, to *bucket.Writer, b *bucketformat.Batch) error {
	if err := to.Append(ctx, b); err != nil {
		return err
	}
	return l.advance(ctx, to.Last)
}

// advance checks that next follows the last batch, passes it to onBatch, and makes it the head.
func (l *jobLog) advance(ctx context.Context, next *batchlog.Batch) error {
	b := l.writer.bucket
	b.RaiseHeadHint(next.Number)
	if err := b.CheckFollows(b.Last, next); err != nil {
		return err
	}
	if err := l.onBatch(ctx, next); err != nil {
		return err
	}
	b.Last = next
	l.writer.Observe(next)
	return nil
}
