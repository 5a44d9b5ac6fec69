package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// checkOutcome is a check's report as --json prints it.
type checkOutcome struct {
	Chunks       int64    `json:"chunks"`
	Bytes        int64    `json:"bytes"`
	Payloads     int64    `json:"payloads"`
	Nodes        int64    `json:"nodes"`
	Versions     int64    `json:"versions"`
	Transactions int64    `json:"transactions"`
	Missing      int64    `json:"missing,omitempty"` // in the bucket only
	Damaged      int64    `json:"damaged"`
	Problems     []string `json:"problems,omitempty"`
}

// checking holds the flags of check.
type checking struct{ json, repair, read bool }

func newCheckCommand(e *env) *cobra.Command {
	var c checking
	cmd := &cobra.Command{
		Use:   "check FILE [COPY]",
		Short: "Verify a database in a file or a bucket, or repair it",
		Long: `Verify the tables, the tree and the history, and check every chunk against its
digest. The check is read-only and can run while others write. Any damage is listed,
with the command to run next, and the exit code is then 1.

--repair first replaces damaged content with intact content from COPY. That is another
database, a bucket, or a directory with the original files. Without COPY, a clone uses
the bucket that it came from. If damage remains, a salvaged copy replaces the database,
and the original is kept as FILE.damaged. Restart read-only servers, mounts and programs
then, since they keep the old file open.

If FILE-wal is missing or damaged, add --accept-missing-log to the repair. The commits
that can no longer be read from it are then lost. All others are kept.

For a bucket's URL, check is the same as fsck. It verifies the bucket's log, and that
every pack exists. With --read it also verifies every chunk.

--repair then repairs the bucket from COPY, a file that was pushed there or cloned from
it. Without COPY it uses this machine's cache, which has all names and the most recent
content. Without a cache it uses the bucket's newest intact snapshot.

If the bucket has lost commits that the cache still has, that counts as damage too.
--repair brings those commits back, but repeats no forget and no purge among them.
Run your backups again afterwards. --accept-missing-log gives the commits up.

A command that writes to a URL checks at its end that no object is lost. serve, mount and
programs do not, so check their buckets regularly.`,
		Example: `  stardust check photos.stardust
  stardust check --repair photos.stardust ~/Pictures
  stardust check s3://backups/home --read`,
		Args:    arguments(1, 2),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && !c.repair {
				return ui.Usagef("too many arguments; COPY is for --repair")
			}
			at, isBucket, err := bucketAt(args[0])
			switch {
			case err != nil:
				return err
			case isBucket:
				return c.bucket(cmd.Context(), e, at, argument(args, 1))
			case c.repair && c.json:
				return ui.Usage(errors.New("--repair and --json: choose one of them"))
			}
			return c.file(cmd.Context(), e, args[0], argument(args, 1))
		},
		ValidArgsFunction: complete(e, completeFile, completeLocal),
	}
	jsonFlag(cmd, &c.json)
	cmd.Flags().BoolVar(&c.repair, "repair", false, "replace what is damaged with data from COPY; salvage a file if damage remains")
	cmd.Flags().BoolVar(&c.read, "read", false, "for a bucket: read and verify all content, as is always done for a file")
	return cmd
}

func (c *checking) bucket(ctx context.Context, e *env, at open.Place, other string) error {
	f := fsck{read: c.read, json: c.json}
	if info, err := os.Stat(other); err == nil && info.IsDir() {
		return ui.Usagef("a bucket is mended from a database file; run stardust import originals.stardust %s, and name that file", ui.ShellWord(other))
	}
	if c.repair {
		f.repair = other
		f.mends = true
	}
	return f.check(ctx, e, at)
}

func (c *checking) file(ctx context.Context, e *env, file, other string) error {
	e.AcceptMissingContent = true
	damaged := false
	next := "stardust check --repair " + ui.ShellWord(file)
	err := e.Read(ctx, file, nil, func(s *open.Session) error {
		report, err := runCheck(ctx, e, s, c.json)
		damaged = report.Damaged > 0
		if damaged {
			next = nextAfterCheck(ctx, s.DB, file, report)
		}
		return err
	})
	unreadable := errors.Is(err, stardust.StatusEvaluationFailed) || hasCode(err, stardust.CodeNotDatabase)
	switch {
	case hasCode(err, stardust.CodeLogMissing) && !e.AcceptMissingLog:
		return err
	case hasCode(err, stardust.CodeLogMissing) && !c.repair:
		return fmt.Errorf("%s; run stardust check --repair --accept-missing-log %s", diagnosis(err), ui.ShellWord(file))
	case err == nil && c.repair && e.AcceptMissingLog:
		return e.Write(ctx, file, false, func(*open.Session) error { return nil }) // a writer makes that state the file's own
	case !damaged && !unreadable || ctx.Err() != nil:
		return err
	case !c.repair && hasCode(err, stardust.CodeNotDatabase):
		return fmt.Errorf("%s; if it was one, run %s", ui.Explain(err), next)
	case !c.repair:
		return fmt.Errorf("%s; run %s", diagnosis(err), next)
	}
	e.Notice("%s", diagnosis(err))
	return repair(ctx, e, file, other)
}

// nextAfterCheck returns the command to run for a damaged file.
func nextAfterCheck(ctx context.Context, db *stardust.DB, file string, report *stardust.CheckReport) string {
	mend := "stardust check --repair " + ui.ShellWord(file)
	origin, _ := bucketdb.Origin(ctx, db) // what cannot be read is no advice
	pushed, _ := bucketdb.Pushes(db)
	switch {
	case len(report.DamagedPayloads) == 0 && report.Missing > 0 && origin != "":
		return "stardust clone --lazy " + ui.ShellWord(open.Redacted(origin)) + " new.stardust"
	case len(report.DamagedPayloads) == 0 || open.IsBucket(origin):
		return mend
	}
	for _, place := range append(pushed, origin) {
		if open.IsBucket(place) || place != "" && open.Exists(place) {
			return mend + " " + ui.ShellWord(open.Redacted(place))
		}
	}
	return mend + ", followed by a backup or a directory with the original files if there is one"
}

// diagnosis says what is wrong with a database, without the advice that a repair makes needless.
func diagnosis(err error) string {
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Err != nil {
		return ui.Explain(e.Err)
	}
	text, _, _ := strings.Cut(ui.Explain(err), "; ")
	return text
}

// runCheck prints what is damaged, and returns an error if anything is. The report is never nil.
func runCheck(ctx context.Context, e *env, s *open.Session, asJSON bool) (*stardust.CheckReport, error) {
	b := e.NewBar("check", 0)
	report, err := s.DB.Check(ctx, &stardust.CheckOptions{
		Progress: b.Check,
		Problem:  func(err error) { b.Printf("damaged: %s", ui.Explain(err)) },
	})
	b.Done(report.Bytes)
	if err != nil {
		return report, ui.Stopped(ctx, err, "the check did not finish; what it found damaged so far is listed above")
	}
	if asJSON {
		outcome := checkOutcome{
			report.Chunks, report.Bytes, report.Payloads, report.Nodes,
			report.Versions, report.Transactions, report.Missing, report.Damaged, nil,
		}
		for _, problem := range report.Problems {
			outcome.Problems = append(outcome.Problems, ui.Explain(problem))
		}
		err = e.PrintJSON(outcome)
	} else if report.Damaged == 0 {
		e.Println(checked(report))
	}
	if err == nil && report.Damaged > 0 {
		err = errors.New(ui.Plural(report.Damaged, "thing is damaged", "things are damaged"))
	}
	return report, err
}

// checked says what a check without problems saw.
func checked(r *stardust.CheckReport) string {
	text := "No damage: " + ui.Plural(r.Chunks, "chunk", "chunks") + " (" + ui.Size(r.Bytes) + ") of " +
		ui.Plural(r.Payloads, "payload", "payloads") + ", " +
		ui.Plural(r.Nodes, "file and directory", "files and directories") + " with " +
		ui.Plural(r.Versions, "earlier version", "earlier versions") + ", " +
		ui.Plural(r.Transactions, "transaction", "transactions") + "."
	if r.Missing > 0 {
		text += " " + ui.Plural(r.Missing, "chunk is", "chunks are") + " in the bucket only; a check of its URL verifies that."
	}
	return text
}
