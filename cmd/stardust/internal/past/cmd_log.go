package past

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// maxPrintedChanges is how many changes of a transaction log prints without --all.
const maxPrintedChanges = 8

// logFlags holds the flags of log.
type logFlags struct {
	from    cli.RevisionFlag
	last    int
	all     bool
	entity  bool
	commits bool
	json    bool
	cli.SizeFormat
}

func newLogCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var h logFlags
	cmd := &cobra.Command{
		Use:   "log FILE [PATH]",
		Short: "Show the history of the database, or of one file or directory",
		Long: `Show the database's runs and other commits, oldest first, and what each did: + created,
- removed, > moved, ~ changed content, = changed attributes. A run is all the commits of
one command. After a forget, each entry shows the difference from the kept one before it.
For a bucket, the list ends with the forgets that can still be undone.

With PATH, show every version that the path has had. That includes versions from before
a removal, and those of programs that save by renaming a new file over the old one.

--entity instead follows one file or directory through all of its names. It is the one
that is at PATH now, or at the revision of --at.`,
		Example: `  stardust log notes.stardust -n 5
  stardust log notes.stardust todo.txt`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if h.last < 0 {
				return ui.Usagef("--last cannot be negative")
			}
			return e.Read(ctx, args[0], &at, func(s *open.Session) error {
				if cmd.Flags().Changed("from") {
					var err error
					if h.from.Number, err = history.Resolve(s.DB, cmp.Or(h.from.Text, history.Latest), e.Now()); err != nil {
						return err
					}
				}
				if len(args) == 2 {
					return h.printVersions(ctx, e, s, cli.CleanPath(args[1]), at.IsSet)
				}
				err := h.printLog(ctx, e, s, &at)
				if err != nil || h.json || at.IsSet {
					return err
				}
				return h.printForgets(ctx, e, s.DB, args[0])
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	cmd.Flags().Var(&h.from, "from", "start at this revision, tag or time")
	cmd.Flags().IntVarP(&h.last, "last", "n", 0, "show only this many of the most recent entries (0: all)")
	cmd.Flags().BoolVar(&h.all, "all", false, "show all changes in each transaction, not just the first few")
	cmd.Flags().BoolVar(&h.entity, "entity", false, "with PATH, follow that file or directory through its renames, not the path")
	cmd.Flags().BoolVar(&h.commits, "commits", false, "show each commit of a run on its own, as --json does")
	cli.AddJSONFlag(cmd, &h.json)
	h.AddFlags(cmd)
	return cmd
}

// printLog prints the history of the whole database.
func (h *logFlags) printLog(ctx context.Context, e *cli.Env, s *open.Session, at *cli.RevisionFlag) error {
	options := history.LogOptions{From: h.from.Number, Until: at.Number, Last: h.last, Commits: h.commits || h.json}
	if !h.all && !h.json {
		options.Limit = maxPrintedChanges
	}
	if at.IsSet && at.Number == 0 {
		return nil
	}
	for entry, err := range history.Log(ctx, s.DB, &options) {
		if err == nil {
			err = h.printEntry(e, &entry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// printEntry prints a run or a commit.
func (h *logFlags) printEntry(e *cli.Env, entry *history.Entry) error {
	t, changes := &entry.Commit, &entry.Changes
	show := newChanges(changes.List)
	if entry.Run != nil && entry.Run.Stepwise {
		entry.Run = nil // the list of changes describes a stepwise run well enough
	}
	if h.json {
		return e.PrintJSON(struct {
			Revision int64                 `json:"revision"`
			Time     time.Time             `json:"time"`
			Message  string                `json:"message,omitempty"`
			Tags     []string              `json:"tags,omitempty"`
			Merges   []history.LoggedMerge `json:"merges,omitempty"`
			Changes  []changeJSON          `json:"changes"`
			Gone     bool                  `json:"forgotten,omitempty"`
			Run      *stardust.Run         `json:"run,omitempty"`
			Purged   int64                 `json:"purged,omitempty"`
		}{t.ID, t.Time, t.Message(), entry.Tags, changes.Merges, show, t.Forgotten, entry.Run, reads.Purged(t)})
	}
	e.Printf("revision %-8d %s  %s\n", t.ID, parse.FormatTime(t.Time.Local(), entry.Next), h.headline(e, entry))
	for line := range strings.Lines(t.Message()) {
		e.Println("    " + e.Name(strings.TrimSuffix(line, "\n")))
	}
	for _, c := range show {
		suffix := ""
		if c.Kind == stardust.KindDirectory {
			suffix = "/"
		}
		e.Println("    " + cli.ActionSign(c.Action) + " " + e.Name(c.Path) + suffix)
	}
	if more := changes.Total - len(show); more > 0 {
		e.Printf("    and %d more; --all shows them\n", more)
	}
	return nil
}

// headline says in one line what a transaction did, and which tags name it.
func (h *logFlags) headline(e *cli.Env, entry *history.Entry) string {
	t, parts := &entry.Commit, []string{}
	for _, merge := range entry.Changes.Merges {
		name := func(path string) string { return e.Name(cmp.Or(path, "a directory that is gone")) }
		parts = append(parts, "merge of "+name(merge.Source)+" into "+name(merge.Target))
	}
	if text := summarizeChanges(entry.Changes.Counts); text != "" {
		parts = append(parts, text)
	}
	if reads.Purged(t) > 0 {
		parts = append(parts, "purged "+ui.Plural(reads.Purged(t), "file or directory", "files and directories")+" from all revisions")
	}
	for _, name := range entry.EditedTags() {
		parts = append(parts, "tag "+name)
	}
	text := strings.Join(parts, ", ")
	if entry.Run != nil {
		text = strings.TrimSpace(text + "  " + h.describeRun(e, entry.Run, t.Forgotten))
	}
	if t.Forgotten {
		text += "  (forgotten)"
	}
	if names := entry.Tags; len(names) > 0 {
		text += "  [" + strings.Join(names, ", ") + "]"
	}
	return text
}

// describeRun says what a run was, what it added, and how it ended.
func (h *logFlags) describeRun(e *cli.Env, run *stardust.Run, forgotten bool) string {
	text := e.Name(cmp.Or(run.Command, "run"))
	if len(run.Sources) > 0 {
		text += " of " + e.Name(strings.Join(run.Sources, ", "))
	}
	if run.Series != "" {
		text += ", series " + e.Name(run.Series)
	}
	text += ", " + h.FormatWithUnit(run.Bytes) + " added"
	if run.Failed > 0 {
		text += fmt.Sprintf(", %d failed", run.Failed)
	}
	if !run.Finished && !forgotten {
		text += ", unfinished"
	}
	return "(" + text + ")"
}

// summarizeChanges counts changes by what they did.
func summarizeChanges(counts map[history.Action]int) string {
	var parts []string
	for _, action := range []history.Action{history.Created, history.Changed, history.Moved, history.Removed, history.Patched} {
		if counts[action] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[action], action))
		}
	}
	return strings.Join(parts, ", ")
}

// versionJSON is one version of a node as --json prints it.
type versionJSON struct {
	cli.NodeJSON
	Time    time.Time `json:"time,omitzero"`
	Since   int64     `json:"since"`
	Until   int64     `json:"until,omitempty"`
	Removed bool      `json:"removed,omitempty"`
}

// printVersions prints the history of a path or of its node, also after the revision of --at.
func (h *logFlags) printVersions(ctx context.Context, e *cli.Env, s *open.Session, path string, mustExist bool) error {
	if path == "" {
		return ui.About("/", errors.New("the root directory has no versions; leave the path out to see the whole history"))
	}
	r, absent := cli.ResolvePath(s, path)
	if absent != nil && (h.entity || mustExist) {
		return absent
	}
	versions, err := h.readVersions(ctx, s.DB, path, r.Entity)
	if err != nil || len(versions) == 0 {
		return cmp.Or(err, absent)
	}
	if h.last > 0 {
		versions = versions[max(0, len(versions)-h.last):]
	}
	for i := range versions {
		if versions[i].Since < h.from.Number {
			continue
		}
		replaced := i+1 < len(versions) && versions[i+1].Since == versions[i].Until
		if err := h.printVersion(e, s, &versions[i], replaced); err != nil {
			return err
		}
	}
	return nil
}

// readVersions returns at least those versions of a path, or of its node, that the flags select.
func (h *logFlags) readVersions(ctx context.Context, db *stardust.DB, path string, entity int64) ([]history.Version, error) {
	if h.last > 0 || h.from.Number > 0 {
		isEnough := func(oldest history.Version, count int) bool { return count == h.last || oldest.Since <= h.from.Number }
		last, isFound, err := history.LastVersions(ctx, db, path, isEnough)
		if err != nil || isFound && (!h.entity || last[0].Entity == entity) {
			return last, err
		}
	}
	if h.entity {
		return history.EntityVersions(ctx, db, entity, history.Scope{})
	}
	return history.Versions(ctx, db, path, history.Scope{})
}

// printVersion prints one version of a path. A file that another replaced, as in a save by rename, is not called removed.
func (h *logFlags) printVersion(e *cli.Env, s *open.Session, v *history.Version, replaced bool) error {
	if h.json {
		return e.PrintJSON(versionJSON{cli.NewNode(cli.CleanPath(v.Path), v.Record), v.Time, v.Since, v.Until, v.Removed})
	}
	size, digest := "-", "-"
	if v.Kind == stardust.KindFile {
		size, digest = h.Format(e, v.Size), v.Digest.String()[:12]
	}
	end := ""
	if v.Removed && !replaced {
		end = fmt.Sprintf("  (removed by revision %d)", v.Until)
	}
	e.Printf("revision %-8d %s  %12s  %-12s  %s%s\n", v.Since, cli.RevisionTimestamp(s, v.Since, v.Time), size, digest, e.Name(v.Path), end)
	return nil
}
