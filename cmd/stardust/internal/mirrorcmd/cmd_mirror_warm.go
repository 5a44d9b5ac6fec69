package mirrorcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/mirror"
)

func newMirrorWarmCommand(e *cli.Env) *cobra.Command {
	var f mirrorFlags
	cmd := &cobra.Command{
		Use:   "warm",
		Short: "Fetch the objects missing from the mirror",
		Example: `  stardust mirror warm --upstream s3://bucket --dir /var/lib/mirror --policy all --prefix db/
  stardust mirror warm --upstream s3://bucket --dir /var/lib/mirror --policy slatedb --root db
  stardust mirror warm --upstream s3://bucket --dir /var/lib/mirror --policy slatedb --root 'tenants/*'`,
		Args: cli.RequireArguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.check(); err != nil {
				return err
			}
			if err := f.policy.check(cmd); err != nil {
				return err
			}
			return f.warm(cmd.Context(), e)
		},
	}
	f.addFlags(cmd)
	f.policy.addFlags(cmd)
	return cmd
}

// warmingPolicy returns the policy of a mirror that is open only to be warmed.
func (p *policyFlags) warmingPolicy() (mirror.Policy, error) {
	if p.name == "lru" {
		return nil, ui.Usagef("--policy lru keeps what is read, so there is nothing to warm")
	}
	if p.name != "slatedb" {
		return p.build()
	}
	options, err := p.slateOptions()
	if err != nil {
		return nil, err
	}
	if len(p.databases.Roots) == 0 {
		return nil, ui.Usagef("--policy slatedb needs --root to know which database to warm")
	}
	options.WithoutCompactionsPoll = true
	return p.newSlatePolicy(options)
}

func (f *mirrorFlags) warm(ctx context.Context, e *cli.Env) error {
	policy, err := f.policy.warmingPolicy()
	if err != nil {
		return err
	}
	return f.open(ctx, e, policy, func(m *mirror.Mirror) error {
		watch := watchDownloads(ctx, e, m)
		var err error
		var notice string
		switch policy := policy.(type) {
		case slatePolicy:
			err = policy.Warm(ctx, m.Handle())
			notice = policy.Notice()
			if err == nil && policy.Err() != nil { // a database was left out for --limit
				notice = policy.Err().Error()
			}
		case *mirror.Rules:
			err = policy.Warm(ctx, m.Handle())
		default:
			err = mirror.Warm(ctx, m.Handle(), f.policy.prefix)
		}
		stats := watch.done()
		if notice != "" {
			e.Warn("%s", notice)
		}
		if err != nil {
			return ui.Stopped(ctx, open.AboutStore(f.upstream, err), "what was downloaded stays; run the same command again to continue")
		}
		e.Printf("%s local (%s), %s downloaded (%s).\n", formatObjectCount(stats.Objects), ui.Size(stats.Bytes),
			formatObjectCount(stats.Counters.Downloads), ui.Size(stats.DownloadedBytes))
		return nil
	})
}

func formatObjectCount(n int64) string { return ui.Plural(n, "object", "objects") }
