package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cost is what a piece of work took.
type cost struct {
	wall, cpu time.Duration
}

// timed runs fn and returns its cost; CPU time is that of the whole process and of the
// programs that it waited for meanwhile.
func timed(fn func() error) (cost, error) {
	before, start := processCPU(), time.Now()
	err := fn()
	return cost{time.Since(start), processCPU() - before}, err
}

func (b *bench) command(name string, args ...string) *exec.Cmd {
	return exec.CommandContext(b.ctx, name, args...)
}

// timedCommand runs a program and returns its cost. Its output is shown only
// when it fails.
func timedCommand(cmd *exec.Cmd) (cost, error) {
	start := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil {
		return cost{}, fmt.Errorf("%s: %w\n%s", cmd.Path, err, out)
	}
	return cost{time.Since(start), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}, nil
}

// median leaves the values in their order, so that they still pair with another series.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// rate returns a step's median rate in MB/s.
func (s series) rate(size int64) float64 { return float64(size) / 1e6 / median(s.wall) }

func parseSize(s string) (int64, error) {
	for suffix, unit := range map[string]int64{"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30} {
		if number, ok := strings.CutSuffix(s, suffix); ok {
			n, err := strconv.ParseInt(number, 10, 32)
			if err == nil && n > 0 {
				return n * unit, nil
			}
		}
	}
	return 0, fmt.Errorf("size %q: want a number and KiB, MiB or GiB", s)
}

func bytesText(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.4g GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.4g MiB", float64(n)/(1<<20))
	}
	return fmt.Sprintf("%.4g KiB", float64(n)/(1<<10))
}

// dropFile removes a file so that the next round does not pay for it.
func dropFile(path string) error {
	err := os.Remove(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// startHolder starts a command, and returns the last word of its first message with some text.
func startHolder(cmd *exec.Cmd, ready string) (announced string, stop func() error, err error) {
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // which unmounts
	messages, err := cmd.StderrPipe()
	if err != nil {
		return "", nil, err
	}
	err = cmd.Start()
	if err != nil {
		return "", nil, err
	}
	lines := bufio.NewReader(messages)
	for last := ""; ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return "", nil, errors.Join(errors.New(last), cmd.Wait())
		}
		last = strings.TrimSpace(line)
		if strings.Contains(line, ready) {
			go func() { _, _ = io.Copy(io.Discard, lines) }() // the log of requests
			return last[strings.LastIndexByte(last, ' ')+1:], func() error { return errors.Join(cmd.Cancel(), cmd.Wait()) }, nil
		}
	}
}
