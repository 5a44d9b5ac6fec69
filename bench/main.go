// Command bench measures Stardust against the limits of the machine and against
// its peers, in one run. It prints each result as a ratio, with its goal and its figures.
//
//	go run ./bench                                         every case
//	go run ./bench -only mirror                            those with the word in their name
//	go run ./bench -only backup -page docs/benchmarks.md   also write the case's tables into the page
//	go run ./bench -summary                                update the README's table and chart from that page
//
// Run it in the root of the source tree, after "make bench-deps", which installs the peers.
// docs/benchmarks.md describes the method.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"time"
)

func main() {
	var err error
	if len(os.Args) > 2 && os.Args[1] == clientFlag {
		err = runRangeClient(os.Args[2])
	} else {
		err = run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench is one run: its settings, and the rows of the table so far.
type bench struct {
	ctx    context.Context //nolint:containedctx // the run itself
	top    string          // the run's directory
	dir    string          // that of the current case, removed after it
	name   string          // of the current case
	size   int64
	rounds int
	// objects is how many files the cases of many have.
	objects int
	files   int    // of a backup
	tree    string // the source tree; empty means Go's
	targets string // a directory in memory, for what the case backup writes
	rows    []row
	figures figures
	peers   []string // that have taken part

	soakTime time.Duration
	nights   int
}

func run() error {
	b := new(bench)
	size := flag.String("size", "1GiB", "bytes of payload in the large cases")
	only := flag.String("only", "", "run the cases whose name contains this")
	dir := flag.String("dir", "", "a directory on the disk to measure (default: a temporary one)")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of each case; the median ratio counts")
	flag.IntVar(&b.objects, "objects", 100_000, "files in the cases of many")
	flag.IntVar(&b.files, "files", 20_000, "small files of backup, forget, many-files and soak-policy")
	flag.StringVar(&b.tree, "tree", "", "the source tree to back up and mount (default: Go's own)")
	flag.StringVar(&b.targets, "targets", "/dev/shm", "a directory in memory for the repositories and restores of backup")
	timeout := flag.Duration("timeout", 0, "give up the cases that are not done after this long (default: never)")
	page := flag.String("page", "", "write the tables of backup, datasets, models, many-files, lake, slatedb-rust, slatedb-fill, slatedb-disk-cache, slatedb-tenants or sidecar-cpu into this Markdown file, between the markers that name -only")
	profile := flag.String("cpuprofile", "", "write a CPU profile of the run to this file")
	flag.DurationVar(&b.soakTime, "soak", 10*time.Minute, "how long each soak case runs; those run only with -only soak")
	flag.IntVar(&b.nights, "nights", 365, "nights of each nights case; those run only with -only nights")
	summary := flag.Bool("summary", false, "measure nothing, and make the README's table and chart from docs/benchmarks.md")
	flag.Parse()
	if *summary {
		return writeSummary()
	}
	if min(b.rounds, b.objects, b.files) < 1 {
		return errors.New("-rounds, -objects and -files must be at least 1")
	}
	if b.nights < 2 {
		return errors.New("-nights must be at least 2")
	}
	all := cases()
	switch {
	case strings.HasPrefix(*only, "soak"):
		all = soakCases()
	case strings.HasPrefix(*only, "nights"):
		all = nightsCases()
	case strings.HasPrefix(*only, "scale"):
		all = scaleCases()
	}
	chosen := slices.DeleteFunc(all, func(c benchCase) bool { return !strings.Contains(c.name, *only) })
	if len(chosen) == 0 {
		return errors.New("no case has that name")
	}
	var err error
	if b.size, err = parseSize(*size); err != nil {
		return err
	}
	into := section{page: *page, only: *only}
	if *page != "" {
		if _, _, err := into.split(); err != nil {
			return err
		}
	}
	if err := preferOwnPeers(); err != nil {
		return err
	}
	if *dir, err = filepath.Abs(cmp.Or(*dir, os.TempDir())); err != nil { // programs run in other directories
		return err
	}
	if b.top, err = os.MkdirTemp(*dir, "stardust-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.top)
	if *profile != "" {
		f, err := os.Create(*profile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	return b.report(chosen, *timeout, into)
}

// report runs cases and prints the results. If all were measured, it also writes the figures
// to the page, if there is one.
func (b *bench) report(cases []benchCase, timeout time.Duration, into section) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	limited, cancel := context.WithTimeoutCause(ctx, cmp.Or(timeout, math.MaxInt64), errors.New("the run's -timeout has passed"))
	defer cancel()
	b.ctx = limited
	failed := b.runCases(cases)
	b.ctx = context.WithoutCancel(ctx)
	machine := b.machine()
	results := b.method(os.Args[1:]) + b.figures.String()
	fmt.Println(machine + results)
	if len(b.rows) > 0 {
		fmt.Print(table(b.rows))
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case len(failed) > 0:
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	case into.page == "":
		return nil
	case slices.ContainsFunc(b.rows, func(r row) bool { return r.absent != "" }):
		return fmt.Errorf("%s was not written, since a peer is missing", into.page)
	}
	return into.write(machine, results)
}

// runCases runs every case, and returns the names of those that failed.
func (b *bench) runCases(cases []benchCase) (failed []string) {
	for _, c := range cases {
		start := time.Now()
		if err := b.runCase(c); err != nil {
			failed = append(failed, c.name)
			b.add(row{what: "the rest of this case", absent: "FAILED", details: cmp.Or(context.Cause(b.ctx), err).Error()})
		}
		fmt.Fprintf(os.Stderr, "%s: %.1f s\n", c.name, time.Since(start).Seconds())
	}
	return failed
}

func (b *bench) runCase(c benchCase) error {
	b.name, b.dir = c.name, filepath.Join(b.top, c.name)
	if err := cmp.Or(b.ctx.Err(), os.Mkdir(b.dir, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	runtime.GC() // what the case before left is not this one's
	return c.run(b)
}

// add adds a row to the table, and shows it at once: a run is long.
func (b *bench) add(r row) {
	r.of = b.name
	b.rows = append(b.rows, r)
	fmt.Fprintln(os.Stderr, " ", strings.Join(r.cells()[1:], "  "))
}

// lacks says in the table that a peer is missing.
func (b *bench) lacks(peer string) {
	b.add(row{what: "the rows that need " + peer, absent: "not measured", details: peer + " is not installed: run make bench-deps"})
}

// benchCase is one group of rows.
type benchCase struct {
	name string
	run  func(*bench) error
}

func cases() []benchCase {
	return append([]benchCase{
		{"compression", compression},
		{"encryption", encryption},
		{"forget", forgetCost},
		{"backup", backup},
		{"restore", restoreFromBucket},
		{"small-files", smallFiles},
		{"small-jobs", smallJobs},
		{"mirror-read", mirrorRead},
		{"mirror-fetch", mirrorFetch},
		{"mirror-sidecar", sidecarReads},
		{"mirror-confirm", confirmedReadCost},
		{"lake", lakeQueries},
		{"datasets", datasets},
		{"models", models},
		{"many-files", manyFiles},
		{"sidecar-cpu", sidecarCPU},
		{"endpoint", endpoint},
		{"serve", serveLoad},
		{"bucket-commits", bucketCommits},
		{"live", liveService},
		{"slatedb-reads", slateReads},
		{"slatedb-rust", slateRust},
		{"slatedb-disk-cache", slateDiskCache},
		{"slatedb-fill", slateFills},
		{"slatedb-tenants", slateTenants},
		{"slatedb-writes", slateWrites},
	}, mountCases()...)
}
