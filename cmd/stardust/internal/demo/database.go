package demo

import (
	"context"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// demoDatabase is the file that the demo makes.
const demoDatabase = "demo.stardust"

// showDatabase shows import, tree, history, deduplication, the past and a check.
func showDatabase(ctx context.Context, s *script) error {
	work := s.path("work")
	p, err := newSamples(ctx, work, s.Source)
	if err != nil {
		return err
	}
	db := s.path(demoDatabase)

	s.say("%s of %s lie in work/, with a disk image of %s.", ui.Files(int64(len(p.files))), p.origin, ui.Size(imageSize))
	s.say("Import stores them; the database is one file:\n")
	if err := s.runCommand(ctx, "import", db, work); err != nil {
		return err
	}
	first, err := databaseInfo(db)
	if err != nil {
		return err
	}
	if err := s.runCommand(ctx, "tree", db, p.smallDirectory()); err != nil {
		return err
	}

	s.say("\nWork goes on: three files are edited, one is added, the disk image is copied, and")
	s.say("4 KiB go into the middle of it. Import again: only what is new is stored.\n")
	if err := p.edit(); err != nil {
		return err
	}
	if err := s.runCommand(ctx, "import", db, work); err != nil {
		return err
	}
	second, err := databaseInfo(db)
	if err != nil {
		return err
	}
	s.say("The files have %s; %s were added to the database.",
		ui.Size(p.totalBytes()), ui.Size(second.ChunkBytes-first.ChunkBytes))
	for _, args := range [][]string{
		{"mv", db, p.renamed, p.renamed + ".moved"},
		{"rm", db, p.removed},
		{"du", db, "--summary"},
	} {
		if err := s.runCommand(ctx, args...); err != nil {
			return err
		}
	}
	return showPast(ctx, s, db, p, first.LastRevision)
}

// showPast shows the history and reads and restores the first version.
func showPast(ctx context.Context, s *script, db string, p *samples, first int64) error {
	then := strconv.FormatInt(first, 10)
	s.say("\nEvery change is a commit, and every version stays: revision %s was the first import.\n", then)
	for _, args := range [][]string{
		{"log", db, "--last", "3"},
		{"diff", db, then, "latest"},
		{"cat", db, p.edited[0], "--length", strconv.Itoa(len(editLine))},
		{"cat", db, p.edited[0], "--length", strconv.Itoa(len(editLine)), "--at", then},
	} {
		if err := s.runCommand(ctx, args...); err != nil {
			return err
		}
		if args[0] == "cat" {
			s.say("")
		}
	}
	s.say("\nWhat was removed comes back, and a check reads every byte:\n")
	if err := s.runCommand(ctx, "restore", db, p.removed, "--at", then); err != nil {
		return err
	}
	return s.runCommand(ctx, "check", db)
}

// databaseInfo returns the figures of a database.
func databaseInfo(file string) (stardust.Info, error) {
	db, err := stardust.Open(file, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, ReadOnly: true})
	if err != nil {
		return stardust.Info{}, err
	}
	defer db.Close()
	return db.Info()
}
