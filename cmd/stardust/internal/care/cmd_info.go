package care

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/core"
)

func newInfoCommand(e *cli.Env) *cobra.Command {
	var asJSON bool
	var size cli.SizeFormat
	cmd := &cobra.Command{
		Use:     "info FILE",
		Short:   "Show what a database holds and how much space it takes",
		Example: `  stardust info photos.stardust`,
		Args:    cli.RequireArguments(1, 1),
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.Read(cmd.Context(), args[0], nil, func(s *open.Session) error {
				info, err := s.DB.Info()
				if err != nil {
					return err
				}
				if e.UsesBucket(args[0]) { // these fields would describe the replica in the cache, not the bucket
					info.Path, info.Identity, info.Format, info.FileSize = open.Redacted(args[0]), "", 0, 0
					info.Compression, info.MissingChunks, info.MissingBytes = "", 0, 0
				}
				kept := readRetention(cmd.Context(), e, s.DB)
				if e.UsesBucket(args[0]) {
					kept.Places = nil
					reportUnfinishedUploads(cmd.Context(), e, s.DB)
				}
				reportQuietSeries(e, kept.Series)
				if asJSON {
					return e.PrintJSON(struct {
						stardust.Info
						retentionInfo
					}{info, kept})
				}
				printInfo(e, &info, &size)
				kept.print(e)
				return nil
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
	cli.AddJSONFlag(cmd, &asJSON)
	size.AddFlags(cmd)
	return cmd
}

// reportUnfinishedUploads prints a notice about a bucket's unfinished uploads, whose space no
// retention policy frees.
func reportUnfinishedUploads(ctx context.Context, e *cli.Env, db *stardust.DB) {
	size, _ := (*core.DB)(db).UnfinishedBytes(ctx) // reporting damage is left to check
	if size > 0 {
		e.Notice("%s belong to unfinished uploads; stardust forget --unnamed frees that, once no machine is importing", ui.Size(size))
	}
}

// reportQuietSeries explains that a job without changes records no run, if a series' newest run is older than a day.
// The job would otherwise seem to have stopped.
func reportQuietSeries(e *cli.Env, all []stardust.Series) {
	if slices.ContainsFunc(all, func(s stardust.Series) bool { return e.Now().Sub(s.NewestTime) > 24*time.Hour }) {
		e.Notice(cli.UnchangedJobs)
	}
}

// retentionInfo is what info says about the stored policies, the jobs that they apply to, and the remotes.
type retentionInfo struct {
	Policies []policyInfo      `json:"policies,omitempty"`
	Series   []stardust.Series `json:"series,omitempty"`
	Places   []core.Place      `json:"places,omitempty"`
}

type policyInfo struct {
	In      string `json:"in,omitempty"`
	Rule    string `json:"rule"`
	Unnamed bool   `json:"unnamed,omitempty"`
	text    string
}

// readRetention reads the policies, series and remotes for info. A failure is only printed, since the rest of info
// may help with it.
func readRetention(ctx context.Context, e *cli.Env, db *stardust.DB) (r retentionInfo) {
	policies, err := db.Retentions()
	if err == nil {
		r.Series, err = db.Series(ctx, time.Local)
	}
	if err != nil {
		e.Notice("cannot list the policies and series: %s", ui.Explain(err))
	}
	r.Places, err = (*core.DB)(db).Places(ctx)
	if err != nil {
		e.Notice("cannot list the remotes: %s", ui.Explain(err))
	}
	for i := range r.Places {
		r.Places[i].Name = open.Redacted(r.Places[i].Name)
	}
	for _, p := range policies {
		r.Policies = append(r.Policies, policyInfo{p.In, p.Rule(), p.Unnamed, cli.DescribePolicy(e, &p)})
	}
	return r
}

func (r *retentionInfo) print(e *cli.Env) {
	for _, p := range r.Policies {
		e.Printf("%-14s %s\n", "policy", p.text)
	}
	for i := range r.Series {
		e.Printf("%-14s %s\n", "series", cli.DescribeSeries(e, &r.Series[i]))
	}
	for _, remote := range r.Places {
		e.Printf("%-14s %s\n", "place", cli.DescribeRemote(e, remote))
	}
}

func printInfo(e *cli.Env, info *stardust.Info, size *cli.SizeFormat) {
	ofFiles := []string{"format", "identity", "file size", "compression", "indexes"} // a bucket has no Format
	for _, line := range []struct{ label, value string }{
		{"path", e.Name(info.Path)},
		{"format", fmt.Sprint(info.Format)},
		{"identity", info.Identity},
		{"file size", size.Format(e, info.FileSize)},
		{"last revision", fmt.Sprint(info.LastRevision)},
		{"files", fmt.Sprint(info.Files)},
		{"directories", fmt.Sprint(info.Directories)},
		{"payloads", fmt.Sprintf("%d (%s)", info.Payloads, withByteUnit(size.Format(e, info.PayloadBytes)))},
		{"chunks", fmt.Sprintf("%d (%s)", info.Chunks, withByteUnit(size.Format(e, info.ChunkBytes)))},
		{"stored", withByteUnit(size.Format(e, info.StoredBytes))},
		{"compression", string(info.Compression)},
		{"encrypted", yesOrNo(info.Encrypted)},
		{"indexes", describeIndexes(info)},
	} {
		if info.Format == 0 && slices.Contains(ofFiles, line.label) {
			continue
		}
		e.Println(fmt.Sprintf("%-14s %s", line.label, line.value))
	}
	if info.FastCommits {
		e.Println(fmt.Sprintf("%-14s %s", "fast commits", "on"))
	}
	if info.MissingChunks > 0 {
		e.Println(fmt.Sprintf("%-14s %s (%s)", "in bucket only", ui.Plural(info.MissingChunks, "chunk", "chunks"), withByteUnit(size.Format(e, info.MissingBytes))))
	}
}

func describeIndexes(info *stardust.Info) string {
	var names []string
	if info.AttributeIndex {
		names = append(names, "attributes")
	}
	if info.ElementIndex {
		names = append(names, "elements")
	}
	return cmp.Or(strings.Join(names, ", "), "none")
}

func yesOrNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

// withByteUnit adds the unit to a plain number of bytes.
func withByteUnit(size string) string {
	if last := size[len(size)-1]; last >= '0' && last <= '9' {
		return size + " bytes"
	}
	return size
}
