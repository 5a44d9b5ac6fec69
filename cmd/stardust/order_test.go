package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func openShared(t *testing.T, dir string) stardust.Tree {
	t.Helper()
	need.NotOnWindows(t, "it needs guests")
	db, tree, err := stardust.OpenTree(filepath.Join(dir, "db"), &stardust.Options{Shared: true, LockTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return tree
}

func TestASharedProgramStartsBesideACommandAndOthersWait(t *testing.T) {
	dir := need.FastDir(t)
	succeeds(t, dir, "create db")
	put := start(t, dir, "put", "db", "-", "/dump")
	_, fed := put.stdin.Write(bytes.Repeat([]byte("x"), 1<<20)) // more than a pipe holds, so the command has the file
	tree := openShared(t, dir)
	_, beside := tree.WriteFile("/beside", nil, nil)
	_, err := stardust.Open(filepath.Join(dir, "db"), &stardust.Options{Guest: true})
	if !hasCode(err, stardust.CodeInUse) {
		t.Errorf("a program without the option: %v", err)
	}
	ended := errors.Join(put.stdin.Close(), put.Wait())
	_, after := tree.WriteFile("/after", nil, nil)
	_, dump := tree.Stat("/dump")
	if err := errors.Join(fed, beside, ended, after, dump); err != nil {
		t.Error(err)
	}
}

func TestWatchStartsBesideASharedProgram(t *testing.T) {
	dir := need.FastDir(t)
	tree := openShared(t, dir)
	saveFiles(t, dir, map[string]string{"source/f": "text"})
	watch := start(t, dir, "watch", "db", "source", "/watched")
	defer kill(watch)
	kit.Eventually(t, "the file is imported", func() bool {
		_, err := tree.Stat("/watched/f")
		return err == nil
	})
	if err := errors.Join(watch.Process.Signal(os.Interrupt), watch.Wait()); err != nil {
		t.Error(err)
	}
}
