package care

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/system"
)

func newCompactCommand(e *cli.Env) *cobra.Command {
	var g gcFlags
	cmd := &cobra.Command{
		Use:   "compact FILE",
		Short: "Give back the space of what was forgotten, in a file or a bucket",
		Long: `Return the database's free space, such as that left by forget, to the file system.
Others can keep reading. Free space at the end is truncated, and the rest becomes
holes, which reduce disk usage but not file length (du shows this, ls does not).
Copies made with cp or rsync --sparse keep the holes. On file systems without holes,
only the end is freed. On btrfs, the volume may gain the space only after
btrfs filesystem defragment -czstd FILE. A backup contains no free space.

It is safe to interrupt compact and run it again. It exits with 1 if a reader keeps
it from erasing something that was forgotten. Run it again when that reader has ended.

For a bucket's URL, compact is the same as gc. It deletes the packs that nothing needs,
and is safe while other machines use the bucket. It leaves what was forgotten less than
a day ago (--keep), so that a mistake can be undone. The first compact after that day
frees the space.`,
		Example: `  stardust forget photos.stardust --keep-within 90d
  stardust compact photos.stardust
  stardust compact s3://backups/home`,
		Args:    cli.RequireArguments(1, 1),
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			return compact(cmd.Context(), e, args[0], &g)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
	g.addFlags(cmd, "for a bucket: ")
	return cmd
}

// Compact does what the command compact does without flags, apart from --json.
func Compact(ctx context.Context, e *cli.Env, file string, asJSON bool) error {
	g := defaultGCFlags()
	g.json = asJSON
	return compact(ctx, e, file, &g)
}

// compact gives back the free space of a file or a bucket.
func compact(ctx context.Context, e *cli.Env, file string, g *gcFlags) error {
	at, isBucket, err := cli.BucketAt(file)
	if err != nil {
		return err
	}
	if isBucket {
		return g.run(ctx, e, at)
	}
	if usual := defaultGCFlags(); g.dryRun || g.keep != usual.keep || g.repack != usual.repack {
		return ui.Usagef("--dry-run, --keep and --repack are for a bucket; %s is a file", ui.Quote(file))
	}
	return e.Write(ctx, file, false, func(s *open.Session) error { return runCompact(ctx, s, e, g.json) })
}

func runCompact(ctx context.Context, s *open.Session, e *cli.Env, asJSON bool) error {
	b := e.NewBar("compact", 0)
	var last stardust.ScanProgress
	report, err := s.DB.Compact(ctx, &stardust.CompactOptions{Progress: func(p stardust.ScanProgress) {
		last = p
		b.SetTotal(p.TotalBytes)
		b.Set(p.Bytes)
	}})
	b.Done(last.Bytes)
	if err != nil {
		return ui.Stopped(ctx, err, "the space freed so far stays free; compact again for the rest")
	}
	err = printCompacted(e, report, asJSON)
	if report.StoredAfter < report.StoredBefore && system.IsBtrfs(s.File) {
		e.Notice("btrfs frees an extent only when all of it is unused, so the volume may have gained less; "+
			"to free the rest, rewrite the file with: btrfs filesystem defragment -czstd %s", ui.ShellWord(s.File))
	}
	if err != nil || !report.Unerased {
		return err
	}
	return errors.New("some forgotten content or names are not erased yet, since a reader is using the database; run compact again when it has ended")
}

func printCompacted(e *cli.Env, report *stardust.CompactReport, asJSON bool) error {
	if asJSON {
		return e.PrintJSON(struct {
			SizeBefore   int64 `json:"sizeBefore"`
			SizeAfter    int64 `json:"sizeAfter"`
			StoredBefore int64 `json:"storedBefore"`
			StoredAfter  int64 `json:"storedAfter"`
			FreeBytes    int64 `json:"freeBytes"`
			Holes        bool  `json:"holes"`
			Tables       bool  `json:"tables"`
			Waiting      bool  `json:"waiting"`
			Unerased     bool  `json:"unerased,omitempty"`
		}(*report))
	}
	e.Printf("The file took %s of the disk and takes %s; its length was %s and is %s.\n",
		ui.Size(report.StoredBefore), ui.Size(report.StoredAfter), ui.Size(report.SizeBefore), ui.Size(report.SizeAfter))
	if report.Waiting && !report.Unerased {
		e.Notice("another process is reading the database; run compact again later to shrink its tables")
	}
	if !report.Holes {
		e.Notice("the file system can't make holes: %s within the file stay free for new content; a backup has no free space", ui.Size(report.FreeBytes))
	}
	return nil
}
