package main_test

import (
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/release"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// The guide's program compiles with the installed library's pkg-config flags and prints
// what the page shows. With -update, the page is rewritten to match.
func (l *library) testGuide(t *testing.T) {
	need.Ask(t, need.PkgConfig)
	page := filepath.Join("..", "..", "docs", "c.md")
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), "```c\n")
	source, rest, _ := strings.Cut(rest, "```\n")
	between, rest, _ := strings.Cut(rest, "```\n")
	want, after, ok := strings.Cut(rest, "```\n")
	if !ok {
		t.Fatalf("%s has no program with its output", page)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "notes.c"), []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	config := []string{"PKG_CONFIG_PATH=" + l.installed("lib/pkgconfig"), "PKG_CONFIG_SYSROOT_DIR=" + l.stage}
	flags := strings.Fields(runIn(t, ".", config, "pkg-config", "--cflags", "--libs", "stardust"))
	runIn(t, dir, nil, "cc", append(append(strict(), "-std=c99", "notes.c", "-o", "notes"), flags...)...)
	got := runIn(t, dir, []string{"LD_LIBRARY_PATH=" + l.installed("lib")}, "./notes")
	runIn(t, dir, []string{"LD_LIBRARY_PATH=" + l.installed("lib")}, "./notes") // on the file that it left
	if !slices.Contains(flags, "-Wl,-rpath,/opt/stardust/lib") && !slices.Contains(flags, "-Wl,-rpath,"+l.installed("lib")) {
		t.Errorf("with the flags %q, the loader would not find the library", flags)
	}
	if got == want {
		return
	}
	if !*update {
		t.Fatalf("the page says\n%s\nand the program prints\n%s\n(-update rewrites the page)", want, got)
	}
	whole := before + "```c\n" + source + "```\n" + between + "```\n" + got + "```\n" + after
	if err := os.WriteFile(page, []byte(whole), 0o644); err != nil {
		t.Fatal(err)
	}
}

// update asks to rewrite docs/c.md with what its program prints.
var update = flag.Bool("update", false, "rewrite docs/c.md with what its program prints")

// The program, its man pages and its completions are installed with the library.
func (l *library) testProgram(t *testing.T) {
	if out := run(t, l.installed("bin/stardust"), "version"); !strings.HasPrefix(out, "stardust v"+release.Version+"\n") {
		t.Errorf("the installed program prints %q", out)
	}
	source := filepath.Join(t.TempDir(), "version.c")
	write(t, source, "#include <stdio.h>\n#include <stardust.h>\nint main(void) { return puts(stardust_library_version()) < 0; }\n")
	if out := run(t, l.compile(t, "cc", "version", source)); out != release.Version+"\n" {
		t.Errorf("the installed library says %q", out)
	}
	for _, name := range []string{
		"share/man/man1/stardust.1", "share/man/man1/stardust-import.1",
		"share/bash-completion/completions/stardust", "share/zsh/site-functions/_stardust",
	} {
		if info, err := os.Stat(l.installed(name)); err != nil || info.Size() == 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The program is taken as it was built, since building it without cgo would miss the cache.
func (l *library) testWithoutCgo(t *testing.T) {
	stage := t.TempDir()
	l.make(t, "install", "--assume-old=program", "GO=CGO_ENABLED=0 go", "DESTDIR="+stage)
	files := filesIn(t, filepath.Join(stage, "opt", "stardust"))
	if !slices.Contains(files, "bin/stardust") || slices.Contains(files, "include/stardust.h") {
		t.Errorf("installed: %q", files)
	}
}

func (l *library) testUninstall(t *testing.T) {
	stage := t.TempDir()
	run(t, "cp", "-RlP", l.stage+"/.", stage)
	const other = "opt/stardust/bin/other"
	if err := os.WriteFile(filepath.Join(stage, other), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	l.make(t, "uninstall", "DESTDIR="+stage)
	if left := filesIn(t, stage); !slices.Equal(left, []string{other}) {
		t.Errorf("left: %q", left)
	}
}

// filesIn returns the paths of all but directories beneath one.
func filesIn(t *testing.T, dir string) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
