package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/stardustdb/stardust"
)

// Several processes put into one store, each with several callers.
const (
	workers       = 4
	workerCallers = 8
	workerPuts    = 800
)

// Or they count up one file, for so long.
const (
	counterPath = "/count"
	countingFor = 2 * time.Second
)

// The jobs of a worker.
const (
	jobPut       = "put"
	jobTogether  = "together" // 1,000 files in one transaction; only for Python
	jobExclusive = "exclusive"
	jobGuest     = "guest" // exclusive, while this process holds the store
)

// inWorkers returns the case of a job in several processes. It measures from when all have the store
// open until the last has finished.
func inWorkers(count int, job string) func(*subject) time.Duration {
	return func(s *subject) time.Duration {
		_, counts := s.store.(counter)
		if s.kind.alone || job != jobPut && !counts {
			return 0
		}
		s.startCounter()
		check(s.Close())
		defer func() { s.store = s.kind.open(s.dir, soleWriter) }()
		if job == jobGuest {
			holder := s.kind.open(s.dir, oneOfSeveral)
			defer func() { check(holder.Close()) }()
		}
		var orders []io.Writer
		var answers []io.Reader
		for range count {
			s.series++
			cmd := exec.Command(must(os.Executable()), "-worker", strconv.Itoa(s.series), "-stores", s.kind.name, "-dir", s.dir)
			cmd.Stderr = os.Stderr
			order, answer := must(cmd.StdinPipe()), must(cmd.StdoutPipe())
			check(cmd.Start())
			defer func() {
				check(order.Close())
				check(cmd.Wait())
			}()
			must(fmt.Fscanln(answer, new(string)))
			orders, answers = append(orders, order), append(answers, answer)
		}
		began := time.Now()
		for _, order := range orders {
			must(fmt.Fprintln(order, job))
		}
		var writes time.Duration
		for _, answer := range answers {
			var made int64
			must(fmt.Fscanln(answer, &made))
			writes += time.Duration(made)
		}
		return time.Since(began) / writes
	}
}

// fromPython returns the case of a job of commits.py.
func fromPython(job string) func(*subject) time.Duration {
	return func(s *subject) time.Duration {
		if !slices.Contains([]string{"Stardust", "options", "SQLite", "versioned"}, s.kind.name) {
			return 0
		}
		s.startCounter()
		check(s.Close())
		defer func() { s.store = s.kind.open(s.dir, soleWriter) }()
		if job == jobGuest {
			holder := s.kind.open(s.dir, oneOfSeveral)
			defer func() { check(holder.Close()) }()
		}
		s.series++
		cmd := exec.Command("python3", "commits.py", s.kind.name, filepath.Join(s.dir, "db"), job, strconv.Itoa(s.series))
		cmd.Env = append(os.Environ(), "PYTHONPATH=../../bindings/python", "STARDUST_LIBRARY="+library())
		cmd.Stderr = os.Stderr
		return must(time.ParseDuration(string(must(cmd.Output()))))
	}
}

// library returns the path of the C library, which it builds unless STARDUST_LIBRARY names one.
func library() string {
	const variable = "STARDUST_LIBRARY"
	if os.Getenv(variable) == "" {
		build := exec.Command("make", "-s", "-C", "../..", "shared")
		build.Stderr = os.Stderr
		check(build.Run())
		check(os.Setenv(variable, must(filepath.Abs("../../build/libstardust.so.2"))))
		syscall.Sync()
	}
	return os.Getenv(variable)
}

// work is one of the processes of inWorkers. It keeps the store open until its input ends.
func work(k kind, dir string, series int) {
	s := &subject{store: k.open(dir, oneOfSeveral), data: &datasets()[0], series: series - 1}
	fmt.Println("open")
	var job string
	must(fmt.Scanln(&job))
	writes := 0
	if job == jobPut {
		put(workerPuts, workerCallers, 1)(s)
		writes = workerPuts
	}
	for began := time.Now(); job != jobPut && time.Since(began) < countingFor; writes++ {
		s.store.(counter).countUp()
	}
	fmt.Println(writes)
	must(io.Copy(io.Discard, os.Stdin))
	check(s.Close())
}

// counter is a store whose transactions can read.
type counter interface {
	// countUp adds one to the number in a file.
	countUp()
}

// startCounter begins at a number that no round has had. Content that is stored already would be quicker to commit.
func (s *subject) startCounter() {
	s.series++
	s.put(&object{path: counterPath, data: strconv.AppendInt(nil, int64(s.series)*1e9, 10)})
}

func plusOne(number []byte) []byte {
	return strconv.AppendInt(nil, must(strconv.ParseInt(string(number), 10, 64))+1, 10)
}

func (s ours) countUp() {
	must(s.tree.Atomically(func(b *stardust.Batch) error {
		return b.WriteFile(counterPath, plusOne(must(b.ReadFile(counterPath))), nil)
	}))
}

func (s sqlite) countUp() {
	s.writer.exec(`BEGIN IMMEDIATE`)
	old := s.writer.value(`SELECT content FROM file WHERE name = ?`, counterPath).([]byte)
	s.writer.exec(`UPDATE file SET content = ? WHERE name = ?`, plusOne(old), counterPath)
	s.writer.exec(`COMMIT`)
}
