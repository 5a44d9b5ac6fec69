package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The goals of backup: of the fastest peer's time, and in MiB.
const (
	backupBar       = 0.6
	backupMemoryBar = 256
)

// backupGoals are the goals for one of backupSources, of the best peer's figure. Zero means none.
type backupGoals struct{ again, size float64 }

// backupRun compares the programs on one source.
type backupRun struct {
	b      *bench
	all    []*backupProgram // ours is the first
	source backupSource
	target string // of restores
}

// backup compares a first backup, a check, a restore and a repeated backup of three kinds of
// data with those of the peers.
func backup(b *bench) error {
	targets, err := os.MkdirTemp(b.targets, "stardust-bench-")
	if err != nil {
		return fmt.Errorf("-targets must name a directory in memory: %w", err)
	}
	defer os.RemoveAll(targets)
	var all []*backupProgram
	for _, p := range backupPrograms() {
		if p.name != "stardust" && !b.installed(p.peer) {
			continue
		}
		if err := p.prepare(b, targets); err != nil {
			return err
		}
		all = append(all, p)
	}
	if len(all) == 1 {
		return nil
	}
	sources, err := b.backupSources()
	if err != nil {
		return err
	}
	// One unchanged file measures only how fast a program starts.
	for i, goals := range []backupGoals{{again: backupBar, size: 1.12}, {}, {again: backupBar, size: 1.3}} {
		r := &backupRun{b: b, all: all, source: sources[i], target: filepath.Join(targets, "restored")}
		if err := r.measure(goals); err != nil {
			return err
		}
	}
	return nil
}

// measure adds the rows and the table of the source.
func (r *backupRun) measure(goals backupGoals) error {
	for _, p := range r.all {
		p.peak, p.sizes = 0, nil
	}
	r.b.figures.begin(r.cells(r.source.name, "unit", func(i int) string { return r.all[i].name })...)
	for _, phase := range []backupPhase{
		{"first backup", backupBar, r.first},
		{"check of all data", backupBar, r.check},
		{"restore", backupBar, r.restore},
		{"again, unchanged", goals.again, r.again},
	} {
		if err := r.phase(phase); err != nil {
			return err
		}
	}
	size := func(i int) float64 { return median(r.all[i].sizes) / 1e6 }
	r.compare("size, of the smallest peer's", goals.size, "%.1f MB", size)
	r.b.figures.line(r.cells("size", "MB", func(i int) string { return fmt.Sprintf("%.1f", size(i)) })...)
	peak := func(i int) float64 { return float64(r.all[i].peak) / (1 << 20) }
	if peak(0) > 0 {
		r.b.add(row{what: r.source.name + ": peak memory, MiB", ratio: peak(0), bar: backupMemoryBar, atMost: true, details: r.byProgram("%.0f", peak)})
		r.b.figures.line(r.cells("peak memory", "MiB", func(i int) string { return fmt.Sprintf("%.0f", peak(i)) })...)
	}
	return nil
}

// cells returns a line of the source's table.
func (r *backupRun) cells(what, unit string, cell func(program int) string) []string {
	cells := []string{what}
	for i := range r.all {
		cells = append(cells, cell(i))
	}
	return append(cells, unit)
}

func (r *backupRun) first(p *backupProgram) step {
	return step{
		before: func() error { return errors.Join(p.empty(), warmPages(r.source.path)) },
		work:   p.runs("", p.add(p.stored.path, r.source.path)),
		after:  p.recordSize,
	}
}

func (r *backupRun) check(p *backupProgram) step {
	return step{work: p.runs("", p.check(p.stored.path))}
}

func (r *backupRun) restore(p *backupProgram) step {
	return step{
		before: func() error { return os.Mkdir(r.target, 0o700) },
		work:   p.runs(r.target, p.restore(p.stored.path, r.source.path)),
		after:  func() error { return removeRestored(r.target, r.source.path) },
	}
}

func (r *backupRun) again(p *backupProgram) step {
	return step{before: func() error { return warmPages(r.source.path) }, work: p.runs("", p.again(p.stored.path, r.source.path))}
}

// backupPhase is a step that every program makes, and our goal for its time.
type backupPhase struct {
	name   string
	bar    float64
	stepOf func(*backupProgram) step
}

// phase has the programs take turns at a step, and adds its rows and its line.
func (r *backupRun) phase(phase backupPhase) error {
	var steps []step
	for _, p := range r.all {
		steps = append(steps, phase.stepOf(p))
	}
	took, err := turns(r.b.ctx, r.b.rounds, steps...)
	if err != nil {
		return err
	}
	wall := func(i int) float64 { return median(took[i].wall) }
	cpu := func(i int) float64 { return median(took[i].cpu) }
	r.compare(phase.name+", time of the fastest peer", phase.bar, "%.2f s", wall)
	r.compare(phase.name+", CPU of the peer that takes least", 0, "%.2f s", cpu)
	r.b.figures.line(r.cells(phase.name, "seconds (CPU seconds)", func(i int) string { return fmt.Sprintf("%.2f (%.2f)", wall(i), cpu(i)) })...)
	return nil
}

// compare adds the row of a figure: ours, divided by the least of the peers'.
func (r *backupRun) compare(what string, bar float64, format string, figure func(program int) float64) {
	values := make([]float64, len(r.all))
	for i := range values {
		values[i] = figure(i)
	}
	ratio := values[0] / slices.Min(values[1:])
	r.b.add(row{what: r.source.name + ": " + what, ratio: ratio, bar: bar, atMost: true, details: r.byProgram(format, figure)})
}

func (r *backupRun) byProgram(format string, figure func(program int) float64) string {
	var parts []string
	for i, p := range r.all {
		parts = append(parts, p.name+" "+fmt.Sprintf(format, figure(i)))
	}
	return strings.Join(parts, ", ")
}

// removeRestored removes what a restore wrote, which must be as large as its source.
func removeRestored(target, source string) error {
	got, err := treeSize(target)
	want, failed := treeSize(source)
	if err = errors.Join(err, failed); err == nil && got != want {
		err = fmt.Errorf("%.0f bytes of %.0f were restored", got, want)
	}
	return errors.Join(err, os.RemoveAll(target))
}
