package care

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newBackupCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup FILE COPY",
		Short: "Copy the database to a new file while it is in use",
		Long: `Copy the database, as of the start of the backup, to the new file COPY, even while
another process writes to it. Every chunk is verified. COPY must not exist, and
appears only when complete. To back up a directory, use stardust import.`,
		Example: `  stardust backup photos.stardust /mnt/backup/photos-2026-12.stardust`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := cli.RequireArguments(2, 2)(cmd, args); err != nil {
				return ui.Usagef("%w; %s", err, directoryBackupAdvice(args))
			}
			return nil
		},
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			err := e.Read(ctx, args[0], nil, func(s *open.Session) error {
				b := e.NewBar("backup", 0)
				var last stardust.ScanProgress
				err := s.DB.Backup(ctx, args[1], &stardust.BackupOptions{
					Progress: func(p stardust.ScanProgress) {
						last = p
						b.Scan(p)
					},
				})
				b.Done(last.Bytes)
				if err != nil {
					return ui.Stopped(ctx, err, "no backup was made")
				}
				info, err := os.Stat(args[1])
				if err != nil {
					return err
				}
				e.Printf("Backed up %s of content to %s (%s).\n", ui.Size(last.Bytes), e.Name(args[1]), ui.Size(info.Size()))
				return nil
			})
			if err != nil && ctx.Err() == nil && slices.ContainsFunc(args, isLocalDirectory) {
				return fmt.Errorf("%s; %s", ui.Explain(err), directoryBackupAdvice(args))
			}
			return err
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	return cmd
}

func isLocalDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir() && !open.IsBucket(path)
}

// directoryBackupAdvice returns advice for a user who gave backup a directory, as other backup programs expect.
func directoryBackupAdvice(args []string) string {
	file, dirs := "FILE", []string(nil)
	for _, arg := range args {
		if isLocalDirectory(arg) {
			dirs = append(dirs, pathWithOwnName(arg))
		} else {
			file = open.Redacted(arg)
		}
	}
	if dirs == nil {
		dirs = []string{"DIR"}
	}
	return "to back up a directory, run " + ui.Command(slices.Concat([]string{"import", file}, dirs, []string{"--into", "/", "--delete"})...)
}

// pathWithOwnName returns a form of a local path that --into stores apart from other directories, unlike "." or "..".
func pathWithOwnName(path string) string {
	full, err := filepath.Abs(path)
	if err != nil || filepath.IsLocal(path) && filepath.Clean(path) != "." {
		return path
	}
	return full
}
