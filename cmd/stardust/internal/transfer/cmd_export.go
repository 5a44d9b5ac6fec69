package transfer

import (
	"context"
	"path/filepath"
	"sync"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/nodes"
)

func newExportCommand(e *cli.Env) *cobra.Command {
	var flags transferFlags
	var at cli.RevisionFlag
	var options stardust.ExportOptions
	var keep preserveSelection
	exclude := patterns{exports: true}
	cmd := &cobra.Command{
		Use:   "export FILE [PATH] DIR",
		Short: "Restore: copy files and directories out of the database to the local disk",
		Long: `Copy the file PATH, or the contents of the directory PATH (the root by default),
into the local directory DIR, which is created if missing.

Identical files are left alone. Files that differ are reported, or overwritten with
--replace. Each file is written atomically, and no name or link can cause a write
outside DIR. --dry-run prints what would change. It may miss that two names collide on a
disk that ignores case; the export reports the pair, and get fetches the second.

If PATH has changes of an import that was interrupted or still runs, the export is refused,
unless --at gives a number or a tag. The message names the last finished revision.

--delete makes DIR match PATH exactly. If some file could not be exported, it removes only
what a file has replaced. It never removes
the database, its key files, or anything on another file system. Excluded files are not written, and
are removed only with --delete-excluded. It warns if it removes files that are newer than
the last import, so try --dry-run first.

New files and directories get their stored permissions, times and holes. Existing ones
get their stored permissions and times with --replace-metadata. Without that, a file that
is overwritten keeps only the permissions that the stored file has too.

Because the database may be untrusted, other metadata is restored only if listed in
--preserve: owner, xattrs (user extended attributes), hardlinks, and privileges (setuid
and setgid bits; with xattrs, also the other extended attributes). The export reports
what it left out or could not apply.

--replace-metadata also takes away access lists, capabilities and setuid bits that the
backup lacks. After an interruption, new directories have the mode 1700 until the next
export finishes them.

To restore a machine, run it as root with --preserve all --numeric-ids.`,
		Example: `  stardust export photos.stardust /tmp/photos
  stardust export work.stardust projects/app src --at 118 --replace
  stardust export host.stardust /mnt/new-disk --preserve all --numeric-ids --passphrase-command 'pass show backup'`,
		Args:    cli.RequireArguments(2, 3),
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.check(); err != nil {
				return err
			}
			path := ""
			if len(args) == 3 {
				path = cli.CleanPath(args[1])
			}
			return e.Read(cmd.Context(), args[0], at.ForExportOf(path), func(s *open.Session) (err error) {
				if options.Exclude, err = exclude.relativeTo(&e.Terminal, args[len(args)-1], localname.Unescape(path), cli.ExistsBelowFunc(s, path)); err != nil {
					return err
				}
				keep.Owner = keep.Owner || options.NumericOwners
				options.Preserve = keep.Preserve
				options.KeyFiles = append([]string{e.Keys.PassphraseFile}, e.Keys.IdentityFiles...)
				options.Source, options.Guards.OwnDirs = open.Redacted(args[0]), databaseDirs(e, args[0])
				s.Tree = at.TreeToExport(s)
				if e.UsesBucket(args[0]) {
					defer collectGarbageSooner()()
				}
				err = flags.runExport(cmd.Context(), e, s, path, args[len(args)-1], &options)
				if status.HasCode(err, stardust.CodeOwnDirectory) {
					return ui.Usagef("%s", ui.Explain(err))
				}
				return err
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath, cli.CompleteLocal),
	}
	flags.addFlags(cmd)
	cli.AddAtFlag(cmd, &at)
	cmd.Flags().BoolVar(&options.Replace, "replace", false, "overwrite local files whose content differs")
	cmd.Flags().BoolVar(&options.Delete, "delete", false, "replace files, and remove anything in DIR that is not in PATH")
	cmd.Flags().BoolVar(&options.ReplaceMetadata, "replace-metadata", false, "give files and directories that exist their stored permissions and times, and what --preserve lists")
	addAllowEmptyFlag(cmd, &options.Guards.AllowEmpty, "PATH")
	exclude.addFlags(cmd)
	cmd.Flags().BoolVar(&options.DeleteExcluded, "delete-excluded", false, "like --delete, but also remove excluded files from DIR")
	cmd.Flags().BoolVarP(&options.DryRun, "dry-run", "n", false, "print what would change without changing anything")
	addPreserveFlag(cmd, &keep, "restore")
	cmd.Flags().BoolVar(&options.NumericOwners, "numeric-ids", false, "restore owners by number and not by name, as on a rescue system")
	cmd.Flags().BoolVar(&options.Sparse, "sparse", false, "turn runs of zeros into holes in all files, not just those that were sparse")
	return cmd
}

func (t *transferFlags) runExport(ctx context.Context, e *cli.Env, s *open.Session, path, to string, options *stardust.ExportOptions) error {
	t.quiet = e.Quiet
	r, err := cli.ResolvePath(s, path)
	if err != nil {
		return err
	}
	defer delayGarbageCollection()()
	b := e.NewBar("export", 0)
	summed := countExportBytes(ctx, s, r.Entity, b)
	options.Workers, options.Progress, options.Problem = t.workers, t.progress(b), t.problemPrinter(b)
	options.Change = t.changePrinter(e, func(path string) string { return filepath.Join(to, path) }, options.DryRun)
	verb, removed := "Exported", "removed"
	if options.DryRun {
		verb, removed = "Would export", "would remove"
	}
	report, err := s.Tree.Export(ctx, path, to, options)
	summed()
	b.Done(report.Bytes)
	noticeMetadataDifferences(e, report, options)
	if report.RemovedNewer > 0 {
		e.Warn("warning: the export %s %s newer than the last recorded import, which no backup may have", removed, ui.Files(report.RemovedNewer))
	}
	return t.finish(ctx, e, verb, "to "+to, report, open.OnFullDisk(to, UnlessIncomplete(err)))
}

// noticeMetadataDifferences says where the exported files differ from what was recorded.
func noticeMetadataDifferences(e *cli.Env, report *stardust.TransferReport, options *stardust.ExportOptions) {
	if n := report.OtherMetadata; n > 0 {
		what := "permissions or times"
		if options.Preserve.Owner {
			what = "permissions, owners or times"
		}
		e.Notice("%s other %s than in the database; --replace-metadata restores them", ui.Plural(n, "path keeps", "paths keep"), what)
	}
	(&preserveSelection{Preserve: options.Preserve}).noticeOmitted(e, report.Omitted, "--replace --replace-metadata")
	if n := report.Ownerless; n > 0 {
		e.Notice("the database records no owner for %s, so none was restored", ui.Files(n))
	}
}

// countExportBytes adds up the size of an export in the background, as the total of a visible progress bar. The caller must call
// end, which stops the count and waits for it.
func countExportBytes(ctx context.Context, s *open.Session, entity int64, b *ui.Bar) (end func()) {
	if !b.Visible() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		total := int64(0)
		for entry, err := range nodes.Walk(s.Tree.WithContext(ctx), entity) {
			if err != nil || ctx.Err() != nil {
				return // the export reports the error
			}
			if entry.Record.Kind == stardust.KindFile {
				total += entry.Record.Size
				b.SetTotal(total)
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
