package transfer

import (
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/core"
)

// MoveTag sets a tag, and warns if that takes the tag from another revision, which may then be forgotten.
func MoveTag(ctx context.Context, e *cli.Env, db *stardust.DB, name string, revision int64) error {
	old, missing := (*core.DB)(db).TagRevision(name)
	if err := db.SetTag(ctx, name, revision); err != nil {
		return err
	}
	if missing == nil && old != revision {
		e.Notice("the tag %s moved from revision %d to %d, and no longer keeps %d from being forgotten", ui.Quote(name), old, revision, old)
	}
	return nil
}
