package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/localname"
)

// store imports the sources as one run, and says what that did.
func (im *importing) store(ctx context.Context, e *env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	report := new(stardust.TransferReport)
	if err := im.checkSources(s, list); err != nil {
		return report, err
	}
	run := list.runOptions(&im.job)
	run.Time = im.time
	err := inRun(ctx, s, run, func(ctx context.Context, s *open.Session) error {
		before, err := s.DB.Snapshot()
		if err != nil {
			return err
		}
		defer collectLessOften()()
		report, err = im.transfer(ctx, e, s, list)
		if err == nil {
			err = im.setTag(ctx, e, s, report)
		}
		err = im.summarize(ctx, e, "Imported", list.where(), report, err)
		switch {
		case im.json || err != nil || report.Failed > 0:
		case report.Revision == before.Revision():
			e.Printf("Revision %d, as before.\n", report.Revision)
		default:
			e.Printf("Revision %d.\n", report.Revision)
		}
		return err
	})
	return report, err
}

func (im *importing) setTag(ctx context.Context, e *env, s *open.Session, report *stardust.TransferReport) error {
	switch {
	case im.tag == "":
		return nil
	case report.Failed > 0:
		e.Notice("revision %d is incomplete and was not tagged; stardust tag can tag it anyway", report.Revision)
		return nil
	}
	return moveTag(ctx, e, s.DB, im.tag, report.Revision)
}

// plan is store for a dry run.
func (im *importing) plan(ctx context.Context, e *env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	if err := im.checkSources(s, list); err != nil {
		return nil, err
	}
	report, err := im.transfer(ctx, e, s, list)
	if err != nil && report.Files == 0 {
		return nil, err
	}
	return report, im.summarize(ctx, e, "Would import", list.where(), report, err)
}

// checkSources fails each directory without files that would be mirrored into one with some: after
// a few such imports and forgets the history would have nothing else. It returns an error if no
// source is left, or if a file is in the way of all.
func (im *importing) checkSources(s *open.Session, list *sourceList) error {
	if err := checkWay(s, list.into); err != nil {
		return err
	}
	if !im.delete && !im.excluded || im.allowEmpty {
		return nil
	}
	for _, source := range list.sources {
		if source.err != nil || source.isFile || source.excluded {
			continue
		}
		stored, err := s.Tree.Resolve(source.place)
		if err != nil || !isDirectory(stored) {
			continue // there is nothing to lose, or the import says what is wrong
		}
		target, err := directoryFS(s, stored.Entity)
		if err != nil {
			return err
		}
		m := mirroring{from: os.DirFS(source.local), to: target, exclude: source.exclude, deleteExcluded: im.excluded, oneDevice: im.oneDevice}
		source.err = m.check(s, source.local, "an unmounted disk")
	}
	return list.checkAny()
}

// checkOthers refuses to remove the directory that another machine imports into. In a shared bucket
// that is what a host name looks like that came out empty.
func (im *importing) checkOthers(ctx context.Context, s *open.Session, list *sourceList) error {
	if !im.delete && !im.excluded {
		return nil
	}
	all, err := s.DB.Series(ctx, nil)
	if err != nil {
		return err
	}
	ownHost, _ := os.Hostname() // a run then records none
	for _, series := range all {
		path := cleanPath(series.Destination)
		own := series.Host == cmp.Or(im.job.host, ownHost) || series.ID == string(im.job.series)
		if series.File || own || !list.lacks(path) {
			continue
		}
		if _, err := s.Tree.Resolve(path); err == nil {
			return fmt.Errorf("--delete would remove %s, which the host %s imports into; name a PATH of this machine's own, or remove that first with stardust rm -r",
				ui.Quote(series.Destination), ui.Quote(series.Host))
		}
	}
	return nil
}

// lacks reports whether a path of the tree lies in a source's place, and the source has nothing there.
func (l *sourceList) lacks(path string) bool {
	return slices.ContainsFunc(l.sources, func(source *importSource) bool {
		if source.err != nil || len(path) <= len(source.place) || !overlap(source.place, path) {
			return false
		}
		_, err := os.Lstat(filepath.Join(source.local, localname.Unescape(path[len(source.place):])))
		return isMissing(err)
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
func (l *sourceList) where() string {
	var paths []string
	seen := make(map[string]bool)
	for _, source := range l.sources {
		if path := absolute(source.destination()); source.err == nil && !source.excluded && !seen[path] {
			seen[path] = true
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 {
		paths = append(paths, absolute(l.into))
	}
	if more := len(paths) - namedDestinations; more > 0 {
		return fmt.Sprintf("into %s and %d more", strings.Join(paths[:namedDestinations], ", "), more)
	}
	return "into " + strings.Join(paths, ", ")
}

// options are those of the import that the flags ask for, without callbacks.
func (im *importing) options(e *env, list *sourceList) *stardust.ImportOptions {
	return &stardust.ImportOptions{
		Workers: im.workers, Delete: im.delete, DeleteExcluded: im.excluded, SkipCaches: im.skipCaches, OneFileSystem: im.oneDevice,
		ReadAll: im.readAll, DryRun: im.dryRun, Source: list.indexName(), IndexDir: e.indexes,
		Preserve: im.preserve.Preserve, OptionalXattrs: !im.preserve.given, Message: im.message, EndsRun: true,
	}
}

// transfer imports the sources, with a bar.
func (im *importing) transfer(ctx context.Context, e *env, s *open.Session, list *sourceList) (*stardust.TransferReport, error) {
	b := e.NewBar("import", 0)
	scanned := scan(ctx, list, b)
	options := im.options(e, list)
	options.Progress, options.Problem = im.progress(b), im.problem(b)
	options.Change = im.change(e, absolute, im.dryRun)
	report, err := importSources(ctx, s, list, options)
	scanned()
	b.Done(report.Bytes)
	return report, err
}

// importSources imports a list. Its problems have the paths that messages show.
func importSources(ctx context.Context, s *open.Session, list *sourceList, options *stardust.ImportOptions) (*stardust.TransferReport, error) {
	sources := list.open()
	defer sources.Close()
	o := *options
	o.Problem = func(p stardust.Problem) {
		p.Path = list.shown(sources, p.Path)
		options.Problem(p)
	}
	report, err := s.Tree.Import(ctx, sources, 0, &o)
	for i := range report.Problems {
		report.Problems[i].Path = list.shown(sources, report.Problems[i].Path)
	}
	return report, err
}
