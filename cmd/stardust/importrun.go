package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// store imports the sources as one run, and says what that did.
func (im *importing) store(ctx context.Context, e *env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	before, err := s.DB.Snapshot()
	if err := cmp.Or(err, checkWay(s, list.into)); err != nil {
		return nil, err
	}
	defer collectLessOften()()
	report, err := im.transfer(ctx, e, s, list)
	if err == nil {
		err = im.setTag(ctx, e, s, report)
	}
	err = im.summarize(ctx, e, "Imported", list.where(report), report, err)
	switch {
	case im.json || err != nil || report.Failed > 0:
	case report.Revision == before.Revision():
		e.Printf("Revision %d, as before.\n", report.Revision)
	default:
		e.Printf("Revision %d.\n", report.Revision)
	}
	return report, err
}

// plan is store for a dry run.
func (im *importing) plan(ctx context.Context, e *env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	if err := checkWay(s, list.into); err != nil {
		return nil, err
	}
	report, err := im.transfer(ctx, e, s, list)
	if err != nil && report.Files == 0 {
		return nil, err
	}
	return report, im.summarize(ctx, e, "Would import", list.where(report), report, err)
}

func (im *importing) setTag(ctx context.Context, e *env, s *open.Session, report *stardust.TransferReport) error {
	switch {
	case im.tag == "":
		return nil
	case report.Failed > 0:
		e.Notice("revision %d is incomplete and was not tagged; stardust tag can tag it anyway", report.Revision)
		return nil
	}
	// The tag's commit has the time of the import.
	return s.DB.Run(ctx, &stardust.RunOptions{Time: im.time}, func(ctx context.Context) error {
		return moveTag(ctx, e, s.DB, im.tag, report.Revision)
	})
}

// checkWay returns an error if a path, or one above it, is a file's.
func checkWay(s *open.Session, path string) error {
	for ; path != ""; path, _ = splitPath(path) {
		if r, err := s.Tree.Resolve(path); err == nil && !isDirectory(r) {
			return ui.About(absolute(path), open.ErrNotDirectory)
		}
	}
	return nil
}

// namedDestinations is how many destinations a summary names.
const namedDestinations = 8

// where says where the sources go.
func (l *sourceList) where(report *stardust.TransferReport) string {
	paths := report.Destinations
	if len(paths) == 0 {
		paths = append(paths, absolute(l.into))
	}
	if more := len(paths) - namedDestinations; more > 0 {
		return fmt.Sprintf("into %s and %d more", strings.Join(paths[:namedDestinations], ", "), more)
	}
	return "into " + strings.Join(paths, ", ")
}

// options are those of the import that the flags ask for, without callbacks.
func (im *importing) options(e *env) *stardust.ImportOptions {
	return &stardust.ImportOptions{
		Workers: im.workers, Delete: im.delete, DeleteExcluded: im.excluded, SkipCaches: im.skipCaches, OneFileSystem: im.oneDevice,
		ReadAll: im.readAll, DryRun: im.dryRun, IndexDir: e.indexes,
		Host: im.job.host, Series: im.job.series, Time: im.time, Guards: im.guards(e, im.file),
		Preserve: im.preserve.Preserve, OptionalXattrs: !im.preserve.given, Message: im.message,
	}
}

// transfer imports the sources, with a bar.
func (im *importing) transfer(ctx context.Context, e *env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	b := e.NewBar("import", 0)
	scanned := scan(ctx, list, b)
	options := im.options(e)
	options.Progress, options.Problem = im.progress(b), im.problem(b)
	options.Change = im.change(e, absolute, im.dryRun)
	report, err := s.Tree.ImportSources(ctx, list.sources, options)
	scanned()
	b.Done(report.Bytes)
	return report, err
}
