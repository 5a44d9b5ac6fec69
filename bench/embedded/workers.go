package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"
)

// Several processes put into one store, each with several callers.
const (
	workers       = 4
	workerCallers = 8
	workerPuts    = 800
)

// putInWorkers measures from when all have the store open until the last has made its puts.
func putInWorkers(s *subject) time.Duration {
	if s.kind.alone {
		return 0
	}
	check(s.Close())
	defer func() { s.store = s.kind.open(s.dir, soleWriter) }()
	var orders []io.Writer
	var answers []io.Reader
	for range workers {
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
		must(fmt.Fprintln(order, "begin"))
	}
	for _, answer := range answers {
		must(fmt.Fscanln(answer, new(string)))
	}
	return time.Since(began) / (workers * workerPuts)
}

// work is one of those processes. It keeps the store open until its input ends.
func work(k kind, dir string, series int) {
	s := &subject{store: k.open(dir, oneOfSeveral), data: &datasets()[0], series: series - 1}
	fmt.Println("open")
	must(fmt.Scanln(new(string)))
	put(workerPuts, workerCallers, 1)(s)
	fmt.Println("done")
	must(io.Copy(io.Discard, os.Stdin))
	check(s.Close())
}
