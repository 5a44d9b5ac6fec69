package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/engine"
	"github.com/stardustdb/stardust/internal/ignore"
)

// PurgeReport says what a purge did, or would do.
type PurgeReport struct {
	ForgetReport
	// Paths are all that the purged files and directories ever had, sorted. OtherPaths are
	// those among them that no pattern matches: their earlier and later names.
	Paths, OtherPaths []string
	// Shared counts their payloads that stay, because other files have the same content.
	Shared int64
}

// Purge is [DB.Forget] that also removes files and directories from every revision, the
// latest and tagged ones included. Patterns are as in .gitignore, from the root. What ever had
// a matching path goes with all of its versions, under whatever names. Without a Keep option
// every revision stays. [DB.Compact] then erases the bytes. It makes one revision, and takes
// a few hundred bytes of memory for each file that the history has.
//
// It changes nothing, and returns StatusNotFound, when nothing matches; and StatusInvalidArgument
// for a malformed pattern, when everything matches, or when a file that would go is still
// there under a path that does not match. Its other errors are those of Forget.
func (db *DB) Purge(ctx context.Context, patterns []string, options *ForgetOptions) (*PurgeReport, error) {
	const op = "purge"
	rules := new(ignore.Rules)
	for _, pattern := range patterns {
		if err := rules.Add(pattern); err != nil {
			return nil, withOp(op, invalid("patterns: %v", err))
		}
	}
	report, err := db.forget(ctx, op, orZero(options), engine.ForgetOptions{Purge: rules.Match})
	if err != nil {
		return nil, err
	}
	if report.Purge == nil {
		return nil, withOp(op, notFound("the database is empty"))
	}
	return &PurgeReport{*newForgetReport(report), report.Purge.Paths, report.Purge.Others, report.Gone.Shared}, nil
}
