package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/salvage"
	"github.com/stardustdb/stardust/internal/seal"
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
	wreck, err := container.OpenWreck(from, o.Credentials)
	if err != nil {
		return nil, nil, &OpenError{from, err}
	}
	defer wreck.Close()
	b := rebuild{report: o.Progress, old: heap.New(wreck)}
	b.found, err = salvage.Read(ctx, wreck, func(done, total int64) {
		b.progress.Read, b.progress.Size = done, total
		b.step()
	})
	if errors.Is(err, catalog.ErrNewer) {
		err = &OpenError{from, err}
	}
	if err != nil {
		return nil, nil, err
	}
	if f := b.found; len(f.Log)+len(f.Nodes)+len(f.Payloads)+len(f.Stored) == 0 && f.Doubt != nil {
		return nil, nil, fmt.Errorf("%s: %w", from, ErrNothingLeft)
	}
	if b.plan, err = salvage.NewPlan(ctx, b.found, b.old); err != nil {
		return nil, nil, err
	}
	for _, p := range b.plan.Payloads {
		b.progress.Total += p.Size
	}
	err = writeDraft(to, o.Logger, cmp.Or(o.Sealing, wreck.Sealing()), func(target *File) error { return b.fill(ctx, target) })
	return b.found, b.plan, err
}
