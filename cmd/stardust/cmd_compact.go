package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newCompactCommand(e *env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "compact FILE",
		Short: "Return free space to the file system",
		Long: `Return the database's free space, such as that left by forget, to the file system.
Others can keep reading. Free space at the end is truncated, and the rest becomes
holes, which reduce disk usage but not file length (du shows this, ls does not).
Copies made with cp or rsync --sparse keep the holes. On file systems without holes,
only the end is freed. A backup contains no free space.

It is safe to interrupt compact and run it again. It exits with 1 if a reader keeps
it from erasing something that was forgotten.`,
		Example: `  stardust forget photos.stardust --keep-within 90d
  stardust compact photos.stardust`,
		Args:    arguments(1, 1),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return e.Write(ctx, args[0], false, func(s *open.Session) error { return runCompact(ctx, s, e, asJSON) })
		},
		ValidArgsFunction: complete(e, completeFile),
	}
	jsonFlag(cmd, &asJSON)
	return cmd
}

func runCompact(ctx context.Context, s *open.Session, e *env, asJSON bool) error {
	b := e.NewBar("compact", 0)
	var last stardust.CompactProgress
	report, err := s.DB.Compact(ctx, &stardust.CompactOptions{Progress: func(p stardust.CompactProgress) {
		last = p
		b.SetTotal(p.TotalBytes)
		b.Set(p.Bytes)
	}})
	b.Done(last.Bytes)
	if err != nil {
		return ui.Stopped(ctx, err, "the space freed so far stays free; compact again for the rest")
	}
	if err := printCompacted(e, report, asJSON); err != nil || !report.Unerased {
		return err
	}
	return errors.New("some forgotten content or names are not erased yet, since a reader is using the database; run compact again when it has ended")
}

func printCompacted(e *env, report *stardust.CompactReport, asJSON bool) error {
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
