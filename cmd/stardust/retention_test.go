package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

const aDay = 24 * time.Hour

// do runs a command on the database a minute later, and returns the latest revision.
func (w *world) do(command string, args ...string) int64 {
	w.Helper()
	w.pass(time.Minute)
	w.succeeds(slices.Concat([]string{command, w.file}, args)...)
	return w.latest()
}

func (w *world) importText(into, text string, flags ...string) int64 {
	w.Helper()
	return w.do("import", append([]string{w.sourceOf(into, contents{"f": text}), into, "--delete"}, flags...)...)
}

// sourceOf fills the one local folder that is imported to a destination, and returns its path.
func (w *world) sourceOf(into string, content contents) string {
	return w.refill(filepath.Join("source"+strings.ReplaceAll(into, "/", "-"), into), content)
}

func (w *world) putText(to, text string) int64 {
	w.Helper()
	return w.do("put", filepath.Join(w.local(contents{"f": text}), "f"), to, "-p")
}

// contentsOf returns what the readable revisions show at a path, each content once.
func (w *world) contentsOf(path string) (contents []string) {
	for t, err := range w.db.Tree().Commits(0) {
		w.must(err)
		if content, there := w.read(t.ID)[path]; there && !slices.Contains(contents, content) {
			contents = append(contents, content)
		}
	}
	return contents
}

func (w *world) keeps(path string, want ...string) {
	w.Helper()
	if got := w.contentsOf(path); !slices.Equal(got, want) {
		w.Errorf("the history of %s has %q, want %q", path, got, want)
	}
}

func TestRetentionKeepsWhatItPromises(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	for name, test := range map[string]func(w *world){
		"other commands do not push out a destination's imports": func(w *world) {
			for week := range 4 {
				w.importText("/photos", fmt.Sprint("week ", week))
				w.pass(7 * aDay)
			}
			six := []string{"/1", "/2", "/3", "/4", "/5", "/6"}
			for _, path := range six {
				w.putText(path, "text")
			}
			before := w.latest()
			w.do("rm", six...)
			w.do("forget", "--keep-last", "4")
			w.keeps("/photos/f", "week 0", "week 1", "week 2", "week 3")
			if len(w.read(before)) != 7 {
				w.Error("one rm has used up the rule")
			}
		},
		"hourly imports do not push out a weekly put, however often one forgets": func(w *world) {
			for week := range 5 {
				w.putText("/dump.sql", fmt.Sprint("dump ", week))
				for hour := range 4 {
					w.pass(time.Hour)
					w.importText("/home", fmt.Sprint(week, ".", hour))
					w.do("forget", "--keep-last", "3")
				}
				if week == 2 {
					w.keeps("/dump.sql", "dump 0", "dump 1", "dump 2")
				}
			}
			w.keeps("/dump.sql", "dump 2", "dump 3", "dump 4")
			w.keeps("/home/f", "1.3", "2.3", "3.3", "4.1", "4.2", "4.3") // the first three with the dumps
		},
		"puts of ever new names are freed": func(w *world) {
			for night := range 20 {
				w.pass(aDay)
				w.putText(fmt.Sprint("/dump-", night), fmt.Sprint("dump ", night))
				w.do("rm", "-f", fmt.Sprint("/dump-", night-7))
				w.do("forget", "--keep-daily", "7")
			}
			w.keeps("/dump-6")
			w.keeps("/dump-7", "dump 7")
		},
		"each host keeps its nights": func(w *world) {
			var want []string
			for night := range 3 {
				w.pass(aDay)
				for _, host := range []string{"a", "b", "c"} {
					want = append(want, fmt.Sprint(host, night))
					w.importText("/", fmt.Sprint(host, night), "--host", host)
					w.do("forget", "--keep-daily", "7")
				}
			}
			w.keeps("/f", want...)
		},
		"a state's age counts from its end": func(w *world) {
			w.importText("/", "thesis")
			w.pass(40 * aDay)
			w.do("rm", "/f")
			w.do("forget", "--keep-within", "30d")
			w.keeps("/f", "thesis")
			w.pass(31 * aDay)
			w.do("mkdir", "/later")
			w.do("forget", "--keep-within", "30d")
			w.keeps("/f", "thesis") // as the last run of its series
		},
		"old backups take their place among the old": func(w *world) {
			for night := range 4 {
				w.pass(aDay)
				w.importText("/", fmt.Sprint("new ", night))
			}
			lastNight := w.now().Format(time.RFC3339)
			for night := range 4 {
				w.importText("/", fmt.Sprint("old ", night), "--time", fmt.Sprint("2029-10-0", 1+night))
			}
			w.do("forget", "--keep-daily", "4")
			w.keeps("/f", "new 0", "new 1", "new 2", "new 3", "old 0", "old 1", "old 2", "old 3") // by their dates, and by their order
			if got := w.succeeds("cat", w.file, "/f", "--at", lastNight); got != "new 3" {
				w.Errorf("last night's time finds %q", got)
			}
			w.says(0, []string{"cat", w.file, "/f", "--at", "2029-10-02"}, "old 1")
			w.says(0, []string{"cat", w.file, "/f", "--at", "now"}, "old 3")
			w.do("forget", "--keep-within", "30d")
			w.keeps("/f", "new 0", "new 1", "new 2", "new 3", "old 3")
		},
		"a clock that went back costs no newer backup": func(w *world) {
			for _, rule := range [][]string{{"--keep-last", "3"}, {"--keep-hourly", "3"}, {"--keep-within", "5h"}} {
				into := "/" + rule[0]
				for hour := range 6 {
					if hour == 3 {
						w.pass(-10 * aDay)
					}
					w.pass(time.Hour)
					w.importText(into, fmt.Sprint(hour))
				}
				w.pass(10 * aDay)
				w.says(0, []string{"cat", w.file, into + "/f", "--at", "now"}, "5")
				w.do("forget", rule...)
				if got := w.contentsOf(into + "/f"); len(got) < 3 || !slices.Equal(got[len(got)-3:], []string{"3", "4", "5"}) {
					w.Errorf("%s keeps %q", rule, got)
				}
			}
		},
		"now is the latest revision after a clock that was ahead": func(w *world) {
			w.importText("/", "early")
			w.pass(aDay)
			w.importText("/", "late")
			w.pass(-aDay)
			w.says(0, []string{"cat", w.file, "/f", "--at", "now"}, "late")
		},
		"saving a policy deletes nothing": func(w *world) {
			for _, text := range []string{"one", "two", "three"} {
				w.putText("/draft", text)
			}
			w.do("forget", "--keep-last", "1", "--save")
			w.do("forget", "--keep-last", "1", "--save", "--detach", "--compact")
			w.keeps("/draft", "one", "two", "three")
			w.do("forget")
			w.keeps("/draft", "three")
		},
		"a server keeps a deleted file for a day": func(w *world) {
			w.do("mkdir", "/docs")
			w.do("forget", "--keep-daily", "7", "--save")
			w.web(w.accounts[0], http.MethodPut, "/v1/files/docs/f", "a day's work")
			w.web(w.accounts[0], http.MethodDelete, "/v1/files/docs/f", "")
			w.pass(23 * time.Hour)
			w.expire()
			w.keeps("/docs/f", "a day's work")
			w.pass(2 * time.Hour)
			if log := w.expire(); !strings.Contains(log, `policy="daily 7, within 1d"`) || !strings.Contains(log, "payloads=1") {
				w.Errorf("the log has %q", log)
			}
			w.keeps("/docs/f")
		},
		"a key that deletes every version erases none": func(w *world) {
			w.do("mkdir", "/inbox")
			key, m := w.accounts[1], &model{world: w}
			w.s3(key, http.MethodPut, "/inbox/f", "one")
			w.s3(key, http.MethodPut, "/inbox/f", "two")
			versions, _ := m.versions(key)
			for _, v := range versions {
				w.s3(key, http.MethodDelete, v.Key+"?versionId="+v.ID, "")
			}
			if versions, markers := m.versions(key); len(versions)+len(markers) > 0 {
				w.Errorf("S3 shows %v and %v", versions, markers)
			}
			w.keeps("/inbox/f", "one", "two")
		},
		"a path's policy holds against another's rules": func(w *world) {
			w.do("forget", "--in", "/long", "--keep-last", "3", "--save")
			for night := range 4 {
				w.importText("/long", fmt.Sprint(night), "--host", "a")
			}
			for night := range 4 {
				w.importText("/short", fmt.Sprint(night), "--host", "b")
			}
			w.do("forget", "--in", "short/", "--keep-last", "2")
			w.keeps("/long/f", "0", "1", "2", "3")
			w.keeps("/short/f", "2", "3")
			w.do("forget", "--keep-last", "1")
			w.keeps("/long/f", "1", "2", "3")
			info := w.succeeds("info", w.file)
			if !strings.Contains(info, "last 3 in /long") || !strings.Contains(info, "imports into /long from a (last 3): 3 of 3 runs kept") {
				w.Errorf("info says %s", info)
			}
			w.do("forget", "--in", "/long", "--clear")
			w.do("forget", "--keep-last", "1")
			w.keeps("/long/f", "3")
		},
		"a detached file has no place to push to": func(w *world) {
			bucket, slim := "file://"+w.dir+"/bucket", filepath.Join(w.dir, "slim")
			w.putText("/f", "one")
			w.do("push", bucket)
			w.succeeds("clone", bucket, slim)
			w.succeeds("rm", slim, "/f")
			if got := w.succeeds("forget", slim, "--keep-last", "1"); !strings.HasPrefix(got, "Nothing to forget") {
				w.Errorf("the state shared with the origin goes: %s", got)
			}
			if got := w.succeeds("forget", slim, "--keep-last", "1", "--detach"); !strings.HasPrefix(got, "Forgot 1 ") {
				w.Errorf("with --detach: %s", got)
			}
			if code, _, _ := w.command("push", slim); code == 0 {
				w.Error("it still knows its origin")
			}
		},
		"a link keeps its revision while no server runs": func(w *world) {
			first := w.putText("/f", "shared")
			w.putText("/f", "later")
			w.succeeds("share", filepath.Join(w.dir, "accounts"), "/f", "--at", fmt.Sprint(first), "--expires", "48h")
			w.stop()
			w.succeeds("forget", w.file, "--keep-last", "1")
			w.start()
			w.keeps("/f", "shared", "later")
			w.pass(3 * aDay)
			w.do("forget", "--keep-last", "1")
			w.keeps("/f", "later")
		},
		"a tag that moves says so": func(w *world) {
			first := w.importText("/", "one", "--tag", "monthly")
			_, _, said := w.command("import", w.file, w.local(contents{"f": "two"}), "--tag", "monthly")
			if !strings.Contains(said, "monthly moved from revision") {
				w.Errorf("after revision %d it says %q", first, said)
			}
		},
		"a purge says who keeps some of the chunks": func(w *world) {
			secret := string(noise.Bytes(1, 9<<20))
			w.putText("/secret", secret)
			w.putText("/copy", secret+"and more")
			w.putText("/other", "text")
			w.says(0, w.forgetWith("--path", "/secret", "--dry-run"), `stays: "/copy" has`)
			w.says(1, w.forgetWith("--path", "/secret", "--compact", "--quiet"), `stays: "/copy" has`, "The file took")
			w.keeps("/secret")
			w.says(0, w.forgetWith("--path", "/copy"))
		},
		"a purge takes a name that only a run and a policy still have": func(w *world) {
			w.importText("/kept", "text")
			w.importText("/lawsuit", "text")
			w.do("rm", "-r", "/lawsuit")
			w.do("forget", "--revision", fmt.Sprint(w.latest()-1))
			w.do("forget", "--in", "/lawsuit", "--keep-last", "9", "--save")
			w.do("forget", "--path", "/lawsuit")
			w.do("compact")
			if data, err := os.ReadFile(w.file); err != nil || strings.Contains(string(data), "lawsuit") {
				w.Errorf("the name is in the file, or %v", err)
			}
		},
		"compact fails while a reader keeps purged bytes": func(w *world) {
			w.putText("/other", "text")
			w.putText("/secret", strings.Repeat("secret", 1000))
			record, err := nodes.Resolve(w.db.Tree(), "/secret")
			w.must(err)
			reader, err := w.db.Tree().Open(record.Digest)
			w.must(err)
			w.do("forget", "--path", "/secret")
			if code, _, said := w.command("compact", w.file); code != 1 || !strings.Contains(said, "not erased") {
				w.Errorf("exit code %d, %q", code, said)
			}
			w.must(reader.Close())
			w.do("compact")
		},
		"a key that is confined to a prefix reads no settings": func(w *world) {
			w.do("mkdir", "-p", "/team/ann")
			for _, setting := range []string{"lifecycle", "cors", "versioning"} {
				if got := w.s3(w.accounts[2], http.MethodGet, "/team?"+setting+"=&prefix=ann%2F", ""); got.status != http.StatusForbidden {
					w.Errorf("%s: %d", setting, got.status)
				}
			}
		},
		"a copy in another process keeps all that it reads, and no more": func(w *world) {
			for _, command := range []string{"backup", "tar"} {
				w.putText("/f", strings.Repeat("read by "+command, 50_000))
				release := w.startReading(command)
				w.putText("/f", "written meanwhile")
				w.putText("/f", "the latest")
				w.do("forget", "--keep-last", "1")
				if got := w.contentsOf("/f"); !slices.ContainsFunc(got, func(s string) bool { return strings.HasPrefix(s, "read by "+command) }) || slices.Contains(got, "written meanwhile") {
					w.Errorf("beside %s, %d contents are left", command, len(got))
				}
				release()
				w.do("forget", "--keep-last", "1")
				w.keeps("/f", "the latest")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newWorld(t, name))
		})
	}
}

// startReading begins a backup or an archive through another handle of the file, and holds it up
// until release is called, which waits for its success.
func (w *world) startReading(what string) (release func()) {
	db, err := stardust.Open(w.file, w.env().Options(true))
	w.must(err)
	pipe, into := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer into.Close()
		if what == "tar" {
			ended <- db.Tree().ExportTar(w.Context(), "/", into, nil)
			return
		}
		progress := func(stardust.ScanProgress) { _, _ = into.Write([]byte("two bytes or more")) }
		ended <- db.Backup(w.Context(), filepath.Join(w.dir, "backup"), &stardust.BackupOptions{Progress: progress})
	}()
	_, err = pipe.Read(make([]byte, 1))
	w.must(err)
	return func() {
		_, _ = io.Copy(io.Discard, pipe)
		w.must(<-ended)
		w.must(db.Close())
	}
}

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
			w.offersNoEnd(w.says(0, w.forgetWith("--keep-last", "4"), "the last put"))
			w.pass(30 * aDay)
			w.says(0, w.forgetWith("--keep-last", "4"), "the last put", "--end-series")
			w.keeps("/inbox/dump", "0", "1", "2", "3")
			w.says(0, w.forgetWith("--end-series", "/inbox/dump", "--keep-last", "4", "-n"), "Would end", "Would forget 4")
			w.says(0, w.forgetWith("--end-series", "/inbox/dump"), "Ended", "Nothing to forget")
			w.do("forget", "--keep-last", "4")
			w.keeps("/inbox/dump")
		},
		"a container puts, and each night forgets": func(w *world) {
			for night := range 6 {
				w.do("put", filepath.Join(w.local(contents{"f": fmt.Sprint(night)}), "f"), "/dump", "--host", fmt.Sprint("c", night))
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
		"a host name that changes makes a pile, and the printed command ends it": func(w *world) {
			for night := range 9 {
				w.importText("/home", fmt.Sprint(night), "--host", fmt.Sprint("c", night))
			}
			_, command, _ := strings.Cut(w.says(1, w.forgetWith("--keep-last", "1"), "8 series of imports into /home", "--series NAME"), ": stardust ")
			command, _, _ = strings.Cut(command, "\n")
			w.says(0, strings.Fields(command))
			w.do("forget", "--keep-last", "1")
			w.keeps("/home/f", "8")
		},
		"the deletion of a branch ends the series beneath it, and an undo brings them back": func(w *world) {
			w.putText("/main/f", "main")
			for _, branch := range []string{"/gone", "/back", "/stays"} {
				w.do("branch", "/main", branch)
				w.importText(branch+"/out", "first in "+branch)
				w.importText(branch+"/out", "second in "+branch)
				w.putText(branch+"/put", "1")
				w.putText(branch+"/put", "2")
				if branch != "/stays" {
					w.do("branch", "--delete", branch, "--force")
				}
				if branch == "/back" {
					w.do("undo", "latest")
				}
			}
			w.crowd(2)
			w.do("forget", "--keep-last", "2")
			w.keeps("/gone/out/f")
			w.keeps("/gone/put")
			w.keeps("/back/out/f", "first in /back", "second in /back")
			w.keeps("/stays/out/f", "first in /stays", "second in /stays")
		},
		"the last import has a removed file": func(w *world) {
			w.do("import", w.sourceOf("/home", contents{"a[1]": "secret", "a1": "other"}), "/home")
			w.do("rm", "/home/a[1]")
			w.says(0, w.forgetWith("--keep-last", "1"), "the last import", `--pattern '/home/a\[1]'`)
			w.do("forget", "--pattern", `/home/a\[1]`)
			w.keeps("/home/a[1]")
			w.keeps("/home/a1", "other")
		},
		"the last put has another job's removed file": func(w *world) {
			w.do("import", w.sourceOf("/home", contents{"large": "large"}), "/home")
			w.putText("/note", "0")
			w.putText("/note", "1")
			w.importText("/home", "small")
			w.offersNoEnd(w.says(0, w.forgetWith("--keep-last", "1"), "/home/large was deleted, but the last put", "the whole tree"))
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
			_ = (*core.DB)(w.db).Run(w.Context(), &core.RunOptions{Destinations: []string{"/d"}}, func(ctx context.Context) error {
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
	remotes := []string{"file://" + w.dir + "/first", "file://" + w.dir + "/second", w.dir + "/usb.db"}
	for i, remote := range remotes {
		revision := w.importText("/home", fmt.Sprint(i))
		w.do("push", remote)
		w.says(0, []string{"info", w.file}, fmt.Sprintf("%s, for which revision %d stays", remote, revision))
	}
	w.importText("/home", "3")
	w.must(os.RemoveAll(w.dir + "/second"))
	w.says(0, w.forgetWith("--keep-last", "1", "-n"), remotes...)
	w.says(1, w.forgetWith("--detach", "elsewhere"), remotes...)
	w.says(0, w.forgetWith("--detach", remotes[1]), "Detached from "+remotes[1], "Nothing to forget")
	w.do("forget", "--keep-last", "1")
	w.keeps("/home/f", "0", "2", "3")
	w.do("forget", "--keep-last", "1", "--detach", remotes[2])
	w.keeps("/home/f", "0", "3")
	w.do("forget", "--detach")
	w.do("forget", "--keep-last", "1")
	w.keeps("/home/f", "3")
}

func TestAPurgedPathIsNeverAPatternOfOthers(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	for _, c := range []struct{ argument, named, other, exact string }{
		{"/up/scan[1].pdf", "/up/scan[1].pdf", "/up/scan1.pdf", `/up/scan\[1].pdf`},
		{"up/*", "/up/*", "/up/other", `/up/\*`},
		{"/a?/", "/a?/f", "/ab/f", `/a\?`},
	} {
		t.Run(c.argument, func(t *testing.T) {
			w := newWorld(t, "paths")
			w.putText("/stays", "stays")
			w.putText(c.other, "other")
			w.putText(c.named, "named")
			w.says(2, w.forgetWith("--path", c.argument), "--pattern "+ui.ShellWord(c.exact)+",", "--pattern "+ui.ShellWord(c.argument))
			w.keeps(c.other, "other")
			w.keeps(c.named, "named")
			w.says(0, w.forgetWith("--pattern", c.argument, "--dry-run"), "- "+c.other+"\n")
			w.do("forget", "--pattern", c.exact)
			w.keeps(c.other, "other")
			w.keeps(c.named)
		})
	}
	t.Run("what would do more as a pattern is refused", func(t *testing.T) {
		w := newWorld(t, "paths")
		paths := []string{"/key", "/old/key", "/old/id", `/a\b`, "/ab", "/c ", "/c", "/x.log", "/old[1]", "/old1"}
		for _, path := range paths {
			w.putText(path, path)
		}
		w.do("rm", "/old1") // the history still has it
		w.says(2, w.forgetWith("--path", "key"), "--path /key,", "--pattern key")
		for _, argument := range []string{"id", `/a\b`, "/c ", "*.log", "/old[1]", ""} {
			w.says(2, w.forgetWith("--path", argument))
		}
		w.says(2, w.forgetWith("--pattern", "/old/*", "--path", "!/old/id"))
		for _, path := range paths {
			w.keeps(path, path)
		}
	})
	t.Run("what can mean only one thing", func(t *testing.T) {
		w := newWorld(t, "paths")
		for _, path := range []string{"/key", "/old/key", "/scan[1].pdf", "/a[b", "/#1", "/!x", "/up/x.log", "/up/up"} {
			w.putText(path, path)
		}
		w.do("forget", "--path", "/key", "--path", "/scan[1].pdf", "--path", "/a[b", "--path", "#1", "--path", "!x", "--path", "./up/")
		for _, path := range []string{"/key", "/scan[1].pdf", "/a[b", "/#1", "/!x", "/up/x.log", "/up/up"} {
			w.keeps(path)
		}
		w.keeps("/old/key", "/old/key")
	})
}
