package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// Snapshots lists the snapshots, ascending. Other names belong to a later version. The next search
// for the head begins at the last of them.
func (b *Bucket) Snapshots(ctx context.Context) (all []Snapshot, err error) {
	for meta, err := range b.Store.List(ctx, &objectstore.ListOptions{Prefix: SnapshotPrefix}) {
		if err != nil {
			return nil, err
		}
		if s, ok := ParseSnapshot(meta.Path); ok {
			s.Size = meta.Size
			all = append(all, s)
			b.Near(s.Proves())
		}
	}
	return all, nil
}

// Proves returns a batch that the log had when the snapshot was written.
func (s Snapshot) Proves() int64 {
	if s.Kind == Named {
		return s.Number - 1 // a push writes it before its batch
	}
	return s.Number
}

// CheckEnd returns damage if snapshots show that the log has lost its end. Otherwise a clone would
// lack commits without a word, and their packs would pass for garbage. head may be nil.
func (b *Bucket) CheckEnd(ctx context.Context, head *batchlog.Batch, snapshots []Snapshot) error {
	if head == nil {
		head = &batchlog.Batch{Batch: new(bucketformat.Batch)}
	}
	for _, s := range snapshots {
		if s.Proves() <= head.Number {
			continue
		}
		if later, err := b.Log.Has(ctx, s.Proves()); err != nil {
			return err
		} else if later {
			continue // it was written after head was read
		}
		if s.Kind == Spare { // a push may have sent the lost rows again, in fewer batches
			end, err := b.spareEnd(ctx, s)
			if err == nil && head.After.Reaches(end) {
				continue
			}
			if err != nil && !errors.Is(err, damage.Err) {
				return err
			}
		}
		return b.EndsBefore(s)
	}
	return nil
}

// EndsBefore returns the damage of a log that does not reach a snapshot.
func (b *Bucket) EndsBefore(s Snapshot) error {
	return damage.Objectf("the log ends before %q in %s, so its last batches are lost", s.Path(), b.Store)
}

func (b *Bucket) spareEnd(ctx context.Context, s Snapshot) (replica.Position, error) {
	beginning, err := b.beginning(ctx, s, bucketformat.PackListSize(0))
	if err != nil {
		return replica.Position{}, err
	}
	end, err := bucketformat.DecodeSnapshotEnd(beginning, b.Identity, s.Number)
	return end, b.decodeError(s.Path(), err)
}

// PacksOf reads the list of packs at the beginning of a base's snapshot.
func (b *Bucket) PacksOf(ctx context.Context, base bucketformat.Base) (map[bucketformat.Name]int64, error) {
	s := SnapshotOf(base)
	beginning, err := b.beginning(ctx, s, bucketformat.PackListSize(base.Packs))
	if err != nil {
		return nil, err
	}
	packs, err := bucketformat.DecodePackList(beginning, b.Identity, base.Number)
	return packs, b.decodeError(s.Path(), err)
}

func (b *Bucket) beginning(ctx context.Context, s Snapshot, size int64) ([]byte, error) {
	var data bytes.Buffer
	err := b.download(ctx, s.Path(), &objectstore.GetOptions{Range: objectstore.Bounded(0, size)}, &data)
	return data.Bytes(), err
}

// download copies an object that must be there.
func (b *Bucket) download(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions, to io.Writer) error {
	result, err := b.Store.Get(ctx, path, options)
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrInvalidRange) {
		return b.Missing(path)
	}
	if err != nil {
		return err
	}
	defer result.Body.Close()
	if _, err := io.Copy(to, result.Body); err != nil {
		return b.readError(path, err)
	}
	return nil
}

func (b *Bucket) readError(path objectstore.Path, err error) error {
	return &objectstore.Error{Op: objectstore.OpGet, Store: b.Store.String(), Path: string(path), Err: err}
}

// decodeError returns an error of package batch as damage to an object, and others as they are.
func (b *Bucket) decodeError(path objectstore.Path, err error) error {
	if errors.Is(err, bucketformat.ErrCorrupt) || errors.Is(err, bucketformat.ErrNewer) {
		return batchlog.DecodeError(b.Store, path, err)
	}
	return err
}

// withSnapshot downloads a snapshot, and has a function decode it.
func (b *Bucket) withSnapshot(ctx context.Context, s Snapshot, decode func(*io.SectionReader) error) error {
	var object spool.Spool
	defer object.Close()
	if err := b.download(ctx, s.Path(), nil, &object); err != nil {
		return err
	}
	return b.decodeError(s.Path(), decode(io.NewSectionReader(&object, 0, object.Size())))
}

// ReadSnapshot returns the state in a snapshot. Of its last batch only the number and the end are
// known.
func (b *Bucket) ReadSnapshot(ctx context.Context, s Snapshot) (*State, error) {
	var rows *bucketformat.State
	err := b.withSnapshot(ctx, s, func(object *io.SectionReader) (err error) {
		rows, err = bucketformat.DecodeState(object, b.Identity, s.Number, s.Sum)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &State{State: rows, bucket: b, Last: &batchlog.Batch{Batch: &bucketformat.Batch{Number: s.Number, After: rows.Position}}}, nil
}

// NewestSpare returns the last spare of a list, or the zero value.
func NewestSpare(snapshots []Snapshot) (spare Snapshot) {
	for _, s := range snapshots {
		if s.Kind == Spare {
			spare = s
		}
	}
	return spare
}

// ReadSpare returns the state in a spare that is not beyond the head, or nil if that does not end as its batch does.
func (b *Bucket) ReadSpare(ctx context.Context, spare Snapshot, head *batchlog.Batch) (*State, error) {
	s, err := b.ReadSnapshot(ctx, spare)
	if err != nil {
		return nil, err
	}
	own := head
	if spare.Number < head.Number {
		if own, err = b.Log.MustGet(ctx, spare.Number); err != nil {
			return nil, err
		}
	}
	// If the bucket went back, the spare may be of other batches with the same numbers.
	last, err := s.Records(ctx, own.After.Transaction-1, own.After.Transaction, 1)
	endsDifferently := len(last) > 0 && bucketformat.RecordSum(last[0].Bytes) != own.Tip.Record
	if err != nil || s.Position != own.After || endsDifferently {
		return nil, err
	}
	s.Last = own
	return s, nil
}

// Encoded is a snapshot that is ready to be written. The caller closes it.
type Encoded struct {
	Snapshot
	object spool.Spool
}

// Encode returns the snapshot of the state after batch n.
func (b *Bucket) Encode(ctx context.Context, s *bucketformat.State, kind SnapshotKind, n int64) (_ *Encoded, err error) {
	e := &Encoded{Snapshot: Snapshot{Kind: kind, Number: n}}
	if e.Sum, err = s.WriteSnapshot(ctx, &e.object, b.Identity, n); err != nil {
		e.Close()
		return nil, err
	}
	e.Size = e.object.Size()
	return e, nil
}

// Body returns the snapshot's bytes.
func (e *Encoded) Body() objectstore.Body { return objectstore.ReaderAt(&e.object, e.Size) }

// Close frees the snapshot's bytes. e may be nil.
func (e *Encoded) Close() {
	if e != nil {
		e.object.Close()
	}
}

// PutSnapshot writes a snapshot. Whatever has its name is the same, unless it was forged.
func (b *Bucket) PutSnapshot(ctx context.Context, e *Encoded) error {
	// A GC may delete one that no batch names, between the refusal and the comparison.
	return b.BesideGC(func() error {
		err := Create(ctx, b.Store, e.Path(), e.Body())
		if errors.Is(err, objectstore.ErrAlreadyExists) {
			return b.VerifySnapshot(ctx, e.Snapshot)
		}
		return err
	})
}

// VerifySnapshot compares a snapshot with its digest.
func (b *Bucket) VerifySnapshot(ctx context.Context, s Snapshot) error {
	return b.withSnapshot(ctx, s, func(object *io.SectionReader) error {
		return bucketformat.VerifySnapshot(object, s.Sum)
	})
}
