package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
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

It is safe to interrupt compact and run it again.`,
		Example: `  stardust forget photos.stardust --keep-within 90d
  stardust compact photos.stardust`,
		Args:    arguments(1, 1),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return e.write(ctx, args[0], false, func(s *session) error { return s.compact(ctx, e, asJSON) })
		},
		ValidArgsFunction: e.complete(completeFile),
	}
	jsonFlag(cmd, &asJSON)
	return cmd
}

func (s *session) compact(ctx context.Context, e *env, asJSON bool) error {
	b := e.newBar("compact", 0)
	var last stardust.CompactProgress
	report, err := s.db.Compact(ctx, &stardust.CompactOptions{Progress: func(p stardust.CompactProgress) {
		last = p
		b.setTotal(p.TotalBytes)
		b.set(p.Bytes)
	}})
	b.done(last.Bytes)
	if err != nil {
		return stopped(ctx, err, "the space freed so far stays free; compact again for the rest")
	}
	if asJSON {
		return e.printJSON(struct {
			SizeBefore   int64 `json:"sizeBefore"`
			SizeAfter    int64 `json:"sizeAfter"`
			StoredBefore int64 `json:"storedBefore"`
			StoredAfter  int64 `json:"storedAfter"`
			FreeBytes    int64 `json:"freeBytes"`
			Holes        bool  `json:"holes"`
			Tables       bool  `json:"tables"`
			Waiting      bool  `json:"waiting"`
		}(*report))
	}
	e.printf("The file took %s of the disk and takes %s; its length was %s and is %s.\n",
		humanSize(report.StoredBefore), humanSize(report.StoredAfter), humanSize(report.SizeBefore), humanSize(report.SizeAfter))
	if report.Waiting {
		e.notice("another process is reading the database; run compact again later to shrink its tables")
	}
	if !report.Holes {
		e.notice("the file system can't make holes: %s within the file stay free for new content; a backup has no free space", humanSize(report.FreeBytes))
	}
	return nil
}
