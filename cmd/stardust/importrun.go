package main

import (
	"context"
	"path"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

// importRun is one import of one or more sources.
type importRun struct {
	*importing
	e       *env
	sources []*importSource
	report  stardust.TransferReport // of all sources so far
	seen    problemCounts
}

func (r *importRun) options() *stardust.RunOptions {
	o := &stardust.RunOptions{Command: "import", Host: r.host, Time: r.time}
	for _, source := range r.sources {
		o.Sources, o.Destinations = append(o.Sources, source.absolute), append(o.Destinations, source.into)
	}
	return o
}

// store imports the sources, once it is known that none is refused.
func (r *importRun) store(ctx context.Context, s *open.Session) error {
	for _, source := range r.sources {
		if err := source.makeTarget(s); err != nil {
			return err
		}
		if err := r.checkSource(s, source.dir, source.root.FS(), source.entity, source.exclude); err != nil {
			return err
		}
	}
	defer collectLessOften()()
	before, err := s.DB.Snapshot()
	if err != nil {
		return err
	}
	for i := 0; err == nil && i < len(r.sources); i++ {
		err = r.transfer(ctx, s, r.sources[i])
	}
	switch {
	case err != nil || r.tag == "":
	case r.report.Failed > 0:
		r.e.Notice("revision %d is incomplete and was not tagged; stardust tag can tag it anyway", r.report.Revision)
	default:
		err = moveTag(ctx, r.e, s.DB, r.tag, r.report.Revision)
	}
	err = r.summarize(ctx, r.e, "Imported", r.where(), &r.report, err)
	if !r.json && err == nil && r.report.Failed == 0 {
		as := ""
		if r.report.Revision == before.Revision() {
			as = ", as before"
		}
		r.e.Printf("Revision %d%s.\n", r.report.Revision, as)
	}
	return err
}

// plan is a dry run. Where the database or a directory in it would have to be made, it uses an
// empty one instead.
func (r *importRun) plan(ctx context.Context, file string) error {
	var missing []*importSource
	err := r.e.ReadOrNothing(ctx, file, func(s *open.Session) error {
		for _, source := range r.sources {
			target, err := directoryAt(s, source.into)
			if isMissing(err) {
				missing = append(missing, source)
				continue
			}
			if source.entity = target.Entity; err == nil {
				err = r.checkSource(s, source.dir, source.root.FS(), source.entity, source.exclude)
			}
			if err == nil {
				err = r.transfer(ctx, s, source)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	for i := 0; err == nil && i < len(missing); i++ {
		err = r.e.ReadOrNothing(ctx, "", func(s *open.Session) error { return r.transfer(ctx, s, missing[i]) })
	}
	if err != nil && r.report.Files == 0 {
		return err
	}
	return r.summarize(ctx, r.e, "Would import", r.where(), &r.report, err)
}

func (r *importRun) where() string {
	var paths []string
	for _, source := range r.sources {
		paths = append(paths, absolute(source.into))
	}
	return "into " + strings.Join(paths, ", ")
}

// transfer imports one source.
func (r *importRun) transfer(ctx context.Context, s *open.Session, source *importSource) error {
	b := r.e.NewBar("import", 0)
	scanned := scan(ctx, source.root.FS(), b)
	show := r.problemAfter(&r.seen, b)
	options := &stardust.ImportOptions{
		Workers: r.workers, Progress: r.progress(b), Problem: func(p stardust.Problem) { show(r.located(source, p)) },
		Delete: r.delete, DeleteExcluded: r.excluded, Exclude: source.exclude, SkipCaches: r.skipCaches, OneFileSystem: r.oneDevice,
		ReadAll: r.readAll, DryRun: r.dryRun, Source: source.absolute, IndexDir: r.e.indexes,
		Change:   r.change(r.e, func(path string) string { return absolute(join(source.into, path)) }, r.dryRun),
		Preserve: stardust.Preserve(r.preserve),
	}
	if source == r.sources[len(r.sources)-1] {
		options.Message, options.EndsRun = r.message, true
	}
	report, err := s.Tree.Import(ctx, source.root.FS(), source.entity, options)
	scanned()
	b.Done(report.Bytes)
	for i, p := range report.Problems {
		report.Problems[i] = r.located(source, p)
	}
	addReport(&r.report, report)
	return err
}

// located says which source a problem lies in, if there are several.
func (r *importRun) located(source *importSource, p stardust.Problem) stardust.Problem {
	if len(r.sources) > 1 {
		p.Path = path.Join(filepath.ToSlash(source.dir), p.Path)
	}
	return p
}
