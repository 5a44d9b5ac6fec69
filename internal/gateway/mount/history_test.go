//go:build linux

package mount

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// mountedWithPauses mounts with a clock that moves only by pause.
func mountedWithPauses(t *testing.T) (f *fixture, pause func()) {
	t.Helper()
	var pauses atomic.Int64
	began := time.Now()
	now := func() time.Time { return began.Add(time.Duration(pauses.Load()) * burstPause) }
	return mounted(t, &Options{Now: now}), func() { pauses.Add(1) }
}

// putWith writes a file through the library, with attributes in DUST.
func (f *fixture) putWith(at, content, attributes string) int64 {
	f.t.Helper()
	document, errParse := stardust.Parse([]byte(attributes), stardust.DUST)
	record, err := f.db.Tree().WriteFile(at, []byte(content), &stardust.PutOptions{Parents: true, Attributes: document})
	kit.Must(f.t, errParse, err)
	return record.Revision
}

// wantUndo undoes the latest entry of the log, which must lead back to a revision.
func (f *fixture) wantUndo(to int64) {
	f.t.Helper()
	latest, err := history.ResolveUndo(f.t.Context(), f.db, history.Latest, "")
	kit.Must(f.t, err, kit.ErrorOf(history.TakeBack(f.t.Context(), f.db, latest, &history.UndoOptions{Run: true})))
	then, err := f.db.AsOf(to)
	kit.Must(f.t, err)
	differences, err := history.Diff(then.Tree(), f.db.Tree(), "")
	kit.Must(f.t, err)
	for _, d := range differences {
		f.t.Errorf("after the undo, %s is %s", d.Path(), d.Action)
	}
}

func TestOnlyASaveHandsAttributesOver(t *testing.T) {
	t.Parallel()
	const kept = `{"owner":"ada","stardust/http":{"contentType":"text"}}`
	for script, want := range map[string]string{
		"sed -i.bak s/1/2/ f":                        kept,
		"echo 2 >t; echo 3 >>t; mv t f":              kept,
		"mv f aside; echo 2 >f; rm aside":            kept,
		"mv f aside; exec 3>f; rm aside; echo 2 >&3": kept,
		"install older f":                            kept,
		"tar cf t f; tar xf t":                       kept,
		"rm f; cp older f":                           `{}`,
		"mv younger f":                               `{"owner":"bob","stardust/http":{"contentType":"text"}}`,
		"mv f other; echo 2 >f":                      `{}`,
		"cat f; rm f; echo 2 >f":                     `{}`,
		"rm f; echo 2 >t; mv t f":                    `{}`,
		"mv older f":                                 `{}`,
		"mv f f.tmp; mv younger f; mv f.tmp younger": `{"owner":"bob"}`,
	} {
		f, _ := mountedWithPauses(t)
		f.putWith("older", "0", "{}")
		f.putWith("f", "1", "{owner ada stardust/http {contentType text contentEncoding gzip}}")
		f.putWith("younger", "2", "{owner bob}")
		f.sh(script)
		f.stop()
		var all attributes.Set
		document, err := f.db.Tree().Attributes("f")
		kit.Must(t, err, document.Decode(&all))
		got := string(all.Lasting().JSON())
		if got != want || strings.Contains(string(all.JSON()), "gzip") {
			t.Errorf("%s: got %s, want %s", script, all.JSON(), want)
		}
	}
}

func TestATemporaryFileWithAttributesGetsThoseThatItLacks(t *testing.T) {
	t.Parallel()
	for _, save := range []string{"mv f.tmp f", "rm f; mv f.tmp f", "mv f aside; mv f.tmp f; rm aside"} {
		t.Run(save, func(t *testing.T) {
			f, _ := mountedWithPauses(t)
			f.putWith("f", "old", "{checksum old owner ada}")
			for _, content := range []string{"one", "two"} {
				f.sh("printf " + content + " >f.tmp; sync f.tmp")
				f.putWith("f.tmp", content, "{checksum "+content+"}")
				f.sh(save)
				f.wantFile("f", content+`{"checksum":"`+content+`","owner":"ada"}`)
			}
		})
	}
}

func TestASavedFileIsNoTemporaryFile(t *testing.T) {
	t.Parallel()
	for _, save := range []string{
		"sed -i s/1/2/ draft",
		"sed -i s/1/3/ draft; sed -i s/3/2/ draft",
		"mv draft draft~; printf 2 >draft",
		"mv draft aside; printf 2 >draft; sync draft; rm aside",
		"printf 2 >t; install t draft",
	} {
		t.Run(save, func(t *testing.T) {
			f, _ := mountedWithPauses(t)
			f.putWith("final", "0", "{approved true}")
			f.putWith("draft", "1", "{author bob}")
			f.sh(save + "; mv draft next; mv next final")
			f.wantFile("final", `2{"author":"bob"}`)
		})
	}
}

// wantFile compares a file's content and lasting attributes.
func (f *fixture) wantFile(at, want string) {
	f.t.Helper()
	var all attributes.Set
	content, errRead := f.db.Tree().ReadFile(at)
	document, err := f.db.Tree().Attributes(at)
	kit.Must(f.t, errRead, err)
	kit.Must(f.t, document.Decode(&all))
	got := string(content) + string(all.Lasting().JSON())
	if got != want {
		f.t.Errorf("%s has %s, want %s", at, got, want)
	}
}

func TestAnUndoneSaveKeepsTheFileAndItsLabels(t *testing.T) {
	t.Parallel()
	for _, save := range []string{"sed -i.bak s/1/2/ f", "printf 2 >t; mv t f", "sed -i s/1/2/ f", "printf 2 >t; install t f"} {
		for later, want := range map[string]string{"nothing": `1{"a":1}`, "tidy": `1{"a":1}`, "label": `1{"a":1,"c":3}`} {
			t.Run(save+", "+later, func(t *testing.T) {
				f, _ := mountedWithPauses(t)
				f.putWith("f", "1", "{a 1}")
				labeled := f.putWith("f", "1", "{b 2}")
				f.sh(save)
				saved := f.revision()
				switch later {
				case "tidy":
					f.sh("rm -f f.bak")
				case "label":
					f.putWith("f", "2", "{c 3}")
				}
				for _, revision := range []int64{saved, labeled} {
					kit.Must(t, kit.ErrorOf(history.TakeBack(t.Context(), f.db, revision, &history.UndoOptions{Run: true})))
				}
				f.wantFile("f", want)
				f.sh("test ! -e f.bak")
			})
		}
	}
}

func TestAnUndoneSaveLeavesARemovedFileRemoved(t *testing.T) {
	t.Parallel()
	f, _ := mountedWithPauses(t)
	f.sh("printf 1 | tee a b; sed -i s/1/2/ a b")
	saved := f.revision()
	kit.Must(t, f.db.Tree().Delete("a", nil), kit.ErrorOf(history.TakeBack(t.Context(), f.db, saved, &history.UndoOptions{Run: true})))
	f.sh("test ! -e a; grep 1 b")
}

func TestASaveKeepsAttributesBesideOtherWork(t *testing.T) {
	t.Parallel()
	f, pause := mountedWithPauses(t)
	names := []string{"a", "b"}
	for _, name := range names { // as git apply does, the program reads all files first
		f.putWith(name, "1", "{a 1}")
		_, err := os.ReadFile(f.path(name))
		kit.Must(t, err)
	}
	f.sh("cat a b")
	for _, name := range names {
		kit.Must(t, os.Remove(f.path(name)), os.WriteFile(f.path(name), []byte("2"), 0o600))
		f.sh("sync " + name)
		f.wantFile(name, `2{"a":1}`)
	}
	f.sh("cp a t; printf 3 >>t")
	f.putWith("a", "2", "{b 2}")
	f.sh("mv t a")
	f.wantFile("a", `23{"a":1,"b":2}`)

	f.putWith("unread", "1", "{a 1}")
	kit.Must(t, os.Remove(f.path("unread")), os.WriteFile(f.path("unread"), []byte("2"), 0o600))
	f.sh("sync unread")
	f.wantFile("unread", `2{"a":1}`)

	kit.Must(t, os.Remove(f.path("unread")))
	pause()
	kit.Must(t, os.WriteFile(f.path("unread"), []byte("3"), 0o600))
	f.sh("sync unread")
	f.wantFile("unread", "3{}")
}

func TestAnUndoTakesBackOneProgramsWork(t *testing.T) {
	t.Parallel()
	need.Ask(t, need.Rsync)
	for _, script := range []string{"rm -r d", "cp -a d copy", "sed -i.bak s/1/2/ d/a d/e/b", "chmod -R go= d", "rsync -a --delete x/ d/", "rm d/.a.swp"} {
		t.Run(script, func(t *testing.T) {
			f, _ := mountedWithPauses(t)
			f.sh("mkdir -p d/e x/y; echo 1 | tee d/a d/.a.swp d/e/b x/y/c")
			before := f.revision()
			f.sh(script)
			f.stop()
			f.wantUndo(before)
		})
	}
}

// This test and the next are not parallel, since the children of other tests would end their bursts.
func TestABurstEnds(t *testing.T) {
	f, pause := mountedWithPauses(t)
	for i, c := range []struct {
		between func()
		second  string
	}{{pause, "b"}, {func() { f.sh("true") }, "b"}, {func() {}, "a"}} {
		kit.Must(t, os.WriteFile(f.path("a"), fmt.Append(nil, i), 0o600))
		before := f.revision()
		c.between()
		kit.Must(t, os.WriteFile(f.path(c.second), []byte("second"), 0o600))
		f.wantUndo(before)
	}
}

func TestAnEditorsSwapFileIsNeverUndone(t *testing.T) {
	for _, pausesBeforeQuitting := range []bool{true, false} {
		f, pause := mountedWithPauses(t)
		before := f.putWith("f", "1", "{owner ada}")
		kit.Must(t, os.WriteFile(f.path(".f.swp"), []byte("opened"), 0o600))
		pause()
		kit.Must(t, os.Rename(f.path("f"), f.path("f~")), os.WriteFile(f.path("f"), []byte("2"), 0o600))
		kit.Must(t, os.WriteFile(f.path(".f.swp"), []byte("saved"), 0o600), os.Remove(f.path("f~")))
		if pausesBeforeQuitting {
			pause()
		}
		kit.Must(t, os.Remove(f.path(".f.swp")))
		f.wantUndo(before)
	}
}

func TestTheLatestChangeIsOneThatHasLasted(t *testing.T) {
	t.Parallel()
	need.Ask(t, need.Git, need.SQLite3)
	for _, look := range []string{"git status", "sqlite3 db 'select * from t'", "perl -e 'open F, q(>lock); close F; unlink q(lock)'", "perl -e 'chmod 0600, q(db); chmod 0644, q(db)'"} {
		t.Run(look, func(t *testing.T) {
			f, _ := mountedWithPauses(t)
			f.sh("git init -q; mkdir notes; echo 1 >notes/a; sqlite3 db 'pragma journal_mode=wal; create table t (a)'; chmod 644 db; git status")
			before := f.revision()
			f.sh("rm -r notes")
			f.sh(look)
			f.wantUndo(before)
		})
	}
}

func TestBookkeepingPushesOutNoVersion(t *testing.T) {
	t.Parallel()
	f, _ := mountedWithPauses(t)
	f.sh("mkdir d; touch -d @1000000000 d")
	first := f.putWith("d/first", "1", "{}")
	for i := range 3 {
		f.putWith(fmt.Sprint("d/", i), "1", "{}")
		f.sh("touch -m -d @1000000000 d") // as rsync -a does
	}
	_, err := f.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 4})
	kit.Must(t, err)
	f.sh(fmt.Sprintf("test -e .stardust/%d; test ! -e .stardust/%d", first, first-2))
}

func TestAnUndoRemovesADirectoryWhoseTimeWasSetTwice(t *testing.T) {
	t.Parallel()
	f, _ := mountedWithPauses(t)
	before := f.putWith("a", "1", "{}")
	f.sh("perl -e 'mkdir q(d); utime 1e9, 1e9, q(d); mkdir q(d/e); utime 1e9, 1e9, q(d)'")
	f.wantUndo(before)
}

func TestRetentionCountsEachCommitOfABurst(t *testing.T) {
	t.Parallel()
	f, _ := mountedWithPauses(t)
	f.sh("touch a b c d e; rm a b c d e")
	_, err := f.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 3})
	kit.Must(t, err)
	f.sh(fmt.Sprintf("test -e .stardust/%d/d; test ! -e .stardust/%d", f.revision()-2, f.revision()-3))
	err = kit.ErrorOf(history.TakeBack(t.Context(), f.db, f.revision(), &history.UndoOptions{Run: true}))
	if !status.HasCode(err, stardust.CodeForgotten) {
		t.Errorf("the undo of a partly forgotten burst: %v", err)
	}
}

func TestADirectorysTimeMovesWithAnotherWriter(t *testing.T) {
	t.Parallel()
	f := mounted(t, nil)
	const show, past = "stat -c %.9Y d", "1000000000.000000000\n"
	must := func(_ any, err error) { kit.Must(t, err) }
	f.putWith("d/a", "1", "{}")
	for i, change := range []func(){
		func() { f.putWith("d/b", "1", "{}") },
		func() { must(f.db.Tree().Rename("d/b", "d/c", nil)) },
		func() { must(f.db.Tree().Rename("d/c", "c", nil)) },
		func() { must(f.db.Tree().Rename("c", "d/c", nil)) },
		func() { kit.Must(t, f.db.Tree().Delete("d/c", nil)) },
	} {
		f.sh("touch -d @1000000000 d")
		f.putWith("d/a", fmt.Sprint(i), "{}")
		before := f.sh(show)
		change()
		moved := f.sh(show)
		f.sh(fmt.Sprintf("chmod 70%d d", i))
		f.stop()
		f.start(nil)
		again := f.sh(show)
		if before != past || moved == past || again != moved {
			t.Errorf("change %d: the time was %q, then %q, and in the next mount %q", i, before, moved, again)
		}
	}
	for directory, change := range map[string]func(){
		".": func() { f.putWith("top", "1", "{}") },
		"d": func() { must(kit.Purged(f.db.Erase(t.Context(), "d/a", nil))) },
	} {
		before := f.sh("stat -c %y " + directory)
		change()
		if f.sh("stat -c %y "+directory) == before {
			t.Errorf("the time of %s stays", directory)
		}
	}
}

func TestADirectoryOfALargeImportKeepsItsTime(t *testing.T) {
	t.Parallel()
	f := mounted(t, nil)
	source := fstest.MapFS{"d": {Mode: os.ModeDir | 0o755, ModTime: time.Unix(1000, 0)}}
	for i := range 1100 { // more than one commit
		source[fmt.Sprint("d/", i)] = new(fstest.MapFile)
	}
	_, err := f.db.Tree().Import(t.Context(), source, "/", nil)
	kit.Must(t, err)
	f.sh(`test "$(stat -c %Y d)" = 1000`)
}

func TestThePastShowsNothingErasedOrForgotten(t *testing.T) {
	t.Parallel()
	f := mounted(t, nil)
	f.putWith("d/secret", "1", "{}")
	past := ".stardust/" + itoa(f.putWith("d/other", "2", "{}")) + "/d/"
	f.sh("cat " + past + "*")
	_, err := f.db.Erase(t.Context(), "d/secret", &stardust.EraseOptions{NoCompact: true})
	kit.Must(t, err)
	f.sh("test ! -e " + past + "secret; test -e " + past + "other; rm d/other")
	_, err = f.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	kit.Must(t, err)
	f.sh("test ! -e " + past + "other")
}

func TestAnUndoReachesEachVersionOfAFileThatStaysOpenForReading(t *testing.T) {
	f, _ := mountedWithPauses(t)
	f.put("a", "zero")
	reader, err := os.Open(f.path("a"))
	kit.Must(t, err, os.WriteFile(f.path("a"), []byte("first"), 0o600))
	before := f.revision()
	kit.Must(t, os.WriteFile(f.path("a"), []byte("second"), 0o600), reader.Close())
	f.wantUndo(before)
}
