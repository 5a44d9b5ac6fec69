package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/objectstore"
)

// RevisionFlag is a point of the history on the command line, as history.Resolve takes it. A nil
// pointer and the zero value mean the latest. It is a pflag.Value. The number of a tag or time
// is known once a view was taken.
type RevisionFlag struct {
	IsSet  bool
	Text   string
	Number int64
	// paths are those that the command reads, and none if it does not read the tree. With
	// copies, it copies all that is beneath them.
	paths  []string
	copies bool
	// exports says that the command is refused if the revision lies in the middle of a run, unless it was named.
	exports bool
}

// Set implements pflag.Value.
func (r *RevisionFlag) Set(text string) error {
	*r = RevisionFlag{}
	if text = strings.TrimSpace(text); text == history.Latest {
		return nil
	}
	if text == "" || text[0] == '-' {
		return fmt.Errorf("%q is not a revision; give a number from stardust log, a time, a tag, or latest", text)
	}
	r.IsSet, r.Text = true, text
	r.Number, _ = history.Number(text)
	return nil
}

// String implements pflag.Value.
func (r *RevisionFlag) String() string { return r.Text }

// Type implements pflag.Value.
func (r *RevisionFlag) Type() string { return "revision" }

// NoteRevisionsLikeYears says of a flag such as --at 2026 that it names a revision. Scripts pass every number, so it cannot be refused.
func NoteRevisionsLikeYears(e *Env, cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		r, isRevision := f.Value.(*RevisionFlag)
		if year := int64(e.Now().Year()); isRevision && year-10 < r.Number && r.Number <= year {
			e.Notice("--%s %s is read as a revision, not as a year (write %d-12-31)", f.Name, r.Text, r.Number)
		}
	})
}

// Resolve returns the number of a revision of a database; zero when none was given.
func (r *RevisionFlag) Resolve(db *stardust.DB) (int64, error) {
	if !r.IsSet {
		return 0, nil
	}
	return history.Resolve(db, r.Text, time.Now())
}

// ResolveAtRemote returns the number of a revision of the database at a remote. db, if not nil, may have that remote's key.
func (r *RevisionFlag) ResolveAtRemote(ctx context.Context, e *Env, from open.Remote, db *stardust.DB) (number int64, err error) {
	if _, ok := history.Number(r.Text); ok || !r.IsSet {
		return r.Number, nil
	}
	resolve := func(other *stardust.DB) error {
		found, err := r.Resolve(other)
		if err == nil {
			number = found
		}
		return err
	}
	if from.File != "" {
		err = from.InFile(ctx, &e.Opener, db, false, resolve)
	} else {
		err = from.InBucket(ctx, &e.Opener, db, func(store objectstore.Store) error {
			err := withMetadataClone(ctx, store, 0, resolve)
			if IsForgotten(err) {
				return resolveBeforeForgets(ctx, store, resolve, err)
			}
			return err
		})
	}
	return number, err
}

// IsForgotten reports whether an error says that a revision was forgotten.
func IsForgotten(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == stardust.CodeForgotten
}

// resolveBeforeForgets looks for a forgotten revision in a bucket. It calls resolve with the states
// before the forgets that can still be undone, in a binary search for the latest state in which
// resolve succeeds. If there is no such state, it returns failure.
func resolveBeforeForgets(ctx context.Context, store objectstore.Store, resolve func(*stardust.DB) error, failure error) error {
	points, err := bucketdb.UndoPoints(ctx, store)
	if err != nil {
		return err
	}
	for len(points) > 0 {
		middle := len(points) / 2
		switch err := withMetadataClone(ctx, store, points[middle], resolve); {
		case err == nil:
			points, failure = points[middle+1:], nil
		case errors.Is(err, stardust.StatusNotFound):
			points = points[:middle]
		default:
			return err
		}
	}
	return failure
}

// withMetadataClone calls fn with a temporary clone, without content, of a revision or zero for the latest:
// a bucket has no other index of tags and times. It is encrypted if the bucket is.
func withMetadataClone(ctx context.Context, store objectstore.Store, at int64, fn func(*stardust.DB) error) error {
	dir, err := system.MkdirTemp("stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "tables")
	if _, err := bucketdb.Clone(ctx, store, file, &bucketdb.PullOptions{At: at, Keep: bucketdb.KeepRead}); err != nil {
		return err
	}
	options := &stardust.Options{ReadOnly: true, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
	if encrypted, ok := store.(*bucketdb.EncryptedStore); ok {
		options.Encryption = &stardust.Encryption{Like: encrypted}
	}
	db, err := stardust.Open(file, options)
	if err != nil {
		return err
	}
	if err := fn(db); err != nil {
		return errors.Join(err, db.Close())
	}
	return db.Close()
}

// ForPaths records the paths that a command reads, so that it can warn of unfinished runs there. No
// path means the root.
func (r *RevisionFlag) ForPaths(paths ...string) *RevisionFlag {
	r.paths = []string{""}
	if len(paths) > 0 {
		r.paths = paths
	}
	return r
}

// ForCopyOf names the path that a command copies, whose result would pass for a whole backup. --quiet then does not
// hide the warning of an unfinished run.
func (r *RevisionFlag) ForCopyOf(path string) *RevisionFlag {
	r.copies = true
	return r.ForPaths(path)
}

// ForExportOf is ForCopyOf for a command that exports from the tree of [RevisionFlag.TreeToExport].
func (r *RevisionFlag) ForExportOf(path string) *RevisionFlag {
	r.exports = true
	return r.ForCopyOf(path)
}

// TreeToExport returns the tree of a session at the revision. It exports an unfinished run only if a number or a tag was given.
func (r *RevisionFlag) TreeToExport(s *open.Session) stardust.Tree {
	return stardust.Tree(core.Tree(s.Tree).WithNamedRevision(reads.IsNumberOrTag(s.DB, r.Text)))
}

// View returns the database as it was at the revision.
func (r *RevisionFlag) View(db *stardust.DB, t *ui.Terminal) (view *stardust.Snapshot, err error) {
	if r == nil {
		return db.Snapshot()
	}
	if r.IsSet {
		r.Number, err = r.Resolve(db)
		if err != nil {
			return nil, err
		}
		view, err = db.AsOf(r.Number)
	} else {
		view, err = db.Snapshot()
	}
	if err == nil {
		r.WarnIfIncomplete(db, view.Revision(), t)
	}
	return view, err
}

// WarnIfIncomplete says if what the command reads at a revision may not be a whole backup, unless the revision was named by its number.
func (r *RevisionFlag) WarnIfIncomplete(db *stardust.DB, number int64, t *ui.Terminal) {
	if _, exact := history.Number(r.Text); exact && r.IsSet || len(r.paths) == 0 {
		return
	}
	say := t.Notice
	if r.copies {
		say = t.Warn
	}
	if !r.exports || reads.IsNumberOrTag(db, r.Text) {
		r.warnUnfinished(db, number, say)
	}
	r.warnRescued(db, number, say)
	r.warnOfMissedRevision(db, number, say)
}

// warnRescued warns if a revision was lost and a repair has brought it back, unless the command
// reads only paths that the revision's run wrote.
func (r *RevisionFlag) warnRescued(db *stardust.DB, number int64, say func(string, ...any)) {
	annotation, _ := (*core.DB)(db).Replica().Annotation(context.Background(), tree.AttributeRescuing, number) // the command's own reads report damage
	if annotation.Value == nil {
		return
	}
	var destinations []string
	for t, err := range db.Tree().Commits(number) {
		if err == nil { // the command's own reads report damage
			destinations = destinationsOf(&t)
		}
		break
	}
	outside := func(path string) bool {
		return !slices.ContainsFunc(destinations, func(top string) bool {
			return treepath.Within("/"+CleanPath(path), top)
		})
	}
	if slices.ContainsFunc(r.paths, outside) {
		say("warning: %s is revision %d, which a repair brought back, so what the lost commits did not change may be newer there; "+
			"stardust log lists the earlier revisions", cmp.Or(r.Text, history.Latest), number)
	}
}

// warnUnfinished warns if a revision lies in the middle of a run, such as an import, that writes to
// the paths which the command reads.
func (r *RevisionFlag) warnUnfinished(db *stardust.DB, number int64, say func(string, ...any)) {
	runs, _ := (*core.DB)(db).UnfinishedRuns(number) // the command's own reads report damage
	runs = slices.DeleteFunc(runs, func(run tree.UnfinishedRun) bool {
		return !slices.ContainsFunc(r.paths, func(path string) bool { return pathsOverlap(CleanPath(path), CleanPath(run.Destination)) })
	})
	for len(runs) > 0 { // one line for the destinations of a run
		last := runs[0].LastFinished
		var destinations []string
		for _, run := range runs {
			if run.LastFinished == last {
				destinations = append(destinations, ui.Quote(run.Destination))
			}
		}
		runs = slices.DeleteFunc(runs, func(run tree.UnfinishedRun) bool { return run.LastFinished == last })
		advice := "no run into it has finished"
		if last > 0 {
			advice = fmt.Sprintf("--at %d reads the last finished one", last)
		}
		say("warning: %s is revision %d, in the middle of a run into %s, so files may be missing; %s",
			cmp.Or(r.Text, history.Latest), number, strings.Join(destinations, ", "), advice)
	}
}

// AddAtFlag adds --at to a command that reads.
func AddAtFlag(cmd *cobra.Command, at *RevisionFlag) {
	cmd.Flags().Var(at, "at", "read the tree as it was at this revision, tag or time (see stardust log)")
}

// RevisionTimestamp returns the time of a revision for people, in their zone. --at finds the revision by it.
func RevisionTimestamp(s *open.Session, revision int64, committed time.Time) string {
	if committed.IsZero() {
		return "-"
	}
	return history.Timestamp(s.DB, revision, committed.Local())
}

// warnOfMissedRevision says if a time has selected a revision that was committed while an earlier one was lost, and so lacks
// its files. It ignores damage, which the command's own reads report.
func (r *RevisionFlag) warnOfMissedRevision(db *stardust.DB, number int64, say func(string, ...any)) {
	repairs, _ := (*core.DB)(db).Replica().Annotation(context.Background(), tree.AttributeRescued, math.MaxInt64)
	if !r.IsSet || repairs.Value == nil {
		return
	}
	_, err := (*core.DB)(db).TagRevision(r.Text)
	if err == nil {
		return
	}
	missed := missedRepairedRevision(db, number, r.paths)
	if missed != 0 {
		say("warning: %s is revision %d, which lacks an earlier backup that a repair brought back; --at %d reads that one", r.Text, number, missed)
	}
}

// missedRepairedRevision returns the newest repaired revision whose files the given revision lacks. Such a revision has a higher
// number but no later time, and wrote to one of the paths. It returns zero if there is none, or if a newer import
// has replaced it.
func missedRepairedRevision(db *stardust.DB, number int64, paths []string) int64 {
	when, _ := (*core.DB)(db).RevisionTime(number)
	var missed stardust.Commit
	for t, err := range db.Tree().Commits(number + 1) {
		if err != nil || t.Forgotten || t.Time.After(when) || t.Time.Before(missed.Time) || !isRescued(&t) {
			continue
		}
		if slices.ContainsFunc(paths, func(path string) bool { return wroteTo(db, &t, path) }) && !isLostCommitSuperseded(db, &t, number) {
			missed = t
		}
	}
	return missed.ID
}

func isRescued(t *stardust.Commit) bool {
	return slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool {
		_, set := f.Value.(*stardust.Document)
		return set && f.Entity == 0 && f.Attribute == tree.AttributeRescuing
	})
}

func destinationsOf(t *stardust.Commit) []string {
	run := t.Run()
	if run == nil {
		return nil
	}
	return run.Destinations
}

// wroteTo reports whether a commit's run has a destination at, above or beneath a typed path. Without any
// destination, it reports whether the commit changed something there.
func wroteTo(db *stardust.DB, t *stardust.Commit, path string) bool {
	destinations := destinationsOf(t)
	if len(destinations) > 0 {
		return slices.ContainsFunc(destinations, func(top string) bool { return pathsOverlap(CleanPath(top), CleanPath(path)) })
	}
	before, errBefore := db.AsOf(t.ID - 1)
	after, errAfter := db.AsOf(t.ID)
	if errBefore != nil || errAfter != nil {
		return true // in doubt, warn
	}
	for _, err := range nodes.Compare(after.Tree(), before.Tree(), AbsolutePath(CleanPath(path))) {
		return err == nil
	}
	return false
}

// isLostCommitSuperseded reports whether, as of revision number, each destination of a lost commit has a
// finished run that is newer than that commit.
func isLostCommitSuperseded(db *stardust.DB, lost *stardust.Commit, number int64) bool {
	destinations := destinationsOf(lost)
	for _, name := range (&tree.RunInfo{Destinations: destinations}).Attributes() {
		annotation, _ := (*core.DB)(db).Replica().Annotation(context.Background(), name, number)
		runInfo, _ := tree.ParseRunInfo(annotation.Value)
		when, _ := (*core.DB)(db).RevisionTime(annotation.Revision)
		if !runInfo.Finished || runInfo.Adds || !when.After(lost.Time) {
			return false
		}
	}
	return len(destinations) > 0
}

// lastRevisionShowing returns a revision that shows the last version of a path that is gone. A directory
// has its contents there, also if they were deleted before it.
func lastRevisionShowing(s *open.Session, path string, last nodes.PathVersion) (int64, error) {
	if IsDirectory(last.Record) && last.Removed {
		deletion, err := history.DeletionOf(s.DB, s.Tree, path)
		if err != nil || deletion.From == AbsolutePath(path) {
			return deletion.At, err
		}
	}
	find, revision := s.DB.KeptFrom, last.Since
	if IsDirectory(last.Record) {
		find, revision = s.DB.KeptBefore, last.Until
	}
	view, err := find(revision)
	if err != nil {
		return 0, err
	}
	return view.Revision(), nil
}

// SessionForDeletedPath returns a session in which a path can be read: s itself or, if the file was deleted,
// a session at the last revision that had the file.
func SessionForDeletedPath(ctx context.Context, e *Env, s *open.Session, path string) (*open.Session, error) {
	_, err := ResolvePath(s, CleanPath(path))
	removed, ok := errors.AsType[*removedError](err)
	if !ok {
		return s, nil // the caller's own read reports any error
	}
	if removed.directory {
		return nil, ui.About(AbsolutePath(CleanPath(path)), fmt.Errorf("was a directory; stardust export --at %d copies what was in it", removed.shownAt))
	}
	view, err := s.DB.AsOf(removed.shownAt)
	if err != nil {
		return nil, err
	}
	e.Notice("%s was removed or moved by revision %d; this is its last version", ui.Quote(AbsolutePath(CleanPath(path))), removed.until)
	return &open.Session{DB: s.DB, Tree: view.Tree().WithContext(ctx), File: s.File}, nil
}

// CommitTime returns when a transaction was committed.
func CommitTime(s *open.Session, revision int64) (time.Time, error) {
	at, err := reads.CommitTime(s.DB, revision)
	return at.UTC(), err
}
