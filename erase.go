package stardust

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer/ignore"
)

// While a reader keeps erased bytes in the file, [DB.Erase] compacts again after these pauses: about three seconds in all.
const (
	eraseRetries    = 5
	eraseFirstPause = 100 * time.Millisecond
)

// EraseOptions are the options of [DB.Erase]. A nil pointer means the zero value.
type EraseOptions struct {
	// IfExists accepts a path that no revision has, and still erases the bytes of all that was forgotten.
	// Set it to repeat an erase, and for a file that may have expired. For such a file it makes a revision,
	// which has replicas and the next due GC of a bucket erase those bytes too.
	IfExists bool
	// DryRun only reports. It works on a read-only database too, and never reports [StayInUse].
	DryRun bool
	// NoCompact leaves the bytes in the file, and reports [StayUncompacted]. Set it for many erases in a row,
	// and call [DB.Compact] once after them.
	NoCompact bool
}

// EraseReport says what an erase took, and what it left. Its lists are never nil.
type EraseReport struct {
	// Paths are all that the erased files and directories ever had, sorted.
	Paths []string `json:"paths"`
	// Bytes is the stored size of the content that went.
	Bytes int64 `json:"bytes"`
	// Stays is what the database's file, or one that was set aside, still has of them. If it is empty, there is nothing.
	Stays []Stay `json:"stays"`
	// Places names the [Place]s, which keep their copies until a push, and a gc or compaction there.
	Places []string `json:"places"`
	// Policies are the paths whose stored policies went with them.
	Policies []string `json:"policies"`
}

// StayReason says why something outlasts an erase.
type StayReason string

const (
	// StayShared means that another file has the same content, or a part of it. Or an import took that file
	// for one in the erased directory, moved.
	StayShared StayReason = "shared"
	// StayUnnamed means that a payload without a name has it. [ForgetOptions.Unnamed] frees that.
	StayUnnamed StayReason = "unnamed"
	// StayNamesake means that another file had one of the former paths, or is a conflict copy, and may be an earlier version.
	StayNamesake StayReason = "namesake"
	// StayInUse means that a reader keeps bytes of erased or forgotten files. Erase again, with IfExists, once it has ended.
	StayInUse StayReason = "in_use"
	// StayUncompacted means that [EraseOptions.NoCompact] has left the bytes to the next [DB.Compact].
	StayUncompacted StayReason = "uncompacted"
	// StaySetAside means that an earlier file or log of the database lies beside it, and may have what was erased.
	StaySetAside StayReason = "set_aside"
)

// Stay is something that an erase has left in the database's file, or beside it.
type Stay struct {
	Reason StayReason `json:"reason"`
	// Path is that of the other file, with StayShared and StayNamesake.
	Path string `json:"path,omitempty"`
	// Revision has that file at Path, with StayShared. It is zero if the file is there now.
	Revision int64 `json:"revision,omitempty"`
	// Bytes counts what stays of the erased content, with StayShared and StayUnnamed.
	Bytes int64 `json:"bytes,omitempty"`
	// Message says all that for people, and what to do.
	Message string `json:"message"`
}

// Erase removes the file or directory at a path from every revision, and its bytes from the database's
// file and log. It is [DB.Purge] of one literal path, followed by [DB.Compact]: no character is
// a wildcard. All versions go, also those under other names, as far as Purge follows them. Check [EraseReport.Stays] for what is left.
//
// The purge costs the history of what it takes. The compaction rewrites the tables while other writes wait.
// Erases that run at the same time share one rewrite; see also [EraseOptions.NoCompact]. It waits about three
// seconds for readers of the erased content. It may be called in a guest.
//
// It changes nothing, and returns StatusNotFound, if no revision has the path; and StatusInvalidArgument
// for the root, or if a file that had the path is still there under another. After any other error of
// Purge or Compact the bytes may still be there: call it again with IfExists. [DB.Maintain] also finishes it.
func (db *DB) Erase(ctx context.Context, path string, options *EraseOptions) (*EraseReport, error) {
	const op = "erase"
	o := orZero(options)
	purged, err := db.purgePath(ctx, path, o)
	if err != nil {
		return nil, err
	}
	places, err := db.Places(ctx)
	if err != nil {
		return nil, err
	}
	report := newEraseReport(purged, places)
	for _, aside := range db.engine().Container.SetAside() {
		message := fmt.Sprintf("%s was set aside earlier, and may have it too; delete that file once you need nothing from it", aside)
		report.Stays = append(report.Stays, Stay{Reason: StaySetAside, Message: message})
	}
	if o.NoCompact {
		const message = "no revision has it, but its bytes stay in the database's file until the next compact"
		report.Stays = append(report.Stays, Stay{Reason: StayUncompacted, Message: message})
	}
	if o.DryRun || o.NoCompact {
		return report, nil
	}
	var inUse bool
	err = db.run(ctx, op, func(ctx context.Context) (err error) {
		inUse, err = db.eraseForgotten(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if inUse {
		const message = "a reader keeps bytes of erased or forgotten files; erase again, or compact, once it has ended"
		report.Stays = append(report.Stays, Stay{Reason: StayInUse, Message: message})
	}
	return report, nil
}

// purgePath purges one literal path. The result is empty if no revision has it.
func (db *DB) purgePath(ctx context.Context, path string, o EraseOptions) (erased engine.Erased, err error) {
	const op = "erase"
	path, err = runPath("path", path)
	if err != nil {
		return erased, withOp(op, err)
	}
	if path == "/" {
		return erased, withOp(op, invalid("the root cannot be erased; to be rid of everything, remove the database's file"))
	}
	err = db.run(ctx, op, func(ctx context.Context) (err error) {
		if !o.DryRun {
			err = db.writable()
		}
		if err == nil {
			erased, err = db.engine().Erase(ctx, engine.Erasure{Path: path, Expired: o.IfExists}, o.DryRun)
		}
		return err
	})
	switch {
	case !errors.Is(err, StatusNotFound):
		return erased, err
	case o.IfExists:
		return engine.Erased{}, nil
	}
	return erased, withOp(op, notFound("no revision has the path %s; if it has expired, or an erase was cut short, repeat this erase with the option that accepts a missing path", tree.Quote(path)))
}

// eraseForgotten compacts, and reports whether a reader has kept forgotten bytes in the file.
func (db *DB) eraseForgotten(ctx context.Context) (inUse bool, _ error) {
	for retries := 0; ; retries++ {
		report, err := db.engine().Compact(ctx, false, nil)
		if err != nil || !report.Unerased || retries == eraseRetries {
			return report.Unerased, err
		}
		if err := clock.Sleep(ctx, eraseFirstPause<<retries); err != nil {
			return true, err
		}
	}
}

func newEraseReport(purged engine.Erased, places []Place) *EraseReport {
	r := &EraseReport{
		Paths: append([]string{}, purged.Paths...), Bytes: purged.ChunkBytes,
		Stays: []Stay{}, Places: []string{}, Policies: append([]string{}, purged.Policies...),
	}
	for _, place := range places {
		r.Places = append(r.Places, place.Name)
	}
	for _, remnant := range purged.Remnants {
		r.Stays = append(r.Stays, stayOf(remnant))
	}
	for _, path := range purged.Namesakes {
		message := fmt.Sprintf("%s; if that is an earlier version, erase this path as well", tree.DescribeNamesake(path, tree.Quote(path)))
		r.Stays = append(r.Stays, Stay{Reason: StayNamesake, Path: path, Message: message})
	}
	return r
}

func stayOf(r engine.Remnant) Stay {
	stay := Stay{Reason: StayShared, Path: r.Path, Revision: r.Revision, Bytes: r.Bytes}
	switch {
	case r.Path == "":
		stay.Reason = StayUnnamed
		stay.Message = fmt.Sprintf("the payload %s, which no file names, has %d of the bytes too; a forget with the option unnamed frees it", r.Digest, r.Bytes)
	case r.Bytes == 0:
		stay.Message = fmt.Sprintf("an import took an erased file for %s, moved; if that is right, erase this path as well", tree.Quote(r.Path))
	case r.Revision != 0:
		stay.Message = fmt.Sprintf("%s has %d of the bytes too, at revision %d", tree.Quote(r.Path), r.Bytes, r.Revision)
	default:
		stay.Message = fmt.Sprintf("%s has %d of the bytes too", tree.Quote(r.Path), r.Bytes)
	}
	return stay
}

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
	selection := &tree.Selection{Match: matches, Pattern: !rules.OnlyPaths(), Exempt: spared}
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
		note, err := v.Annotation(catalog.AttributePurge)
		revision = note.Revision
		return err
	})
	return revision, withOp("last_purge", err)
}
