package transfer

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// LocalDiff compares a local directory with the database, by the dry run of an import that deletes.
type LocalDiff struct{ im importFlags }

// AddFlags adds the flags that select what is compared.
func (d *LocalDiff) AddFlags(cmd *cobra.Command) {
	d.im.addSelectionFlags(cmd)
	cmd.Flags().BoolVar(&d.im.readAll, "read-all", false, "also read local files that seem unchanged")
}

// Selects reports whether a flag leaves out some local files.
func (d *LocalDiff) Selects() bool {
	return len(d.im.patterns.list) > 0 || d.im.skipCaches || d.im.oneDevice
}

// Run prints how the local directory dir differs from a path of the database file.
func (d *LocalDiff) Run(ctx context.Context, e *cli.Env, file, dir, path string, asJSON bool) error {
	d.im.delete, d.im.dryRun, d.im.json = true, true, asJSON
	return d.im.run(ctx, e, file, oneSource(dir, cli.CleanPath(path)))
}
