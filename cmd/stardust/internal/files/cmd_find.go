package files

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/nodes"
)

func newFindCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var l nodePrinter
	var c findConditions
	cmd := &cobra.Command{
		Use:   "find FILE [PATH]",
		Short: "Find files and directories by attribute, name, size, digest or age",
		Long: `Print the paths under PATH (the root by default) that meet all conditions. Patterns
support * ? [a-z] {a,b}, and --path also supports ** for any number of directories.

--where takes NAME=VALUE, or !=, <, <=, > or >= in place of =, or a filter in JSON. It
may be repeated, and "and" and "or" join conditions. year=2020 finds the number and the
text. A time is written as for --at, as in due<yesterday. Quoted text is always text.
With --json, --where and --order-by also print the attributes.

--order-by takes an attribute, or $name, $size or $modified, which need single quotes in
a shell. A - in front reverses the order. --count prints the number of all matches,
whatever the order and the limit are.

--size takes a size, in which K, M, G and T are powers of 1024 and KB, MB and so on
powers of 1000: +10M means larger than, -10M smaller than, and 10M exactly that size.
With all 64 digits, --digest uses an index to find the files that hold a payload.
--deleted searches the paths that only the history has; get --deleted copies one out.`,
		Example: `  stardust find library.stardust /docs --where owner=ada --where 'year>=2020'
  stardust find library.stardust --where 'due<today and paid!=true' --count
  stardust find photos.stardust --order-by '-$size' --limit 20 -l
  stardust find photos.stardust --name '*.jpg' --size +5M
  stardust find work.stardust --path '/src/**/*.go' --since 40
  stardust find photos.stardust --digest 95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupLook,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := cmp.Or(c.checkEmptyFlags(cmd), c.check())
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			return e.Read(ctx, args[0], at.ForPaths(args[1:]...), func(s *open.Session) error {
				return runFind(ctx, e, s, cli.CleanPath(cli.OptionalArgument(args, 1)), &c, &l)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	l.addFlags(cmd)
	c.addFlags(cmd)
	return cmd
}

func runFind(ctx context.Context, e *cli.Env, s *open.Session, path string, c *findConditions, l *nodePrinter) error {
	_, err := cli.ResolvePath(s, path)
	if err != nil && !c.deleted {
		return cli.SuggestDeleted(err)
	}
	c.options.Since, err = c.since.Resolve(s.DB)
	if err != nil {
		return err
	}
	when, err := parse.Time(c.since.Text, e.Now())
	if err == nil && when.After(e.Now()) {
		e.Notice("--since %s means after %s, which is still to come", c.since.Text, when.Format(time.DateTime))
	}
	l.tree = s.Tree.WithContext(ctx)
	var count int64
	switch {
	case c.deleted:
		count, err = findDeleted(ctx, e, s, path, c, l)
	case c.count:
		count, err = l.tree.Count(path, nil, &c.options)
	default:
		err = printMatches(e, path, c.options, l)
	}
	switch {
	case errors.Is(err, stardust.StatusInvalidArgument) && c.options.Where != nil: // a typed value was unclear for a stored one
		return ui.Usagef("%s", ui.Explain(err))
	case err != nil || !c.count:
		return err
	case l.json:
		return e.PrintJSON(map[string]int64{"count": count})
	}
	e.Printf("%d\n", count)
	return nil
}

func printMatches(e *cli.Env, path string, options stardust.FindOptions, l *nodePrinter) error {
	options.OmitAttributes = !l.json || len(options.Where) == 0 && options.OrderBy == ""
	options.FrontEnd.OmitModified = !l.json
	warnOfUnknownOrder(e, l.tree, path, options.OrderBy)
	damaged := int64(0)
	for match, err := range l.tree.Find(path, nil, &options) {
		if errors.Is(err, stardust.StatusEvaluationFailed) {
			damaged++
			e.Notice("damaged: %s: %s", cli.AbsolutePath(cli.CleanPath(match.Path)), ui.Explain(err))
			continue
		}
		if err == nil {
			err = printMatch(e, l, &match)
		}
		if err != nil {
			return err
		}
	}
	if damaged > 0 {
		return errors.New(ui.Plural(damaged, "place is damaged", "places are damaged") + "; the listing is incomplete")
	}
	return nil
}

// warnOfUnknownOrder warns if no node has the attribute to order by. The matches are then in path
// order, which the user could mistake for the requested order.
func warnOfUnknownOrder(e *cli.Env, tree stardust.Tree, path, orderBy string) {
	name := strings.TrimPrefix(orderBy, "-")
	if name == "" || strings.HasPrefix(name, "$") {
		return
	}
	for range tree.Find(path, stardust.Filter{name: stardust.Filter{"$exists": true}}, &stardust.FindOptions{Limit: 1}) { //nolint:errcheck // the search itself reports an error
		return
	}
	e.Notice("nothing here has the attribute %s; the other orders are '$name', '$size' and '$modified'", ui.Quote(name))
}

func printMatch(e *cli.Env, l *nodePrinter, match *stardust.Match) (err error) {
	path := strings.TrimPrefix(match.Path, "/")
	if !l.json {
		return l.print(e, path, match.Path, match.Record)
	}
	var attributes []byte
	if match.Attributes != nil {
		attributes, err = match.Attributes.JSON()
	}
	if err != nil {
		return err
	}
	return e.PrintJSON(struct {
		cli.NodeJSON
		Modified   time.Time       `json:"modified,omitzero"`
		Attributes json.RawMessage `json:"attributes,omitempty"`
	}{cli.NewNode(path, match.Record), match.Modified, attributes})
}

// findDeleted counts the matching paths that the history has and the tree does not. Without --count, it prints their
// last versions.
func findDeleted(ctx context.Context, e *cli.Env, s *open.Session, path string, c *findConditions, l *nodePrinter) (count int64, _ error) {
	warnOfMisreading(e, s.Tree.WithContext(ctx), c.options.Where)
	options := c.options
	if c.count {
		options.Limit = 0
	}
	for gone, err := range history.FindDeleted(s.Tree.WithContext(ctx), path, nil, &options) {
		if count++; err == nil && !c.count {
			l.tree = gone.Snapshot.Tree().WithContext(ctx)
			err = l.print(e, gone.Path, cli.AbsolutePath(gone.Path), gone.Record)
		}
		if err != nil {
			return 0, err
		}
	}
	return count, nil
}

// warnOfMisreading warns of typed conditions that a search of the present tree refuses. A search of deleted files goes
// on, since one of those may have the attribute or the text that no present file has.
func warnOfMisreading(e *cli.Env, tree stardust.Tree, where []string) {
	for _, err := range tree.Find("/", nil, &stardust.FindOptions{Where: where, Limit: 1}) {
		if errors.Is(err, stardust.StatusInvalidArgument) {
			e.Notice("among the present files: %s", ui.Explain(err))
		}
	}
}

// findConditions are the flags that say what find looks for.
type findConditions struct {
	options    stardust.FindOptions // completed from kind and size by check
	kind, size string
	since      cli.RevisionFlag
	deleted    bool
	count      bool
}

func (c *findConditions) addFlags(cmd *cobra.Command) {
	o := &c.options
	cmd.Flags().StringArrayVar(&o.Where, "where", nil, "only entries whose attributes meet this condition, such as owner=ada")
	cmd.Flags().StringVar(&o.Name, "name", "", "match names against this pattern")
	cmd.Flags().StringVar(&o.IName, "iname", "", "match names against this pattern, ignoring case")
	cmd.Flags().StringVar(&o.Path, "path", "", "match paths, from the root or from PATH, against this pattern")
	cmd.Flags().StringVar(&c.kind, "type", "", "only files (f), directories (d) or symbolic links (l)")
	cmd.Flags().StringVar(&c.size, "size", "", "only files of this size; + larger, - smaller")
	cmd.Flags().StringVar(&o.Digest, "digest", "", "only files that hold the payload with this SHA-256, or its first digits")
	cmd.Flags().BoolVar(&c.deleted, "deleted", false, "only paths that were removed or moved away, by their last version")
	cmd.Flags().Var(&c.since, "since", "only entries changed after this revision, tag or time")
	cmd.Flags().StringVar(&o.OrderBy, "order-by", "", "order by this attribute, or by $name, $size or $modified; - in front reverses")
	cmd.Flags().IntVar(&o.Limit, "limit", 0, "print at most this many entries")
	cmd.Flags().BoolVar(&c.count, "count", false, "print only the number of entries")
	cmd.MarkFlagsMutuallyExclusive("deleted", "order-by")
}

// checkEmptyFlags refuses a flag that was given a value which would mean the same as leaving the flag out.
func (c *findConditions) checkEmptyFlags(cmd *cobra.Command) error {
	isGiven := cmd.Flags().Changed
	switch {
	case isGiven("since") && !c.since.IsSet:
		return ui.Usagef("--since latest: nothing is newer than that")
	case isGiven("limit") && c.options.Limit < 1:
		return ui.Usagef("--limit %d: must be at least 1", c.options.Limit)
	case isGiven("order-by") && strings.TrimPrefix(c.options.OrderBy, "-") == "":
		return ui.Usagef("--order-by names nothing; in a shell, put single quotes around '$name', '$size' or '$modified'")
	}
	return nil
}

// check completes c.options, and refuses conditions that make no sense.
func (c *findConditions) check() error {
	switch c.kind {
	case "":
	case "f", "file":
		c.options.Kind = "file"
	case "d", "directory":
		c.options.Kind = "directory"
	case "l", "link":
		c.options.Kind = "symlink"
	default:
		return ui.Usagef("--type %s: must be f, d or l", c.kind)
	}
	_, err := nodes.ParseQuery(&c.options)
	if err != nil {
		return ui.Usagef("%s", ui.Explain(err))
	}
	return c.parseSize()
}

func (c *findConditions) parseSize() error {
	if c.size == "" {
		return nil
	}
	number, isLarger := strings.CutPrefix(strings.TrimSpace(c.size), "+")
	isSmaller := false
	if !isLarger {
		number, isSmaller = strings.CutPrefix(number, "-")
	}
	bytes, err := parse.Size(number, parse.Binary)
	switch {
	case err != nil:
		return ui.Usagef("--size %s: %w", ui.Quote(c.size), err)
	case isLarger:
		c.options.MinSize = new(min(bytes, math.MaxInt64-1) + 1)
	case isSmaller:
		c.options.MaxSize = new(bytes - 1)
	default:
		c.options.MinSize, c.options.MaxSize = &bytes, &bytes
	}
	return nil
}
