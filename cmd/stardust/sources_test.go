package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// offersNoEnd fails the test if the output of a forget advises ending a series.
func (w *world) offersNoEnd(said string) {
	w.Helper()
	if strings.Contains(said, "--end-series") {
		w.Errorf("forget offers to end a job that is not idle: %s", said)
	}
}

// refill replaces the files of a local folder, and returns its path.
func (w *world) refill(folder string, content files) string {
	path := filepath.Join(w.dir, folder)
	w.must(os.RemoveAll(path))
	w.must(os.Rename(w.local(content), path))
	return path
}

func TestEachRecurringSourceKeepsItsBackups(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	for name, test := range map[string]func(w *world){
		"two sites look alike, and one is emptied": func(w *world) {
			for night := range 6 {
				for _, site := range []string{"shop", "blog"} {
					content := files{"lib1": "", "lib2": "", site: fmt.Sprint(night)}
					if night == 5 && site == "shop" {
						content = files{"lib1": ""}
					}
					w.do("import", w.refill(site, content), "--delete", "--strict")
				}
				said := w.says(0, w.forgetWith("--keep-daily", "3"))
				w.offersNoEnd(said)
				if strings.Contains(said, "was deleted") {
					w.Errorf("forget takes the other site's import for a deletion: %s", said)
				}
				w.pass(aDay)
			}
			w.keeps("/shop", "3", "4")
			w.keeps("/blog", "3", "4", "5")
		},
		"weekday snapshots are told of --series, and their old series idle": func(w *world) {
			night := func(n int, flags ...string) string {
				w.pass(aDay)
				w.do("import", append([]string{w.refill(fmt.Sprint("day", n%7), files{"f": fmt.Sprint(n)}), "--delete"}, flags...)...)
				return w.says(0, w.forgetWith("--keep-last", "1"))
			}
			for n := range 14 {
				w.offersNoEnd(night(n))
			}
			w.keeps("/f", "7", "8", "9", "10", "11", "12", "13")
			w.says(0, w.forgetWith("--keep-last", "1"), "7 folders take turns in /", "--series NAME")
			if said := night(14, "--series", "home"); strings.Contains(said, "take turns") {
				w.Errorf("forget advises a name to a job that has one: %s", said)
			}
			w.pass(35 * aDay)
			w.says(0, w.forgetWith("--keep-last", "1"), "series look idle", "--end-series")
		},
		"dated snapshots with --into are told the form that works": func(w *world) {
			for night := range 6 {
				w.do("import", w.refill(fmt.Sprint("home-", night), files{"f": ""}), "--into", "/", "--delete")
			}
			said := w.says(0, w.forgetWith("--keep-last", "1"), "SNAPSHOT /home --delete")
			w.offersNoEnd(said)
			if strings.Contains(said, "--series") {
				w.Errorf("forget advises a name, with which no file expires: %s", said)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { test(newWorld(t, name)) })
	}
}
