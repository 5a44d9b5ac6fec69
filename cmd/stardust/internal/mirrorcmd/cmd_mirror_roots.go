package mirrorcmd

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

// addIdleFlags adds the flags about idle databases, to a command that keeps running.
func (p *policyFlags) addIdleFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.DurationVar(&p.databases.IdleAfter, "idle-after", slatedb.DefaultIdleAfter,
		"slatedb: a database that matches a --root pattern is idle once no client has used it for this long; it is then not polled, and others may take its room")
	flags.BoolVar(&p.databases.EvictIdle, "evict-idle", false, "slatedb: also drop the copies of such a database, except those that another needs")
}

// checkRoots refuses roots that are malformed, and flags about idle databases that cannot apply. It brings the roots
// into their plain form, each once.
func (p *policyFlags) checkRoots(cmd *cobra.Command) error {
	var roots []string
	for _, text := range p.databases.Roots {
		root, err := parseRoot(text)
		if err != nil {
			return err
		}
		roots = append(roots, string(root))
	}
	slices.Sort(roots)
	p.databases.Roots = slices.Compact(roots)
	for _, flag := range []string{"idle-after", "evict-idle", "limit"} {
		if cmd.Flags().Changed(flag) && !slices.ContainsFunc(p.databases.Roots, slatedb.IsPattern) {
			return ui.Usagef("--%s needs a --root pattern, such as 'tenants/*': a database that --root names is never idle", flag)
		}
	}
	if cmd.Flags().Changed("idle-after") && p.databases.IdleAfter <= 0 {
		return ui.Usagef("--idle-after %v: it must be positive", p.databases.IdleAfter)
	}
	if cmd.Flags().Changed("limit") && p.limit <= 0 {
		return ui.Usagef("--limit must be above zero; leave it out for no limit")
	}
	p.databases.Limit = int64(p.limit)
	if len(roots) == 0 {
		return nil
	}
	err := p.databases.Check()
	if err != nil {
		return ui.Usagef("--root: %w", err)
	}
	return nil
}

// onlyRoot returns the root if the flags name exactly one database, and else nil.
func (p *policyFlags) onlyRoot() *objectstore.Path {
	roots := p.databases.Roots
	if len(roots) != 1 || slatedb.IsPattern(roots[0]) {
		return nil
	}
	return new(objectstore.Path(roots[0]))
}

// selectedDatabases returns the databases if the flags may select more than one, and else nil.
func (p *policyFlags) selectedDatabases() *slatedb.Selection {
	if len(p.databases.Roots) == 0 || p.onlyRoot() != nil {
		return nil
	}
	return &p.databases
}

// slatePolicy is a slatedb.Policy or a slatedb.MultiPolicy.
type slatePolicy interface {
	mirror.Policy
	Warm(context.Context, mirror.Handle) error
	Notice() string
	Err() error
}

// newSlatePolicy returns the policy for the databases that the flags select.
func (p *policyFlags) newSlatePolicy(options *slatedb.PolicyOptions) (slatePolicy, error) {
	selection := p.selectedDatabases()
	if selection == nil {
		return slatedb.NewPolicy(options), nil
	}
	return slatedb.NewMultiPolicy(*selection, options)
}
