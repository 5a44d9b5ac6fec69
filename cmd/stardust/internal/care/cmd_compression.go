package care

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newCompressionCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "compression FILE [zstd|none]",
		Short: "Show or change how new content is stored",
		Long: `Show or change how the database stores new content. Existing content is unchanged
and stays readable with any setting.`,
		Example: `  stardust compression photos.stardust none`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return printCompression(cmd.Context(), e, args[0])
			}
			if err := checkCompression(args[1]); err != nil {
				return err
			}
			e.Compression = stardust.Compression(args[1])
			return e.Write(cmd.Context(), args[0], false, func(*open.Session) error { return nil })
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
}

func printCompression(ctx context.Context, e *cli.Env, file string) error {
	return e.Read(ctx, file, nil, func(s *open.Session) error {
		info, err := s.DB.Info()
		if err == nil {
			e.Println(string(info.Compression))
		}
		return err
	})
}

func compressionNames() []string {
	return []string{string(stardust.CompressionZstd), string(stardust.CompressionNone)}
}

func checkCompression(name string) error {
	if slices.Contains(compressionNames(), name) {
		return nil
	}
	return ui.Usage(fmt.Errorf("unknown compression %s; use zstd or none", ui.Quote(name)))
}
