package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/bucketurl"
	queue "github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// importFlags holds the flags of import.
type importFlags struct {
	transferFlags
	file        string // the database, as it was given
	delete      bool
	patterns    patterns
	skipCaches  bool
	oneDevice   bool
	followLinks bool
	excluded    bool // excluded files are deleted too
	allowEmpty  bool
	strict      bool
	dryRun      bool
	readAll     bool
	message     string
	attributes  attributesFlag
	tag         string
	job         jobFlags
	preserve    preserveSelection
	time        time.Time // the time to give the commits; zero means the present
	detailed    bool      // exit with ui.ExitPartial
}

func newImportCommand(e *cli.Env) *cobra.Command {
	im := importFlags{preserve: preserveSelection{Preserve: stardust.PreserveAll()}}
	var under, when string
	cmd := &cobra.Command{
		Use:   "import FILE DIR [PATH]",
		Short: "Back up: copy local files and directories into the database",
		Long: `Copy the contents of the local directory DIR into the database directory PATH (the
root by default). FILE and PATH are created if missing. DIR may also be a single
file. A new PATH that also exists on the local disk may be meant as a second source,
so create that one with stardust mkdir. So may a PATH that the last import has filled from
the local PATH: to give it another source, add --series.

With --into PATH, every argument after FILE is a source. Each is stored at its own path
below PATH, so /etc becomes PATH/etc. If one source is missing, the others are still
imported. On Windows a source is stored without its drive letter. If another drive has
that path already, it goes into a directory that is named for its drive.
Import a snapshot whose path changes with a fixed PATH and without --into, so that it
replaces the previous snapshot, and with --series, so that its backups can expire.

Content is stored only once. Files with unchanged content keep their revision;
others get a new version. Files whose size, times and inode match an earlier import
are not reread unless --read-all is given. Symbolic links are stored as links, except
with --follow-links. Special files are skipped and reported. Failures are reported and do
not stop the import. To resume an interrupted import, run it again.

Up to 16,384 changes are one commit, so readers never see half of a folder. A larger
import commits in steps, and one that takes long commits once an hour.

--delete makes PATH match DIR exactly: missing files are removed, renamed files are
moved, and the old state stays in the history. Patterns use gitignore syntax. The
last match wins, so --include can override an earlier exclusion. With --into, a
pattern that is a full path, such as /var/tmp, excludes just that path.

Permissions, times and holes are always recorded. By default, so are owners, hard links
and extended attributes. To record only some of those, list them in --preserve: owner,
xattrs (user extended attributes), hardlinks, and privileges (with xattrs, also the
other extended attributes, such as access lists).`,
		Example: `  stardust import photos.stardust ~/Pictures
  stardust import work.stardust src projects/app --delete --exclude '*.o' --dry-run
  stardust import host.stardust /home /etc --into / --delete -q --no-create --passphrase-command 'pass show backup'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("into") {
				return cli.RequireArguments(2, -1)(cmd, args)
			}
			if len(args) > 3 {
				return ui.Usagef("%w; several sources need --into PATH", cli.RequireArguments(2, 3)(cmd, args))
			}
			return cli.RequireArguments(2, 3)(cmd, args)
		},
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cmd.Flags().Changed("time") {
				if im.time, err = parseBackupTime(when, e.Now()); err != nil {
					return ui.Usagef("--time %s: %w", ui.Quote(when), err)
				}
			}
			if err := im.attributes.parse(e); err != nil {
				return err
			}
			if !cmd.Flags().Changed("into") {
				if err := im.checkSecondSource(cmd.Context(), e, args[0], args[1], cli.OptionalArgument(args, 2)); err != nil {
					return err
				}
				return im.run(cmd.Context(), e, args[0], oneSource(args[1], cli.CleanPath(cli.OptionalArgument(args, 2))))
			}
			return im.run(cmd.Context(), e, args[0], sourcesUnder(cli.CleanPath(under), args[1:]))
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal, cli.CompletePath),
	}
	im.addFlags(cmd)
	im.job.addFlags(cmd)
	im.addSelectionFlags(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&im.delete, "delete", false, "remove anything in PATH that is not in DIR")
	flags.BoolVarP(&im.followLinks, "follow-links", "L", false, "store what symbolic links lead to, instead of the links")
	flags.BoolVar(&im.excluded, "delete-excluded", false, "like --delete, but also remove excluded files from PATH")
	flags.BoolVarP(&im.dryRun, "dry-run", "n", false, "print what would change without changing anything")
	flags.StringVarP(&im.message, "message", "m", "", "message for the import's revision in the history")
	im.attributes.add(cmd, "set these attributes on PATH in the same commit")
	flags.StringVar(&im.tag, "tag", "", "tag the import's revision with this name, if nothing failed")
	flags.BoolVar(&im.readAll, "read-all", false, "also read files that seem unchanged")
	flags.StringVar(&under, "into", "", "import several files and directories, each to its own path below this `PATH`")
	flags.StringVar(&when, "time", "", "record the import as made at this earlier `time`")
	flags.BoolVar(&im.detailed, "detailed-exit-code", false, "exit with 3, not 1, if the import finished but some files failed")
	return cmd
}

// parseBackupTime reads the time of a backup that was made earlier.
func parseBackupTime(text string, now time.Time) (time.Time, error) {
	when, err := parse.Time(text, now)
	switch {
	case err != nil:
	case when.After(now.Add(time.Second)): // a time given to the second means the end of that second
		err = fmt.Errorf("means %s, which is still to come", when.Format(time.DateTime))
	case when.Unix() <= 0:
		err = errors.New("is not after the start of 1970")
	}
	return when, err
}

// addSelectionFlags adds the flags that select which files and metadata are imported.
func (im *importFlags) addSelectionFlags(cmd *cobra.Command) {
	im.patterns.addFlags(cmd)
	cmd.Flags().BoolVar(&im.skipCaches, "exclude-caches", false, "skip the contents of directories that have a CACHEDIR.TAG")
	cmd.Flags().BoolVarP(&im.oneDevice, "one-file-system", "x", false, "stay on DIR's file system")
	addAllowEmptyFlag(cmd, &im.allowEmpty, "DIR")
	cmd.Flags().BoolVar(&im.strict, "strict", false, "with --delete, refuse instead of warning if another host imports into PATH too")
	addPreserveFlag(cmd, &im.preserve, "keep")
}

// run imports sources as one run.
func (im *importFlags) run(ctx context.Context, e *cli.Env, file string, list *sourceList) error {
	im.quiet, im.file = e.Quiet, file
	if err := im.check(); err != nil {
		return err
	}
	if err := cli.CheckNotDirectory(e, file); err != nil {
		return err
	}
	if list.err != nil {
		return list.err
	}
	if err := im.patterns.apply(&e.Terminal, list); err != nil {
		return err
	}
	var report *stardust.TransferReport
	var err error
	if im.dryRun {
		err = e.ReadOrNothing(ctx, file, func(s *open.Session) (err error) {
			report, err = im.printDryRun(ctx, e, s, list)
			return err
		})
	} else {
		err = e.Write(ctx, file, true, func(s *open.Session) (err error) {
			report, err = im.store(ctx, e, s, list)
			return err
		})
		err = ui.Stopped(ctx, err, "run the same command again to continue")
	}
	if err != nil {
		return err
	}
	for _, doubt := range list.doubts {
		e.Warn("%v", doubt)
	}
	if err = failedFilesError(report); err == nil && len(list.doubts) > 0 {
		err = errors.New("everything else is done, but " + ui.Plural(int64(len(list.doubts)), "exclusion has", "exclusions have") + " two readings")
	}
	if err != nil && im.detailed {
		return ui.Partial(err)
	}
	return err
}

// countImportBytes adds up the size of an import in the background, as the total of a visible progress bar. The caller must call
// end, which stops the count and waits for it.
func countImportBytes(ctx context.Context, list *sourceList, b *ui.Bar) (end func()) {
	if !b.Visible() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		total := int64(0)
		count := func(_ string, entry fs.DirEntry, err error) error {
			if err == nil && system.IsRegularEntry(entry) {
				if info, err := entry.Info(); err == nil {
					total += info.Size()
					b.SetTotal(total)
				}
			}
			return ctx.Err()
		}
		for _, source := range list.sources {
			if !source.Excluded {
				_ = filepath.WalkDir(localfs.Resolved(source.Local), count) // the import reports what cannot be read
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// store imports the sources as one run, and prints the outcome.
func (im *importFlags) store(ctx context.Context, e *cli.Env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	before, err := s.DB.Snapshot()
	if err := cmp.Or(err, checkNoFileInPath(s, list.into)); err != nil {
		return nil, err
	}
	defer delayGarbageCollection()()
	tracked, commits := stardust.TrackCommits(ctx)
	report, err := im.transfer(tracked, e, s, list)
	if err == nil {
		err = im.setTag(ctx, e, s, report, cmp.Or(commits.Last(), report.Revision)) // the latest revision may be another writer's
	}
	err = im.summarize(ctx, e, "Imported", list.describeDestinations(report), report, err)
	switch {
	case im.json || err != nil || report.Failed > 0:
	case report.Revision == before.Revision():
		e.Printf("Revision %d, as before.\n", report.Revision)
	default:
		e.Printf("Revision %d.\n", report.Revision)
	}
	return report, err
}

// printDryRun prints what an import would do, for --dry-run.
func (im *importFlags) printDryRun(ctx context.Context, e *cli.Env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	if err := checkNoFileInPath(s, list.into); err != nil {
		return nil, err
	}
	report, err := im.transfer(ctx, e, s, list)
	if err != nil && report.Files == 0 {
		return nil, err
	}
	return report, im.summarize(ctx, e, "Would import", list.describeDestinations(report), report, err)
}

func (im *importFlags) setTag(ctx context.Context, e *cli.Env, s *open.Session, report *stardust.TransferReport, revision int64) error {
	switch {
	case im.tag == "":
		return nil
	case report.Failed > 0:
		e.Notice("revision %d is incomplete and was not tagged; stardust tag can tag it anyway", report.Revision)
		return nil
	}
	// The tag's commit has the time of the import. --print-commit prints the import's own commit, which undo takes.
	return (*core.DB)(s.DB).Run(queue.WithTracker(ctx, nil), &core.RunOptions{Time: im.time}, func(ctx context.Context) error {
		return MoveTag(ctx, e, s.DB, im.tag, revision)
	})
}

// checkNoFileInPath returns an error if a file is at a path, or in place of one of its directories.
func checkNoFileInPath(s *open.Session, path string) error {
	for ; path != ""; path, _ = cli.SplitPath(path) {
		if r, err := nodes.Resolve(s.Tree, path); err == nil && !cli.IsDirectory(r) {
			return ui.About(cli.AbsolutePath(path), bucketurl.ErrNotDirectory)
		}
	}
	return nil
}

// maxNamedDestinations is how many destinations a summary names.
const maxNamedDestinations = 8

// describeDestinations describes the destinations of an import, for its summary.
func (l *sourceList) describeDestinations(report *stardust.TransferReport) string {
	paths := report.Destinations
	if len(paths) == 0 {
		paths = append(paths, cli.AbsolutePath(l.into))
	}
	if more := len(paths) - maxNamedDestinations; more > 0 {
		return fmt.Sprintf("into %s and %d more", strings.Join(paths[:maxNamedDestinations], ", "), more)
	}
	return "into " + strings.Join(paths, ", ")
}

// options returns the import options that the flags ask for, without callbacks.
func (im *importFlags) options(e *cli.Env) *stardust.ImportOptions {
	return &stardust.ImportOptions{
		Workers: im.workers, Delete: im.delete, DeleteExcluded: im.excluded, SkipCaches: im.skipCaches, OneFileSystem: im.oneDevice,
		FollowLinks: im.followLinks, ReadAll: im.readAll, DryRun: im.dryRun, IndexDir: e.IndexDir,
		Host: im.job.host, Series: im.job.series, Time: im.time, Guards: im.guards(e, im.file),
		Preserve: im.preserve.Preserve, OptionalXattrs: !im.preserve.given, Message: im.message, Attributes: im.attributes.document,
		CommitInterval: time.Hour,
	}
}

// transfer imports the sources, with a progress bar.
func (im *importFlags) transfer(ctx context.Context, e *cli.Env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	b := e.NewBar("import", 0)
	scanned := countImportBytes(ctx, list, b)
	options := im.options(e)
	options.Progress, options.Problem = im.progress(b), im.problemPrinter(b)
	options.Change = im.changePrinter(e, cli.AbsolutePath, im.dryRun)
	report, err := s.Tree.ImportSources(ctx, list.sources, options)
	scanned()
	b.Done(report.Bytes)
	return report, UnlessIncomplete(err)
}

// addAllowEmptyFlag adds the flag that turns the guard against an empty source off.
func addAllowEmptyFlag(cmd *cobra.Command, allow *bool, source string) {
	cmd.Flags().BoolVar(allow, "allow-empty", false, "with --delete, go on although "+source+" has no files")
}

// guards returns the safety checks for an import into a database.
func (im *importFlags) guards(e *cli.Env, file string) stardust.Guards {
	return stardust.Guards{
		Strict: im.strict, AllowEmpty: im.allowEmpty, OwnDirs: databaseDirs(e, file),
		SpareOtherHosts: e.Upstream != "" && !im.strict,
		Warning:         func(err error) { e.Warn("warning: %s", ui.Explain(err)) },
	}
}

// isGuardRefusal reports whether an error says that a safety check has refused to begin an import
// or export.
func isGuardRefusal(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && slices.Contains(transfer.GuardCodes(), e.Code)
}

// databaseDirs returns the local directories in which a command's database lives, without links in their
// paths: its bucket, and the cache of replicas. As with a database's file, an import never stores
// them, and an export never changes them.
func databaseDirs(e *cli.Env, file string) (dirs []string) {
	locations := []string{e.Upstream}
	if e.UsesBucket(file) {
		locations = append(locations, file)
		dirs = append(dirs, localfs.Resolved(bucketurl.ReplicasDir()))
	}
	for _, location := range locations {
		dir := open.LocalDir(location)
		if dir != "" {
			dirs = append(dirs, localfs.Resolved(dir))
		}
	}
	return dirs
}

// sourceList is the sources that a command line names.
type sourceList struct {
	into string
	// shared says that each source lies at its own path beneath into, as with --into.
	shared  bool
	sources []stardust.ImportSource
	err     error // why the sources cannot be imported
	// doubts are about patterns that may not have been meant as they were applied. The import fails with them after its work.
	doubts []error
}

// oneSource returns the sources of "import FILE DIR PATH".
func oneSource(local, into string) *sourceList {
	source, err := stardust.SourceInto(into, local)
	return &sourceList{into: into, sources: []stardust.ImportSource{source}, err: err}
}

// sourcesUnder returns the sources of "import FILE --into PATH DIR...".
func sourcesUnder(into string, locals []string) *sourceList {
	sources, err := stardust.SourcesUnder(into, locals...)
	if errors.Is(err, stardust.StatusInvalidArgument) {
		err = ui.Usagef("%s", ui.Explain(err))
	}
	return &sourceList{into: into, shared: true, sources: sources, err: err}
}
