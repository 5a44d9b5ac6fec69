package main

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

// The goals of scale.
const (
	scaleMemoryBar = 400 // MB, at the larger size
	scaleGrowthBar = 12  // CPU at ten times the files
	scaleOneBar    = 5   // CPU of one file, of restic's
)

// The files of scale are of this many random bytes, and a directory has so many.
const scaleFileSize, scaleDirectory = 400, 100

// scaleCases run only when they are named.
func scaleCases() []benchCase {
	return []benchCase{{"scale-bucket", scaleBucket}, {"scale-one-file", scaleOneFile}}
}

// expense is what a command took.
type expense struct {
	what string
	cpu  time.Duration
	peak int64 // resident bytes
}

// scaleBucket measures the commands that read a bucket's whole state, at two sizes.
func scaleBucket(b *bench) error {
	few, err := b.bucketExpenses(b.objects)
	if err != nil {
		return err
	}
	many, err := b.bucketExpenses(10 * b.objects)
	if err != nil {
		return err
	}
	for i, m := range many {
		b.add(row{
			what: fmt.Sprintf("%s, %d files: peak memory, MB", m.what, 10*b.objects), ratio: float64(m.peak) / 1e6, bar: scaleMemoryBar, atMost: true,
			details: fmt.Sprintf("%.0f MB at %d files", float64(few[i].peak)/1e6, b.objects),
		})
		b.add(row{
			what: fmt.Sprintf("%s: CPU, of that at %d files", m.what, b.objects), ratio: m.cpu.Seconds() / few[i].cpu.Seconds(), bar: scaleGrowthBar, atMost: true,
			details: fmt.Sprintf("%.1f s and %.1f s", m.cpu.Seconds(), few[i].cpu.Seconds()),
		})
	}
	return nil
}

// bucketExpenses pushes so many files, of which some in each pack have expired, and then uses the bucket.
func (b *bench) bucketExpenses(files int) (all []expense, err error) {
	r, url, err := b.pushedFiles(files)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(r.home)
	remove := []string{"rm", "-r", r.path}
	for i := 0; i < files; i += 100 * scaleDirectory {
		remove = append(remove, filepath.Dir(scaleName(i)))
	}
	for _, args := range [][]string{remove, {"forget", r.path, "--keep-last", "1", "--detach"}, {"push", r.path, url}} {
		if err := r.run(args); err != nil {
			return nil, err
		}
	}
	for _, c := range []struct {
		what string
		args []string
	}{
		{"gc that repacks all", []string{"gc", url, "--keep", "0", "--repack", "all"}},
		{"fsck", []string{"fsck", url}},
		{"clone", []string{"clone", url, filepath.Join(r.home, "clone")}},
	} {
		u, err := r.expense(c.args...)
		if err != nil {
			return nil, err
		}
		u.what = c.what
		all = append(all, u)
	}
	return all, nil
}

// scaleOneFile measures a machine without a cache that wants one file of a large backup.
func scaleOneFile(b *bench) error {
	if !b.installed(restic) {
		return nil
	}
	files := 2 * b.objects
	ours, url, err := b.pushedFiles(files)
	if err != nil {
		return err
	}
	source, name := filepath.Join(b.dir, "source"), scaleName(files/2)
	if err := ours.run([]string{"export", ours.path, source}); err != nil {
		return err
	}
	theirs, err := b.store(restic, source)
	if err != nil {
		return err
	}
	if ours.home, err = os.MkdirTemp(b.dir, "new-"); err != nil {
		return err
	}
	our, errOurs := ours.expense("get", url, name)
	their, errTheirs := theirs.expense("-r", theirs.path, "--no-cache", "dump", "latest", filepath.Join(source, name))
	if err := errors.Join(errOurs, errTheirs); err != nil {
		return err
	}
	b.add(row{
		what: fmt.Sprintf("one file of %d without a cache: CPU, of restic's", files), ratio: our.cpu.Seconds() / their.cpu.Seconds(), bar: scaleOneBar, atMost: true,
		details: fmt.Sprintf("%.1f s and %.1f s; only restic's is encrypted", our.cpu.Seconds(), their.cpu.Seconds()),
	})
	return nil
}

func scaleName(i int) string { return fmt.Sprintf("%05d/%07d", i/scaleDirectory, i) }

// pushedFiles returns a database of so many files, and the URL of the directory that it was pushed to.
func (b *bench) pushedFiles(files int) (r *repository, url string, err error) {
	r = &repository{b: b, peer: peer{}.stardustPeer()}
	if err := r.create(); err != nil {
		return nil, "", err
	}
	archive, into := io.Pipe()
	defer archive.Close()
	go func() { into.CloseWithError(writeScaleFiles(into, files)) }()
	cmd := r.command([]string{"untar", r.path})
	cmd.Stdin = archive
	if _, err := timedCommand(cmd); err != nil {
		return nil, "", err
	}
	url = "file://" + filepath.ToSlash(filepath.Join(r.home, "bucket"))
	return r, url, r.run([]string{"push", r.path, url})
}

func writeScaleFiles(to io.Writer, files int) error {
	w, random := tar.NewWriter(to), noise.Reader(7)
	for i := range files {
		if err := w.WriteHeader(&tar.Header{Name: scaleName(i), Mode: 0o644, Size: scaleFileSize, ModTime: time.Unix(1.7e9+int64(i), 0)}); err != nil {
			return err
		}
		if _, err := io.CopyN(w, random, scaleFileSize); err != nil {
			return err
		}
	}
	return w.Close()
}

// expense runs a command of the repository's program.
func (r *repository) expense(args ...string) (u expense, err error) {
	cmd := r.command(args)
	cmd.Dir = r.home
	if u.peak, err = runWatched(cmd); err == nil {
		u.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return u, err
}
