package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

func newCompressionCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use:   "compression FILE [zstd|none]",
		Short: "Show or change how new content is stored",
		Long: `Show or change how the database stores new content. Existing content is unchanged
and stays readable with any setting.`,
		Example: `  stardust compression photos.stardust none`,
		Args:    arguments(1, 2),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return e.printCompression(cmd.Context(), args[0])
			}
			if err := checkCompression(args[1]); err != nil {
				return err
			}
			e.compression = stardust.Compression(args[1])
			return e.write(cmd.Context(), args[0], false, func(*session) error { return nil })
		},
		ValidArgsFunction: e.complete(completeFile),
	}
}

func (e *env) printCompression(ctx context.Context, file string) error {
	return e.read(ctx, file, nil, func(s *session) error {
		info, err := s.db.Info()
		if err == nil {
			e.println(string(info.Compression))
		}
		return err
	})
}

func compressions() []string {
	return []string{string(stardust.CompressionZstd), string(stardust.CompressionNone)}
}

func checkCompression(name string) error {
	if slices.Contains(compressions(), name) {
		return nil
	}
	return &usageError{fmt.Errorf("unknown compression %s; use zstd or none", quote(name))}
}
