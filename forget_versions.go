package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ForgetVersions drops earlier versions of files from every revision, as if they had never been
// written: a revision that showed one shows the version before it, or no file. Of each record
// only Entity and Revision are read. Versions that are gone already are passed over. Every
// revision stays readable, and the latest does not change. Otherwise it is as [DB.Forget],
// whose errors it returns.
//
// It changes nothing, and returns StatusInvalidArgument, for a version that is current, is a
// directory's, is shown by a tagged revision, or began with a move; and for one whose path, or
// that of the version before it, was changed by the move of a directory.
func (db *DB) ForgetVersions(ctx context.Context, versions []Record) (*ForgetReport, error) {
	report, err := db.forget(ctx, "forget_versions", ForgetOptions{}, engine.ForgetOptions{Versions: versionIDs(versions)})
	if err != nil {
		return nil, err
	}
	return newForgetReport(report), nil
}

// CheckForgetVersions returns the refusal that [DB.ForgetVersions] would, without looking at
// anything but those files' histories.
func (db *DB) CheckForgetVersions(ctx context.Context, versions []Record) error {
	return withOp("forget_versions", db.view(ctx, catalog.Live, true, func(v *catalog.View) error {
		return tree.CheckDrop(v, versionIDs(versions))
	}))
}

func versionIDs(versions []Record) map[catalog.VersionID]bool {
	ids := make(map[catalog.VersionID]bool, len(versions))
	for _, v := range versions {
		ids[catalog.VersionID{Entity: v.Entity, Revision: v.Revision}] = true
	}
	return ids
}
