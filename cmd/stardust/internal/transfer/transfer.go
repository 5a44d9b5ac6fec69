package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
)

// transferFlags are the flags that import and export share.
type transferFlags struct {
	workers  int
	problems int
	json     bool
	quiet    bool // don't report skipped files
}

func (t *transferFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().IntVar(&t.workers, "workers", 0, "handle this many files at a time (0: one per processor, up to 8)")
	cmd.Flags().IntVar(&t.problems, "problems", 20, "list at most this many failures, and this many skipped entries (0: all)")
	cmd.Flags().BoolVar(&t.json, "json", false, "print the outcome as a JSON document")
}

// check refuses numbers that make no sense.
func (t *transferFlags) check() error {
	if t.workers < 0 || t.workers > 1024 {
		return ui.Usagef("--workers %d: must be 0 to 1024", t.workers)
	}
	if t.problems < 0 {
		return ui.Usagef("--problems %d: it cannot be negative", t.problems)
	}
	return nil
}

// progress shows how far a transfer has come on the bar.
func (t *transferFlags) progress(b *ui.Bar) func(stardust.Progress) {
	return func(p stardust.Progress) { b.Set(p.Bytes) }
}

// problemPrinter prints problems above the bar: failures and skipped things, each up
// to the limit, so that a failure among many skipped links is seen.
func (t *transferFlags) problemPrinter(b *ui.Bar) func(stardust.Problem) {
	var failed, skipped int
	return func(p stardust.Problem) {
		what, count := "failed", &failed
		if p.Skipped {
			what, count = "skipped", &skipped
			if t.quiet {
				return
			}
		}
		if *count++; t.problems > 0 && *count > t.problems {
			return
		}
		b.Printf("%s: %s: %s", what, ui.Quote(p.Path), explainWithoutPath(p.Path, p.Err))
	}
}

// describeUnlisted says how many problems were not printed.
func (t *transferFlags) describeUnlisted(r *stardust.TransferReport) string {
	var parts []string
	for _, kind := range []struct {
		count     int64
		one, many string
	}{{r.Failed, "failure", "failures"}, {r.Skipped, "skipped thing", "skipped things"}} {
		if more := kind.count - int64(t.problems); t.problems > 0 && more > 0 {
			parts = append(parts, ui.Plural(more, "more "+kind.one, "more "+kind.many))
		}
	}
	return strings.Join(parts, " and ")
}

// explainWithoutPath explains an error without its path, which was printed already.
func explainWithoutPath(path string, err error) string {
	return strings.TrimPrefix(ui.Explain(err), path+": ")
}

// finish prints what a transfer did and returns the error that it ends with.
func (t *transferFlags) finish(ctx context.Context, e *cli.Env, verb, where string, r *stardust.TransferReport, err error) error {
	return cmp.Or(t.summarize(ctx, e, verb, where, r, err), failedFilesError(r))
}

// summarize prints what a transfer did. It returns an error only if the transfer as a whole failed, and not for
// single files.
func (t *transferFlags) summarize(ctx context.Context, e *cli.Env, verb, where string, r *stardust.TransferReport, err error) error {
	if isGuardRefusal(err) {
		return err
	}
	if more := t.describeUnlisted(r); more != "" {
		e.Notice("and %s not listed; --problems 0 lists all", more)
	}
	if t.json {
		if failed := e.PrintJSON(newTransferOutcome(r)); failed != nil {
			return failed
		}
	} else if err == nil {
		rare := ""
		if r.Moved > 0 {
			rare += fmt.Sprintf("%d moved, ", r.Moved)
		}
		if r.Removed > 0 {
			rare += fmt.Sprintf("%d removed, ", r.Removed)
		}
		excluded := ""
		if r.Excluded > 0 {
			excluded = " " + ui.Plural(r.Excluded, "path", "paths") + " excluded."
		}
		if r.OutsideLinks > 0 {
			excluded += " " + ui.Plural(r.OutsideLinks, "link leads", "links lead") + " out of the source."
		}
		e.Printf("%s %s (%s) %s: %d new, %d changed, %s%d unchanged, %d skipped, %d failed.%s\n",
			verb, ui.Files(filesDone(r)), ui.Size(r.Bytes), ui.Printable(where),
			r.Created, r.Updated, rare, r.Unchanged, r.Skipped, r.Failed, excluded)
	}
	if err != nil {
		outcome := fmt.Sprintf("%s done so far; run the same command again to continue", ui.Files(filesDone(r)))
		return ui.Stopped(ctx, err, outcome)
	}
	return nil
}

// UnlessIncomplete returns nil for the error of a call that came to its end. The command then prints that call's report, and
// fails only after its own remaining steps.
func UnlessIncomplete(err error) error {
	if status.HasCode(err, stardust.CodeIncomplete) {
		return nil
	}
	return err
}

// failedFilesError returns the error of a transfer that came to its end, if something failed on the way.
func failedFilesError(r *stardust.TransferReport) error {
	if r.Failed > 0 {
		return errors.New(ui.Plural(r.Failed, "thing", "things") + " failed; everything else is done")
	}
	return nil
}

// filesDone returns how many files a transfer has created, updated, moved or found unchanged.
func filesDone(r *stardust.TransferReport) int64 {
	return r.Created + r.Updated + r.Moved + r.Unchanged
}

// changeLine formats a change as log and diff print it. displayPath returns the path to print for a path within the
// transfer.
func changeLine(e *cli.Env, displayPath func(string) string, c *stardust.TransferChange) string {
	line := cli.ActionSign(history.Action(c.Action)) + " "
	if c.From != "" {
		line += e.Name(displayPath(c.From)) + " -> "
	}
	line += e.Name(displayPath(c.Path))
	if c.Directory {
		line += "/"
	}
	return line
}

// changePrinter returns the callback that prints changes in a dry run.
func (t *transferFlags) changePrinter(e *cli.Env, displayPath func(string) string, dry bool) func(stardust.TransferChange) {
	if !dry || t.json {
		return nil
	}
	return func(c stardust.TransferChange) { e.Println(changeLine(e, displayPath, &c)) }
}

// transferOutcome is a transfer's report as --json prints it.
type transferOutcome struct {
	Directories   int64            `json:"directories"`
	Files         int64            `json:"files"`
	Bytes         int64            `json:"bytes"`
	Created       int64            `json:"created"`
	Updated       int64            `json:"updated"`
	Unchanged     int64            `json:"unchanged"`
	Moved         int64            `json:"moved,omitempty"`
	Removed       int64            `json:"removed,omitempty"`
	Skipped       int64            `json:"skipped"`
	Failed        int64            `json:"failed"`
	Revision      int64            `json:"revision,omitempty"`
	OtherMetadata int64            `json:"otherMetadata,omitempty"`
	Excluded      int64            `json:"excluded,omitempty"`
	OutsideLinks  int64            `json:"outsideLinks,omitempty"`
	Omitted       stardust.Omitted `json:"omitted,omitzero"`
	Ownerless     int64            `json:"ownerless,omitempty"`
	RemovedNewer  int64            `json:"removedNewer,omitempty"`
	Problems      []outcomeProblem `json:"problems,omitempty"`
}

// outcomeProblem is one problem of an outcome. Its path is escaped, because local names
// may be invalid UTF-8, which JSON cannot hold.
type outcomeProblem struct {
	Path    string `json:"path"`
	Reason  string `json:"reason"`
	Skipped bool   `json:"skipped"`
}

func newTransferOutcome(r *stardust.TransferReport) transferOutcome {
	o := transferOutcome{
		Directories: r.Directories, Files: r.Files, Bytes: r.Bytes,
		Created: r.Created, Updated: r.Updated, Unchanged: r.Unchanged,
		Moved: r.Moved, Removed: r.Removed, Skipped: r.Skipped, Failed: r.Failed, Revision: r.Revision,
		OtherMetadata: r.OtherMetadata, Excluded: r.Excluded, Omitted: r.Omitted, Ownerless: r.Ownerless,
		RemovedNewer: r.RemovedNewer, OutsideLinks: r.OutsideLinks,
	}
	for _, p := range r.Problems {
		o.Problems = append(o.Problems, outcomeProblem{
			ui.Printable(p.Path), ui.Printable(explainWithoutPath(p.Path, p.Err)), p.Skipped,
		})
	}
	return o
}

// preserveSelection selects which further attributes of files are kept or restored. It
// is a pflag.Value.
type preserveSelection struct {
	stardust.Preserve
	given bool // --preserve was given
}

// preserveKinds returns the values that --preserve accepts.
func preserveKinds() []string {
	return []string{"owner", "xattrs", "hardlinks", "privileges", "all", "none"}
}

// addPreserveFlag adds --preserve to a command. verb begins the flag's help, and says what the command
// does with the metadata.
func addPreserveFlag(cmd *cobra.Command, p *preserveSelection, verb string) {
	cmd.Flags().Var(p, "preserve", verb+" extra metadata (comma-separated): owner, xattrs, hardlinks, privileges, all, none")
	_ = cmd.RegisterFlagCompletionFunc("preserve", completePreserve) // fails only for an unknown flag
}

func completePreserve(_ *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	before := typed[:strings.LastIndexByte(typed, ',')+1]
	var found []cobra.Completion
	for _, kind := range preserveKinds() {
		found = append(found, before+kind)
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}

// Set takes a list of words.
func (p *preserveSelection) Set(text string) error {
	var set stardust.Preserve
	for word := range strings.SplitSeq(text, ",") {
		switch strings.TrimSpace(word) {
		case "owner":
			set.Owner = true
		case "xattrs":
			set.Xattrs = true
		case "hardlinks":
			set.HardLinks = true
		case "privileges":
			set.Privileges = true
		case "all":
			set = stardust.PreserveAll()
		case "none":
			set = stardust.Preserve{}
		default:
			return fmt.Errorf("%q is not one of %s", word, strings.Join(preserveKinds(), ", "))
		}
	}
	*p = preserveSelection{Preserve: set, given: true}
	return nil
}

// Type is what the flag takes.
func (p *preserveSelection) Type() string { return "list" }

// String returns the flag's value.
func (p *preserveSelection) String() string {
	if p.Preserve == stardust.PreserveAll() {
		return "all"
	}
	var words []string
	for i, on := range []bool{p.Owner, p.Xattrs, p.HardLinks, p.Privileges} {
		if on {
			words = append(words, preserveKinds()[i])
		}
	}
	return strings.Join(words, ",")
}

// filterAttributes returns the file attributes that --preserve selects for restoring, and which kinds it
// omits.
func (p *preserveSelection) filterAttributes(known *stardust.FileAttributes) (*attributes.File, stardust.Omitted) {
	kept := attributes.File{MTime: known.ModTime, Owner: (*attributes.Owner)(known.Owner), Xattrs: known.Xattrs, Sparse: known.Sparse}
	if known.Symlink {
		kept.Type = attributes.Symlink
	}
	if known.HasMode {
		kept.SetMode(known.Mode)
	}
	omitted := transfer.Preserve(p.Preserve).Omits(&kept)
	transfer.Preserve(p.Preserve).Filter(&kept)
	return &kept, stardust.Omitted(omitted)
}

// noticeOmitted says which recorded metadata was not restored, and what restores it. again has the further flags that
// a second run needs, now that the files exist.
func (p *preserveSelection) noticeOmitted(e *cli.Env, omitted stardust.Omitted, again string) {
	var lost []string
	needed := *p
	for _, kind := range []struct {
		count int64
		what  string
		words []*bool
	}{
		{omitted.Owners, "owners", []*bool{&needed.Owner}},
		{omitted.Xattrs, "extended attributes", []*bool{&needed.Xattrs}},
		{omitted.HardLinks, "hard links", []*bool{&needed.HardLinks}},
		{omitted.Privileges, "setuid bits, access lists or capabilities", []*bool{&needed.Owner, &needed.Xattrs, &needed.Privileges}},
	} {
		if kind.count == 0 {
			continue
		}
		lost = append(lost, kind.what+" of "+ui.Plural(kind.count, "path", "paths"))
		for _, word := range kind.words {
			*word = true
		}
	}
	if len(lost) > 0 {
		e.Notice("not restored: %s; to restore them, add --preserve %s %s", strings.Join(lost, "; "), &needed, again)
	}
}
