package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// forgetCost forgets three small versions among some files, and among ten times as many.
func forgetCost(b *bench) error {
	program, err := b.ourProgram()
	if err != nil {
		return err
	}
	var steps []step
	for _, files := range []int{b.files, 10 * b.files} {
		path := filepath.Join(b.dir, fmt.Sprint("db", files))
		if err := b.databaseOf(program, path, files); err != nil {
			return err
		}
		version := 0
		forget := b.program(program, "forget", path, "--keep-last", "1")
		forget.before = func() (err error) {
			for range 3 {
				version++
				put := b.command(program, "put", path, "-", "state")
				put.Stdin = strings.NewReader(fmt.Sprint("version ", version))
				err = errors.Join(err, put.Run())
			}
			return err
		}
		if _, err := forget.run(); err != nil { // the first also forgets the steps of the import
			return err
		}
		steps = append(steps, forget)
	}
	took, err := turns(b.ctx, max(b.rounds, 5), steps...)
	if err != nil {
		return err
	}
	b.add(row{
		what:    fmt.Sprintf("forgetting three small versions among %d files, CPU of that among %d", 10*b.files, b.files),
		ratio:   median(ratios(took[1].cpu, took[0].cpu)),
		details: fmt.Sprintf("%.3f s and %.3f s", median(took[1].cpu), median(took[0].cpu)),
	})
	return nil
}

// databaseOf makes a database with many tiny files.
func (b *bench) databaseOf(program, path string, files int) error {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for i := range files {
		content := fmt.Sprint(i)
		if err := w.WriteHeader(&tar.Header{Name: fmt.Sprintf("d%d/f%d", i/500, i), Mode: 0o644, Size: int64(len(content))}); err != nil {
			return err
		}
		if _, err := w.Write([]byte(content)); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	untar := b.command(program, "untar", path, "/files")
	untar.Stdin = &archive
	_, err := timedCommand(untar)
	return err
}
