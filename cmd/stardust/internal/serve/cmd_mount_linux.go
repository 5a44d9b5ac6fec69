package serve

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/gateway/mount"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// mountGrace is how long a mount that is told to stop waits for a stopped process that holds the
// database. It is as long as a server's grace period, since the writes that are not committed by
// then are lost.
const mountGrace = 30 * time.Second

// mountFlags are the flags of mount.
type mountFlags struct {
	at         cli.RevisionFlag
	readOnly   bool
	allowOther bool
	drafts     string
}

func newMountCommand(e *cli.Env) *cobra.Command {
	var f mountFlags
	cmd := &cobra.Command{
		Use:   "mount FILE DIR",
		Short: "Mount the database as a directory",
		Long: `Mount the database at DIR using FUSE, until SIGINT, SIGTERM or umount. A program's
writes become one commit when it closes the file or calls fsync. Every revision is
available read-only, for example at DIR/.stardust/118.

With --read-only or --at, others can write to the database, and it can be mounted
more than once. See docs/mount.md for differences from other file systems.`,
		Example: `  stardust mount work.stardust ~/work
  stardust mount work.stardust /mnt/then --at 118`,
		Args:    cli.RequireArguments(2, 2),
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.run(cmd.Context(), e, args[0], args[1])
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	flags := cmd.Flags()
	flags.Var(&f.at, "at", "show the tree as it was at this revision (see stardust log), read-only")
	flags.BoolVar(&f.readOnly, "read-only", false, "mount read-only")
	flags.BoolVar(&f.allowOther, "allow-other", false, "allow access by other users, subject to permissions")
	flags.StringVar(&f.drafts, "drafts", "", "directory for uncommitted writes (default: the database's directory)")
	return cmd
}

func (f *mountFlags) run(ctx context.Context, e *cli.Env, file, dir string) error {
	show := func(db *stardust.DB, snapshot *stardust.Snapshot, readOnly bool) error {
		options := &mount.Options{Snapshot: snapshot, ReadOnly: readOnly, AllowOther: f.allowOther, Drafts: f.drafts, Log: slog.New(slog.NewTextHandler(e.Err, nil))}
		origin, err := bucketdb.Origin(ctx, db)
		if err != nil {
			return err
		}
		options.Uses = cli.LocalPaths(e.Upstream, origin)
		m, err := mount.New(db, dir, options)
		if err != nil {
			return err
		}
		e.Notice("mounted %s on %s; interrupt, or umount it, to end", file, dir)
		return cli.UntilUnmounted(ctx, m.Wait, m.Unmount)
	}
	switch {
	case f.at.IsSet:
		return e.Read(ctx, file, nil, func(s *open.Session) error {
			snapshot, err := f.at.ForPaths().View(s.DB, &e.Terminal)
			if err != nil {
				return err
			}
			unpin, err := snapshot.Pin(ctx)
			if err != nil {
				return err
			}
			defer unpin()
			return show(s.DB, snapshot, true)
		})
	case f.readOnly:
		reading := e.Options(true)
		reading.Logger = e.ServiceLogger()
		db, err := e.OpenToServe(ctx, file, reading)
		if err != nil {
			return err
		}
		return errors.Join(show(db.DB, nil, true), db.Close())
	}
	return e.WriteForOthers(ctx, file, true, container.JobMount, func(s *open.Session) error {
		defer open.LeaveAfter(ctx, mountGrace, s.DB)()
		defer e.Hold(ctx, s.DB)()
		return show(s.DB, nil, false)
	})
}
