package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// beginWriting allows changes to the file, and brings a file of an earlier release to the formats that this release
// writes. room is the free space that is enough for that, or zero for a current file.
func (e *Engine) beginWriting(ctx context.Context, room int64) error {
	err := e.Container.Begin()
	if err == nil {
		err = e.retryWithUnusedSpace(func() error { return e.Catalog.Migrate(ctx) })
	}
	if room == 0 || !isDiskFull(err) {
		return err
	}
	// The cause is only quoted, because it may name the smaller need of the one step that has failed.
	return &status.RoomError{
		Need: fmt.Sprintf("to upgrade this file of an earlier release for writing needs %d KiB of free space", (room+1023)>>10),
		Err:  fmt.Errorf("%w: %s", catalog.ErrFull, err.Error()),
	}
}

// ErrOutdatedHolder means that the process that holds the file is of an earlier release, and so cannot be joined.
var ErrOutdatedHolder = fmt.Errorf("%w: the holder is of an earlier release", holder.ErrNoHolder)

// explainRefusal returns ErrOutdatedHolder in place of the error of dialing, if that is the reason. A holder of this
// release migrates the tables before it announces its address, so the address is looked for first.
func (e *Engine) explainRefusal(rank container.GuestRank, refusal error) error {
	_, _, isAnnounced := e.Container.AnnouncedAddress(rank)
	if !isAnnounced || !errors.Is(refusal, holder.ErrNoHolder) {
		return refusal
	}
	var isCurrent bool
	err := e.Catalog.Read(context.Background(), catalog.LatestRevision, func(v *catalog.View) (err error) {
		isCurrent, err = v.IsCurrent()
		return err
	})
	if err != nil || isCurrent {
		return refusal
	}
	return ErrOutdatedHolder
}
