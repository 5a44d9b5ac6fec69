package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// importing holds the flags of import.
type importing struct {
	transferFlags
	file       string // the database, as it was given
	delete     bool
	patterns   patterns
	skipCaches bool
	oneDevice  bool
	excluded   bool // removed, too
	allowEmpty bool
	strict     bool
	dryRun     bool
	readAll    bool
	message    string
	tag        string
	job        jobFlags
	preserve   preserve
	time       time.Time // of the commits; zero means the present
	detailed   bool      // exit with ui.ExitPartial
}

func newImportCommand(e *env) *cobra.Command {
	im := importing{preserve: preserve{Preserve: stardust.PreserveAll()}}
	var under, when string
	cmd := &cobra.Command{
		Use:   "import FILE DIR [PATH]",
		Short: "Back up: copy local files and directories into the database",
		Long: `Copy the contents of the local directory DIR into the database directory PATH (the
root by default). FILE and PATH are created if missing. DIR may also be a single
file.

With --into PATH, every argument after FILE is a source. Each is stored at its own path
below PATH, so /etc becomes PATH/etc. If one source is missing, the others are still
imported. On Windows a source is stored without its drive letter. If another drive has
that path already, it goes into a directory that is named for its drive.

Content is stored only once. Files with unchanged content keep their revision;
others get a new version. Files whose size, times and inode match an earlier import
are not reread unless --read-all is given. Symbolic links are stored as links and
never followed; special files are skipped and reported. Failures are reported and do
not stop the import. To resume an interrupted import, run it again.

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
				return arguments(2, -1)(cmd, args)
			}
			if len(args) > 3 {
				return ui.Usagef("%w; several sources need --into PATH", arguments(2, 3)(cmd, args))
			}
			return arguments(2, 3)(cmd, args)
		},
		GroupID: groupTransfer,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cmd.Flags().Changed("time") {
				if im.time, err = pastTime(when, e.Now()); err != nil {
					return ui.Usagef("--time %s: %w", ui.Quote(when), err)
				}
			}
			if !cmd.Flags().Changed("into") {
				noteSecondSource(e, args[1], argument(args, 2))
				return im.run(cmd.Context(), e, args[0], oneSource(args[1], cleanPath(argument(args, 2))))
			}
			return im.run(cmd.Context(), e, args[0], sourcesUnder(cleanPath(under), args[1:]))
		},
		ValidArgsFunction: complete(e, completeFile, completeLocal, completePath),
	}
	im.addFlags(cmd)
	im.job.addFlags(cmd)
	im.addSelection(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&im.delete, "delete", false, "remove anything in PATH that is not in DIR")
	flags.BoolVar(&im.excluded, "delete-excluded", false, "like --delete, but also remove excluded files from PATH")
	flags.BoolVarP(&im.dryRun, "dry-run", "n", false, "print what would change without changing anything")
	flags.StringVarP(&im.message, "message", "m", "", "message for the import's revision in the history")
	flags.StringVar(&im.tag, "tag", "", "tag the import's revision with this name, if nothing failed")
	flags.BoolVar(&im.readAll, "read-all", false, "also read files that seem unchanged")
	flags.StringVar(&under, "into", "", "import several files and directories, each to its own path below this `PATH`")
	flags.StringVar(&when, "time", "", "record the import as made at this earlier `time`")
	flags.BoolVar(&im.detailed, "detailed-exit-code", false, "exit with 3, not 1, if the import finished but some files failed")
	return cmd
}

// pastTime reads the time of a backup that was made earlier.
func pastTime(text string, now time.Time) (time.Time, error) {
	when, err := parse.Time(text, now)
	switch {
	case err != nil:
	case when.After(now.Add(time.Second)): // a second means its end
		err = fmt.Errorf("means %s, which is still to come", when.Format(time.DateTime))
	case when.Unix() <= 0:
		err = errors.New("is not after the start of 1970")
	}
	return when, err
}

// addSelection adds the flags that select which files and metadata are imported.
func (im *importing) addSelection(cmd *cobra.Command) {
	im.patterns.addFlags(cmd)
	cmd.Flags().BoolVar(&im.skipCaches, "exclude-caches", false, "skip the contents of directories that have a CACHEDIR.TAG")
	cmd.Flags().BoolVarP(&im.oneDevice, "one-file-system", "x", false, "stay on DIR's file system")
	allowEmptyFlag(cmd, &im.allowEmpty, "DIR")
	cmd.Flags().BoolVar(&im.strict, "strict", false, "with --delete, refuse instead of warning if another host imports into PATH or beneath it")
	preserveFlag(cmd, &im.preserve, "keep")
}

// run imports sources as one run.
func (im *importing) run(ctx context.Context, e *env, file string, list *sourceList) error {
	im.quiet, im.file = e.Quiet, file
	if err := im.check(); err != nil {
		return err
	}
	if err := checkNotDirectory(e, file); err != nil {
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
			report, err = im.plan(ctx, e, s, list)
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
	if err = leftOut(report); err != nil && im.detailed {
		return ui.Partial(err)
	}
	return err
}

// indexDir is where imports remember what they saw, or empty if there is no
// place.
func indexDir() string {
	caches, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(caches, "stardust", "imports")
}

// scan counts the bytes for the bar, if it is shown, while the import goes on.
// The caller calls the function returned to end it and wait for it.
func scan(ctx context.Context, list *sourceList, b *ui.Bar) (end func()) {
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
