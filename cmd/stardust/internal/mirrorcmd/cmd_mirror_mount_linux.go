package mirrorcmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/internal/gateway/control"
	"github.com/stardustdb/stardust/internal/gateway/storemount"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/slatedb"
)

// mirrorMountFlags are the flags of mirror mount.
type mirrorMountFlags struct {
	mirrorFlags
	refresh    time.Duration
	unchecked  bool
	allowOther bool
	writeOnce  bool
}

func newMirrorMountCommand(e *cli.Env) *cobra.Command {
	var f mirrorMountFlags
	cmd := &cobra.Command{
		Use:   "mount DIR",
		Short: "Mount a bucket as a directory, read-only, through its mirror",
		Long: `Mount a bucket read-only at DIR using FUSE, until SIGINT, SIGTERM or umount. Names
come from the bucket, and content through the mirror in --dir. Objects that the
policy keeps are fetched once, in full, and then read from local disk.

The bucket confirms a file's copy each time the file is opened, unless the file is
one of SlateDB's SSTs or you pass --write-once. See docs/mirror.md for keys that are
not valid paths.`,
		Example: `  stardust mirror mount --upstream s3://bucket --dir /var/lib/mirror --policy lru --limit 10GiB /mnt/bucket
  stardust mirror mount --upstream s3://bucket --dir /var/lib/mirror --policy all --prefix models/ /mnt/bucket`,
		Args: cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			if err := f.policy.check(cmd); err != nil {
				return err
			}
			if f.refresh < 0 {
				return ui.Usagef("--refresh %v: it cannot be negative", f.refresh)
			}
			return f.run(cmd.Context(), e, args[0])
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteLocal),
	}
	f.addFlags(cmd)
	f.policy.addFlags(cmd)
	f.policy.addIdleFlags(cmd)
	addWriteOnceFlag(cmd, &f.writeOnce)
	flags := cmd.Flags()
	flags.DurationVar(&f.scan, "scan-interval", 0, "how often to look for objects deleted upstream (0: 10m, negative: never)")
	flags.DurationVar(&f.refresh, "refresh", storemount.DefaultRefresh, "how long to cache names and sizes")
	flags.BoolVar(&f.unchecked, "no-verification", false, "do not verify local copies on read")
	flags.BoolVar(&f.allowOther, "allow-other", false, "allow access by other users")
	return cmd
}

// buildPolicy returns the policy that decides which objects the mount keeps locally.
func (f *mirrorMountFlags) buildPolicy(e *cli.Env) (mirror.Policy, error) {
	if f.policy.name != "slatedb" {
		return f.policy.build()
	}
	options, err := f.policy.slateOptions()
	if err != nil {
		return nil, err
	}
	options.PassThrough, options.FollowInterval, options.Logger = true, slatedb.DefaultCompactionsPollInterval, e.ServiceLogger()
	return f.policy.newSlatePolicy(options)
}

func (f *mirrorMountFlags) run(ctx context.Context, e *cli.Env, dir string) error {
	e.QueueErr()
	policy, err := f.buildPolicy(e)
	if err != nil {
		return err
	}
	options := mirror.Options{
		RemoteScanInterval: max(f.scan, 0), WithoutRemoteScan: f.scan < 0, Logger: e.ServiceLogger(),
		WithoutVerification: f.unchecked, WriteOnce: f.writeOnce, Immutable: slateformat.IsImmutable,
		StreamMisses: true, DetachDownloads: true, RecreateDir: true, ScanAcrossFolders: true, Retention: retentionOf(policy),
		DiskTimeout: sidecar.DefaultDiskTimeout, MaxCopyDelay: sidecar.DefaultCopyDelay, ConfirmRecovered: f.policy.name != "slatedb",
	}
	return f.openWith(ctx, e, policy, options, func(m *mirror.Mirror) error {
		defer control.Serve(ctx, m, f.dir, options.Logger)()
		shown, err := storemount.New(m, dir, &storemount.Options{
			Refresh: f.refresh, AllowOther: f.allowOther, Uses: append(cli.LocalPaths(f.upstream), f.dir), Copies: m.Handle(), Log: options.Logger,
		})
		if err != nil {
			return err
		}
		e.Notice("mounted %s on %s, read-only; interrupt, or umount it, to end", open.Redacted(f.upstream), dir)
		wait := func() error {
			shown.Wait()
			return nil
		}
		return cli.UntilUnmounted(ctx, wait, shown.Unmount)
	})
}
