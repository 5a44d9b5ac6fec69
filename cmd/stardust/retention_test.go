package main

import (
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
	return w.do("import", append([]string{w.local(files{"f": text}), into, "--delete"}, flags...)...)
}

func (w *world) putText(to, text string) int64 {
	w.Helper()
	return w.do("put", filepath.Join(w.local(files{"f": text}), "f"), to, "-p")
}

// contentsOf returns what the readable revisions show at a path, each content once.
func (w *world) contentsOf(path string) (contents []string) {
	for t, err := range w.db.Transactions(0) {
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
				w.importText("/", fmt.Sprint("old ", night), "--time", fmt.Sprint("2029-01-0", 1+night))
			}
			w.do("forget", "--keep-daily", "4")
			w.keeps("/f", "new 0", "new 1", "new 2", "new 3", "old 3")
			if got := w.succeeds("cat", w.file, "/f", "--at", lastNight); got != "new 3" {
				w.Errorf("last night's time finds %q", got)
			}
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
			_, _, said := w.command("import", w.file, w.local(files{"f": "two"}), "--tag", "monthly")
			if !strings.Contains(said, "monthly moved from revision") {
				w.Errorf("after revision %d it says %q", first, said)
			}
		},
		"a purge says who keeps some of the chunks": func(w *world) {
			secret := string(noise.Bytes(1, 9<<20))
			w.putText("/secret", secret)
			w.putText("/copy", secret+"and more")
			_, _, said := w.command("forget", w.file, "--path", "/secret")
			if !strings.Contains(said, "purged content stays") || !strings.Contains(said, "/copy has it too") {
				w.Errorf("it says %q", said)
			}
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
			record, err := w.db.Tree().Resolve("/secret")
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
			ended <- db.Tree().ExportTar(w.Context(), 0, into, nil)
			return
		}
		progress := func(stardust.BackupProgress) { _, _ = into.Write([]byte("two bytes or more")) }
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
