package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// says runs a command a minute later, and checks its exit code and that it prints each of some texts.
func (w *world) says(code int, args []string, texts ...string) string {
	w.Helper()
	w.pass(time.Minute)
	got, stdout, stderr := w.command(args...)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(stdout+stderr, text) }) {
		w.Errorf("%q exits with %d, want %d and %q:\n%s%s", args, got, code, texts, stdout, stderr)
	}
	return stdout + stderr
}

func (w *world) forgetWith(args ...string) []string {
	return append([]string{"forget", w.file}, args...)
}

// crowd makes runs of another job.
func (w *world) crowd(runs int) {
	for range runs {
		w.importText("/crowd", w.now().String())
	}
}

func (w *world) upload(path, text string) {
	w.Helper()
	w.pass(time.Minute)
	if !w.web(w.accounts[0], http.MethodPut, "/v1/files"+path, text).ok() {
		w.failf("cannot upload %s", path)
	}
}

func TestASeriesLastsUntilItsOwnerEndsIt(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	for name, test := range map[string]func(w *world){
		"a client deletes the dump": func(w *world) {
			for week := range 4 {
				w.putText("/inbox/dump", fmt.Sprint(week))
				w.pass(7 * aDay)
			}
			w.s3(w.accounts[1], http.MethodDelete, "/inbox/dump", "")
			w.crowd(5)
			w.says(0, w.forgetWith("--keep-last", "4"), "the last put", "--end-series")
			w.keeps("/inbox/dump", "0", "1", "2", "3")
			w.says(0, w.forgetWith("--end-series", "/inbox/dump", "--keep-last", "4", "-n"), "Would end", "Would forget 4")
			w.says(0, w.forgetWith("--end-series", "/inbox/dump"), "Ended", "Nothing to forget")
			w.do("forget", "--keep-last", "4")
			w.keeps("/inbox/dump")
		},
		"a container puts, and each night forgets": func(w *world) {
			for night := range 6 {
				w.do("put", filepath.Join(w.local(files{"f": fmt.Sprint(night)}), "f"), "/dump", "--host", fmt.Sprint("c", night))
				w.crowd(3)
				w.do("forget", "--keep-last", "3")
			}
			w.keeps("/dump", "3", "4", "5")
		},
		"a replica knows what was put before, and what was ended": func(w *world) {
			bucket, clone := "file://"+w.dir+"/bucket?sync=false", w.dir+"/clone"
			w.putText("/dump", "0")
			w.putText("/dump", "1")
			w.do("rm", "/dump")
			w.crowd(1)
			w.do("push", bucket)
			w.succeeds("clone", bucket, clone)
			w.do("forget", "--keep-last", "1", "--end-series", "/crowd")
			w.do("push", bucket)
			w.succeeds("pull", clone)
			w.succeeds("check", clone)
			if strings.Contains(w.says(0, []string{"info", clone}, "puts to /dump", "(the origin), for which"), "/crowd") {
				w.Error("the ended series is back")
			}
		},
		"dated folders with a name": func(w *world) {
			for night := range 4 {
				w.importText(fmt.Sprint("/dumps/", night), "dump", "--series", "dumps", "--host", fmt.Sprint("c", night))
				w.do("rm", "-r", "/dumps")
				w.pass(aDay)
			}
			w.says(0, w.forgetWith("--keep-daily", "2"), "named dumps (daily 2): 2 of 4 runs kept")
			w.keeps("/dumps/1/f")
			w.keeps("/dumps/2/f", "dump")
		},
		"idle series pile up, and the printed command ends them": func(w *world) {
			for night := range 6 {
				w.importText("/home", fmt.Sprint(night), "--host", fmt.Sprint("c", night))
			}
			_, command, _ := strings.Cut(w.says(0, w.forgetWith("--keep-last", "1"), "5 series look idle", "--series NAME"), ": stardust ")
			command, _, _ = strings.Cut(command, "\n")
			w.says(0, strings.Fields(command))
			w.do("forget", "--keep-last", "1")
			w.keeps("/home/f", "5")
		},
		"the last import has a removed file": func(w *world) {
			w.do("import", w.local(files{"a[1]": "secret", "a1": "other"}), "/home")
			w.do("rm", "/home/a[1]")
			w.says(0, w.forgetWith("--keep-last", "1"), "the last import", `--path '/home/a\[1]'`)
			w.do("forget", "--path", `/home/a\[1]`)
			w.keeps("/home/a[1]")
			w.keeps("/home/a1", "other")
		},
		"the last put has another job's removed file": func(w *world) {
			w.do("import", w.local(files{"large": "large"}), "/home")
			w.putText("/note", "0")
			w.putText("/note", "1")
			w.importText("/home", "small")
			said := w.says(0, w.forgetWith("--keep-last", "1"), "/home/large was deleted, but the last put", "the whole tree")
			if strings.Contains(said, "--end-series") {
				w.Errorf("forget offers to end a job that is not idle: %s", said)
			}
		},
		"a series is shown with no rule that does not hold": func(w *world) {
			w.importText("/old", "0", "--series", "job")
			w.importText("/old", "1", "--series", "job")
			w.importText("/new", "2", "--series", "job")
			w.importText("/other", "3")
			w.says(0, w.forgetWith("--in", "/old", "--keep-last", "1"), "(the rules of each run's path): 2 of 3", "(outside --in): 1 of 1")
		},
		"an unknown or empty name changes nothing": func(w *world) {
			w.importText("/home", "0", "--series", "home")
			latest := w.importText("/home", "1", "--series", "home")
			for _, name := range []string{"", "hom", "/"} {
				w.says(1, w.forgetWith("--end-series", "home", "--end-series", name, "--keep-last", "1", "--save"), `the series are "home"`)
			}
			for _, command := range []string{"import", "untar", "put", "watch"} {
				w.says(2, []string{command, w.file, w.dir, "--series", ""}, `cannot be empty; the series are "home"`)
			}
			w.says(2, w.forgetWith("--series", "", "--keep-last", "1"), `the series are "home"`)
			w.keeps("/home/f", "0", "1")
			if w.latest() != latest {
				w.Error("something was committed")
			}
		},
		"a purge of the moved folder": func(w *world) {
			w.importText("/laptop", "old")
			w.do("mv", "/laptop", "/old")
			for night := range 3 {
				w.pass(aDay)
				w.importText("/laptop", fmt.Sprint(night))
			}
			w.do("forget", "--in", "/laptop", "--keep-daily", "30", "--save")
			w.do("forget", "--in", "/old", "--keep-daily", "30", "--save")
			if strings.Count(w.says(0, w.forgetWith("--path", "/old"), "the policy of /old went"), "warning") != 1 {
				w.Error("it warns of /laptop")
			}
			w.do("forget", "--keep-last", "1")
			w.keeps("/laptop/f", "0", "1", "2")
		},
		"a folder's policy keeps a server's edits, and drops none": func(w *world) {
			w.importText("/docs", "imported")
			w.do("forget", "--in", "/docs", "--keep-last", "2", "--save")
			for _, path := range []string{"/docs/f", "/other"} {
				for edit := range 3 {
					w.upload(path, fmt.Sprint(edit))
				}
			}
			w.do("forget")
			w.keeps("/docs/f", "imported", "0", "1", "2")
			w.do("forget", "--keep-last", "1")
			w.keeps("/docs/f", "imported", "1", "2")
			w.keeps("/other", "2")
		},
		"a commit that a purge has emptied still counts": func(w *world) {
			w.do("mkdir", "/d")
			_ = w.db.Run(w.Context(), &stardust.RunOptions{Destinations: []string{"/d"}}, func(ctx context.Context) error {
				_, err := w.db.Tree().WithContext(ctx).Put("/d/a", strings.NewReader("kept"), nil)
				return errors.Join(err, errors.New("killed"))
			})
			w.upload("/secret", "secret")
			w.do("rm", "/d/a")
			w.do("forget", "--path", "/secret")
			w.do("forget", "--keep-last", "3")
			w.keeps("/d/a", "kept")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newWorld(t, name)) })
	}
}

func TestAFileIsDetachedFromOnePlace(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	w := newWorld(t, "detach")
	places := []string{"file://" + w.dir + "/first", "file://" + w.dir + "/second", w.dir + "/usb.db"}
	for i, place := range places {
		revision := w.importText("/home", fmt.Sprint(i))
		w.do("push", place)
		w.says(0, []string{"info", w.file}, fmt.Sprintf("%s, for which revision %d stays", place, revision))
	}
	w.importText("/home", "3")
	w.must(os.RemoveAll(w.dir + "/second"))
	w.says(0, w.forgetWith("--keep-last", "1", "-n"), places...)
	w.says(1, w.forgetWith("--detach", "elsewhere"), places...)
	w.says(0, w.forgetWith("--detach", places[1]), "Detached from "+places[1], "Nothing to forget")
	w.do("forget", "--keep-last", "1")
	w.keeps("/home/f", "0", "2", "3")
	w.do("forget", "--keep-last", "1", "--detach", places[2])
	w.keeps("/home/f", "0", "3")
	w.do("forget", "--detach")
	w.do("forget", "--keep-last", "1")
	w.keeps("/home/f", "3")
}
