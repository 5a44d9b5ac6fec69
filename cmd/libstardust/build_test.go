package main_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// library is the C library as installed by "make install", once per test run, and the
// programs compiled against it.
type library struct {
	stage         string // value of DESTDIR
	prefix        string // has bin, include, lib and share
	dir           string // has the programs
	built         string // has what was built for the installation
	stallsAClient bool   // in the tests of web services
}

// install installs everything, or skips the test if a prerequisite is missing.
func install(t *testing.T) *library {
	t.Helper()
	stage := t.TempDir()
	l := &library{stage: stage, prefix: filepath.Join(stage, "opt", "stardust"), dir: t.TempDir()}
	l.built = l.make(t, "-j2", "install", "DESTDIR="+stage)
	return l
}

// make runs the Makefile with the prefix of the installation, and returns the directory of what it built.
func (l *library) make(t *testing.T, arguments ...string) string {
	t.Helper()
	return peertest.Make(t, append(arguments, "PREFIX=/opt/stardust")...)
}

// installed returns the path of an installed file.
func (l *library) installed(name string) string { return filepath.Join(l.prefix, name) }

// compile builds a program against the shared library and returns its path. Warnings
// are errors.
func (l *library) compile(t *testing.T, compiler, name string, arguments ...string) string {
	t.Helper()
	libraries := l.installed("lib")
	return l.link(t, compiler, name, append(arguments, "-L", libraries, "-lstardust", "-Wl,-rpath,"+libraries)...)
}

func (l *library) link(t *testing.T, compiler, name string, arguments ...string) string {
	t.Helper()
	program := filepath.Join(l.dir, name)
	run(t, compiler, append(append(strict(), "-I", l.installed("include"), "-o", program), append(arguments, "-lpthread")...)...)
	return program
}

func strict() []string {
	return []string{"-Wall", "-Wextra", "-Werror", "-Wpedantic", "-D_GNU_SOURCE", "-g"}
}

// programs are the arguments that compile what testdata/tests.c runs.
func programs() []string {
	arguments := []string{"-std=c23"}
	for _, file := range []string{"tests", "examples", "badinput", "features", "paths", "batches", "service", "find", "signals", "disk", "threads", "garbage", "faulty"} {
		arguments = append(arguments, filepath.Join("testdata", file+".c"))
	}
	return arguments
}

// run runs a program that must succeed, and returns its standard output.
func run(t *testing.T, program string, arguments ...string) string {
	t.Helper()
	return runIn(t, ".", nil, program, arguments...)
}

// runIn is run in a directory, with variables added to the environment.
func runIn(t *testing.T, dir string, env []string, program string, arguments ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, arguments...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	var problems bytes.Buffer
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(arguments, " "), err, ends(out), ends(problems.Bytes()))
	}
	return string(out)
}

// ends returns the head and tail of an output: Go prints the error before its goroutine
// dump, while others print it last.
func ends(out []byte) string {
	const most = 4000
	if len(out) <= 2*most {
		return string(out)
	}
	left := strconv.Itoa(len(out) - 2*most)
	return string(out[:most]) + "\n... (" + left + " bytes left out) ...\n" + string(out[len(out)-most:])
}

// workDir returns a directory for a program's databases, with files to import.
func workDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "in"), 0o755); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		content := bytes.Repeat([]byte{byte(i)}, 1000*i)
		if err := os.WriteFile(filepath.Join(dir, "in", "file"+strconv.Itoa(i)), content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
