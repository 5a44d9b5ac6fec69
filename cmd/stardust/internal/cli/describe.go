package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/retain"
)

// DescribeForget says in one line when a forget reached a bucket, and what it removed.
func DescribeForget(f *bucketdb.Forget) string {
	var ranges, parts []string
	for _, r := range f.Ranges {
		ranges = append(ranges, strings.TrimSuffix(fmt.Sprintf("%d-%d", r[0], r[1]), fmt.Sprint("-", r[0])))
	}
	if f.Purge {
		parts = append(parts, "purged paths from all revisions")
	}
	if ranges != nil {
		parts = append(parts, "forgot revisions in "+strings.Join(ranges, ", "))
	}
	if f.Whole {
		parts = append(parts, "replaced the whole history")
	} else {
		parts = append(parts, "removed "+ui.Plural(int64(f.Payloads), "payload", "payloads"))
	}
	return fmt.Sprintf("%s  at revision %d: %s", f.Time.Local().Format(time.DateTime), f.Revision, strings.Join(parts, "; "))
}

// DescribeRemote returns a remote's name, whether it is the origin, and the revision that is retained for it.
func DescribeRemote(e *Env, remote core.Place) string {
	text := e.Name(open.Redacted(remote.Name))
	if remote.Origin {
		text += " (the origin)"
	}
	if remote.Revision != 0 {
		text += fmt.Sprintf(", for which revision %d stays", remote.Revision)
	}
	return text
}

// PurgeFlagFor returns the flag and its value that purge just one path of the tree, whatever else the database has.
func PurgeFlagFor(path string) (flag, value string) {
	if exact := ExactPatternFor(path); exact != path {
		return "--pattern", exact
	}
	return "--path", path
}

// ExactPatternFor returns the pattern that matches just one path of the tree.
func ExactPatternFor(path string) string {
	pattern := strings.ReplaceAll(ignore.Literal(localname.Unescape(path)), "\r", "[\r]")
	pattern, endsInSpace := strings.CutSuffix(pattern, " ")
	if endsInSpace {
		return pattern + `\ `
	}
	return pattern
}

// DescribePolicy says what a policy keeps, and where.
func DescribePolicy(e *Env, o *stardust.ForgetOptions) string {
	text := o.Rule()
	if o.Unnamed {
		text += ", frees unnamed content"
	}
	if o.In != "" {
		text += " in " + e.Name(o.In)
	}
	return text
}

// UnchangedJobs is the notice that goes with a list of idle series.
const UnchangedJobs = "a job that finds nothing to change records no run, so an old series need not have stopped; monitor the job's exit code"

// NoRule is the Rule of a series that no policy holds for.
var NoRule = retain.Policy{}.String()

// DescribeSeries describes in one line what is kept of a series of runs.
func DescribeSeries(e *Env, s *stardust.Series) string {
	kind := "imports into"
	if s.File {
		kind = "puts to"
	}
	if s.Source != "" {
		kind = "imports of " + e.Name(s.Source) + " into"
	}
	if s.FileSystem != "" {
		kind = "imports of " + e.Name(s.Source) + " on the file system " + e.Name(s.FileSystem) + " into"
	}
	job := fmt.Sprintf("%s %s from %s", kind, e.Name(s.Destination), e.Name(cmp.Or(s.Host, "any host")))
	if s.Name != "" {
		job = "named " + e.Name(s.Name)
	}
	rule := s.Rule
	if rule == NoRule && s.Kept < s.Runs { // a named job's earlier runs went elsewhere
		rule = "the rules of each run's path"
	}
	return fmt.Sprintf("%s (%s): %d of %s kept, the newest at %s", job,
		rule, s.Kept, ui.Plural(int64(s.Runs), "run", "runs"), s.NewestTime.Local().Format(time.DateTime))
}

// ActionSign returns the sign that stands for an action before a path.
func ActionSign(action history.Action) string {
	switch action {
	case history.Created:
		return "+"
	case history.Removed:
		return "-"
	case history.Moved:
		return ">"
	case history.Changed:
		return "~"
	}
	return "="
}
