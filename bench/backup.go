package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/noise"
)

// The goals of backup: of the fastest peer's time, and in MiB.
const (
	backupBar       = 0.8
	backupMemoryBar = 256
)

// backup compares a first backup, a check, a restore and a repeated backup of three kinds of
// data with those of the peers.
func backup(b *bench) error {
	tree, err := b.sourceTree()
	if err != nil {
		return err
	}
	random, text := filepath.Join(b.dir, "random"), filepath.Join(b.dir, "text")
	if err := errors.Join(writeRandomFile(random, b.size), writeTextFiles(text, b.files)); err != nil {
		return err
	}
	settled := time.After(2 * time.Second) // an import does not trust the times of fresh files
	var all []*backupProgram
	for _, p := range backupPrograms() {
		if p.optional && !onPath(p.name) || p.name != "stardust" && !b.installed(p.peer) {
			continue
		}
		if err := p.prepare(b); err != nil {
			return err
		}
		all = append(all, p)
	}
	if len(all) == 1 {
		return nil
	}
	<-settled
	for _, data := range [][2]string{
		{b.treeName(), tree}, {bytesText(b.size) + ", random", random}, {fmt.Sprintf("%d text files", b.files), text},
	} {
		if err := b.backupRows(all, data[0], data[1]); err != nil {
			return err
		}
	}
	return nil
}

func onPath(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

// backupRows adds the rows of one kind of data. The first program is ours.
func (b *bench) backupRows(all []*backupProgram, data, source string) error {
	target := filepath.Join(b.dir, "restored")
	all[0].peak = 0
	for i, phase := range []struct {
		name string
		step func(*backupProgram) step
	}{
		{"first backup", func(p *backupProgram) step {
			return step{before: p.empty, work: p.runs("", p.add(p.stored.path, source))}
		}},
		{"check of all data", func(p *backupProgram) step { return step{work: p.runs("", p.check(p.stored.path))} }},
		{"restore", func(p *backupProgram) step {
			return step{
				before: func() error { return os.Mkdir(target, 0o700) },
				work:   p.runs(target, p.restore(p.stored.path, source)),
				after:  func() error { return removeRestored(target, source) },
			}
		}},
		{"again, unchanged", func(p *backupProgram) step { return step{work: p.runs("", p.again(p.stored.path, source))} }},
	} {
		var steps []step
		for _, p := range all {
			steps = append(steps, phase.step(p))
		}
		took, err := turns(b.ctx, b.rounds, steps...)
		if err != nil {
			return err
		}
		b.add(row{
			what:  data + ": " + phase.name + ", time of the fastest peer",
			ratio: median(ratios(took[0].wall, fastest(took[1], took[2:]...).wall)), bar: backupBar, atMost: true,
			details: byProgram(all, "%.2f s", func(i int) float64 { return median(took[i].wall) }),
		})
		if i == 0 {
			if err := b.sizeRow(all, data); err != nil {
				return err
			}
		}
	}
	if all[0].peak > 0 {
		b.add(row{what: data + ": peak memory, MiB", ratio: float64(all[0].peak) / (1 << 20), bar: backupMemoryBar, atMost: true})
	}
	return nil
}

func (b *bench) sizeRow(all []*backupProgram, data string) (err error) {
	sizes := make([]float64, len(all))
	for i, p := range all {
		if sizes[i], err = treeSize(p.stored.path); err != nil {
			return err
		}
	}
	b.add(row{
		what: data + ": size, of the smallest peer's", ratio: sizes[0] / slices.Min(sizes[1:]),
		details: byProgram(all, "%.1f MB", func(i int) float64 { return sizes[i] / 1e6 }),
	})
	return nil
}

func byProgram(all []*backupProgram, format string, figure func(int) float64) string {
	var parts []string
	for i, p := range all {
		parts = append(parts, p.name+" "+fmt.Sprintf(format, figure(i)))
	}
	return strings.Join(parts, ", ")
}

// removeRestored removes what a restore wrote, which must be as large as its source.
func removeRestored(target, source string) error {
	got, err := treeSize(target)
	want, failed := treeSize(source)
	if err = errors.Join(err, failed); err == nil && got != want {
		err = fmt.Errorf("%.0f bytes of %.0f were restored", got, want)
	}
	// A toolchain in the module cache is read-only.
	unlocked := filepath.WalkDir(target, func(path string, entry os.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			err = os.Chmod(path, 0o700)
		}
		return err
	})
	return errors.Join(err, unlocked, os.RemoveAll(target))
}

func writeRandomFile(dir string, size int64) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "payload"), noise.Bytes(1, int(size)), 0o600)
}

// writeTextFiles writes distinct files of about 1 KB of made-up words, a thousand to a directory.
func writeTextFiles(top string, count int) error {
	random := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 5000)
	for i := range words {
		words[i] = strconv.FormatUint(random.Uint64()>>(25+random.IntN(30)), 36)
	}
	frequent := rand.NewZipf(random, 1.1, 2, uint64(len(words)-1))
	for i := range count {
		dir := filepath.Join(top, strconv.Itoa(i/1000))
		var text []byte
		for size := 500 + random.IntN(1000); len(text) < size; {
			text = append(append(text, words[frequent.Uint64()]...), ' ')
		}
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, fmt.Sprintf("f%04d.txt", i%1000)), text, 0o600)); err != nil {
			return err
		}
	}
	return nil
}
