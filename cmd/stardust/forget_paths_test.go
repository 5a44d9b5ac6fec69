package main

import (
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAStoredPathIsNeverTakenForAPatternOfOthers(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	t.Parallel()
	for _, c := range []struct{ argument, named, other, exact string }{
		{"/up/scan[1].pdf", "/up/scan[1].pdf", "/up/scan1.pdf", `/up/scan\[1].pdf`},
		{"up/*", "/up/*", "/up/other", `/up/\*`},
		{"/a?/", "/a?/f", "/ab/f", `/a\?/`},
	} {
		t.Run(c.argument, func(t *testing.T) {
			w := newWorld(t, "paths")
			w.putText("/stays", "stays")
			w.putText(c.other, "other")
			w.putText(c.named, "named")
			w.says(2, w.forgetWith("--path", c.argument), "--path "+ui.ShellWord(c.exact)+",", "--pattern "+ui.ShellWord(c.argument))
			w.keeps(c.other, "other")
			w.keeps(c.named, "named")
			w.says(0, w.forgetWith("--pattern", c.argument, "--dry-run"), "- "+c.other+"\n")
			w.do("forget", "--path", c.exact)
			w.keeps(c.other, "other")
			w.keeps(c.named)
		})
	}
	t.Run("a plain name matches in every directory", func(t *testing.T) {
		w := newWorld(t, "paths")
		for _, path := range []string{"/stays", "/key", "/old/key", "/id", "/old/id"} {
			w.putText(path, path)
		}
		w.says(0, w.forgetWith("--path", "key"), "warning", "--path /key")
		w.do("forget", "--path", "/id")
		for _, path := range []string{"/key", "/old/key", "/id"} {
			w.keeps(path)
		}
		w.keeps("/old/id", "/old/id")
	})
	t.Run("without wildcards nothing is refused", func(t *testing.T) {
		w := newWorld(t, "paths")
		for _, path := range []string{"/stays", `/a\b`, "/ab", "/c ", "/c", "/!key", "/up/key", "/up/other"} {
			w.putText(path, path)
		}
		w.says(0, w.forgetWith("--path", `/a\b`, "--path", "/c ", "--path", "/up/*", "--path", "!key"),
			"--path "+ui.ShellWord(`/a\\b`), "--path "+ui.ShellWord(`/c\ `), "--path "+ui.ShellWord("/!key"))
		for _, path := range []string{"/ab", "/c", "/up/other"} {
			w.keeps(path)
		}
		for _, path := range []string{`/a\b`, "/c ", "/!key", "/up/key"} {
			w.keeps(path, path)
		}
	})
	t.Run("what can mean only one thing", func(t *testing.T) {
		w := newWorld(t, "paths")
		for _, path := range []string{"/stays", "/scan[1].pdf", "/a[b", "/#1", "/up/x.log", "/up/up", "/old[1]", "/old1"} {
			w.putText(path, path)
		}
		w.do("rm", "/old[1]")
		w.says(2, w.forgetWith("--path", "/old[1]"), "both") // the history still has it
		w.do("forget", "--path", "/scan[1].pdf", "--path", "/a[b", "--path", "#1", "--path", "*.log", "--path", "up")
		for _, path := range []string{"/scan[1].pdf", "/a[b", "/#1", "/up/x.log", "/up/up"} {
			w.keeps(path)
		}
		w.keeps("/old1", "/old1")
	})
}
