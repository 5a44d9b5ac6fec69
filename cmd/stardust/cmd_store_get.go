package main

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/objectstore"
)

func newStoreGetCommand(e *env) *cobra.Command {
	var replace bool
	cmd := &cobra.Command{
		Use:   "get URL [LOCAL]",
		Short: "Copy an object to a file, or to standard output with -",
		Long: `Copy the object at URL to the local file LOCAL. If LOCAL is a directory (the working
directory by default), the file is saved there under the object's name. Use - for
standard output.

The local file is written atomically. An existing file is overwritten only with
--replace.`,
		Example: `  stardust store get s3://bucket/logs/today.log
  stardust store get s3://bucket/logs/today.log - | grep error`,
		Args: arguments(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithObject(cmd.Context(), args[0], "", false, func(store objectstore.Store, path objectstore.Path) error {
				if argument(args, 1) == "-" {
					return ui.Stopped(cmd.Context(), printObject(cmd.Context(), e, store, path), "the output is not complete")
				}
				err := downloadObject(cmd.Context(), e, store, path, argument(args, 1), replace)
				return ui.Stopped(cmd.Context(), err, "no local file was written")
			})
		},
	}
	cmd.Flags().BoolVar(&replace, "replace", false, "overwrite an existing local file")
	return cmd
}

// printObject writes an object to standard output.
func printObject(ctx context.Context, e *env, store objectstore.Store, path objectstore.Path) error {
	result, err := store.Get(ctx, path, nil)
	if err != nil {
		return err
	}
	defer result.Body.Close()
	_, err = io.Copy(e.Out, contextReader(ctx, result.Body))
	return err
}

// downloadObject writes an object to a local file, which appears complete or not at all.
func downloadObject(ctx context.Context, e *env, store objectstore.Store, path objectstore.Path, local string, replace bool) error {
	directory, name, err := localDestination(local, path.Base())
	if err != nil {
		return err
	}
	result, err := store.Get(ctx, path, nil)
	if err != nil {
		return err
	}
	defer result.Body.Close()
	b := e.NewBar("get", result.Meta.Size)
	content := func(to io.Writer, _ io.ReaderAt) (int64, error) { return io.Copy(to, contextReader(ctx, result.Body)) }
	err = saveLocal(content, b, directory, name, new(attributes.File), replace)
	b.Done(b.Count())
	return err
}
