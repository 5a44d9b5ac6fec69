//go:build linux

package mount

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// patchWith changes a node's attributes through the library, by a patch in JSON.
func (f *fixture) patchWith(at, patch string) {
	f.t.Helper()
	document, errParse := stardust.Parse([]byte(patch), stardust.JSON)
	_, err := f.db.Tree().Patch(at, document, nil)
	kit.Must(f.t, errParse, err)
}

func TestMakeRebuildsAfterACommandHasReplacedASource(t *testing.T) {
	t.Parallel()
	need.Ask(t, need.Make)
	restore := func(from string) func(*fixture, int64) error {
		return func(f *fixture, first int64) error {
			_, err := history.Restore(f.t.Context(), f.db, first, from, "app")
			return err
		}
	}
	undo := func(f *fixture, first int64) error { f.wantUndo(first); return nil }
	merge := func(f *fixture, _ int64) error {
		_, err := history.Merge(f.t.Context(), f.db, "try", "app", history.MergeOptions{})
		return err
	}
	mergeAndForget := func(f *fixture, first int64) error {
		errMerge := merge(f, first)
		_, err := f.db.Forget(f.t.Context(), &stardust.ForgetOptions{KeepLast: 1})
		kit.Must(f.t, errMerge)
		return err
	}
	const edit, save = "echo second >app/src/f", "sed -i s/first/second/ app/src/f"
	for name, c := range map[string]struct {
		script  string
		command func(f *fixture, first int64) error
		want    string
	}{
		"merge":                        {"echo second >try/src/f", merge, "second"},
		"merge of a save":              {"sed -i s/first/second/ try/src/f", merge, "second"},
		"merge and forget":             {"echo second >try/src/f", mergeAndForget, "second"},
		"undo":                         {edit, undo, "first"},
		"undo of a save":               {save, undo, "first"},
		"undo of a move over the file": {"mv app/src/other app/src/f", undo, "first"},
		"merge of a new directory":     {"rm -r try/src; mkdir try/src; echo second >try/src/f", merge, "second"},
		"restore of a save":            {save, restore("app"), "first"},
		"restore from another path":    {edit, restore("try"), "first"},
		"restore of a time alone":      {edit + "; make -sC app; echo first >app/src/f; exit", restore("app"), "first"},
		"restore of a saved time":      {save + "; make -sC app; sed -i s/second/first/ app/src/f; exit", restore("app"), "first"},
	} {
		t.Run(name, func(t *testing.T) {
			f := mounted(t, nil)
			output := t.TempDir() + "/output"
			f.sh(`mkdir -p app/src; echo first >app/src/f; echo other >app/src/other; printf '` + output + `: src/f\n\tcat $< >$@; echo built\n' >app/Makefile`)
			f.released()
			_, err := history.Branch(t.Context(), f.db, "app", "try", "")
			kit.Must(t, err)
			first := f.revision()
			f.sh(c.script + "; make -sC app; touch " + output)
			f.released()
			kit.Must(t, c.command(f, first))
			f.stop()
			f.start(nil)
			if got := f.sh("make -sC app; cat " + output); got != "built\n"+c.want+"\n" {
				t.Errorf("got %q", got)
			}
		})
	}
}

func TestOnlyReplacedContentShowsTheTimeOfItsCommand(t *testing.T) {
	t.Parallel()
	f := mounted(t, nil)
	f.sh("mkdir -p app/d; for n in replaced kept touched imported d/removed; do echo 1 >app/$n; touch -d @1000 app/$n; done")
	_, err := history.Branch(t.Context(), f.db, "app", "try", "")
	kit.Must(t, err)
	f.sh("for n in replaced new; do echo 2 >try/$n; touch -d @1000 try/$n; done; chmod 600 try/kept")
	before := f.revision()
	f.sh("rm -r app/d")
	f.wantUndo(before)
	f.sh("touch app/touched")
	f.wantUndo(before)
	_, errMerge := history.Merge(t.Context(), f.db, "try", "app", history.MergeOptions{})
	merged := f.revision()
	_, err = f.db.Tree().WriteFile("app/imported", []byte("2"), &stardust.PutOptions{File: &stardust.FileAttributes{ModTime: time.Unix(1000, 0)}})
	kit.Must(t, errMerge, err)

	const want = "app/replaced\n"
	for _, when := range []string{"at first", "in the next mount"} {
		if got := f.sh("find app .stardust/" + itoa(merged) + "/app -type f -newermt @1000"); got != want {
			t.Errorf("%s, these have a later time: %q", when, got)
		}
		f.stop()
		f.start(nil)
	}
	record, errRecord := nodes.Resolve(f.db.Tree(), "app/replaced")
	stored, err := nodes.FileAttributes(f.db.Tree(), record.Entity)
	kit.Must(t, errRecord, err)
	if stored.ModTime.Unix() != 1000 {
		t.Errorf("the stored time is %v", stored.ModTime)
	}
}

func TestGitRebasesOnTheMount(t *testing.T) {
	t.Parallel()
	need.Ask(t, need.Git)
	// git compares whole seconds. With this clock, the second passes between each write and its commit.
	f := mounted(t, &Options{Now: func() time.Time { return time.Now().Add(-time.Second) }})
	got := f.sh(`export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_SYSTEM=/dev/null
		git init -q --template= -b main r; cd r; git config user.name a; git config user.email a@example.com
		echo 0 >f; git add f; git commit -qm first; git branch topic; echo x >other; git add other; git commit -qm other
		git checkout -q topic; for i in 1 2 3; do echo $i >f; git commit -qam $i; done
		git rebase -q main; git diff-index HEAD; git log --format=%s`)
	if got != "3\n2\n1\nother\nfirst\n" {
		t.Errorf("got %q", got)
	}
}

func TestAFileThatBecomesALinkKeepsItsNumber(t *testing.T) {
	t.Parallel()
	f := mounted(t, nil)
	number := f.sh("printf target >f; stat -c %i f")
	f.released()
	f.patchWith("f", `{"stardust/file": {"type": "symlink"}}`)
	if got := f.sh("readlink f; stat -c %i f"); got != "target\n"+number {
		t.Errorf("got %q, and before %q", got, number)
	}
}

func TestAMountRemembersOnlyFilesThatExist(t *testing.T) {
	f := mounted(t, &Options{WriteBack: time.Hour}) // so that only the test sweeps
	write := func(name string) {
		file, err := os.Create(f.path(name))
		kit.Must(t, err)
		_, err = file.Stat()
		kit.Must(t, err, file.Close())
	}
	kit.Must(t, os.Mkdir(f.path("gone"), 0o755))
	for i := range minSweep / 3 {
		write(fmt.Sprint("gone/", i))
		write("kept")
	}
	write("kept")
	f.released()
	const show = "stat --cached=never -c '%i %z' kept"
	before := f.sh(show)
	gone, err := nodes.Resolve(f.db.Tree(), "gone")
	kit.Must(t, err, f.db.Tree().RemoveAll(gone.Entity))

	s := f.mount.shared
	s.sweep(t.Context())
	if s.sweptTo != 2 {
		t.Errorf("%d entries are left for one file", s.sweptTo)
	}
	if after := f.sh(show); after != before {
		t.Errorf("the sweep has changed %s to %s", strings.TrimSpace(before), after)
	}
}
