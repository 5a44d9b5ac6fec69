package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/demo"
	"github.com/stardustdb/stardust/cmd/stardust/internal/serve"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// demoFlags are the flags of demo.
type demoFlags struct {
	keep   bool
	serve  bool
	listen string
}

func newDemoCommand(e *cli.Env) *cobra.Command {
	var f demoFlags
	cmd := &cobra.Command{
		Use:   "demo [DIR]",
		Short: "Show what Stardust does, on real files",
		Long: `Demonstrate Stardust on a copy of real files in a temporary directory. The demo uses
DIR, or Stardust's source tree if run inside it, or else generated files. When it
finishes, it removes the temporary directory unless --keep is given. With --serve,
it runs the database part and then serves the result as a web page until
interrupted.`,
		Example: `  stardust demo
  stardust demo --serve
  stardust demo ~/Documents --keep`,
		Args: cli.RequireArguments(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runDemo(cmd.Context(), e, cli.OptionalArgument(args, 0), &f)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteLocal),
	}
	cmd.Flags().BoolVar(&f.keep, "keep", false, "keep the directory and its database to experiment with")
	cmd.Flags().BoolVar(&f.serve, "serve", false, "serve the web page with the demo data until interrupted")
	cmd.Flags().StringVar(&f.listen, "listen", "127.0.0.1:0", "address for --serve; port 0 picks a free port")
	return cmd
}

func runDemo(ctx context.Context, e *cli.Env, source string, f *demoFlags) error {
	if source != "" {
		root, err := cli.OpenLocalDirectory(source)
		if err != nil {
			return err
		}
		if err := root.Close(); err != nil {
			return err
		}
	}
	// The demo's commands get no key and no import index: its databases are not encrypted, and its files are
	// temporary.
	inner := func(t ui.Terminal) *cli.Env {
		return &cli.Env{Terminal: t, LockTimeout: defaultLockTimeout}
	}
	options := demo.Options{Source: source, Keep: f.keep, Run: func(ctx context.Context, t ui.Terminal, args []string) error {
		root := newRootCommand(inner(t))
		root.SetArgs(args)
		return root.ExecuteContext(ctx)
	}}
	if f.serve {
		options.Serve = func(ctx context.Context, t ui.Terminal, file string, ready func(address string)) error {
			return serve.Demo(ctx, inner(t), file, f.listen, ready)
		}
	}
	return demo.Run(ctx, e.Terminal, options)
}
