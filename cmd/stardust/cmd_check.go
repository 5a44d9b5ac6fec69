package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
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

func newCheckCommand(e *env) *cobra.Command {
	var asJSON, mend bool
	cmd := &cobra.Command{
		Use:   "check FILE",
		Short: "Verify the whole database",
		Long: `Verify the tables, the tree and the history, and check every chunk against its
digest. The check is read-only and can run while others write. Any damage is listed,
and the exit code is then 1.

With --repair, a clone of a bucket first refetches its damaged chunks. If damage
remains, a salvaged copy replaces the database, and the original is kept as
FILE.damaged.`,
		Example: `  stardust check photos.stardust
  stardust check --repair photos.stardust`,
		Args:    arguments(1, 1),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if mend && asJSON {
				return ui.Usage(errors.New("--repair and --json: choose one of them"))
			}
			damaged := false
			e.AcceptMissingContent = true
			err := e.Read(cmd.Context(), args[0], nil, func(s *open.Session) (err error) {
				damaged, err = runCheck(cmd.Context(), e, s, asJSON)
				return err
			})
			if mend && (damaged || errors.Is(err, stardust.StatusEvaluationFailed) || hasCode(err, stardust.CodeNotDatabase)) {
				e.Notice("%s", diagnosis(err))
				return repair(cmd.Context(), e, args[0])
			}
			return err
		},
		ValidArgsFunction: complete(e, completeFile),
	}
	jsonFlag(cmd, &asJSON)
	cmd.Flags().BoolVar(&mend, "repair", false, "replace a damaged database with a salvaged copy")
	return cmd
}

// diagnosis says what is wrong with a database, without the advice that a repair makes needless.
func diagnosis(err error) string {
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Err != nil {
		return ui.Explain(e.Err)
	}
	text, _, _ := strings.Cut(ui.Explain(err), "; ")
	return text
}

// runCheck reports what is damaged, and whether anything is.
func runCheck(ctx context.Context, e *env, s *open.Session, asJSON bool) (damaged bool, err error) {
	b := e.NewBar("check", 0)
	report, err := s.DB.Check(ctx, &stardust.CheckOptions{
		Progress: b.Check,
		Problem:  func(err error) { b.Printf("damaged: %s", ui.Explain(err)) },
	})
	b.Done(report.Bytes)
	if err != nil {
		return false, ui.Stopped(ctx, err, "the check did not finish; what it found damaged so far is listed above")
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
		err = errors.New(ui.Plural(report.Damaged, "thing is damaged", "things are damaged") +
			"; heal --from BACKUP|DIR restores damaged content; salvage or check --repair saves everything else")
	}
	return report.Damaged > 0, err
}

// checked says what a check without problems saw.
func checked(r *stardust.CheckReport) string {
	text := "No damage: " + ui.Plural(r.Chunks, "chunk", "chunks") + " (" + ui.Size(r.Bytes) + ") of " +
		ui.Plural(r.Payloads, "payload", "payloads") + ", " +
		ui.Plural(r.Nodes, "file and directory", "files and directories") + " with " +
		ui.Plural(r.Versions, "earlier version", "earlier versions") + ", " +
		ui.Plural(r.Transactions, "transaction", "transactions") + "."
	if r.Missing > 0 {
		text += " " + ui.Plural(r.Missing, "chunk is", "chunks are") + " in the bucket only; fsck verifies that."
	}
	return text
}
