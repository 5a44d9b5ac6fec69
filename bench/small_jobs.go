package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// fewFiles is the size of the database with which a large one is compared.
const fewFiles = 1000

// smallJobs compares the CPU time of jobs that touch one file, among very many files and among few.
func smallJobs(b *bench) error {
	program, err := b.ourProgram()
	if err != nil {
		return err
	}
	many := 10 * b.objects
	small, large := filepath.Join(b.dir, "small"), filepath.Join(b.dir, "large")
	if err := errors.Join(b.databaseOf(program, small, fewFiles), b.databaseOf(program, large, many)); err != nil {
		return err
	}
	jobs := oneFileJobs{bench: b, ours: program, input: filepath.Join(b.dir, "input")}
	for _, job := range []struct {
		what string
		in   func(db string) step
	}{
		{"put of one small file", jobs.put},
		{"untar of one small file", jobs.untar},
		{"info", func(db string) step { return b.program(program, "info", db) }},
		{"diff of one changed file", jobs.diff},
	} {
		what := fmt.Sprintf("%s among %d files, CPU of that among %d", job.what, many, fewFiles)
		if err := b.atMostTwice(what, job.in(large), job.in(small)); err != nil {
			return err
		}
	}
	return b.atMostTwice(fmt.Sprintf("du of %d files, CPU of find", many),
		b.program(program, "du", large), b.program(program, "find", large, "--name", "none"))
}

// atMostTwice adds a row that compares the CPU time of two steps.
func (b *bench) atMostTwice(what string, measured, baseline step) error {
	took, err := turns(b.ctx, max(b.rounds, 5), measured, baseline)
	if err != nil {
		return err
	}
	b.add(row{
		what: what, ratio: median(ratios(took[0].cpu, took[1].cpu)), bar: 2, atMost: true,
		details: fmt.Sprintf("%.3f s and %.3f s", median(took[0].cpu), median(took[1].cpu)),
	})
	return nil
}

// oneFileJobs makes steps that store a file whose content is new each time.
type oneFileJobs struct {
	*bench
	ours, input string
	versions    int
}

func (j *oneFileJobs) content() string {
	j.versions++
	return fmt.Sprint("version ", j.versions)
}

func (j *oneFileJobs) put(db string) step {
	s := j.program(j.ours, "put", db, j.input, "files/d1/one")
	s.before = func() error { return os.WriteFile(j.input, []byte(j.content()), 0o600) }
	return s
}

func (j *oneFileJobs) untar(db string) step {
	return step{work: func() error {
		var archive bytes.Buffer
		w, content := tar.NewWriter(&archive), j.content()
		err := w.WriteHeader(&tar.Header{Name: "one", Mode: 0o644, Size: int64(len(content))})
		if err == nil {
			_, err = w.Write([]byte(content))
		}
		if err = errors.Join(err, w.Close()); err != nil {
			return err
		}
		untar := j.command(j.ours, "untar", db, "/files/d1")
		untar.Stdin = &archive
		_, err = timedCommand(untar)
		return err
	}}
}

func (j *oneFileJobs) diff(db string) step {
	var tag string
	return step{
		before: func() error {
			tag = strings.ReplaceAll(j.content(), " ", "-")
			if err := j.program(j.ours, "tag", db, tag).work(); err != nil {
				return err
			}
			_, err := j.put(db).run()
			return err
		},
		work: func() error { return j.program(j.ours, "diff", db, tag, "latest").work() },
	}
}
