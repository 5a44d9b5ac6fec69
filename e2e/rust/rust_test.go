package rust_test

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

const crate = "../../bindings/rust"

func run(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

var must = kit.Must

func needRust(t *testing.T) {
	t.Helper()
	if need.Short(t) {
		t.Skip("compiles for minutes")
	}
	need.Ask(t, need.Cargo)
	target, err := filepath.Abs("../../bin/_cargo")
	must(t, err)
	t.Setenv("CARGO_TARGET_DIR", cmp.Or(os.Getenv("CARGO_TARGET_DIR"), target))
}

func TestTheCratePassesItsTests(t *testing.T) {
	need.Long(t)
	needRust(t)
	t.Setenv("STARDUST", peertest.Program(t))
	run(t, crate, "cargo", "test", "--locked")
	if os.Getenv(need.LongVariable) != "" { // it compiles SlateDB
		run(t, crate, "cargo", "test", "--locked", "--features", "slatedb", "slatedb")
	}
}

func TestTheCratePassesClippyAndRustfmt(t *testing.T) {
	needRust(t)
	run(t, crate, "cargo", "fmt", "--check")
	run(t, "../../bench/rust", "cargo", "fmt", "--check")
	run(t, "../slatedb/worker", "cargo", "fmt", "--check")
	run(t, crate, "cargo", "clippy", "--locked", "--all-targets", "--", "--deny", "warnings")
}

// block returns the guide's first block of code in a language.
func block(t *testing.T, language string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/mirror.md")
	must(t, err)
	_, rest, _ := strings.Cut(string(guide), "```"+language+"\n")
	code, _, _ := strings.Cut(rest, "```")
	return code
}

// The crate comes by a git URL, that of this source tree's last commit. The benchmark takes it by path.
func TestTheGuidesProgramReadsLocally(t *testing.T) {
	need.Long(t)
	if os.Getenv(need.LongVariable) == "" {
		t.Skip("compiles SlateDB, for ten minutes")
	}
	needRust(t)
	source, err := filepath.Abs("../..")
	must(t, err)
	home, dir, address := t.TempDir(), t.TempDir(), peertest.Address(t)
	local := strings.NewReplacer(`path = "/path/to/stardust/bindings/rust"`, `git = "file://`+source+`"`, "/var/lib/stardust-mirror", dir)
	manifest := "[package]\nname = \"guide\"\nedition = \"2024\"\n" + local.Replace(block(t, "toml"))
	lock, err := os.ReadFile("../../bench/rust/Cargo.lock")
	must(t, errors.Join(err,
		os.Mkdir(filepath.Join(home, "src"), 0o700),
		os.WriteFile(filepath.Join(home, "Cargo.lock"), lock, 0o600),
		os.WriteFile(filepath.Join(home, "Cargo.toml"), []byte(manifest), 0o600),
		os.WriteFile(filepath.Join(home, "src/main.rs"), []byte(local.Replace(block(t, "rust"))), 0o600),
	))
	for _, side := range []string{"AWS", "STARDUST"} {
		t.Setenv(side+"_ACCESS_KEY_ID", "access")
		t.Setenv(side+"_SECRET_ACCESS_KEY", "secret")
	}
	t.Setenv("AWS_ENDPOINT", "http://"+address)
	t.Setenv("AWS_ALLOW_HTTP", "true")
	server := exec.CommandContext(t.Context(), peertest.Program(t),
		"mirror", "serve", "--upstream", "file://"+t.TempDir(), "--dir", dir, "--policy", "slatedb", "--root", "path/to/db", "--listen", address)
	must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the context has killed it
	run(t, home, "cargo", "run", "--release")
	out := run(t, home, "cargo", "run", "--release")
	if !regexp.MustCompile(`local_reads: [1-9]\d*, sidecar_reads: 0`).MatchString(out) {
		t.Errorf("want only local reads:\n%s", out)
	}
}
