package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/stardustdb/stardust/internal/db/salvage"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// SalvageOptions are the options of [Salvage].
type SalvageOptions struct {
	Credentials *seal.Credentials  // of an encrypted file
	Sealing     *container.Sealing // of the new one; nil means the old one's
	Logger      *slog.Logger
	Progress    func(SalvageProgress) // may be nil
}

// SalvageProgress counts the bytes read of the damaged file, then those saved.
type SalvageProgress struct {
	Read, Size   int64
	Saved, Total int64
}

// Salvage writes everything verifiable in a damaged file to a new one. It returns what
// it found and the plan built from that.
func Salvage(ctx context.Context, from, to string, o SalvageOptions) (*salvage.Found, *salvage.Plan, error) {
	if err := checkNew(to, "a salvage"); err != nil {
		return nil, nil, err
	}
	wreck, err := container.ReadWreck(from, o.Credentials)
	if err != nil {
		return nil, nil, &OpenError{from, err}
	}
	defer wreck.Close()
	b, err := planRebuild(ctx, from, wreck, nil, o.Progress)
	if err != nil {
		return nil, nil, err
	}
	err = writeDraft(to, o.Logger, cmp.Or(o.Sealing, wreck.Sealing()), func(target *File) error {
		err := b.fill(ctx, target)
		return cmp.Or(wreck.Overtaken(), err)
	})
	return b.found, b.plan, err
}

// planRebuild reads a wreck, and works out what a new file will have.
func planRebuild(ctx context.Context, path string, wreck *container.Wreck, copies salvage.OpenFunc, progress func(SalvageProgress)) (b *rebuild, err error) {
	b = &rebuild{report: progress}
	b.found, err = salvage.Read(ctx, wreck, func(done, total int64) {
		b.progress.Read, b.progress.Size = done, total
		b.step()
	})
	if errors.Is(err, catalog.ErrNewer) {
		err = &OpenError{path, err}
	}
	if err != nil {
		return nil, err
	}
	if f := b.found; len(f.Log)+len(f.Nodes)+len(f.Payloads)+len(f.Stored) == 0 && f.Doubt != nil {
		return nil, fmt.Errorf("%s: %w", path, ErrNothingLeft)
	}
	b.old = salvage.NewContent(b.found, heap.New(wreck), copies)
	if b.plan, err = salvage.NewPlan(ctx, b.found, b.old); err != nil {
		return nil, err
	}
	if b.plan.Rows.Kept {
		b.pushes = wreck.Pushes()
	}
	for _, p := range b.plan.Payloads {
		b.progress.Total += p.Size
	}
	return b, nil
}
