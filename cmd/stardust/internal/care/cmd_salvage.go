package care

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// salvageOutcome is a salvage's report as --json prints it.
type salvageOutcome struct {
	Files         int64      `json:"files"`
	Directories   int64      `json:"directories"`
	Payloads      int64      `json:"payloads"`
	Bytes         int64      `json:"bytes"`
	Transactions  int64      `json:"transactions"`
	DamagedPages  int64      `json:"damagedPages"`
	DamagedChunks int64      `json:"damagedChunks"`
	LogWhole      bool       `json:"logWhole"`
	Doubt         string     `json:"doubt,omitempty"`
	LostFiles     []lostFile `json:"lostFiles,omitempty"`
	Incomplete    []string   `json:"incomplete,omitempty"`
	Unsure        []int64    `json:"unsure,omitempty"`
	Orphans       []string   `json:"orphans,omitempty"`
}

type lostFile struct {
	Entity int64  `json:"entity"`
	Path   string `json:"path"`
	Digest string `json:"digest,omitempty"`
	// Earlier is the revision of the older version that replaces the lost file.
	Earlier int64 `json:"earlier,omitempty"`
}

func newSalvageCommand(e *cli.Env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "salvage FILE NEW",
		Short: "Recover a damaged database into a new file",
		Long: `Create the database NEW from all names, versions and content that can still be
verified in the damaged FILE, page by page and chunk by chunk. FILE is not modified.
Any losses are listed, and the exit code is then 1. A file whose latest content is lost
gets its last whole version. Orphaned items go to lost+found.

--encrypt gives NEW its own keys, as for stardust clone.`,
		Example: `  stardust salvage photos.stardust rescued.stardust`,
		Args:    cli.RequireArguments(2, 2),
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runSalvage(cmd.Context(), e, args[0], args[1], asJSON)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	e.Keys.AddNewFlags(cmd.Flags())
	cli.AddJSONFlag(cmd, &asJSON)
	return cmd
}

func runSalvage(ctx context.Context, e *cli.Env, from, to string, asJSON bool) error {
	report, err := salvageTo(ctx, e, from, to)
	if err != nil {
		return err
	}
	return reportSalvage(e, report, to, asJSON)
}

func salvageTo(ctx context.Context, e *cli.Env, from, to string) (*stardust.SalvageReport, error) {
	for _, file := range []string{from, to} {
		if strings.Contains(file, "://") && !open.Exists(filepath.Dir(file)) {
			return nil, open.Failure(file, fs.ErrNotExist) // the library's message would show a password
		}
	}
	keys, err := e.Encryption(ctx)
	if err != nil {
		return nil, err
	}
	damaged, err := container.OpenDamagedFileReadOnly(from, nil) // the salvage reports any other failure
	encrypted := errors.Is(err, seal.ErrNoKey)
	if err == nil {
		if err := errors.Join(e.RefuseUnencrypted(ui.Quote(from)), damaged.Close()); err != nil {
			return nil, err
		}
	}
	newKeys, err := e.NewEncryption(ctx, encrypted)
	if err != nil {
		return nil, err
	}
	b := e.NewBar("salvage", 0)
	report, err := stardust.Salvage(ctx, from, to, &stardust.SalvageOptions{
		Encryption: keys, NewEncryption: newKeys,
		Progress: b.Scan,
	})
	b.Done(0)
	return report, ui.Stopped(ctx, err, "no new database was made")
}

// reportSalvage prints a report, and returns an error if anything was lost.
func reportSalvage(e *cli.Env, report *stardust.SalvageReport, to string, asJSON bool) error {
	if asJSON {
		if err := e.PrintJSON(newSalvageOutcome(report)); err != nil {
			return err
		}
	} else {
		printSalvage(e, report, to)
	}
	if !report.Lossless() {
		return errors.New("not everything could be saved; restore what is lost from a backup")
	}
	return nil
}

func newSalvageOutcome(r *stardust.SalvageReport) salvageOutcome {
	o := salvageOutcome{
		Files: r.Files, Directories: r.Directories, Payloads: r.Payloads, Bytes: r.Bytes,
		Transactions: r.Transactions, DamagedPages: r.DamagedPages, DamagedChunks: r.DamagedChunks,
		LogWhole: r.LogWhole, Unsure: r.Unsure,
	}
	if r.Doubt != nil {
		o.Doubt = r.Doubt.Error()
	}
	for _, lost := range r.LostFiles {
		l := lostFile{Entity: lost.Entity, Path: lost.Path, Earlier: lost.Earlier}
		if lost.Digest != (stardust.Digest{}) {
			l.Digest = lost.Digest.String()
		}
		o.LostFiles = append(o.LostFiles, l)
	}
	for _, d := range r.Incomplete {
		o.Incomplete = append(o.Incomplete, d.String())
	}
	for _, d := range r.Orphans {
		o.Orphans = append(o.Orphans, d.String())
	}
	return o
}

// printSalvage prints a report for people.
func printSalvage(e *cli.Env, r *stardust.SalvageReport, to string) {
	for _, lost := range r.LostFiles {
		e.Println("lost: " + e.Name(lost.Path))
		if lost.Earlier != 0 {
			e.Printf("  It has its last whole version instead, of revision %d.\n", lost.Earlier)
		}
	}
	if r.Doubt != nil {
		e.Printf("The latest commits may be missing: %v.\n", r.Doubt)
	}
	if !r.LogWhole {
		e.Println("Some transactions are lost; earlier versions and times may be missing.")
	}
	if r.MissingChunks > 0 {
		e.Printf("The file left %s to its bucket; a new clone has the files that need them.\n", ui.Plural(r.MissingChunks, "chunk", "chunks"))
	}
	if !r.Replica {
		e.Println("If the old file was pushed or cloned, the new one cannot use the same remote: push it to a new one.")
	}
	if n := len(r.Unsure) + len(r.Orphans); n > 0 {
		e.Printf("In lost+found: %s not known to be the latest, %s without a name.\n",
			ui.Plural(int64(len(r.Unsure)), "file or directory", "files and directories"),
			ui.Plural(int64(len(r.Orphans)), "payload", "payloads"))
	}
	e.Printf("Saved %s and %s (%s of content) in %s; %s and %s were damaged.\n",
		ui.Plural(r.Files, "file", "files"), ui.Plural(r.Directories, "directory", "directories"), ui.Size(r.Bytes), e.Name(to),
		ui.Plural(r.DamagedPages, "page", "pages"), ui.Plural(r.DamagedChunks, "chunk", "chunks"))
}
