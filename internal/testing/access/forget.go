package access

import (
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ForgetVersions drops earlier versions of files from every revision, as earlier releases could. Only Entity and
// Revision of each record are used.
func ForgetVersions(ctx context.Context, db *stardust.DB, versions []stardust.Record) (*engine.ForgetReport, error) {
	ids := make(map[catalog.VersionID]bool)
	for _, v := range versions {
		ids[catalog.VersionID{Entity: v.Entity, Revision: v.Revision}] = true
	}
	report, err := Engine(db).Forget(ctx, engine.ForgetOptions{Versions: ids})
	return report, core.WithOp("forget_versions", err)
}
