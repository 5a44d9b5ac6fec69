package engine

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"

	"github.com/stardustdb/stardust/internal/db/salvage"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// RepairOptions are the options of [Repair].
type RepairOptions struct {
	Credentials *seal.Credentials // of an encrypted file
	Logger      *slog.Logger
	Progress    func(SalvageProgress) // may be nil
	Copies      salvage.OpenFunc      // may be nil
	Hook        container.Hook        // for tests
}

// Repaired is what a repair found and saved, and where the damaged file is now.
type Repaired struct {
	Found *salvage.Found
	Plan  *salvage.Plan
	Aside string
	// StillRead says that others have the damaged file open.
	StillRead bool
}

// Repair replaces a damaged file with everything verifiable in it, and keeps it under its
// name with ".damaged" added. No writer gets in from the first read to the end.
func Repair(ctx context.Context, path string, o RepairOptions) (*Repaired, error) {
	wreck, err := container.OpenWreck(path, o.Credentials)
	if err != nil {
		return nil, &OpenError{path, err}
	}
	defer wreck.Close()
	if !wreck.Recognized() {
		return nil, &OpenError{path, container.ErrNotDatabase}
	}
	aside := wreck.Path() + ".damaged"
	if err := wreck.CheckAside(aside); err != nil {
		return nil, asideError(err)
	}
	b, err := planRebuild(ctx, path, wreck, o.Copies, o.Progress)
	if err != nil {
		return nil, err
	}
	for _, c := range b.found.Chunks {
		if !c.Local() {
			return nil, ErrPartial
		}
	}
	err = fillDraft(wreck.Path()+".repaired", container.Options{Logger: o.Logger, Seal: wreck.Sealing(), Hook: o.Hook},
		func(target *File) error { return b.fill(ctx, target) },
		func(c *container.Container) error { return asideError(c.CloseOver(wreck, aside)) })
	return &Repaired{b.found, b.plan, aside, wreck.HasReaders()}, err
}

// asideError says what to do about a file in the place for the damaged one.
func asideError(err error) error {
	if taken, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrExist) {
		return &ExistsError{taken.Path + " already exists, and that name is needed for the damaged database: move it away"}
	}
	return err
}
