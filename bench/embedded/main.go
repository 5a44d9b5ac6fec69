// Command embedded compares the library with SQLite blobs, a directory, bbolt and Pebble, on Linux. The
// stores take turns, and each figure is the median of the rounds. docs/benchmarks.md has the terms.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	dir := flag.String("dir", os.TempDir(), "where the stores are made; it must be on a disk")
	only := flag.String("only", "", "a regular expression for the rows to measure")
	names := flag.String("stores", "", "a regular expression for the stores to compare")
	rounds := flag.Int("rounds", 3, "how often each is measured")
	profile := flag.String("cpuprofile", "", "a file for a profile")
	reads := flag.Bool("reader", false, "be the other process, which reads the store in -dir")
	series := flag.Int("worker", 0, "be one of several processes, which puts this series into the store in -dir")
	flag.Parse()
	stores := slices.DeleteFunc(kinds(), func(k kind) bool { return !must(regexp.MatchString(*names, k.name)) })
	if len(stores) == 0 || *rounds < 1 {
		fmt.Fprintln(os.Stderr, "embedded: -stores matches no store, or -rounds is less than 1")
		os.Exit(2)
	}
	if *series > 0 {
		work(stores[0], *dir, *series)
		return
	}
	if *reads {
		data := datasets()[0]
		fmt.Print(read(&subject{store: stores[0].open(*dir, reader), order: shuffled(data.objects(0, data.count))}))
		return
	}
	if *profile != "" {
		check(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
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
			goals = append(goals, compare(&data, stores, *dir, *rounds)...)
		}
	}
	fmt.Printf("\n%s", strings.Join(goals, ""))
}

// compare prints the rows of a dataset, and returns a line for each goal.
func compare(data *dataset, stores []kind, dir string, rounds int) (goals []string) {
	dir = must(os.MkdirTemp(dir, "stardust-embedded-"))
	defer os.RemoveAll(dir)
	objects := data.objects(0, data.count)
	var subjects []*subject
	for _, k := range stores {
		subjects = append(subjects, newSubject(k, must(os.MkdirTemp(dir, "")), data, objects))
	}
	syscall.Sync()
	for _, b := range data.cases {
		row := data.name + ": " + b.name
		medians := inTurns(row, b, subjects, rounds)
		fmt.Printf("| %s |", row)
		for _, k := range stores {
			fmt.Printf(" %s |", figure(medians[k.name]))
		}
		fmt.Println()
		if b.goal > 0 && medians[b.peer] > 0 && medians["Stardust"] > 0 {
			ratio, verdict := medians["Stardust"]/medians[b.peer], "met"
			if ratio > b.goal {
				verdict = "MISSED"
			}
			goals = append(goals, fmt.Sprintf("%s: %.2f of %s, goal %v: %s\n", row, ratio, b.peer, b.goal, verdict))
		}
	}
	for _, s := range subjects {
		check(s.Close())
	}
	return goals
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

func figure(microseconds float64) string {
	switch {
	case microseconds == 0:
		return "-"
	case microseconds < 10:
		return fmt.Sprintf("%.1f", microseconds)
	}
	return fmt.Sprintf("%.0f", microseconds)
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
