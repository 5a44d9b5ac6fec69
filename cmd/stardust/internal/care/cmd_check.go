package care

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// checkOutcome is a check's report as --json prints it.
type checkOutcome struct {
	Chunks       int64    `json:"chunks"`
	Bytes        int64    `json:"bytes"`
	Payloads     int64    `json:"payloads"`
	Nodes        int64    `json:"nodes"`
	Versions     int64    `json:"versions"`
	Transactions int64    `json:"transactions"`
	Missing      int64    `json:"missing,omitempty"` // chunks that only the bucket has
	Damaged      int64    `json:"damaged"`
	Problems     []string `json:"problems,omitempty"`
}

// checkFlags holds the flags of check.
type checkFlags struct{ json, repair, read bool }

func newCheckCommand(e *cli.Env) *cobra.Command {
	var c checkFlags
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

--repair then repairs the bucket from COPY, a database file with the lost content. For a
damaged log, COPY must have been pushed there or cloned from it. Without COPY it uses this
machine's cache, which has all names and the most recent content. Without a cache it uses
the bucket's newest intact snapshot.

If the bucket has lost commits that the cache still has, that counts as damage too.
--repair brings those commits back, but repeats no forget and no purge among them.
Run your backups again afterwards. --accept-missing-log gives the commits up.

A command that writes to a URL checks at its end that no object is lost. serve, mount and
programs do not, so check their buckets regularly.`,
		Example: `  stardust check photos.stardust
  stardust check --repair photos.stardust ~/Pictures
  stardust check s3://backups/home --read`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 && !c.repair {
				return ui.Usagef("too many arguments; COPY is for --repair")
			}
			at, isBucket, err := cli.BucketAt(args[0])
			switch {
			case err != nil:
				return err
			case isBucket:
				return c.checkBucket(cmd.Context(), e, at, cli.OptionalArgument(args, 1))
			case c.repair && c.json:
				return ui.Usage(errors.New("--repair and --json: choose one of them"))
			}
			return c.checkFile(cmd.Context(), e, args[0], cli.OptionalArgument(args, 1))
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	cli.AddJSONFlag(cmd, &c.json)
	cmd.Flags().BoolVar(&c.repair, "repair", false, "replace what is damaged with data from COPY; salvage a file if damage remains")
	cmd.Flags().BoolVar(&c.read, "read", false, "for a bucket: read and verify all content, as is always done for a file")
	return cmd
}

func (c *checkFlags) checkBucket(ctx context.Context, e *cli.Env, at open.Remote, other string) error {
	f := fsckCommand{read: c.read, json: c.json}
	if info, err := os.Stat(other); err == nil && info.IsDir() {
		return ui.Usagef("a bucket is mended from a database file; run %s, and name that file", ui.Command("import", "originals.stardust", other))
	}
	if c.repair {
		f.repair = other
		f.mends = true
	}
	return f.check(ctx, e, at)
}

func (c *checkFlags) checkFile(ctx context.Context, e *cli.Env, file, other string) error {
	e.AcceptMissingContent = true
	if other != "" { // the key may be for either, and a repair takes only content whose digest the file has
		e.Keys.AllowPlain(file)
		e.Keys.AllowPlain(other)
	}
	damaged := false
	next := ui.Command("check", "--repair", file)
	err := e.Read(ctx, file, nil, func(s *open.Session) error {
		report, err := runCheck(ctx, e, s, c.json)
		damaged = report.Damaged > 0
		if damaged {
			next = adviceAfterCheck(ctx, s.DB, file, report)
		}
		return err
	})
	unreadable := errors.Is(err, stardust.StatusEvaluationFailed) || status.HasCode(err, stardust.CodeNotDatabase)
	switch {
	case status.HasCode(err, stardust.CodeLogMissing) && !e.AcceptMissingLog:
		return err
	case status.HasCode(err, stardust.CodeLogMissing) && !c.repair:
		return fmt.Errorf("%s; run %s", describeDamage(err), ui.Command("check", "--repair", "--accept-missing-log", file))
	case err == nil && c.repair && e.AcceptMissingLog:
		return e.Write(ctx, file, false, func(*open.Session) error { return nil }) // opening for writing makes the state without the lost log permanent
	case !damaged && !unreadable || ctx.Err() != nil:
		return err
	case !c.repair && status.HasCode(err, stardust.CodeNotDatabase):
		return fmt.Errorf("%s; if it was one, run %s", ui.Explain(err), next)
	case !c.repair:
		return fmt.Errorf("%s; run %s", describeDamage(err), next)
	}
	e.Notice("%s", describeDamage(err))
	return repair(ctx, e, file, other)
}

// adviceAfterCheck returns the command to run for a damaged file.
func adviceAfterCheck(ctx context.Context, db *stardust.DB, file string, report *stardust.CheckReport) string {
	mend := ui.Command("check", "--repair", file)
	origin, _ := bucketdb.Origin(ctx, db) // an unreadable origin is left out of the advice
	pushed, _ := bucketdb.Pushes(db)
	switch {
	case len(report.DamagedPayloads) == 0 && report.Missing > 0 && origin != "":
		return ui.Command("clone", "--lazy", open.Redacted(origin), "new.stardust")
	case len(report.DamagedPayloads) == 0 || open.IsBucket(origin):
		return mend
	}
	for _, remote := range append(pushed, origin) {
		if open.IsBucket(remote) || remote != "" && open.Exists(remote) {
			return ui.Command("check", "--repair", file, open.Redacted(remote))
		}
	}
	return mend + ", followed by a backup or a directory with the original files if there is one"
}

// describeDamage describes the damage that an error reports. It leaves out the error's advice, which a
// repair makes needless.
func describeDamage(err error) string {
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Err != nil {
		return ui.Explain(e.Err)
	}
	text, _, _ := strings.Cut(ui.Explain(err), "; ")
	return text
}

// runCheck prints what is damaged, and returns an error if anything is. The report is never nil.
func runCheck(ctx context.Context, e *cli.Env, s *open.Session, asJSON bool) (*stardust.CheckReport, error) {
	b := e.NewBar("check", 0)
	report, err := s.DB.Check(ctx, &stardust.CheckOptions{
		Progress: b.Scan,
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
		e.Println(checkSummary(report))
	}
	if err == nil && report.Damaged > 0 {
		err = errors.New(ui.Plural(report.Damaged, "thing is damaged", "things are damaged"))
	}
	return report, err
}

// checkSummary returns the summary of a check that found no problems.
func checkSummary(r *stardust.CheckReport) string {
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

// repair mends a damaged database from the copy named by other, if any. If damage remains, it puts what is left in
// the database's place, and keeps the damaged one beside it.
func repair(ctx context.Context, e *cli.Env, file, other string) error {
	if whole, err := mendContent(ctx, e, file, other); err != nil {
		return err
	} else if whole {
		e.Printf("%s is repaired from %s; nothing was lost.\n", e.Name(file), ui.Printable(cmp.Or(open.Redacted(other), "its bucket")))
		return nil
	}
	keys, err := e.Encryption(ctx)
	if err != nil {
		return err
	}
	b := e.NewBar("repair", 0)
	report, err := salvageInPlace(ctx, e, file, other, &stardust.RepairOptions{Encryption: keys, Logger: e.Logger(), Progress: b.Scan})
	b.Done(0)
	if status.HasCode(err, stardust.CodeNotLocal) {
		return fmt.Errorf("%s has only a part of its content, and a repair would drop the rest: clone the bucket again; stardust salvage saves what was not pushed", ui.Quote(file))
	}
	if err != nil {
		return ui.Stopped(ctx, err, "the database was left as it is")
	}
	lost := reportSalvage(e, &report.SalvageReport, file, false)
	aside := report.Original
	if _, err := os.Readlink(file); err != nil { // show the directory as the user typed it
		aside = filepath.Join(filepath.Dir(file), filepath.Base(aside))
	}
	e.Printf("%s is repaired; the damaged one is %s.\n", e.Name(file), e.Name(aside))
	if report.StillRead {
		warnOfStaleReaders(e, file)
	}
	if lost != nil && other != "" {
		e.Warn("only content is taken from %s, and no names or history; if it is a recent backup or bucket, restore from that instead", ui.Printable(open.Redacted(other)))
	}
	return lost
}

// salvageInPlace salvages a database file in place. It takes missing content from the copy named by
// other.
func salvageInPlace(ctx context.Context, e *cli.Env, file, other string, options *stardust.RepairOptions) (report *stardust.RepairReport, err error) {
	info, errStat := os.Stat(other)
	if errStat == nil && info.IsDir() && !open.IsBucket(other) {
		options.Directory = other
	}
	if other == "" || options.Directory != "" {
		return stardust.Repair(ctx, file, options)
	}
	copies := e.Opener
	copies.TakesBuckets, copies.Upstream = true, ""
	unopened := copies.Read(ctx, other, nil, func(s *open.Session) error {
		options.Database = s.DB
		report, err = stardust.Repair(ctx, file, options)
		return nil
	})
	if unopened == nil {
		return report, err
	}
	return nil, fmt.Errorf("the copy may have what is lost, but cannot be opened, so nothing was changed (leave it out to repair without it): %s", ui.Explain(unopened))
}

func warnOfStaleReaders(e *cli.Env, file string) {
	e.Warn("%s is a new file now, but a reader still has the old one open, and sees no later commit: restart its read-only servers, mounts and programs", e.Name(file))
}

// mendContent takes damaged content from a copy, or else from the file's bucket, and reports whether
// the file is whole then.
func mendContent(ctx context.Context, e *cli.Env, file, other string) (whole bool, err error) {
	fromBucket := other == "" || open.IsBucket(other)
	if !fromBucket {
		_, err = os.Stat(other)
	}
	if err != nil {
		return false, err
	}
	if padIfTruncated(ctx, e, file) != nil {
		return false, ctx.Err() // what cannot be opened is left to salvage
	}
	if fromBucket {
		return refetchDamagedChunks(ctx, e, file, other)
	}
	err = runHeal(ctx, e, file, other)
	if _, left := errors.AsType[*unhealedError](err); left || errors.Is(err, stardust.StatusEvaluationFailed) {
		return false, nil
	}
	return err == nil, err
}

// padIfTruncated opens a database file, and returns the error if that fails. A truncated file is
// first padded with zeros, so that its missing end is damage like any other. A repair needs this,
// since only an open file tells which bucket is its own.
func padIfTruncated(ctx context.Context, e *cli.Env, file string) error {
	read := func() error { return e.Read(ctx, file, nil, func(*open.Session) error { return nil }) }
	err := read()
	for range 2 { // twice: the header promises one length, and the tables may need more
		short, ok := errors.AsType[*container.TruncatedError](err)
		if !ok {
			break
		}
		err = container.PadWithZeros(file, short.MinSize)
		if err == nil {
			err = read()
		}
	}
	return err
}

// refetchDamagedChunks replaces a file's damaged chunks with those from a bucket, by default the file's own, and reports whether
// the file is whole then. A file without a bucket is only read.
func refetchDamagedChunks(ctx context.Context, e *cli.Env, file, bucket string) (whole bool, err error) {
	var url string
	var report *stardust.CheckReport
	check := func(s *open.Session) (err error) {
		origin, err := bucketdb.Origin(ctx, s.DB)
		url = cmp.Or(bucket, e.Upstream, origin)
		if err == nil && url != "" {
			report, err = s.DB.Check(ctx, nil)
		}
		return err
	}
	if e.Read(ctx, file, nil, check) != nil || report == nil || len(report.DamagedPayloads) == 0 {
		return false, ctx.Err() // what cannot be read is left to salvage
	}
	if err := e.CheckStoredURL(url); err != nil && bucket == "" && e.Upstream == "" {
		return false, err
	}
	if from, err := open.FindRemote(url); err == nil && from.File == "" {
		if err := from.InStore(ctx, &e.Opener, false, func(store objectstore.Store) error { return bucketurl.CheckDatabase(ctx, store) }); err != nil {
			return false, fmt.Errorf("the bucket may have intact copies, so nothing was changed (stardust salvage works without it): %s", ui.Explain(err))
		}
	}
	options := e.Options(false)
	if err := e.GiveKeys(ctx, file, options); err != nil {
		return false, err
	}
	db, err := e.OpenFile(file, options)
	if err != nil {
		return false, ctx.Err()
	}
	if open.IsBucket(url) {
		err = open.Remote{Text: url}.InBucket(ctx, &e.Opener, db.DB, func(store objectstore.Store) error {
			return bucketdb.Refetch(ctx, db.DB, store, report)
		})
	}
	if err := errors.Join(err, db.Close()); err != nil {
		return false, err
	}
	err = e.Read(ctx, file, nil, check)
	return err == nil && report.Damaged == 0, err
}
