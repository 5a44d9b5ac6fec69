package compat

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/peertest"
)

func TestWhatEveryReleaseStoredIsReadAndWritten(t *testing.T) {
	t.Parallel()
	const key = "--passphrase-file=passphrase"
	checks := []struct {
		name, file string // file is in each archive that the check applies to
		check      func(program)
	}{
		{"file", "files.db", func(p program) { p.checkDatabase("files.db") }},
		{"backup", "backup.db", func(p program) { p.checkDatabase("backup.db") }},
		{"mirror", "mirror", program.checkMirror},
		{"encrypted file", "encrypted.db", func(p program) { p.checkDatabase("encrypted.db", key) }},
		{"bucket", "bucket", func(p program) { p.checkBucket("bucket") }},
		{"encrypted bucket", "encrypted-bucket", func(p program) { p.checkBucket("encrypted-bucket", key) }},
		{"lazy clone", "lazy.db", program.checkLazyClone},
		{"file that has forgotten", "forgotten.db", func(p program) { p.checkForgotten("forgotten.db", "expired-bucket") }},
		{"encrypted file that has forgotten", "encrypted-forgotten.db", func(p program) {
			p.checkForgotten("encrypted-forgotten.db", "encrypted-expired-bucket", key)
		}},
		{"file with fast commits", "fast.db", func(p program) { p.checkDatabase("fast.db") }},
		{"branches", "branches.db", program.checkBranches},
		{"policies", "series.db", program.checkPolicies},
		{"live replica", "live.db", program.checkLiveReplica},
		{"partial file", "partial.db", program.checkPartialFile},
		{"cache of a URL", "url-cache", program.checkCache},
		{"accounts", "accounts", program.checkAccounts},
	}
	path, applied := peertest.Program(t), make(map[string]bool)
	for _, line := range readLines(t, "testdata/releases.txt") {
		_, release, _ := strings.Cut(line, " ")
		dir := unpack(t, filepath.Join("testdata", "stored", release+".tar.gz"))
		for _, c := range checks {
			if _, err := os.Stat(filepath.Join(dir, c.file)); err == nil {
				applied[c.name] = true
				t.Run(release+"/"+c.name, func(t *testing.T) { c.check(program{t, path, dir}) })
			}
		}
	}
	if len(applied) != len(checks) {
		t.Errorf("the archives have data only for these checks: %v", applied)
	}
}

// unpack returns a new directory with the files of an archive, and their times.
func unpack(t *testing.T, archive string) string {
	t.Helper()
	packed, err := os.ReadFile(archive)
	must(t, err)
	unzipped, err := gzip.NewReader(bytes.NewReader(packed))
	must(t, err)
	dir := t.TempDir()
	for entries := tar.NewReader(unzipped); ; {
		h, err := entries.Next()
		if err == io.EOF {
			return dir
		}
		must(t, err)
		name := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			must(t, os.Mkdir(name, 0o777))
			continue
		}
		data, err := io.ReadAll(entries)
		must(t, errors.Join(err, os.WriteFile(name, data, 0o600), os.Chtimes(name, h.ModTime, h.ModTime)))
	}
}

// checkRevisions compares a database's files at the recorded revisions with their digests.
func (p program) checkRevisions(db string, flags ...string) {
	revisions, err := os.ReadDir(filepath.Join(p.dir, "revisions"))
	if err != nil || len(revisions) < 3 {
		p.t.Fatalf("revisions: %v, %v", revisions, err)
	}
	for _, revision := range revisions {
		var got []string
		entries := tar.NewReader(bytes.NewReader(p.run(append(flags, "tar", db, "--at", revision.Name())...)))
		for h, err := entries.Next(); err != io.EOF; h, err = entries.Next() {
			must(p.t, err)
			data, err := io.ReadAll(entries)
			must(p.t, err)
			if h.Typeflag == tar.TypeReg {
				got = append(got, fmt.Sprintf("%x  %s", sha256.Sum256(data), h.Name))
			}
		}
		want := readLines(p.t, filepath.Join(p.dir, "revisions", revision.Name()))
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			p.t.Errorf("%s at %s has\n%q, want\n%q", db, revision.Name(), got, want)
		}
	}
}

// checkOutput checks that a command prints something.
func (p program) checkOutput(want string, args ...string) {
	p.t.Helper()
	if got := p.run(args...); !bytes.Contains(got, []byte(want)) {
		p.t.Errorf("%q prints %s, want %s", args, got, want)
	}
}

// checkDatabase reads a database, which must not change it, writes it and reads it again.
func (p program) checkDatabase(db string, flags ...string) {
	before, err := os.ReadFile(filepath.Join(p.dir, db))
	must(p.t, err)
	p.checkRevisions(db, flags...)
	if after, err := os.ReadFile(filepath.Join(p.dir, db)); !bytes.Equal(before, after) {
		p.t.Errorf("reading changed %s (%v)", db, err)
	}
	p.write("new.txt", "written later")
	p.run(append(flags, "put", db, "new.txt", "docs/note.txt")...)
	p.checkOutput("written later", append(flags, "cat", db, "docs/note.txt")...)
	p.checkOutput(`"color":"red"`, append(flags, "stat", db, "docs/note.txt", "--json")...)
	p.checkRevisions(db, flags...)
	p.run(append(flags, "check", db)...)
	p.write("new.txt", "carried")
	p.run(append(flags, "put", db, "new.txt", "docs/note.txt")...)
	p.run(append(flags, "check", db)...)
}

// checkBucket verifies a bucket, writes to it through a clone, and clones it again.
func (p program) checkBucket(bucket string, flags ...string) {
	url, first, second := "file:"+bucket, bucket+"-first.db", bucket+"-second.db"
	report := p.run(append(flags, "fsck", url, "--read", "--json")...)
	// The one snapshot of a38e37b7's bucket is a spare, which fsck verifies and does not count.
	spares, err := filepath.Glob(filepath.Join(p.dir, bucket, "snapshots", "*.spare"))
	must(p.t, err)
	snapshots := fmt.Appendf(nil, `"snapshots":%d`, 1-len(spares))
	if bucket == "bucket" && !(bytes.Contains(report, []byte(`"bundles":1`)) && bytes.Contains(report, snapshots)) {
		p.t.Errorf("fsck saw no bundle or no snapshot: %s", report)
	}
	p.run(append(flags, "clone", url, first)...)
	p.write("new.txt", "pushed later")
	p.run(append(flags, "put", first, "new.txt", "pushed.txt")...)
	p.run(append(flags, "push", first, url)...)
	p.run(append(flags, "clone", url, second)...)
	p.checkOutput("pushed later", append(flags, "cat", second, "pushed.txt")...)
	p.checkRevisions(second, flags...)
}

// checkForgotten has a file that has forgotten go on with its bucket of format 3: it pulls
// what a clone pushed, forgets by its stored policy, and pushes that.
func (p program) checkForgotten(db, bucket string, flags ...string) {
	url, clone := "file:"+bucket, bucket+"-third.db"
	p.checkBucket(bucket, flags...)
	p.run(append(flags, "pull", db, url)...)
	p.checkOutput("pushed later", append(flags, "cat", db, "pushed.txt")...)
	p.checkDatabase(db, flags...)
	p.run(append(flags, "forget", db)...)
	p.run(append(flags, "push", db, url)...)
	p.run(append(flags, "gc", url, "--keep=0s")...)
	p.run(append(flags, "clone", url, clone)...)
	p.checkOutput("night 4", append(flags, "cat", clone, "nightly/report")...)
	p.checkOutput("carried", append(flags, "cat", clone, "docs/note.txt")...)
	p.run(append(flags, "check", clone)...)
}

// checkLazyClone fetches a lazy clone's content from its bucket, and writes through it.
func (p program) checkLazyClone() {
	const upstream = "--upstream=file:bucket"
	p.checkRevisions("lazy.db", upstream)
	p.write("new.txt", "through the lazy clone")
	p.run(upstream, "put", "lazy.db", "new.txt", "lazy.txt")
	p.checkOutput("through the lazy clone", upstream, "cat", "lazy.db", "lazy.txt")
	p.run(upstream, "check", "lazy.db")
}

// checkMirror serves a mirror's directory over an upstream that is down, and then over an
// empty one, so that what is read can only be a local copy.
func (p program) checkMirror() {
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	p.t.Cleanup(down.Close)
	empty := p.t.TempDir()
	flags := []string{"--dir", filepath.Join(p.dir, "mirror"), "--identity", readLines(p.t, filepath.Join(p.dir, "mirror-identity"))[0]}
	p.run(slices.Concat([]string{"mirror", "verify", "--upstream", empty}, flags)...)
	serve := func(t *testing.T, upstream string) string {
		inner := p
		inner.t = t
		options := []string{"--upstream", upstream, "--bucket", "mirror", "--scan-interval=-1s", "--write-once", "--anonymous", "--listen"}
		return inner.serve(slices.Concat([]string{"mirror", "serve"}, flags, options)...) + "/mirror/"
	}
	mustRead := func(t *testing.T, url, want string) {
		status, got := request(t, http.MethodGet, url, "")
		if string(got) != want {
			t.Errorf("%s: %d %s, want %q", url, status, got, want)
		}
	}
	p.t.Run("read", func(t *testing.T) {
		url := serve(t, "s3://down?region=us-east-1&path-style=true&anonymous=true&endpoint="+down.URL)
		mustRead(t, url+"docs/note.txt", "second\n")
	})
	url := serve(p.t, empty) + "new"
	status, answer := request(p.t, http.MethodPut, url, "written later")
	if status != http.StatusOK {
		p.t.Fatalf("PUT: %d %s", status, answer)
	}
	must(p.t, os.Remove(filepath.Join(empty, "new")))
	mustRead(p.t, url, "written later")
}
