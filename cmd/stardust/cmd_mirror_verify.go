package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/gateway/sidecar"
)

func newMirrorVerifyCommand(e *env) *cobra.Command {
	var f mirrorFlags
	var repair, compare bool
	cmd := &cobra.Command{
		Use:     "verify",
		Short:   "Check every local copy against its checksums",
		Example: `  stardust mirror verify --upstream s3://bucket --dir /var/lib/mirror --repair`,
		Args:    arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.withMaintainer(cmd.Context(), e, func(m sidecar.Maintainer) error {
				return verifyMirror(cmd.Context(), e, m, repair, compare)
			})
		},
	}
	f.addFlags(cmd)
	cmd.Flags().BoolVar(&repair, "repair", false, "refetch damaged copies")
	cmd.Flags().BoolVar(&compare, "compare", false, "also read every object from the upstream, and count a copy that differs as damaged")
	return cmd
}

func verifyMirror(ctx context.Context, e *env, m sidecar.Maintainer, repair, compare bool) error {
	check := m.Verify
	if compare {
		check = m.(sidecar.Comparer).Compare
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
	e.Printf("%s whole, %d damaged, %d repaired.\n", objects(good), bad+dropped, repaired)
	switch {
	case dropped > 0:
		return fmt.Errorf("%s dropped because of a wrong size or bad metadata; mirror warm downloads what is missing", objects(dropped))
	case bad > repaired && repair:
		return fmt.Errorf("%s could not be downloaded again; what was damaged is no longer local", objects(bad-repaired))
	case bad > repaired:
		return fmt.Errorf("%s damaged; --repair downloads them again", objects(bad))
	}
	return nil
}
