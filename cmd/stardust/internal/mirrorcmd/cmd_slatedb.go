package mirrorcmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/objectstore"
)

func newSlateDBCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "slatedb",
		Short: "Inspect a SlateDB database in an object store",
		Long: `Inspect a SlateDB database: its manifests, its compactions, and the space its SSTs
use. URL is the database's root in its store, such as s3://bucket/path/to/db or
file:///var/db.`,
		Args:    cli.RequireArguments(0, -1),
		GroupID: cli.GroupMirror,
		RunE:    cli.RunGroup,
	}
	cmd.AddCommand(
		newSlateDBManifestCommand(e), newSlateDBCompactionsCommand(e), newSlateDBSSTsCommand(e),
		newSlateDBCheckpointsCommand(e), newSlateDBDiffCommand(e), newSlateDBDuCommand(e))
	return cmd
}

// slateFlags are the flags of the commands that read one manifest.
type slateFlags struct {
	id   uint64
	root string
	json bool
}

func (f *slateFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&f.id, "id", 0, "read the object with this number instead of the latest")
	f.addRootFlag(cmd)
}

func (f *slateFlags) addRootFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.root, "root", "", "the database's path within the store at URL; needed when it borrows SSTs from another database there")
	cli.AddJSONFlag(cmd, &f.json)
}

// withDatabase opens the store at a URL and calls fn with it and the database's
// root in it.
func (f *slateFlags) withDatabase(ctx context.Context, e *cli.Env, url string, fn func(objectstore.Store, objectstore.Path) error) error {
	name, err := parseRoot(f.root)
	if err != nil {
		return err
	}
	at := slateLocation{url, name}
	if f.root == "" {
		at = locateSlateDB(ctx, e, url)
	}
	return e.WithStore(ctx, at.url, func(store objectstore.Store) error {
		root, err := slateformat.FindRoot(ctx, store, at.name)
		if err != nil {
			return open.AboutStore(url, err)
		}
		return open.AboutStore(url, fn(store, root))
	})
}

// parseRoot parses the value of --root, in which / means the store's own root.
func parseRoot(text string) (objectstore.Path, error) {
	trimmed := strings.Trim(text, "/")
	if trimmed == "" {
		return "", nil
	}
	root, err := objectstore.ParsePath(trimmed)
	if err != nil {
		return "", ui.Usagef("--root: %w", err)
	}
	return root, nil
}

// withManifest calls fn with the manifest that the flags choose.
func (f *slateFlags) withManifest(ctx context.Context, e *cli.Env, url string, fn func(*slateformat.Manifest) error) error {
	return f.withDatabase(ctx, e, url, func(store objectstore.Store, root objectstore.Path) error {
		m, err := readManifest(ctx, store, root, f.id)
		if err != nil {
			return err
		}
		return fn(m)
	})
}

// readManifest reads the manifest of a number, the latest for 0.
func readManifest(ctx context.Context, store objectstore.Store, root objectstore.Path, id uint64) (*slateformat.Manifest, error) {
	if id == 0 {
		return slateformat.LatestManifest(ctx, store, root)
	}
	return slateformat.ReadManifest(ctx, store, root, id)
}

// segmentName shows a segment's prefix: as text, or in hexadecimal.
func segmentName(e *cli.Env, s slateformat.SegmentView) string {
	if s.Prefix != nil {
		return e.Name(*s.Prefix)
	}
	return "0x" + s.PrefixHex
}

// timeText shows a time given in seconds since 1970.
func timeText(seconds int64) string {
	return time.Unix(seconds, 0).UTC().Format("2006-01-02 15:04:05Z")
}

// slateLocation is a store's URL, and the name of a SlateDB in that store.
type slateLocation struct {
	url  string
	name objectstore.Path
}

// locateSlateDB divides the URL of a database into a store and a name. The name is empty, unless the
// URL has a part that SlateDB encodes: then the SSTs may lie beside that part, and not below it.
func locateSlateDB(ctx context.Context, e *cli.Env, rawURL string) slateLocation {
	whole := slateLocation{url: rawURL}
	divisions := divideAtEncodedParts(rawURL)
	if len(divisions) == 0 || whole.hasSSTs(ctx, e) {
		return whole
	}
	for _, at := range divisions {
		if at.hasSSTs(ctx, e) {
			return at
		}
	}
	return whole
}

// divideAtEncodedParts returns the locations whose names begin with a part that SlateDB encodes.
func divideAtEncodedParts(rawURL string) (divisions []slateLocation) {
	base, query := rawURL, ""
	if !fileurl.IsPath(rawURL) {
		base, _, _ = strings.Cut(rawURL, "?")
		query = rawURL[len(base):]
	}
	base = strings.TrimRight(base, "/")
	for slash := strings.LastIndex(base, "/"); slash >= 0; slash = strings.LastIndex(base[:slash], "/") {
		name := base[slash+1:]
		if !fileurl.IsPath(rawURL) {
			name, _ = url.PathUnescape(name) // opening the URL reports what is wrong
		}
		first, _, _ := strings.Cut(name, "/")
		if string(slateformat.RootOf(first)) != first {
			divisions = append(divisions, slateLocation{base[:slash+1] + query, objectstore.Path(name)})
		}
	}
	return divisions
}

// hasSSTs reports whether a database there has an SST. Errors are left to the command's own calls.
func (at slateLocation) hasSSTs(ctx context.Context, e *cli.Env) (found bool) {
	_ = e.WithStore(ctx, at.url, func(store objectstore.Store) error {
		root, err := slateformat.FindRoot(ctx, store, at.name)
		if err != nil {
			return err
		}
		found, err = slateformat.HasSSTs(ctx, store, root)
		return err
	})
	return found
}

func newSlateDBManifestCommand(e *cli.Env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:   "manifest URL",
		Short: "Show the contents of a manifest",
		Example: `  stardust slatedb manifest s3://bucket/db
  stardust slatedb manifest s3://bucket/db --id 42 --json`,
		Args: cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withManifest(cmd.Context(), e, args[0], func(m *slateformat.Manifest) error {
				if f.json {
					return e.PrintJSON(m.View())
				}
				printManifest(e, m.View())
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

func printManifest(e *cli.Env, v *slateformat.ManifestView) {
	e.Printf("manifest %d, format version %d\n", v.ID, v.FormatVersion)
	e.Printf("%s\n", ui.Plural(int64(len(v.SSTs)), "SST", "SSTs"))
	for _, id := range v.SSTs {
		e.Printf("  %s\n", id)
	}
	for _, s := range v.Segments {
		e.Printf("segment %s, %s\n", segmentName(e, s), ui.Plural(int64(len(s.L0)+len(s.SortedRuns)), "L0 SST or run", "L0 SSTs and runs"))
	}
	for _, x := range v.ExternalDBs {
		e.Printf("external database %s, %s\n", e.Name(x.Path), ui.Plural(int64(len(x.SSTIDs)), "SST", "SSTs"))
	}
	if len(v.Checkpoints) > 0 {
		e.Printf("%s\n", ui.Plural(int64(len(v.Checkpoints)), "checkpoint", "checkpoints"))
		printCheckpoints(e, v.Checkpoints)
	}
}

func newSlateDBSSTsCommand(e *cli.Env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "ssts URL",
		Short:   "List the SSTs that a manifest references, with their paths",
		Example: `  stardust slatedb ssts s3://bucket/db`,
		Args:    cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withDatabase(cmd.Context(), e, args[0], func(store objectstore.Store, root objectstore.Path) error {
				m, err := readManifest(cmd.Context(), store, root, f.id)
				if err != nil {
					return err
				}
				paths, err := slateformat.NewLocator(store).SSTPaths(cmd.Context(), m, root)
				if err != nil {
					return err
				}
				for _, id := range m.SSTs() {
					path := paths[id].String()
					if !f.json {
						e.Println(e.Name(path))
					} else if err := e.PrintJSON(sstLine{id, path}); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

// sstLine is an SST, for JSON.
type sstLine struct {
	ID   ulid.ULID `json:"id"`
	Path string    `json:"path"`
}

func newSlateDBCheckpointsCommand(e *cli.Env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "checkpoints URL",
		Short:   "List the checkpoints in a manifest",
		Example: `  stardust slatedb checkpoints s3://bucket/db`,
		Args:    cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withManifest(cmd.Context(), e, args[0], func(m *slateformat.Manifest) error {
				view := m.View()
				if !f.json {
					printCheckpoints(e, view.Checkpoints)
					return nil
				}
				for _, c := range view.Checkpoints {
					if err := e.PrintJSON(c); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

func printCheckpoints(e *cli.Env, checkpoints []slateformat.CheckpointView) {
	for _, c := range checkpoints {
		expires, name := "never expires", ""
		if c.ExpireTimeS != nil {
			expires = "expires " + timeText(*c.ExpireTimeS)
		}
		if c.Name != nil {
			name = "  " + e.Name(*c.Name)
		}
		e.Printf("  %s  manifest %d  %s%s\n", c.ID, c.ManifestID, expires, name)
	}
}

func newSlateDBCompactionsCommand(e *cli.Env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "compactions URL",
		Short:   "Show the contents of a compactions object",
		Example: `  stardust slatedb compactions s3://bucket/db --json`,
		Args:    cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withDatabase(cmd.Context(), e, args[0], func(store objectstore.Store, root objectstore.Path) error {
				cs, err := readCompactions(cmd.Context(), store, root, f.id)
				switch {
				case err != nil:
					return err
				case cs == nil:
					return errors.New("no compactions objects; the database never had a compactor")
				case f.json:
					return e.PrintJSON(cs.View())
				}
				printCompactions(e, cs.View())
				return nil
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

func readCompactions(ctx context.Context, store objectstore.Store, root objectstore.Path, id uint64) (*slateformat.Compactions, error) {
	if id == 0 {
		return slateformat.LatestCompactions(ctx, store, root)
	}
	return slateformat.ReadCompactions(ctx, store, root, id)
}

func printCompactions(e *cli.Env, v *slateformat.CompactionsView) {
	e.Printf("compactions %d, format version %d, compactor epoch %d\n", v.ID, v.FormatVersion, v.CompactorEpoch)
	for _, c := range v.Compactions {
		e.Printf("  %s  %-10s %s, %s\n", c.ID, c.Status,
			ui.Plural(int64(len(c.SSTs)+len(c.L0ViewIDs)+len(c.SortedRuns)), "source", "sources"),
			ui.Plural(int64(len(c.OutputSSTs)), "output SST", "output SSTs"))
	}
}

func newSlateDBDiffCommand(e *cli.Env) *cobra.Command {
	var f slateFlags
	cmd := &cobra.Command{
		Use:     "diff URL A B",
		Short:   "Show how manifest B differs from manifest A",
		Example: `  stardust slatedb diff s3://bucket/db 41 42`,
		Args:    cli.RequireArguments(3, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			var ids [2]uint64
			for i, arg := range args[1:] {
				var err error
				if ids[i], err = strconv.ParseUint(arg, 10, 64); err != nil || ids[i] == 0 {
					return ui.Usagef("%q is not the number of a manifest", arg)
				}
			}
			return f.withDatabase(cmd.Context(), e, args[0], func(store objectstore.Store, root objectstore.Path) error {
				a, err := slateformat.ReadManifest(cmd.Context(), store, root, ids[0])
				if err != nil {
					return err
				}
				b, err := slateformat.ReadManifest(cmd.Context(), store, root, ids[1])
				if err != nil {
					return err
				}
				d := slateformat.Diff(a, b)
				if f.json {
					return e.PrintJSON(d)
				}
				printManifestDiff(e, d)
				return nil
			})
		},
	}
	f.addRootFlag(cmd)
	return cmd
}

func printManifestDiff(e *cli.Env, d *slateformat.ManifestDiff) {
	for _, id := range d.RemovedSSTs {
		e.Printf("- SST %s\n", id)
	}
	for _, id := range d.AddedSSTs {
		e.Printf("+ SST %s\n", id)
	}
	for _, c := range d.RemovedCheckpoints {
		e.Printf("- checkpoint %s of manifest %d\n", c.ID, c.ManifestID)
	}
	for _, c := range d.AddedCheckpoints {
		e.Printf("+ checkpoint %s of manifest %d\n", c.ID, c.ManifestID)
	}
	for _, c := range d.ChangedCheckpoints {
		e.Printf("~ checkpoint %s of manifest %d\n", c.ID, c.ManifestID)
	}
	for _, path := range d.RemovedExternalDBs {
		e.Printf("- external database %s\n", e.Name(path))
	}
	for _, path := range d.AddedExternalDBs {
		e.Printf("+ external database %s\n", e.Name(path))
	}
	for _, s := range d.RemovedSegments {
		e.Printf("- segment %s\n", segmentName(e, s))
	}
	for _, s := range d.AddedSegments {
		e.Printf("+ segment %s\n", segmentName(e, s))
	}
	for _, f := range d.Fields {
		e.Printf("~ %s: %d, was %d\n", f.Name, f.To, f.From)
	}
}

func newSlateDBDuCommand(e *cli.Env) *cobra.Command {
	var f slateFlags
	var size cli.SizeFormat
	cmd := &cobra.Command{
		Use:   "du URL",
		Short: "Show the space used by SSTs: live, retained, garbage",
		Long: `Show the space used by a database's compacted SSTs: live (in the latest manifest),
retained (in active checkpoints only), in flight (output of running compactions),
garbage (all others, which a collector may delete once they are old enough), and
external (other databases' SSTs that it borrows). A mirror's volume needs room for
all five.`,
		Example: `  stardust slatedb du s3://bucket/db`,
		Args:    cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withDatabase(cmd.Context(), e, args[0], func(store objectstore.Store, root objectstore.Path) error {
				report, err := slateformat.Usage(cmd.Context(), store, root, e.Now())
				if err != nil {
					return err
				}
				if f.json {
					err = e.PrintJSON(report)
				} else {
					printUsage(e, report, &size)
				}
				if err == nil && len(report.Missing) > 0 {
					err = fmt.Errorf("the database needs %s that the store does not have",
						ui.Plural(int64(len(report.Missing)), "SST", "SSTs"))
				}
				return err
			})
		},
	}
	f.addRootFlag(cmd)
	size.AddFlags(cmd)
	return cmd
}

func printUsage(e *cli.Env, r *slateformat.UsageReport, size *cli.SizeFormat) {
	e.Printf("%-10s %8s %14s\n", "", "SSTS", "SIZE")
	for _, line := range []struct {
		name   string
		amount slateformat.Amount
	}{
		{"live", r.Live},
		{"retained", r.Retained},
		{"in flight", r.InFlight},
		{"garbage", r.Garbage},
		{"external", r.External},
	} {
		e.Printf("%-10s %8d %14s\n", line.name, line.amount.Objects, size.Format(e, line.amount.Bytes))
	}
	for _, path := range r.Missing {
		e.Printf("missing    %s\n", e.Name(path.String()))
	}
}
