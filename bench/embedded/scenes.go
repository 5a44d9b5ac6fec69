package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	busyDir     = "/busy"
	busyFiles   = 100
	dayVersions = 50_000 // of the busy files together
)

// scene is a job of upkeep. It plays on a copy of a database, which has a day's versions if aged is set.
type scene struct {
	name string
	aged bool
	play func(*stage)
}

func scenes() []scene {
	return []scene{
		{"no upkeep", false, func(s *stage) { s.warm().beside(func() { pause(time.Second) }) }},
		{"the first pass expires ten minutes of a day's 50,000 versions", true, expires(10 * time.Minute)},
		{"the first pass expires all 50,000", true, expires(day + time.Minute)},
		{"a later pass expires one minute", true, small(false, expiresAMinute)},
		{"the same pass in a guest", true, small(true, expiresAMinute)},
		{"a later pass expires one removal of 10,000 files", false, expiresARemoval},
		{"a later pass with the daily check of all tables", false, checksTables},
		{"`Erase` of one file, with `NoCompact`", true, small(false, erasesOne(false))},
		{"the same erase in a guest", true, small(true, erasesOne(false))},
		{"`Erase` of one file, with its compaction", true, small(false, erasesOne(true))},
		{"`Forget` of 1,000 versions", false, forgets},
		{"`Maintain` beside 16 busy callers", false, maintains},
		{"the first large write after open", false, func(s *stage) {
			large := largeObject()
			s.beside(func() { s.put(large) })
		}},
		{"`Backup`, or `VACUUM INTO`", false, func(s *stage) {
			s.warm().beside(func() { s.backup(filepath.Join(s.dir, "backup")) })
		}},
		{"`Compact`, or `VACUUM`", false, func(s *stage) { s.warm().beside(s.compact) }},
		{"open, put and close", false, func(s *stage) { s.reopens(func() {}) }},
		{"open, put and close after a kill", false, func(s *stage) { s.reopens(s.killWriter) }},
		{"list 100 files", false, lists},
		{"list 100 files with 50,000 past versions", true, lists},
	}
}

// stage is a store while it plays a scene.
type stage struct {
	keeper
	name, dir string
	figures   map[string]float64 // by column or row
}

// overwrites returns new versions of some files of a directory, 1 KB each.
func overwrites(series, count int, dir string, files int) []*object {
	all := (&dataset{size: 1000}).objects(series, count)
	for i, o := range all {
		o.path = fmt.Sprintf("%s/%03d", dir, i%files)
	}
	return all
}

func largeObject() *object { return (&dataset{size: 8 << 20}).objects(9, 1)[0] }

// warm does what a service has long behind it: its first writes.
func (s *stage) warm() *stage {
	s.put(largeObject())
	for _, o := range overwrites(3, 20, "/probe", 10) {
		s.put(o)
	}
	return s
}

// beside runs a job while one caller overwrites a small file every 5 ms.
func (s *stage) beside(job func()) {
	var done atomic.Bool
	var probe sync.WaitGroup
	var longest time.Duration
	probe.Go(func() {
		for series := 100; !done.Load(); series++ {
			o := overwrites(series, 1, "/probe", 1)[0]
			took := timed(func() { s.put(o) })
			longest = max(longest, took)
			pause(5*time.Millisecond - took)
		}
	})
	s.figures[takes] = milliseconds(timed(job))
	pause(30 * time.Millisecond) // the next put may pay for a checkpoint
	done.Store(true)
	probe.Wait()
	s.figures[longestPut] = milliseconds(longest)
}

func ordinaryPuts(s *stage) {
	objects := overwrites(4, 500, "/probe", 10)
	s.warm()
	s.figures[takes] = milliseconds(timed(func() {
		for _, o := range objects {
			s.put(o)
		}
	})) / float64(len(objects))
}

func expires(part time.Duration) func(*stage) {
	return func(s *stage) {
		s.warm().beside(func() { s.expire(part) })
		const each = dayVersions / busyFiles
		left := s.versions(busyDir + "/000")
		want := int(each * max(0, 1-part.Hours()/day.Hours()))
		if left >= each || left > want+each/20 || left < want-each/20 {
			panic(fmt.Sprintf("%s kept %d versions of a file, and not about %d", s.name, left, want))
		}
	}
}

// small plays a job three times, in the holder or in a guest. The first pays for the check of all tables. The
// second gives the CPU time, and the third the longest put. The memory is that of the first two.
func small(inGuest bool, job func(k keeper, round int)) func(*stage) {
	return func(s *stage) {
		k := s.warm().keeper
		if inGuest {
			var leave func()
			k, leave = k.guest(s.dir)
			defer leave()
		}
		debug.FreeOSMemory()
		check(os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets the peak
		job(k, 0)
		before := cpuTime()
		job(k, 1)
		s.figures[takesCPU] = milliseconds(cpuTime() - before)
		s.figures[takesMemory] = peakMiB()
		s.beside(func() { job(k, 2) })
	}
}

func expiresAMinute(k keeper, _ int) { k.expire(time.Minute) }

func erasesOne(compact bool) func(keeper, int) {
	return func(k keeper, round int) { k.erase(fmt.Sprintf("/series40000/000/file%06d", round), compact) }
}

func expiresARemoval(s *stage) {
	s.put(overwrites(11, 10_000, "/removed", 10_000)...)
	s.warm().expireAll() // the first pass checks all tables
	s.removeAll("/removed")
	before := s.versions("/removed/000")
	s.beside(s.expireAll)
	if s.versions("/removed/000") == before {
		panic(s.name + " kept the removed files")
	}
}

// checksTables expires a few versions, a day after the last check. SQLite makes no such check.
func checksTables(s *stage) {
	s.warm().expire(day + time.Minute)
	s.put(overwrites(12, 10, "/probe", 10)...)
	s.beside(func() { s.expire(day + time.Minute) })
}

func peakMiB() float64 {
	found := regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(must(os.ReadFile("/proc/self/status")))
	return must(strconv.ParseFloat(string(found[1]), 64)) / 1024
}

func cpuTime() time.Duration {
	var used syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

func forgets(s *stage) {
	s.put(overwrites(5, 1000, "/few", 1000)...)
	s.put(overwrites(6, 1000, "/few", 1000)...)
	s.warm().beside(s.forget)
	if s.versions("/few/000") > 0 {
		panic(s.name + " forgot nothing")
	}
}

func maintains(s *stage) {
	versions := overwrites(7, dayVersions, busyDir, busyFiles)
	s.warm()
	ctx, stop := context.WithCancel(context.Background())
	var upkeep sync.WaitGroup
	upkeep.Go(func() { s.maintain(ctx) })
	s.recordSizes(" at the start")
	s.beside(func() { inCrowd(16, versions, func(o *object) { s.put(o) }) })
	s.recordSizes(" at the end")
	stop()
	upkeep.Wait()
}

func (s *stage) recordSizes(when string) {
	var file, log syscall.Stat_t
	check(syscall.Stat(filepath.Join(s.dir, "db"), &file))
	check(syscall.Stat(filepath.Join(s.dir, "db-wal"), &log))
	s.figures[fileLength+when] = float64(file.Size) / 1e6
	s.figures[diskUse+when] = float64(file.Blocks) * 512 / 1e6
	s.figures[logSize+when] = float64(log.Size) / 1e6
}

// reopens closes the store, lets something happen to it, and times a short session.
func (s *stage) reopens(meanwhile func()) {
	check(s.Close())
	meanwhile()
	o := overwrites(8, 1, "/probe", 1)[0]
	s.figures[takes] = milliseconds(timed(func() {
		s.keeper = openKeeper(s.name, s.dir, time.Now())
		s.put(o)
		check(s.Close())
	}))
	s.keeper = nil
}

// killWriter starts a process that puts, and kills it after 200 puts.
func (s *stage) killWriter() {
	cmd := exec.Command(must(os.Executable()), "-victim", "-stores", s.name, "-dir", s.dir)
	cmd.Stderr = os.Stderr
	out := must(cmd.StdoutPipe())
	check(cmd.Start())
	must(fmt.Fscanln(out, new(string)))
	check(cmd.Process.Kill())
	_ = cmd.Wait() // which reports the kill
}

// putUntilKilled is that process.
func putUntilKilled(name, dir string) {
	k := openKeeper(name, dir, time.Now())
	for i, o := range overwrites(10, 10_000, busyDir, busyFiles) {
		k.put(o)
		if i == 200 {
			fmt.Println("ready")
		}
	}
}

func lists(s *stage) {
	const times = 50
	list := func() {
		for range times {
			if s.list(busyDir) != busyFiles {
				panic(s.name + " lists other files")
			}
		}
	}
	list()
	s.figures[takes] = milliseconds(timed(list)) / times
}

// inCrowd lets some callers share the objects, in about their order.
func inCrowd(callers int, objects []*object, use func(*object)) {
	var taken atomic.Int64
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for i := int(taken.Add(1)); i <= len(objects); i = int(taken.Add(1)) {
				use(objects[i-1])
			}
		})
	}
	all.Wait()
}

func pause(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // sets the pace of a load

func timed(job func()) time.Duration {
	began := time.Now()
	job()
	return time.Since(began)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
