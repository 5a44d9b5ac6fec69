package main_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/need"
)

// firstOutput is what the programs in bindings/README.md print.
const firstOutput = "todo.txt Buy milk\n"

// elsewhere is the environment of a user who has only the packages, and no network.
func elsewhere(t *testing.T) []string {
	return []string{
		"STARDUST_LIBRARY=", "PYTHONPATH=", "NODE_PATH=", "PIP_NO_INDEX=1", "PIP_NO_CACHE_DIR=1", "PIP_DISABLE_PIP_VERSION_CHECK=1",
		"npm_config_offline=true", "npm_config_update_notifier=false", "npm_config_cache=" + t.TempDir(),
	}
}

// pack runs tools/package.sh, and returns the directory of what it made.
func pack(t *testing.T, kind string, arguments ...string) string {
	t.Helper()
	out := t.TempDir()
	runIn(t, ".", elsewhere(t), filepath.Join("..", "..", "tools", "package.sh"), append([]string{kind, out}, arguments...)...)
	return out
}

// only returns the one file that a pattern matches in a directory.
func only(t *testing.T, dir, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s matches %q: %v", pattern, found, err)
	}
	return found[0]
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// firstProgram returns the program that bindings/README.md has in a language.
func firstProgram(t *testing.T, language string) string {
	t.Helper()
	_, rest, _ := strings.Cut(read(t, filepath.Join("..", "..", "bindings", "README.md")), "```"+language+"\n")
	source, _, _ := strings.Cut(rest, "```")
	return source
}

func (l *library) testSystemPackages(t *testing.T) {
	need.Ask(t, need.Nfpm, need.Dpkg)
	out := pack(t, "system", l.installed("bin/stardust"), l.built(), "v1.2.3", runtime.GOARCH)
	root, dir := t.TempDir(), workDir(t)
	run(t, "dpkg-deb", "--extract", only(t, out, "stardust_1.2.3_*.deb"), root)
	program := filepath.Join(root, "usr", "bin", "stardust")
	runIn(t, dir, nil, program, "import", "notes.stardust", "in")
	if got := runIn(t, dir, nil, program, "cat", "notes.stardust", "file1"); got != read(t, filepath.Join(dir, "in", "file1")) {
		t.Errorf("the file comes back as %q", got)
	}
	if unit := read(t, filepath.Join(root, "usr/lib/systemd/system/stardust.service")); !strings.Contains(unit, "ExecStart=/usr/bin/stardust ") {
		t.Errorf("the unit starts another program:\n%s", unit)
	}
	rpm := read(t, only(t, out, "stardust-1.2.3-1.*.rpm")) // its header has names and directories as plain text
	for _, name := range []string{"man/man1/stardust-import.1.gz", "bash-completion/completions/stardust", "zsh/*/_stardust", "fish/*/stardust.fish"} {
		only(t, filepath.Join(root, "usr", "share"), name)
		if !strings.Contains(rpm, "\x00"+filepath.Base(name)+"\x00") {
			t.Errorf("the .rpm lacks %s", name)
		}
	}
}

func (l *library) testWheel(t *testing.T) {
	need.Ask(t, need.Python)
	python := need.Program(t, need.Pip)
	dir := t.TempDir()
	env := append(elsewhere(t), "PYTHONPATH="+filepath.Join(dir, "site"))
	wheel := only(t, pack(t, "python", l.installed("lib/libstardust.so.1")), "*.whl")
	runIn(t, dir, env, python, "-m", "pip", "install", "--target", "site", wheel)
	write(t, filepath.Join(dir, "first.py"), firstProgram(t, "python"))
	if got := runIn(t, dir, env, python, "-S", "first.py"); got != firstOutput { // without the machine's packages
		t.Errorf("the first program prints %q", got)
	}
	runIn(t, dir, env, need.Program(t, need.Mypy), "--strict", "first.py")
}

// clientProgram compiles only if the types of the server's schema came along.
const clientProgram = `import { Stardust, type Node } from "stardust-client";
// @ts-expect-error a size is a number
const wrong: Node["size"] = "large";
console.log(typeof new Stardust("http://127.0.0.1/").write, wrong);
`

func (l *library) testTarballs(t *testing.T) {
	node, koffi, typescript := need.Program(t, need.Node), need.Program(t, need.Koffi), need.Program(t, need.TypeScript)
	npm := need.Program(t, need.Npm)
	dir, env := t.TempDir(), elsewhere(t)
	write(t, filepath.Join(dir, "package.json"), `{"type": "module"}`)
	run(t, "cp", "-RL", koffi, dir) // in place of the registry's
	runIn(t, dir, env, npm, "install", "--ignore-scripts", "--no-audit", "--no-fund", "--omit=dev", "./koffi",
		only(t, pack(t, "node", l.installed("lib/libstardust.so.1")), "*.tgz"), only(t, pack(t, "client"), "*.tgz"))
	write(t, filepath.Join(dir, "first.ts"), firstProgram(t, "js"))
	write(t, filepath.Join(dir, "client.ts"), clientProgram)
	runIn(t, dir, env, node, filepath.Join(typescript, "bin", "tsc"), "--strict", "--module", "nodenext", "--target", "es2022",
		"--skipDefaultLibCheck", "--typeRoots", filepath.Join(typescript, "..", "@types"), "--types", "node", "first.ts", "client.ts")
	for program, want := range map[string]string{"first.js": firstOutput, "client.js": "function large\n"} {
		if got := runIn(t, dir, env, node, program); got != want {
			t.Errorf("%s prints %q", program, got)
		}
	}
}
