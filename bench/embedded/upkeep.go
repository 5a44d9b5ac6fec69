package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The figures of a scene.
const (
	takes       = "takes"
	takesCPU    = "its CPU time"
	takesMemory = "the process's peak memory, in MiB"
	longestPut  = "longest put"
	fileLength  = "the file's length"
	diskUse     = "its use of the disk"
	logSize     = "the log"
)

// upkeep plays scenes on Stardust and SQLite, each time on a new copy of a database.
type upkeep struct {
	dir    string
	files  int
	rounds int
	stores []string
	ended  map[string]time.Time // by the directory of an original, the time on its clock
}

// results has the medians of a scene, by store and figure.
type results map[string]map[string]float64

// run prints the tables of the scenes whose names match.
func (u *upkeep) run(only string) {
	u.dir = must(os.MkdirTemp(u.dir, "stardust-upkeep-"))
	defer os.RemoveAll(u.dir)
	u.ended = make(map[string]time.Time)
	put := u.measure(scene{"an ordinary put", false, ordinaryPuts})
	var costs, sizes strings.Builder
	fmt.Fprintf(&costs, "| an ordinary put | %s |\n", put.both(takes))
	fmt.Printf("| the longest small put meanwhile, among %s files | Stardust, ms | SQLite, ms | Stardust, in ordinary puts |\n", figure(float64(u.files)))
	fmt.Println("| --- | --- | --- | --- |")
	for _, s := range scenes() {
		if !must(regexp.MatchString(only, s.name)) {
			continue
		}
		r := u.measure(s)
		if r.both(longestPut) != "- | -" {
			inPuts := r["Stardust"][longestPut] / put["Stardust"][takes]
			fmt.Printf("| %s | %s | %s |\n", s.name, r.both(longestPut), figure(inPuts))
		}
		if s.name != "no upkeep" {
			fmt.Fprintf(&costs, "| %s | %s |\n", s.name, r.both(takes))
		}
		for _, row := range []string{takesCPU, takesMemory} {
			if r.both(row) != "- | -" {
				fmt.Fprintf(&costs, "| %s | %s |\n", row, r.both(row))
			}
		}
		for _, what := range []string{fileLength, diskUse, logSize} {
			for _, row := range []string{what + " at the start", what + " at the end"} {
				if r.both(row) != "- | -" {
					fmt.Fprintf(&sizes, "| %s | %s |\n", row, r.both(row))
				}
			}
		}
	}
	fmt.Printf("\n| ms for the job | Stardust | SQLite |\n| --- | --- | --- |\n%s", costs.String())
	if sizes.Len() > 0 {
		fmt.Printf("\n| MB, with `Maintain` and 50,000 overwrites | Stardust | SQLite |\n| --- | --- | --- |\n%s", sizes.String())
	}
}

// both returns two cells of a table.
func (r results) both(name string) string {
	return figure(r["Stardust"][name]) + " | " + figure(r["SQLite"][name])
}

// measure lets the stores play a scene in turns.
func (u *upkeep) measure(s scene) results {
	all := make(map[[2]string][]float64)
	for range u.rounds {
		for _, store := range u.stores {
			for name, value := range u.play(s, store) {
				key := [2]string{store, name}
				all[key] = append(all[key], value)
			}
		}
	}
	r := results{"Stardust": {}, "SQLite": {}}
	for key, values := range all {
		slices.Sort(values)
		r[key[0]][key[1]] = values[len(values)/2]
	}
	return r
}

func (u *upkeep) play(s scene, store string) map[string]float64 {
	original := u.original(store, s.aged)
	on := &stage{name: store, dir: filepath.Join(u.dir, "copy"), figures: make(map[string]float64)}
	check(os.CopyFS(on.dir, os.DirFS(original)))
	defer os.RemoveAll(on.dir)
	syscall.Sync()
	runtime.GC()
	pprof.Do(context.Background(), pprof.Labels("row", s.name, "store", store), func(context.Context) {
		on.keeper = openKeeper(store, on.dir, u.ended[original])
		s.play(on)
	})
	if on.keeper != nil {
		check(on.Close())
	}
	return on.figures
}

// original returns the directory of a closed database, which it makes at the first call.
func (u *upkeep) original(store string, aged bool) string {
	dir := filepath.Join(u.dir, fmt.Sprint(store, "-", aged))
	if !u.ended[dir].IsZero() {
		return dir
	}
	if aged {
		young := u.original(store, false)
		check(os.CopyFS(dir, os.DirFS(young)))
		k := openKeeper(store, dir, u.ended[young])
		took := timed(func() { k.age(overwrites(2, dayVersions, busyDir, busyFiles)) })
		check(k.Close())
		u.ended[dir] = u.ended[young].Add(day + took + time.Second)
		return dir
	}
	check(os.Mkdir(dir, 0o700))
	k := openKeeper(store, dir, time.Now())
	const together = 10_000
	for i := 0; i < u.files; i += together {
		k.put((&dataset{size: 1000}).objects(40_000+i/together, min(together, u.files-i))...)
	}
	k.put(overwrites(1, busyFiles, busyDir, busyFiles)...)
	check(k.Close())
	u.ended[dir] = time.Now()
	return dir
}
