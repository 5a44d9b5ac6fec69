package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// requestFiles is the size of the tree whose requests are counted: 25 files in each of 200 directories, four deep.
const requestFiles = 5000

// mountRequests counts the requests that everyday programs make of a mount that holds its file, with no other writer.
// Each program gets a new mount.
func mountRequests(b *bench) error {
	for _, program := range []string{"git", "rsync"} {
		_, err := exec.LookPath(program)
		if err != nil {
			b.lacks(program)
			return nil
		}
	}
	path, source := filepath.Join(b.dir, "mount-requests.stardust"), filepath.Join(b.dir, "mount-requests")
	defer os.RemoveAll(source)
	err := b.storeProject(path, source)
	if err != nil {
		return err
	}
	// git's own files stay outside the mount. Its index is of the source, which has other inode numbers and change times.
	git := fmt.Sprintf("git --git-dir='%s/git' --work-tree=. -c core.checkStat=minimal -c core.trustctime=false status --short", source)
	for _, c := range []struct {
		what, before, script string
		goal                 float64
	}{
		{"find -size", "", "find . -size +1", 1000},
		{"rsync -n", "", fmt.Sprintf("rsync -an ./ '%s/project/'", source), 1000},
		{"ls -lR", "", "ls -lR", 6000},
		{"git status, the second time", git, git, 2000},
	} {
		requests, err := b.countRequests(path, c.before, c.script)
		if err != nil {
			return err
		}
		b.add(row{
			what:  fmt.Sprintf("%s of %d files on the mount, requests for each file", c.what, requestFiles),
			ratio: float64(requests) / requestFiles, bar: c.goal / requestFiles, atMost: true, details: fmt.Sprint(requests, " requests"),
		})
	}
	return nil
}

// storeProject makes a tree of small files and a git repository of it beneath source, and imports the tree.
func (b *bench) storeProject(path, source string) error {
	project := filepath.Join(source, "project")
	for i := range requestFiles {
		dir := filepath.Join(project, "src", fmt.Sprint("a", i/1000), fmt.Sprint("b", i/250), fmt.Sprint("c", i/25))
		err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".txt")), fmt.Append(nil, i), 0o644))
		if err != nil {
			return err
		}
	}
	// git reads every file that is as young as its index.
	_, err := b.script(project, "find . -type f -exec touch -d yesterday {} +; export GIT_DIR=../git GIT_WORK_TREE=.; git init -q; git add .")
	if err != nil {
		return err
	}
	db, err := openDB(path)
	if err != nil {
		return err
	}
	_, err = db.Tree().Import(b.ctx, os.DirFS(project), "/", nil)
	return errors.Join(err, db.Close())
}

// countRequests returns how many requests a script makes of a new mount, after another script has run there.
func (b *bench) countRequests(path, before, script string) (requests int64, err error) {
	db, err := openDB(path)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	dir, unmount, err := b.mount(db, nil)
	if err != nil {
		return 0, err
	}
	defer unmount()
	_, err = b.script(dir, before)
	if err != nil {
		return 0, err
	}
	first, errFirst := ownWrites()
	_, err = b.script(dir, script)
	last, errLast := ownWrites()
	return last - first, errors.Join(errFirst, err, errLast)
}

// ownWrites returns how many write calls the threads of this process have made. Each answer to the kernel is one.
// The process's own count will not do, since it includes the children that have ended.
func ownWrites() (calls int64, _ error) {
	threads, err := filepath.Glob("/proc/self/task/*/io")
	if err != nil {
		return 0, err
	}
	for _, thread := range threads {
		text, err := os.ReadFile(thread)
		if err != nil {
			return 0, err
		}
		_, rest, _ := strings.Cut(string(text), "syscw: ")
		digits, _, _ := strings.Cut(rest, "\n")
		n, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", thread, err)
		}
		calls += n
	}
	return calls, nil
}
