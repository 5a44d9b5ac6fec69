// Command embedded compares the library with SQLite blobs, a directory, bbolt and Pebble, on Linux. The
// stores take turns, and each figure is the median of the rounds. With -upkeep it measures how long
// upkeep holds up a small put, and with -queries how long Find takes. docs/benchmarks.md has the terms.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"time"
)

// readmeRows and readmeStores select the first table of docs/benchmarks.md, from which the README quotes.
// The store "limit" is measured too, since one row's goal is relative to that store.
const (
	readmeRows   = `^(1 KB|100 KB|64 MiB): (read, the first time|read again|open, read and close|.*process, beside a writer|overwrite|(put|transaction|transaction in a guest)( from Python)?|put, 16 callers|put, 1,000 together)$`
	readmeStores = `Stardust|options|SQLite|versioned|limit`
)

const legend = `"options" is Stardust with checksum_reads; "versioned" is SQLite with digests and versions`

func main() {
	dir := flag.String("dir", os.TempDir(), "where the stores are made; it must be on a disk")
	only := flag.String("only", "", "a regular expression for the rows to measure")
	names := flag.String("stores", "", "a regular expression for the stores to compare")
	rounds := flag.Int("rounds", 3, "how often each is measured")
	profile := flag.String("cpuprofile", "", "a file for a profile")
	reads := flag.Bool("reader", false, "be the other process, which reads the store in -dir")
	series := flag.Int("worker", 0, "be one of several processes, which writes this series into the store in -dir")
	files := flag.Int("upkeep", 0, "measure upkeep among so many files, in Stardust and SQLite")
	queried := flag.Int("queries", 0, "measure queries among so many files, in Stardust and SQLite")
	earlier := flag.String("earlier", "", "with -queries, a directory with the source of the last release, to measure in turns")
	victim := flag.Bool("victim", false, "be the process that puts into the store in -dir until it is killed")
	readme := flag.Bool("readme", false, "measure the rows of the README, in place of -only and -stores")
	disk := flag.String("disk", "", "measure the commits that have goals on this kind of disk: memory, own, journal, 0.5ms or 2ms; see disks.sh")
	flag.Parse()
	if *readme {
		*only, *names = readmeRows, readmeStores
	}
	if *disk != "" {
		*only, *names = commitRows, commitStores
	}
	stores := slices.DeleteFunc(kinds(), func(k kind) bool { return !must(regexp.MatchString(*names, k.name)) })
	if len(stores) == 0 || *rounds < 1 {
		fmt.Fprintln(os.Stderr, "embedded: -stores matches no store, or -rounds is less than 1")
		os.Exit(2)
	}
	if *series > 0 {
		work(stores[0], *dir, *series)
		return
	}
	if *victim {
		putUntilKilled(stores[0].name, *dir)
		return
	}
	if *reads {
		data := datasets()[0]
		s := &subject{store: stores[0].open(*dir, reader), order: shuffled(data.objects(0, data.count))}
		fmt.Print(s.readAgain())
		return
	}
	if *profile != "" && *queried == 0 { // queries run in another process
		check(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	fmt.Printf("%s\n%s\n%s\n\n", processor(), describeDisk(*dir), legend)
	if *queried > 0 {
		compareQueries(*dir, *queried, *rounds, *only, *earlier, *profile)
		return
	}
	if *files > 0 {
		u := upkeep{dir: *dir, files: *files, rounds: *rounds}
		for _, k := range stores {
			if k.name == "Stardust" || k.name == "SQLite" {
				u.stores = append(u.stores, k.name)
			}
		}
		u.run(*only)
		return
	}
	fmt.Print("| µs for each file |")
	for _, k := range stores {
		fmt.Printf(" %s |", k.name)
	}
	fmt.Printf("\n|%s\n", strings.Repeat(" --- |", 1+len(stores)))
	var goals []string
	for _, data := range datasets() {
		data.cases = slices.DeleteFunc(data.cases, func(b benchmark) bool { return !must(regexp.MatchString(*only, data.name+": "+b.name)) })
		if len(data.cases) > 0 {
			goals = append(goals, compare(&data, stores, *dir, *rounds, commitGoals(*disk))...)
		}
	}
	fmt.Printf("\n%s", strings.Join(goals, ""))
}

// processor describes this machine's. SHA instructions change the figures by a factor of two or more.
func processor() string {
	info := must(os.ReadFile("/proc/cpuinfo"))
	name, sha := runtime.GOARCH, "without"
	found := regexp.MustCompile(`(?m)^model name\s*: (.*)`).FindSubmatch(info)
	if found != nil {
		name = string(found[1])
	}
	if regexp.MustCompile(`\b(sha_ni|sha2)\b`).Match(info) {
		sha = "with"
	}
	return fmt.Sprintf("%s, %d cores, %s SHA instructions", name, runtime.NumCPU(), sha)
}

// compare prints the rows of a dataset, and returns a line for each goal.
func compare(data *dataset, stores []kind, dir string, rounds int, onThisDisk map[string]float64) (goals []string) {
	dir = must(os.MkdirTemp(dir, "stardust-embedded-"))
	defer os.RemoveAll(dir)
	objects := data.objects(0, data.count)
	var subjects []*subject
	for _, k := range stores {
		subjects = append(subjects, newSubject(k, must(os.MkdirTemp(dir, "")), data, objects))
	}
	syscall.Sync()
	oursByRow := make(map[string]float64)
	for _, b := range data.cases {
		row := data.name + ": " + b.name
		medians := inTurns(row, b, subjects, rounds)
		oursByRow[row] = medians["Stardust"]
		rowOfGo, isPython := strings.CutSuffix(row, " from Python")
		if isPython {
			medians["Go"] = oursByRow[rowOfGo]
			goals = append(goals, verdict(row, medians, "Stardust", "Go", pythonGoals()[rowOfGo]))
		}
		fmt.Printf("| %s |", row)
		for _, k := range stores {
			fmt.Printf(" %s |", figure(medians[k.name]))
		}
		fmt.Println()
		goals = append(goals, verdict(row, medians, "Stardust", b.peer, cmp.Or(onThisDisk[row], b.goal)))
	}
	for _, s := range subjects {
		check(s.Close())
	}
	return goals
}

// verdict returns a line that compares a store with its peer, or nothing if there is no goal.
func verdict(row string, medians map[string]float64, store, peer string, goal float64) string {
	if goal == 0 || medians[store] == 0 || medians[peer] == 0 {
		return ""
	}
	ratio, word := medians[store]/medians[peer], "met"
	if ratio > goal {
		word = "MISSED"
	}
	return fmt.Sprintf("%s (%s): %.2f of %s, goal %v: %s\n", row, store, ratio, peer, goal, word)
}

// inTurns returns the median of each store, in microseconds.
func inTurns(row string, b benchmark, subjects []*subject, rounds int) map[string]float64 {
	times := make(map[string][]time.Duration)
	for round := range rounds {
		for i := range subjects {
			s := subjects[(i+round)%len(subjects)]
			runtime.GC()
			pprof.Do(context.Background(), pprof.Labels("row", row), func(context.Context) {
				times[s.kind.name] = append(times[s.kind.name], b.measure(s))
			})
		}
	}
	medians := make(map[string]float64)
	for name, all := range times {
		slices.Sort(all)
		medians[name] = float64(all[len(all)/2]) / float64(time.Microsecond)
	}
	return medians
}

// figure returns a number as the manual's tables have it, or a dash if there is none.
func figure(value float64) string {
	switch {
	case value == 0 || math.IsNaN(value):
		return "-"
	case value < 1:
		return fmt.Sprintf("%.2f", value)
	case value < 10:
		return fmt.Sprintf("%.1f", value)
	}
	digits := fmt.Sprintf("%.0f", value)
	for at := len(digits) - 3; at > 0; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
