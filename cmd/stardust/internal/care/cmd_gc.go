package care

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

// gcOutcome is a report of gc as --json prints it.
type gcOutcome struct {
	DryRun bool  `json:"dryRun"`
	Packs  int64 `json:"packs"`
	Bytes  int64 `json:"bytes"`
	Young  int64 `json:"young"`
	Named  int64 `json:"named"`
	// Snapshots counts the old snapshots that were deleted. They only save time.
	Snapshots int64 `json:"snapshots"`
	Bundles   int64 `json:"bundles,omitempty"`
	Repacked  int64 `json:"repacked,omitempty"`
	Written   int64 `json:"written,omitempty"`
	Batches   int64 `json:"batches,omitempty"`
	LogBytes  int64 `json:"logBytes,omitempty"`
	Stay      int64 `json:"stay,omitempty"`
	Spared    int64 `json:"spared,omitempty"`
	Locked    int64 `json:"locked,omitempty"`
	// Tombstones counts the old tombstones that were deleted.
	Tombstones int64 `json:"tombstones,omitempty"`
	// Final are the forgets that cannot be undone any more.
	Final []bucketdb.Forget `json:"final,omitempty"`
}

// gcFlags holds the flags of gc, which compact has too.
type gcFlags struct {
	dryRun, json bool
	keep         time.Duration
	repack       string
	tombstones   time.Duration // the value for bucketdb.GCOptions.KeepTombstones
}

// tombstoneAge converts a flag to bucketdb.GCOptions.KeepTombstones. Without the flag, tombstones are never deleted.
func tombstoneAge(cmd *cobra.Command, flag string, age time.Duration) (time.Duration, error) {
	switch {
	case !cmd.Flags().Changed(flag):
		return 0, nil
	case age < 0:
		return 0, ui.Usagef("--%s %v: it cannot be negative", flag, age)
	}
	return gcGracePeriod(age), nil
}

// defaultGCFlags returns the default values of gc's flags.
func defaultGCFlags() gcFlags { return gcFlags{keep: 24 * time.Hour, repack: "thin"} }

// addFlags adds the flags, whose help begins with scope.
func (g *gcFlags) addFlags(cmd *cobra.Command, scope string) {
	usual := defaultGCFlags()
	cmd.Flags().BoolVarP(&g.dryRun, "dry-run", "n", false, scope+"only report what would be deleted")
	cli.AgeVar(cmd.Flags(), &g.keep, "keep", usual.keep, scope+"spare what was forgotten or written less than this long ago")
	cmd.Flags().StringVar(&g.repack, "repack", usual.repack, scope+"which `packs` to rewrite without their forgotten content: thin, all or none")
	cli.AddJSONFlag(cmd, &g.json)
}

// run collects the garbage of a bucket.
func (g *gcFlags) run(ctx context.Context, e *cli.Env, at open.Remote) error {
	if g.keep < 0 {
		return ui.Usagef("--keep %v: it cannot be negative", g.keep)
	}
	packs, ok := map[string]bucketdb.Repack{"thin": bucketdb.RepackThin, "all": bucketdb.RepackAll, "none": bucketdb.RepackNone}[g.repack]
	if !ok {
		return ui.Usagef("--repack %s: give thin, all or none", ui.Quote(g.repack))
	}
	return at.InBucket(ctx, &e.Opener, nil, func(store objectstore.Store) error {
		return at.WithChoices(runGC(ctx, e, store, at.Cache(store), g, packs))
	})
}

func newGCCommand(e *cli.Env) *cobra.Command {
	var g gcFlags
	cmd := &cobra.Command{
		Use:   "gc URL",
		Short: "Free the space of forgotten revisions and interrupted pushes in a bucket",
		Long: `Free space in a bucket. gc deletes the packs of content that no kept revision needs.
It also rewrites the packs that have much forgotten content, merges tiny ones, and
replaces the old part of the log with a snapshot.

It first prints the forgets that can no longer be undone afterwards, what it will free,
and how much it will rewrite. It is safe to interrupt gc, and to run it on any machine
alongside pushes, pulls and other gc runs.

What was forgotten less than --keep ago stays, and clone --at can still get it. If a
push takes longer than --keep, gc may delete what it has sent so far. That data must
then be sent again; nothing else is lost.

By default, packs are rewritten once they hold 15 % more than is needed, or after a purge.
--repack all rewrites every pack that has any forgotten content, so that no byte of it
stays. --repack none reads no pack, which suits cold storage classes.

Each batch of the old log leaves a tombstone, an object of 100 bytes. --keep-tombstones
deletes tombstones once they have that age. It does so only for batches that are written
after its first use. A replica that was away for longer may need a new clone.

If a needed pack is missing, gc fails and deletes nothing. It also writes a spare copy
of the tables, so that clone --salvage works after the loss of any one object.

Unlike push, gc needs permission to delete, and to overwrite under log/. Objects that
the bucket has locked against deletion stay until a later gc.`,
		Example: `  stardust gc s3://backups/photos --dry-run
  stardust gc s3://backups/photos
  stardust gc s3://backups/photos --repack all --keep 0`,
		Args:    cli.RequireArguments(1, 1),
		Hidden:  true, // compact does the same
		GroupID: cli.GroupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := open.FindRemote(args[0])
			if err != nil {
				return err
			}
			if from.File != "" {
				return ui.Usagef("%s is not a bucket; stardust compact frees the space of a file", ui.Quote(from.Text))
			}
			g.tombstones, err = tombstoneAge(cmd, "keep-tombstones", g.tombstones)
			if err != nil {
				return err
			}
			return g.run(cmd.Context(), e, from)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteLocal),
	}
	g.addFlags(cmd, "")
	cli.AgeVar(cmd.Flags(), &g.tombstones, "keep-tombstones", 0, "delete the tombstones of batches after this long; without it they stay")
	return cmd
}

func runGC(ctx context.Context, e *cli.Env, store objectstore.Store, cache *bucketdb.Cache, g *gcFlags, packs bucketdb.Repack) error {
	dryRun, asJSON := g.dryRun, g.json
	b := e.NewBar("gc", 0)
	options := &bucketdb.GCOptions{Grace: gcGracePeriod(g.keep), Repack: packs, DryRun: dryRun, Problem: e.Problem, Now: e.Now, Progress: b.Set, Cache: cache}
	options.KeepTombstones = g.tombstones
	var final []bucketdb.Forget
	options.Final = func(f bucketdb.Forget) {
		switch {
		case asJSON:
			final = append(final, f)
		case dryRun:
			e.Println("Would make final the forget of " + cli.DescribeForget(&f) + ".")
		default:
			e.Println("Will make final the forget of " + cli.DescribeForget(&f) + ".")
		}
	}
	options.Planned = func(plan bucketdb.GCReport) {
		b.SetTotal(plan.Written)
		if !dryRun && !asJSON && gcChangesBucket(&plan) {
			e.Println("Will free " + ui.Size(freedBytes(&plan)) + ".")
			if plan.Repacked > 0 {
				e.Println("Will " + describeGCTraffic(&plan) + ".")
			}
			_ = e.Out.Flush() // a broken pipe also fails the next write
		}
	}
	r, err := bucketdb.GC(ctx, store, options)
	b.Done(r.Written)
	if errors.Is(err, bucketdb.ErrLostCommits) {
		return fmt.Errorf("%w; nothing was deleted, since stardust check --repair needs their packs to send them again", err)
	}
	if err != nil {
		return ui.Stopped(ctx, err, "run the same command again to continue")
	}
	if asJSON {
		return e.PrintJSON(gcOutcome{dryRun, r.Packs, r.Bytes, r.Young, r.Named, r.Snapshots, r.Bundles, r.Repacked, r.Written, r.Batches, r.LogBytes, r.Stay, r.Spared, r.Locked, r.Tombstones, final})
	}
	e.Println(gcSummary(r, dryRun))
	return nil
}

// gcGracePeriod converts --keep for bucketdb.GCOptions, where zero would mean the default.
func gcGracePeriod(keep time.Duration) time.Duration { return cmp.Or(keep, -1) }

// gcChangesBucket reports whether a gc changes anything.
func gcChangesBucket(r *bucketdb.GCReport) bool {
	return r.Packs+r.Batches+r.Snapshots+r.Bundles+r.Tombstones+r.Written > 0
}

// freedBytes returns by how many bytes a gc shrinks the bucket.
func freedBytes(r *bucketdb.GCReport) int64 { return max(0, r.Bytes+r.LogBytes-r.Written) }

// describeGCTraffic says how much network traffic a planned gc will cause.
func describeGCTraffic(plan *bucketdb.GCReport) string {
	return "rewrite " + ui.Plural(plan.Repacked, "pack", "packs") + ", and upload " + ui.Size(plan.Written)
}

// gcSummary says what a gc did, or would do.
func gcSummary(r *bucketdb.GCReport, dryRun bool) string {
	tense := func(did, would string) string {
		if dryRun {
			return would
		}
		return did
	}
	text := "Nothing to delete"
	switch packs := tense("Deleted ", "Would delete ") + ui.Plural(r.Packs, "pack", "packs") + " (" + ui.Size(r.Bytes) + ")"; {
	case r.Packs > 0 && r.Repacked > 0:
		text = packs + ", after repacking what is still needed"
	case r.Packs > 0:
		text = packs + " that nothing names"
	case r.Locked > 0:
		text = "No pack deleted"
	case r.Batches+r.Tombstones > 0:
		text = "No pack to delete"
	}
	var others []string
	if r.Named > 0 {
		others = append(others, ui.Plural(r.Named, "pack is", "packs are")+" in use")
	}
	if r.Young > 0 {
		others = append(others, ui.Plural(r.Young, "is", "are")+" too young to tell")
	}
	if len(others) > 0 {
		text += "; " + strings.Join(others, ", and ")
	}
	if r.Snapshots > 0 {
		text += "; " + ui.Plural(r.Snapshots, "old snapshot", "old snapshots") + tense(" went, too", " would go, too")
	}
	text += "."
	if r.Batches > 0 {
		text += "\n" + tense("Replaced ", "Would replace ") + ui.Plural(r.Batches, "batch", "batches") + " of the log with tombstones."
	}
	if r.Tombstones > 0 {
		text += "\n" + tense("Deleted ", "Would delete ") + ui.Plural(r.Tombstones, "old tombstone", "old tombstones") + "."
	}
	if r.Written > 0 {
		text += "\n" + tense("Freed ", "Would free ") + ui.Size(freedBytes(r)) + " in all, after writing " + ui.Size(r.Written) + "."
	}
	if r.Spared > 0 {
		text += "\n" + ui.Plural(r.Spared, "forget is", "forgets are") + " newer than --keep, and can still be undone; a later run frees the space."
	}
	return text
}
