package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newFastCommitsCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use:   "fast-commits FILE [on|off]",
		Short: "Show or change whether small commits flush once",
		Long: `Show or change the file's option fast_commits. With it, a small commit flushes the
disk once instead of twice, and is as durable. A new file has it.

The option raises the format of the tables while it is on. If an older release must use
the file, read docs/design/compatibility.md.`,
		Example: `  stardust fast-commits photos.stardust on`,
		Args:    requireArguments(1, 2),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if len(args) == 1 {
				return e.Read(ctx, args[0], nil, func(s *open.Session) error { return printFastCommits(e, s) })
			}
			if args[1] != "on" && args[1] != "off" {
				return ui.Usagef("unknown setting %s; use on or off", ui.Quote(args[1]))
			}
			return e.Write(ctx, args[0], false, func(s *open.Session) error { return s.DB.SetFastCommits(ctx, args[1] == "on") })
		},
		ValidArgsFunction: complete(e, completeFile),
	}
}

func printFastCommits(e *env, s *open.Session) error {
	info, err := s.DB.Info()
	if err == nil {
		e.Println(map[bool]string{true: "on", false: "off"}[info.FastCommits])
	}
	return err
}
