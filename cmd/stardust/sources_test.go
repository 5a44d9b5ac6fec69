package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/db/core"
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
func (w *world) refill(folder string, content contents) string {
	path := filepath.Join(w.dir, folder)
	w.must(os.RemoveAll(path))
	w.must(os.MkdirAll(filepath.Dir(path), 0o700))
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
					content := contents{"lib1": "", "lib2": "", site: fmt.Sprint(night)}
					if night == 5 && site == "shop" {
						content = contents{"lib1": ""}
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
		"weekday snapshots are no pile, and their old series idle": func(w *world) {
			night := func(n int, flags ...string) string {
				w.pass(aDay)
				w.do("import", append([]string{w.refill(fmt.Sprint("day", n%7), contents{"f": fmt.Sprint(n)}), "--delete"}, flags...)...)
				return w.says(0, w.forgetWith("--keep-last", "1"))
			}
			for n := range 14 {
				w.offersNoEnd(night(n))
			}
			w.keeps("/f", "7", "8", "9", "10", "11", "12", "13")
			night(14, "--series", "home")
			w.keeps("/f", "7", "8", "9", "10", "11", "12", "13", "14")
			w.pass(35 * aDay)
			w.says(0, w.forgetWith("--keep-last", "1"), "series look idle", "--end-series")
		},
		"dated snapshots with --into are told the form that works": func(w *world) {
			for night := range 6 {
				w.do("import", w.refill(fmt.Sprint("home-", night), contents{"f": ""}), "--into", "/", "--delete")
			}
			w.offersNoEnd(w.says(0, w.forgetWith("--keep-last", "1"), "SNAPSHOT /home --delete --series"))
		},
		"a folder's only backup stays beside another's nights, also when those get a name": func(w *world) {
			w.do("import", w.refill("Documents", contents{"f": "thesis"}), "--delete")
			for night, flags := range [][]string{nil, nil, nil, {"--series", "pictures"}, {"--series", "pictures"}} {
				w.do("import", append([]string{w.refill("Pictures", contents{"f": fmt.Sprint(night)}), "--delete"}, flags...)...)
				w.do("forget", "--keep-last", "1")
			}
			w.keeps("/f", "thesis", "2", "4")
		},
		"dated snapshots pile up, and a name adopts none of them": func(w *world) {
			night := func(n int, flags ...string) {
				w.do("import", append([]string{w.refill(fmt.Sprint("snapshot-", n), contents{"f": fmt.Sprint(n)}), "/snap", "--delete"}, flags...)...)
			}
			for n := range 8 {
				night(n)
				w.says(0, w.forgetWith("--keep-last", "2"))
			}
			night(8)
			w.crowd(3)
			w.says(0, w.forgetWith("--keep-last", "2", "--dry-run"), "--series NAME")
			w.says(0, w.forgetWith("--keep-last", "9", "--in", "/crowd"))
			w.says(1, w.forgetWith("--keep-last", "2", "--quiet", "--compact"),
				"8 series of imports into /snap", "snapshot-7", "stardust tag", "--series NAME", "Forgot 1 ", "The file took")
			night(9, "--series", "home")
			night(10, "--series", "home")
			w.says(1, w.forgetWith("--keep-last", "1"), "named home (last 1): 1 of 2")
			w.keeps("/snap/f", "0", "1", "2", "3", "4", "5", "6", "7", "8", "10")
			w.do("forget", "--end-series", "/snap")
			w.says(0, w.forgetWith("--keep-last", "1"))
			w.keeps("/snap/f", "8", "10") // the crowd's last backup has the eighth
		},
		"a source that changes every third night piles up, and is reported every night": func(w *world) {
			for n := range 30 {
				w.do("import", w.refill(fmt.Sprint("release-", n/3), contents{"f": fmt.Sprint(n)}), "--delete")
				w.says(min(n/24, 1), w.forgetWith("--keep-last", "1"))
			}
		},
		"machines that share a name keep their own backups": func(w *world) {
			for n := range 6 {
				for _, host := range []string{"laptop", "server"}[n/3:] {
					w.do("import", w.refill(host, contents{"f": fmt.Sprint(n)}), "/"+host, "--host", host, "--series", "home")
				}
				w.do("forget", "--keep-last", "2")
			}
			w.keeps("/laptop/f", "1", "2")
		},
		"a new machine's name leaves a retired machine's pile alone": func(w *world) {
			want := []string{}
			for n := range 9 {
				want = append(want, fmt.Sprint(n))
				w.do("import", w.refill(fmt.Sprint("snapshot-", n), contents{"f": fmt.Sprint(n)}), "--host", "retired")
			}
			w.do("import", w.refill("snapshot-9", contents{"f": "9"}), "--series", "home")
			w.says(1, w.forgetWith("--keep-last", "1"), "--end-series")
			w.keeps("/f", append(want, "9")...)
		},
		"cards that only add files are no pile": func(w *world) {
			for n := range 9 {
				w.do("import", w.refill(fmt.Sprint("card-", n), contents{fmt.Sprint(n, ".jpg"): fmt.Sprint(n)}))
			}
			w.says(0, w.forgetWith("--keep-last", "1"))
			w.do("import", w.refill("card-9", contents{"0.jpg": "another"}))
			w.says(1, w.forgetWith("--keep-last", "1"), "--series NAME")
		},
		"a tag settles a pile": func(w *world) {
			w.importText("/", "named 0", "--series", "job")
			want := []string{}
			var last int64
			for n := range 9 {
				want, last = append(want, fmt.Sprint(n)), w.latest()
				w.do("import", w.refill(fmt.Sprint("folder", n), contents{"f": fmt.Sprint(n)}), "--delete")
			}
			w.importText("/", "named 1", "--series", "job")
			for range 2 {
				w.says(1, w.forgetWith("--keep-last", "1"), "8 series of imports into /")
			}
			w.do("tag", "kept", "--at", fmt.Sprint(last))
			w.says(0, w.forgetWith("--keep-last", "1"))
			w.keeps("/f", append(want, "named 1")...)
		},
		"many folders that have run again are no pile": func(w *world) {
			for night := range 2 {
				for n := range 9 {
					w.do("import", w.refill(fmt.Sprint("folder", n), contents{fmt.Sprint("f", n): fmt.Sprint(night)}))
				}
			}
			for range 2 {
				w.says(0, w.forgetWith("--keep-last", "1"))
			}
		},
		"a purge of a source's name joins no series": func(w *world) {
			w.do("import", w.refill("a", contents{"f": "only", "a": "1", "b": "2"}), "--delete")
			w.do("import", w.refill("b", contents{"f": "first"}), "--delete")
			w.do("forget", "--path", "/a", "--path", "/b")
			w.do("import", w.refill("b", contents{"f": "second"}), "--delete")
			w.do("forget", "--keep-last", "1")
			w.keeps("/f", "only", "second")
		},
		"runs without a file system join the first series of their source": func(w *world) {
			for _, old := range [][]string{{"0", w.dir + "/job"}, {"1", w.dir + "/job"}, {"other", w.dir + "/other"}} {
				options := &core.RunOptions{Command: "import", Sources: old[1:], Destinations: []string{"/"}}
				w.must((*core.DB)(w.db).Run(w.Context(), options, func(ctx context.Context) error {
					_, err := w.db.Tree().WithContext(ctx).WriteFile("/f", []byte(old[0]), nil)
					return err
				}))
			}
			w.do("import", w.refill("job", contents{"f": "2"}), "--delete")
			w.do("forget", "--keep-last", "2")
			w.keeps("/f", "1", "other", "2")
			w.do("forget", "--keep-last", "1")
			w.keeps("/f", "other", "2")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newWorld(t, name)) })
	}
}
