package main

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// startsFast is a GOGC value that lets a command exit before the first collection. The
// scripts run a thousand commands, which cost more to start than to run.
const startsFast = "400"

func TestMain(m *testing.M) {
	flag.Bool(updateFlag, false, "rewrite the reference and the transcript with what the commands print")
	// Under the race detector each process would sleep a second before it ends.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0 "+os.Getenv("GORACE")); err != nil {
		panic(err)
	}
	testscript.Main(m, map[string]func(){"stardust": main})
}

// The scripts specify the command line's behavior; each file covers one topic.
func TestScripts(t *testing.T) {
	need.NoRace(t)
	runScripts(t, "*")
}

func TestASampleOfTheScripts(t *testing.T) {
	if !need.Short(t) {
		t.Skip("TestScripts runs them all")
	}
	runScripts(t, "bucket", "change", "past", "put")
}

// runScripts runs the scripts whose names match one of the patterns.
func runScripts(t *testing.T, patterns ...string) {
	need.NotOnWindows(t, "the scripts run sh, and expect the paths and errors of Unix; e2e/platforms runs the commands")
	var files []string
	for _, pattern := range patterns {
		found, err := filepath.Glob("testdata/script/" + pattern + ".txtar")
		if len(found) == 0 {
			t.Fatalf("no script is named %s: %v", pattern, err)
		}
		files = append(files, found...)
	}
	caches := t.TempDir()
	testscript.Run(t, testscript.Params{
		Files: files,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"damage": damage,
			"status": expectStatus,
		},
		RequireUniqueNames: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("TMPDIR", env.WorkDir)
			env.Setenv("XDG_CACHE_HOME", caches)
			env.Setenv("GORACE", os.Getenv("GORACE"))
			env.Setenv("GOGC", startsFast)
			fixtures, err := filepath.Abs("../../slatedb/testdata")
			env.Setenv("SLATEDB", fixtures)
			return errors.Join(err, ageKeys(env))
		},
	})
}

// ageKeys writes age identities to mine.txt and other.txt next to the scripts' files,
// and sets $MINE and $OTHER to their recipients.
func ageKeys(env *testscript.Env) error {
	for _, name := range []string{"other", "mine"} {
		identity, err := age.GenerateX25519Identity()
		if err != nil {
			return err
		}
		env.Setenv(strings.ToUpper(name), identity.Recipient().String())
		if err := os.WriteFile(filepath.Join(env.WorkDir, name+".txt"), []byte("# made for a test\n"+identity.String()+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// damage FILE TEXT overwrites a text in a file.
func damage(ts *testscript.TestScript, _ bool, args []string) {
	file := ts.MkAbs(args[0])
	data, err := os.ReadFile(file)
	ts.Check(err)
	i := bytes.Index(data, []byte(args[1]))
	if i < 0 {
		ts.Fatalf("%s does not hold %q", args[0], args[1])
	}
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	ts.Check(err)
	_, err = f.WriteAt([]byte{data[i] ^ 1}, int64(i))
	ts.Check(err)
	ts.Check(f.Close())
}

// status CODE COMMAND... runs a command that must exit with that code.
func expectStatus(ts *testscript.TestScript, _ bool, args []string) {
	want := args[0]
	err := ts.Exec(args[1], args[2:]...)
	got := "0"
	if err != nil {
		got = err.Error()
	}
	if got != "exit status "+want {
		ts.Fatalf("%v: %s, want exit status %s", args[1:], got, want)
	}
}

// testEnv returns an environment for commands run in the test's process. Their output
// goes to the builder; e.err is a separate builder.
func testEnv() (*cli.Env, *strings.Builder) {
	out := &strings.Builder{}
	return &cli.Env{In: strings.NewReader(""), Out: bufio.NewWriter(out), Err: &strings.Builder{}, Now: time.Now}, out
}

// saved returns a new file with the data.
func saved(t *testing.T, data string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "saved")
	if err := os.WriteFile(file, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
