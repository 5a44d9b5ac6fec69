package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer/ignore"
)

// PurgeReport says what a purge did, or would do.
type PurgeReport struct {
	ForgetReport
	// Paths are all that the purged files and directories ever had, sorted. OtherPaths are
	// those among them that no pattern matches: their earlier and later names.
	Paths, OtherPaths []string
	// Namesakes are those of OtherPaths that other files have had too. These files stay, although
	// they may be earlier versions that were replaced by a rename. Another purge of such a path takes them.
	// The conflict copies that a replay made of the purged files are listed here too.
	Namesakes []string
	// Shared counts their payloads that stay, because other files have the same content.
	Shared int64
	// Remnants lists every payload that stays and has chunks of the purged files, and every path at which
	// versions of those files stay.
	Remnants []Remnant
	// Policies are the paths whose stored policies go with them.
	Policies []string
	// BarsOldReleases says that releases up to 0.7 can no longer forget in this database; see [DB.Purge].
	BarsOldReleases bool
}

// Remnant is content of purged files that stays, because another payload has it too.
type Remnant struct {
	// Digest is that payload's.
	Digest Digest `json:"digest"`
	// Path is that of a file with the payload. It is empty if no file has it; then
	// [ForgetOptions.Unnamed] frees it, unless an upload is using it.
	Path string `json:"path,omitempty"`
	// Revision has that file at Path. It is zero if the file is there now.
	Revision int64 `json:"revision,omitempty"`
	// Chunks and Bytes count what the payload has of the purged content.
	Chunks int64 `json:"chunks"`
	Bytes  int64 `json:"bytes"`
	// Moved says that an import took a purged file for this one, moved. It is listed even if they share no content.
	Moved bool `json:"moved,omitempty"`
}

// Purge is [DB.Forget] that also removes files and directories from every revision, the
// latest and tagged ones included. Patterns are as in .gitignore, from the root; [DB.Erase] takes a literal path. What ever had
// a matching path goes with all of its versions, under whatever names, and with the parts that
// it was uploaded in. Such paths also leave the marks of runs and the stored policies, except for a
// former path that a node which stays has had too. Without a
// Keep option every revision stays. [DB.Compact] then erases the bytes. It makes one revision, and takes
// a few hundred bytes of memory for each version that the history has.
//
// An import takes equal content at another path for a move. The purge of a directory, or of DIR/*, follows no
// such move into or out of it. The versions outside stay, and are among the Remnants. If a file moved in and out
// again, releases up to 0.7 refuse to forget, purge or store a policy afterwards, since they would damage its history.
//
// It changes nothing, and returns StatusNotFound, when nothing matches; and StatusInvalidArgument
// for a malformed pattern, when everything matches, or when a file that would go is still
// there under a path that does not match. Its other errors are those of Forget.
func (db *DB) Purge(ctx context.Context, patterns []string, options *ForgetOptions) (*PurgeReport, error) {
	return db.PurgeExcept(ctx, patterns, nil, options)
}

// PurgeExcept is [DB.Purge] that leaves the nodes with the spared entities, and the directories that they were ever in.
func (db *DB) PurgeExcept(ctx context.Context, patterns []string, spared []int64, options *ForgetOptions) (*PurgeReport, error) {
	const op = "purge"
	rules := new(ignore.Rules)
	for _, pattern := range patterns {
		if err := rules.Add(pattern); err != nil {
			return nil, withOp(op, invalid("patterns: %v", err))
		}
	}
	matches := func(path string, directory bool) bool { return rules.Match(localname.Unescape(path), directory) }
	selection := &tree.Selection{Match: matches, Pattern: !rules.OnlyPaths(), Spared: spared}
	report, err := db.forget(ctx, op, orZero(options), engine.ForgetOptions{Purge: selection})
	if err != nil {
		return nil, err
	}
	if report.Purge == nil {
		return nil, withOp(op, notFound("the database is empty"))
	}
	purged := &PurgeReport{
		ForgetReport: *newForgetReport(report), Paths: report.Purge.Paths, OtherPaths: report.Purge.Others,
		Namesakes: report.Purge.Namesakes, Shared: report.Shared, Policies: report.Purge.Policies, BarsOldReleases: report.Purge.Rules != nil,
	}
	for _, r := range report.Remnants {
		purged.Remnants = append(purged.Remnants, Remnant(r))
	}
	return purged, nil
}

// Purged returns how many files and directories the commit of a purge removed from all revisions.
// It is zero for other commits.
func (t *Transaction) Purged() (nodes int64) {
	for _, f := range t.Facts {
		count, isDocument := f.Value.(*Document)
		if isDocument && f.Entity == catalog.Root && f.Attribute == catalog.AttributePurge {
			_ = count.Decode(&nodes) // what is no number counts as none
		}
	}
	return nodes
}

// LastPurge returns the revision of the latest purge, or zero if there was none. A program that
// keeps content of the database elsewhere can tell by it that a missing node was not merely
// removed. It returns StatusClosed after Close.
func (db *DB) LastPurge() (revision int64, err error) {
	err = db.view(context.Background(), catalog.Live, false, func(v *catalog.View) error {
		note, err := v.Note(catalog.AttributePurge)
		revision = note.Revision
		return err
	})
	return revision, withOp("last_purge", err)
}
