package mirrorcmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/gateway/control"
	"github.com/stardustdb/stardust/objectstore"
)

func newMirrorStatusCommand(e *cli.Env) *cobra.Command {
	var f mirrorFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show what is in a mirror's directory",
		Long: `Show what is in a mirror's directory. A mirror that is being served has its own
status page, /status, with downloads and queues.`,
		Example: `  stardust mirror status --upstream s3://bucket --dir /var/lib/mirror --json`,
		Args:    cli.RequireArguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.withMaintainer(cmd.Context(), e, func(m control.Maintainer) error {
				stats, err := m.Usage(cmd.Context())
				if err != nil {
					return err
				}
				if asJSON {
					return e.PrintJSON(mirrorStatus{stats.Objects, stats.Bytes, stats.Startup.Invalid, stats.Startup.Temporary})
				}
				e.Printf("%s, %s\n", formatObjectCount(stats.Objects), ui.Size(stats.Bytes))
				return nil
			})
		},
	}
	f.addFlags(cmd)
	cli.AddJSONFlag(cmd, &asJSON)
	return cmd
}

// mirrorStatus is what status prints as JSON.
type mirrorStatus struct {
	Objects   int64 `json:"objects"`
	Bytes     int64 `json:"bytes"`
	Invalid   int   `json:"invalidRemoved"`   // broken copies, cleaned up just now
	Temporary int   `json:"temporaryRemoved"` // the temporary files of interrupted downloads
}

func newMirrorVerifyCommand(e *cli.Env) *cobra.Command {
	var f mirrorFlags
	var repair, compare bool
	cmd := &cobra.Command{
		Use:     "verify",
		Short:   "Check every local copy against its checksums",
		Example: `  stardust mirror verify --upstream s3://bucket --dir /var/lib/mirror --repair`,
		Args:    cli.RequireArguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.withMaintainer(cmd.Context(), e, func(m control.Maintainer) error {
				return verifyMirror(cmd.Context(), e, m, repair, compare)
			})
		},
	}
	f.addFlags(cmd)
	cmd.Flags().BoolVar(&repair, "repair", false, "refetch damaged copies")
	cmd.Flags().BoolVar(&compare, "compare", false, "also read every object from the upstream, and count a copy that differs as damaged")
	return cmd
}

func verifyMirror(ctx context.Context, e *cli.Env, m control.Maintainer, repair, compare bool) error {
	check := m.Verify
	if compare {
		check = m.Compare
	}
	found, err := check(ctx, repair) // what was found counts after an error too
	good, bad, repaired := found.Whole, int64(len(found.Damaged)), int64(0)
	for _, damage := range found.Damaged {
		e.Notice("damaged: %s", ui.Explain(open.AboutStore(damage.Path.String(), errors.New(damage.Reason))))
		if damage.NotRepaired != "" {
			e.Notice("not repaired: %s", ui.Explain(open.AboutStore(damage.Path.String(), errors.New(damage.NotRepaired))))
		} else if repair {
			repaired++
		}
	}
	if err != nil {
		return err
	}
	usage, err := m.Usage(ctx)
	if err != nil {
		return err
	}
	startup := usage.Startup
	dropped := int64(startup.Invalid + startup.Unreadable)
	e.Printf("%s whole, %d damaged, %d repaired.\n", formatObjectCount(good), bad+dropped, repaired)
	switch {
	case dropped > 0:
		return fmt.Errorf("%s dropped because of a wrong size or bad metadata; mirror warm downloads what is missing", formatObjectCount(dropped))
	case bad > repaired && repair:
		return fmt.Errorf("%s could not be downloaded again; what was damaged is no longer local", formatObjectCount(bad-repaired))
	case bad > repaired:
		return fmt.Errorf("%s damaged; --repair downloads them again", formatObjectCount(bad))
	}
	return nil
}

func newMirrorScanCommand(e *cli.Env) *cobra.Command {
	var f mirrorFlags
	cmd := &cobra.Command{
		Use:     "scan",
		Short:   "Remove local copies of objects that were deleted or overwritten upstream",
		Example: `  stardust mirror scan --upstream s3://bucket --dir /var/lib/mirror`,
		Args:    cli.RequireArguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.withMaintainer(cmd.Context(), e, func(m control.Maintainer) error {
				result, err := m.Scan(cmd.Context())
				if err != nil {
					return open.AboutStore(f.upstream, err)
				}
				e.Printf("%s looked at, %d removed.\n", formatObjectCount(int64(result.Local)), result.Removed)
				if result.Refetched > 0 {
					e.Printf("%s overwritten upstream and downloaded again.\n", formatObjectCount(int64(result.Refetched)))
				}
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

func newMirrorEvictCommand(e *cli.Env) *cobra.Command {
	var f mirrorFlags
	var all bool
	cmd := &cobra.Command{
		Use:     "evict [PATH]...",
		Short:   "Remove local copies; the upstream is not touched",
		Example: `  stardust mirror evict --upstream s3://bucket --dir /var/lib/mirror old/table.sst`,
		Args:    cli.RequireArguments(0, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if all == (len(args) > 0) {
				return ui.Usagef("give paths, or --all")
			}
			paths := make([]objectstore.Path, len(args))
			for i, arg := range args {
				var err error
				if paths[i], err = objectstore.KeyPath(arg); err != nil {
					return ui.Usage(err)
				}
			}
			return f.withMaintainer(cmd.Context(), e, func(m control.Maintainer) error {
				removed, err := m.Evict(cmd.Context(), paths)
				if removed > 0 || err == nil {
					e.Printf("%s removed.\n", formatObjectCount(int64(removed)))
				}
				return err
			})
		},
	}
	f.addFlags(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "remove every local copy")
	return cmd
}
