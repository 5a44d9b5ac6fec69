package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

func newBackupCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup FILE COPY",
		Short: "Copy the database to a new file while it is in use",
		Long: `Copy the database, as of the start of the backup, to the new file COPY, even while
another process writes to it. Every chunk is verified. COPY must not exist, and
appears only when complete.`,
		Example: `  stardust backup photos.stardust /mnt/backup/photos-2026-12.stardust`,
		Args:    arguments(2, 2),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return e.read(ctx, args[0], nil, func(s *session) error {
				if !s.db.Encrypted() {
					if err := e.checkPlainCopy(args[1], ""); err != nil {
						return err
					}
				}
				b := e.newBar("backup", 0)
				var last stardust.BackupProgress
				err := s.db.Backup(ctx, args[1], &stardust.BackupOptions{
					Progress: func(p stardust.BackupProgress) {
						last = p
						b.check(p)
					},
				})
				b.done(last.Bytes)
				if err != nil {
					return stopped(ctx, err, "no backup was made")
				}
				info, err := os.Stat(args[1])
				if err != nil {
					return err
				}
				e.printf("Backed up %s of content to %s (%s).\n", humanSize(last.Bytes), e.name(args[1]), humanSize(info.Size()))
				return nil
			})
		},
		ValidArgsFunction: e.complete(completeFile, completeLocal),
	}
	return cmd
}
