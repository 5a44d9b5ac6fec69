package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The goals of nights.
const (
	nightsSizeBar   = 1.3 // the bucket, of the kept data
	nightsGrowthBar = 1.1 // a late night, of an early one
	nightsCloneBar  = 2   // the last clone's requests, of an early one's
)

// nightsCases run only when they are named. All of one size see the same files.
func nightsCases() (cases []benchCase) {
	for _, size := range []struct {
		name  string
		files int
	}{{"small", 2000}, {"large", 20_000}} {
		for _, p := range []nightly{ourNightly, resticNightly} {
			cases = append(cases, benchCase{"nights-" + size.name + "-" + p.name, func(b *bench) error { return b.runNights(p, size.files) }})
		}
	}
	return cases
}

// night is what one night cost, and what it left.
type night struct {
	upload, whole traffic
	held, kept    float64 // bytes in the bucket, and distinct ones in the kept backups
}

// nightsRun is one program's backups, night after night.
type nightsRun struct {
	b       *bench
	program nightly
	machine *nightlyMachine
	source  *nightlySource
	server  *versitygw
	proxy   *countingProxy
}

// runNights backs up a changing tree to a bucket, and expires the old backups, night after night.
func (b *bench) runNights(p nightly, files int) error {
	if p.name != ourNightly.name && !b.installed(peer{name: p.name}) {
		return nil
	}
	server, err := b.startVersitygw()
	if server == nil {
		return err
	}
	defer server.stop()
	proxy := newCountingProxy(server.endpoint)
	endpoint, stop, err := b.serve(serveHTTP(proxy))
	if err != nil {
		return err
	}
	defer stop()
	r := &nightsRun{b: b, program: p, server: server, proxy: proxy, source: newNightlySource(filepath.Join(b.dir, "source"), files)}
	if r.machine, err = b.newNightlyMachine(p, endpoint, r.source.dir); err != nil {
		return err
	}
	month := max(1, b.nights/12)
	nights := make([]night, b.nights)
	var clones []traffic
	for i := range nights {
		if nights[i], err = r.night(); err == nil && (i+1 == month || i+1 == len(nights)) {
			err = r.clone()
			clones = append(clones, proxy.taken())
		}
		if err != nil {
			return fmt.Errorf("night %d: %w", i+1, err)
		}
	}
	for _, row := range nightsRows(nights, month, clones[0], clones[1]) {
		if p.name != ourNightly.name {
			row.bar = 0
		}
		b.add(row)
	}
	return nil
}

// night lets a day pass, and runs the commands of one night.
func (r *nightsRun) night() (n night, err error) {
	if err := errors.Join(backdate(r.server.bucketDir, 24*time.Hour), r.source.change()); err != nil {
		return n, err
	}
	r.proxy.taken()
	if err := r.machine.run(r.program.upload(r.machine)); err != nil {
		return n, err
	}
	n.upload = r.proxy.taken()
	if err := r.machine.run(r.program.expire(r.machine)); err != nil {
		return n, err
	}
	n.whole, n.kept = n.upload.plus(r.proxy.taken()), float64(r.source.keptBytes())
	n.held, err = treeSize(r.server.bucketDir)
	return n, err
}

// clone gets the latest backup as a new machine would, and compares it with the source.
func (r *nightsRun) clone() (err error) {
	fresh := *r.machine
	if fresh.home, err = os.MkdirTemp(r.b.dir, "clone-"); err != nil {
		return err
	}
	defer os.RemoveAll(fresh.home)
	commands, restored := r.program.restore(&fresh)
	if err := fresh.run(commands); err != nil {
		return err
	}
	return sameFiles(restored, r.source.dir)
}

// nightsRows compares the last month with the second, and the clones after the first and the last.
func nightsRows(nights []night, month int, firstClone, lastClone traffic) []row {
	shares := make([]float64, len(nights))
	for i, n := range nights {
		shares[i] = n.held / n.kept
	}
	worst, last := slices.Max(shares), nights[len(nights)-1]
	rows := []row{{
		what: "the bucket on its worst night, of the kept data", ratio: worst, bar: nightsSizeBar, atMost: true,
		details: fmt.Sprintf("night %d; on average %.2f; at the end %.2f, %.2f and %.2f MB",
			slices.Index(shares, worst)+1, mean(shares, func(s float64) float64 { return s }), last.held/last.kept, last.held/1e6, last.kept/1e6),
	}}
	for _, figure := range []struct {
		what string
		of   func(night) float64
	}{
		{"requests of the upload", func(n night) float64 { return float64(n.upload.requests) }},
		{"kB of the upload", func(n night) float64 { return float64(n.upload.bytes) / 1e3 }},
		{"requests of the whole night", func(n night) float64 { return float64(n.whole.requests) }},
		{"kB of the whole night", func(n night) float64 { return float64(n.whole.bytes) / 1e3 }},
	} {
		early, late := mean(nights[month:2*month], figure.of), mean(nights[len(nights)-month:], figure.of)
		rows = append(rows, row{
			what:  fmt.Sprintf("%s, mean of nights %d-%d, of that of %d-%d", figure.what, len(nights)-month+1, len(nights), month+1, 2*month),
			ratio: late / early, bar: nightsGrowthBar, atMost: true,
			details: fmt.Sprintf("%.0f and %.0f; by quarter %s", late, early, byQuarter(nights[1:], figure.of)),
		})
	}
	return append(rows, row{
		what:  fmt.Sprintf("requests of a clone on night %d, of those on night %d", len(nights), month),
		ratio: float64(lastClone.requests) / float64(firstClone.requests), bar: nightsCloneBar, atMost: true,
		details: fmt.Sprintf("%d and %d; %.1f and %.1f MB", lastClone.requests, firstClone.requests, float64(lastClone.bytes)/1e6, float64(firstClone.bytes)/1e6),
	})
}

// byQuarter gives means over longer times, on which a rare repacking weighs less.
func byQuarter(nights []night, figure func(night) float64) string {
	var means []string
	for quarter := range slices.Chunk(nights, (len(nights)+3)/4) {
		means = append(means, fmt.Sprintf("%.0f", mean(quarter, figure)))
	}
	return strings.Join(means, ", ")
}

func mean[T any](values []T, of func(T) float64) (sum float64) {
	for _, v := range values {
		sum += of(v)
	}
	return sum / float64(len(values))
}

// backdate makes the files under a directory older. versitygw gives their times as those of its objects.
func backdate(top string, by time.Duration) error {
	return filepath.Walk(top, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		return os.Chtimes(path, time.Time{}, info.ModTime().Add(-by))
	})
}

// sameFiles returns an error unless two directories have the same files with the same bytes.
func sameFiles(got, want string) error {
	return errors.Join(filesAreIn(want, got), filesAreIn(got, want))
}

func filesAreIn(from, in string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		one, err := os.ReadFile(filepath.Join(from, name))
		other, failed := os.ReadFile(filepath.Join(in, name))
		if err = errors.Join(err, failed); err == nil && !bytes.Equal(one, other) {
			err = fmt.Errorf("%s differs between %s and %s", name, from, in)
		}
		return err
	})
}
