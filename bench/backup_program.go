package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// backupProgram is a peer with all that the case backup asks of it. Each encrypts,
// compresses with zstd, records deletions, and records and restores owners.
type backupProgram struct {
	peer
	setup   []string // follows init, if not nil
	again   func(repository, source string) []string
	check   func(repository string) []string
	restore func(repository, source string) []string // into the working directory

	stored *repository
	peak   int64     // the most memory of its commands so far, in bytes; zero if unknown
	sizes  []float64 // of its first backups so far, in bytes
}

func backupPrograms() []*backupProgram {
	ours := restic.stardustPeer()
	ours.add = func(r, source string) []string { return []string{"import", r, source, "--delete", "--preserve", "all"} }
	encryptedBorg := borg
	encryptedBorg.encrypted, encryptedBorg.env = true, []string{"BORG_PASSPHRASE=" + passphrase}
	encryptedBorg.init = func(r string) []string { return []string{"init", "--encryption=repokey", r} }
	kopia := peer{
		name: "kopia", encrypted: true,
		init: func(r string) []string { return []string{"repository", "create", "filesystem", "--path", r} },
		add:  func(_, source string) []string { return []string{"snapshot", "create", source} },
		env:  []string{"KOPIA_PASSWORD=" + passphrase, "KOPIA_CHECK_FOR_UPDATES=false"},
	}
	return []*backupProgram{{
		peer: ours, again: ours.add,
		check:   func(r string) []string { return []string{"check", r} },
		restore: func(r, _ string) []string { return []string{"export", r, ".", "--preserve", "all"} },
	}, {
		peer: restic, again: restic.add,
		check:   func(r string) []string { return []string{"-q", "-r", r, "check", "--read-data"} },
		restore: func(r, _ string) []string { return []string{"-q", "-r", r, "restore", "latest", "--target", "."} },
	}, {
		peer: encryptedBorg,
		again: func(r, source string) []string {
			return []string{"create", borgCompression, r + "::{now:%s.%f}", source}
		},
		check:   func(r string) []string { return []string{"check", "--verify-data", r} },
		restore: func(r, _ string) []string { return []string{"extract", r + "::a"} },
	}, {
		peer: kopia, again: kopia.add,
		setup:   []string{"policy", "set", "--global", "--compression=zstd"},
		check:   func(string) []string { return []string{"snapshot", "verify", "--verify-files-percent=100"} },
		restore: func(_, source string) []string { return []string{"restore", "--snapshot-time=latest", source, "."} },
	}}
}

// prepare makes an empty repository, and a copy to begin each round with: making one takes seconds.
func (p *backupProgram) prepare(b *bench, dir string) error {
	p.stored = &repository{b: b, peer: p.peer, dir: dir}
	err := p.stored.create()
	if err == nil && p.setup != nil {
		err = p.stored.run(p.setup)
	}
	if err != nil {
		return err
	}
	return os.CopyFS(p.stored.home+".empty", os.DirFS(p.stored.home))
}

// empty puts the repository and its caches back as prepare left them.
func (p *backupProgram) empty() error {
	return errors.Join(os.RemoveAll(p.stored.home), os.CopyFS(p.stored.home, os.DirFS(p.stored.home+".empty")))
}

// recordSize records the size of the repository. Stardust's size includes the index of imports, since restic and
// kopia keep that knowledge in their repositories.
func (p *backupProgram) recordSize() error {
	counted := p.stored.path
	if p.name == "stardust" {
		counted = p.stored.home
	}
	size, err := treeSize(counted)
	p.sizes = append(p.sizes, size)
	return err
}

// runs returns work that runs the program in a directory, and notes its memory.
func (p *backupProgram) runs(dir string, args []string) func() error {
	return func() error {
		cmd := p.stored.command(args)
		cmd.Dir = dir
		peak, err := runWatched(cmd)
		p.peak = max(p.peak, peak)
		return err
	}
}

// runWatched runs a command, and returns the most bytes that it was seen to have resident.
func runWatched(cmd *exec.Cmd) (peak int64, err error) {
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for tick := time.Tick(20 * time.Millisecond); ; {
		select {
		case <-tick:
			peak = max(peak, peakOf(cmd.Process.Pid))
		case err := <-done:
			if err != nil {
				err = fmt.Errorf("%s: %w\n%s", cmd, err, &output)
			}
			return peak, err
		}
	}
}

// peakOf returns the most bytes that a running process has had resident, or zero. What wait
// reports would include the memory of this process.
func peakOf(pid int) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it may have ended
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib) // likewise
	return kib << 10
}
