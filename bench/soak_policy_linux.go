package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
)

// busyServer is a server with many files, one of which is rewritten again and again.
type busyServer struct {
	policy  []string
	address string
	pid     int
	began   time.Duration // its CPU time at the first write
}

// soakPolicy writes five times a second to servers with and without a policy, side by side.
func soakPolicy(b *bench) (err error) {
	program, err := b.ourProgram()
	if err != nil {
		return err
	}
	servers := []*busyServer{{}, {policy: []string{"--keep-daily", "7"}}, {policy: []string{"--keep-within", "10s"}}}
	for i, s := range servers {
		path := filepath.Join(b.dir, fmt.Sprint("db", i))
		if err := b.databaseOf(program, path, b.files); err != nil {
			return err
		}
		if s.policy != nil {
			if _, err := timedCommand(b.command(program, append([]string{"forget", path, "--save"}, s.policy...)...)); err != nil {
				return err
			}
		}
		serve := b.command(program, "serve", path, "--listen", "127.0.0.1:0", "--anonymous")
		var stop func() error
		if s.address, stop, err = startHolder(serve, "serving"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stop()) }()
		s.pid = serve.Process.Pid
	}
	if err := b.keepWriting(servers); err != nil {
		return err
	}
	var used []time.Duration
	for _, s := range servers {
		now, err := cpuOf(s.pid)
		if err != nil {
			return err
		}
		used = append(used, now-s.began)
	}
	for i, s := range servers[1:] {
		b.add(row{
			what:  "a busy server with " + strings.Join(s.policy, " ") + ", CPU of one without a policy",
			ratio: used[i+1].Seconds() / used[0].Seconds(), bar: 1.2, atMost: true,
			details: fmt.Sprintf("%.2f s and %.2f s in %v; %d files, five writes a second", used[i+1].Seconds(), used[0].Seconds(), b.soakTime, b.files),
		})
	}
	return nil
}

func (b *bench) keepWriting(servers []*busyServer) (err error) {
	for _, s := range servers {
		if s.began, err = cpuOf(s.pid); err != nil {
			return err
		}
	}
	for start, n := time.Now(), 0; time.Since(start) < b.soakTime; n++ {
		for _, s := range servers {
			r, err := http.NewRequestWithContext(b.ctx, http.MethodPut, s.address+"v1/files/state", strings.NewReader(fmt.Sprint("version ", n)))
			if err != nil {
				return err
			}
			response, err := http.DefaultClient.Do(r)
			if err != nil {
				return err
			}
			if err := response.Body.Close(); err != nil || response.StatusCode/100 != 2 {
				return errors.Join(err, errors.New(response.Status))
			}
		}
		if err := clock.Sleep(b.ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// cpuOf returns the CPU time that a running process has used.
func cpuOf(pid int) (total time.Duration, err error) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	for _, thread := range threads {
		var nanoseconds int64
		if text, gone := os.ReadFile(thread); gone == nil {
			_, err = fmt.Sscan(string(text), &nanoseconds)
		}
		total += time.Duration(nanoseconds)
	}
	return total, err
}
