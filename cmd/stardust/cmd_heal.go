package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

func newHealCommand(e *env) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use:   "heal FILE --from BACKUP|DIR",
		Short: "Restore damaged content from a copy",
		Long: `Check the database, and restore damaged content from another database or a directory
of files. Content is matched by digest, regardless of name or location. Anything not
found is listed, and the exit code is then 1. For damaged names and tables, use
salvage.`,
		Example: `  stardust heal photos.stardust --from backup.stardust
  stardust heal photos.stardust --from ~/Pictures`,
		Args:    arguments(1, 1),
		GroupID: groupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if from == "" {
				return &usageError{errors.New("give the location of the copies with --from BACKUP|DIR")}
			}
			return runHeal(cmd.Context(), e, args[0], from)
		},
		ValidArgsFunction: e.complete(completeFile),
	}
	cmd.Flags().StringVar(&from, "from", "", "database or directory with intact copies of the content")
	return cmd
}

func runHeal(ctx context.Context, e *env, file, from string) error {
	return e.write(ctx, file, false, func(s *session) error {
		report, err := s.checkQuietly(ctx, e)
		if err != nil {
			return err
		}
		lost, err := s.heal(ctx, e, from, report.DamagedPayloads)
		if err != nil {
			return err
		}
		after, err := s.checkQuietly(ctx, e)
		if err != nil {
			return err
		}
		still := make(map[stardust.Digest]bool)
		for _, p := range after.DamagedPayloads {
			still[p.Digest] = true
		}
		// Payloads share chunks, so one that was not found may have been healed with another.
		lost = slices.DeleteFunc(lost, func(p stardust.DamagedPayload) bool { return !still[p.Digest] })
		for _, p := range lost {
			e.println("not found: " + p.Digest.String() + " (" + humanSize(p.Size) + ")")
		}
		e.printf("Healed %s of %s.\n", plural(int64(len(report.DamagedPayloads)-len(lost)), "payload", "payloads"),
			plural(int64(len(report.DamagedPayloads)), "damaged one", "damaged ones"))
		if len(lost) > 0 {
			return errors.New("some damaged content was not found in " + from)
		}
		if after.Damaged > 0 {
			return errors.New(plural(after.Damaged, "thing is still damaged", "things are still damaged") + "; see check, and save the rest with salvage")
		}
		return nil
	})
}

// checkQuietly checks the database; what is damaged is in the report.
func (s *session) checkQuietly(ctx context.Context, e *env) (*stardust.CheckReport, error) {
	b := e.newBar("check", 0)
	report, err := s.db.Check(ctx, &stardust.CheckOptions{Progress: b.check})
	b.done(report.Bytes)
	return report, stopped(ctx, err, "the check did not finish")
}

// heal restores payloads, and returns those that it did not find.
func (s *session) heal(ctx context.Context, e *env, from string, damaged []stardust.DamagedPayload) ([]stardust.DamagedPayload, error) {
	info, err := os.Stat(from)
	if err != nil || len(damaged) == 0 {
		return damaged, err
	}
	if !info.IsDir() {
		err = e.readBeside(ctx, from, func(db *stardust.DB) (err error) {
			damaged, err = s.healFromDatabase(ctx, db, damaged)
			return err
		})
		return damaged, err
	}
	if exists(filepath.Join(from, genesisName)) {
		e.notice("%s looks like a bucket, whose packs are not searched; check --repair --upstream reads from one", quote(from))
	}
	return s.healFromFiles(ctx, e, from+string(filepath.Separator), damaged) // which follows a link to it
}

func (s *session) healFromDatabase(ctx context.Context, db *stardust.DB, damaged []stardust.DamagedPayload) ([]stardust.DamagedPayload, error) {
	var lost []stardust.DamagedPayload
	for _, p := range damaged {
		in, err := db.Tree().WithContext(ctx).Open(p.Digest)
		if err == nil {
			err = errors.Join(s.storeCopy(p.Digest, in), in.Close())
		}
		switch {
		case errors.Is(err, stardust.StatusNotFound), errors.Is(err, stardust.StatusEvaluationFailed):
			lost = append(lost, p)
		case err != nil:
			return nil, err
		}
	}
	return lost, nil
}

// storeCopy stores the copy of a damaged payload. Where the copy is damaged, too, the
// database's own bytes may be intact.
func (s *session) storeCopy(digest stardust.Digest, other *stardust.Reader) error {
	own, err := s.tree.Open(digest)
	if err != nil { // its manifest may be damaged
		return s.store(other)
	}
	defer own.Close()
	var offset int64
	return s.store(readerFunc(func(p []byte) (int, error) {
		n, err := other.ReadAt(p, offset)
		if errors.Is(err, stardust.StatusEvaluationFailed) {
			more, _ := own.ReadAt(p[n:], offset+int64(n)) // if it fails, the copy's error stands
			if n += more; more > 0 {
				err = nil
			}
		}
		offset += int64(n)
		return n, err
	}))
}

// store stores a payload once more, which heals it.
func (s *session) store(from io.Reader) error {
	upload, err := s.tree.Upload()
	if err != nil {
		return err
	}
	_, err = upload.ReadFrom(from)
	if err == nil {
		_, err = upload.Finish()
	}
	return errors.Join(err, upload.Close())
}

// healFromFiles looks at all files below a directory that have the size of a damaged
// payload. What cannot be read there is passed over: the copies may be elsewhere.
func (s *session) healFromFiles(ctx context.Context, e *env, dir string, damaged []stardust.DamagedPayload) ([]stardust.DamagedPayload, error) {
	sizes, wanted := make(map[int64]bool), make(map[stardust.Digest]bool)
	for _, p := range damaged {
		sizes[p.Size], wanted[p.Digest] = true, true
	}
	skip := func(err error) error {
		if err != nil {
			e.notice("skipped: %s", explain(err))
		}
		return nil
	}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if ctx.Err() != nil || path == dir {
			return errors.Join(err, ctx.Err())
		}
		if err != nil || !entry.Type().IsRegular() {
			return skip(err)
		}
		info, err := entry.Info()
		if err != nil || !sizes[info.Size()] {
			return skip(err)
		}
		digest, err := digestOf(path)
		if err != nil || !wanted[digest] {
			return skip(err)
		}
		f, err := os.Open(path)
		if err != nil {
			return skip(err)
		}
		delete(wanted, digest)
		return errors.Join(s.store(f), f.Close())
	})
	var lost []stardust.DamagedPayload
	for _, p := range damaged {
		if wanted[p.Digest] {
			lost = append(lost, p)
		}
	}
	return lost, err
}

func digestOf(path string) (d stardust.Digest, err error) {
	f, err := os.Open(path)
	if err != nil {
		return d, err
	}
	defer f.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return stardust.Digest(sum.Sum(nil)), err
}
