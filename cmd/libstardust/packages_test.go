package main_test

import (
	"debug/elf"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/release"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// firstOutput is what the first programs of docs/python.md and docs/node.md print.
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

// firstProgram returns the first program that a page of the manual has in a language.
func firstProgram(t *testing.T, page, language string) string {
	t.Helper()
	_, rest, _ := strings.Cut(read(t, filepath.Join("..", "..", "docs", page)), "```"+language+"\n")
	source, _, _ := strings.Cut(rest, "```")
	return source
}

func (l *library) testSystemPackages(t *testing.T) {
	need.Ask(t, need.Nfpm, need.Dpkg)
	out := pack(t, "system", l.installed("bin/stardust"), l.built, runtime.GOARCH)
	root, dir := t.TempDir(), workDir(t)
	run(t, "dpkg-deb", "--extract", only(t, out, "stardust_"+release.Version+"_*.deb"), root)
	program := filepath.Join(root, "usr", "bin", "stardust")
	runIn(t, dir, nil, program, "import", "notes.stardust", "in")
	if got := runIn(t, dir, nil, program, "cat", "notes.stardust", "file1"); got != read(t, filepath.Join(dir, "in", "file1")) {
		t.Errorf("the file comes back as %q", got)
	}
	if unit := read(t, filepath.Join(root, "usr/lib/systemd/system/stardust.service")); !strings.Contains(unit, "ExecStart=/usr/bin/stardust ") {
		t.Errorf("the unit starts another program:\n%s", unit)
	}
	rpm := read(t, only(t, out, "stardust-"+release.Version+"-1.*.rpm")) // its header has names and directories as plain text
	checkServiceScripts(t, only(t, out, "*.deb"), rpm)
	for _, name := range []string{"man/man1/stardust-import.1.gz", "bash-completion/completions/stardust", "zsh/*/_stardust", "fish/*/stardust.fish"} {
		only(t, filepath.Join(root, "usr", "share"), name)
		if !strings.Contains(rpm, "\x00"+filepath.Base(name)+"\x00") {
			t.Errorf("the .rpm lacks %s", name)
		}
	}
}

// checkServiceScripts runs the packages' scripts as dpkg and rpm do, with a systemctl that only prints.
func checkServiceScripts(t *testing.T, deb, rpm string) {
	t.Helper()
	if depends := run(t, "dpkg-deb", "--field", deb, "Depends"); depends != "ca-certificates\n" || !strings.Contains(rpm, "\x00ca-certificates\x00") {
		t.Errorf("the packages do not both depend on the certificates: %q", depends)
	}
	scripts, programs := filepath.Join(t.TempDir(), "scripts"), t.TempDir()
	run(t, "dpkg-deb", "--control", deb, scripts)
	log := filepath.Join(programs, "log")
	if err := os.WriteFile(filepath.Join(programs, "systemctl"), []byte("#!/bin/sh\necho \"$*\" >>"+log+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	const restarted, stopped = "daemon-reload\ntry-restart stardust.service\n", "disable stardust.service\nstop stardust.service\n"
	for call, want := range map[string]string{
		"postinst configure 1.2.2": restarted, "postinst 2": restarted,
		"prerm upgrade 1.2.4": "", "prerm 1": "",
		"prerm remove": stopped, "prerm 0": stopped,
		"postrm remove": "daemon-reload\n",
	} {
		words := strings.Fields(call)
		words[0] = filepath.Join(scripts, words[0])
		write(t, log, "")
		runIn(t, ".", []string{"PATH=" + t.TempDir()}, "/bin/sh", words...) // a machine without systemd
		runIn(t, ".", []string{"PATH=" + programs}, "/bin/sh", words...)
		if got := read(t, log); got != want {
			t.Errorf("%s calls systemctl with %q", call, got)
		}
		if !strings.Contains(rpm, read(t, words[0])) {
			t.Errorf("the .rpm lacks the script for %s", call)
		}
	}
}

func TestAWheelNamesTheNewestGlibcThatItNeeds(t *testing.T) {
	need.Ask(t, need.Python)
	library := filepath.Join(t.TempDir(), "library")
	write(t, library, "\x00GLIBC_2.2.5\x00GLIBC_2.28\x00GLIBC_2.9\x00")
	only(t, pack(t, "python", library), "stardustdb-"+release.Version+"-py3-none-manylinux_2_28_*.whl")
}

// The PATH has only a stand-in for Go, which copies its arguments into the library.
func TestPipNeedsNeitherAShellNorMake(t *testing.T) {
	python := strings.TrimSpace(run(t, need.Program(t, need.Pip), "-c", "import sys; print(sys.executable)"))
	dir, programs := t.TempDir(), t.TempDir()
	standIn := "#!" + python + "\nimport sys\nopen(sys.argv[sys.argv.index('-o') + 1], 'w').write(' '.join(sys.argv[1:]))\n"
	if err := os.WriteFile(filepath.Join(programs, "go"), []byte(standIn), 0o755); err != nil {
		t.Fatal(err)
	}
	source, err := filepath.Abs(filepath.Join("..", "..", "bindings", "python"))
	if err != nil {
		t.Fatal(err)
	}
	env := append(os.Environ(), "PATH="+programs, "GO=go", "STARDUST_LIBRARY=", "PYTHONDONTWRITEBYTECODE=1")
	runIn(t, dir, env, python, "-m", "pip", "install", "--no-index", "--target", "site", source)
	built := read(t, filepath.Join(dir, "site", "stardust", "libstardust.so.2"))
	if !strings.HasPrefix(built, "build -buildmode=c-shared") {
		t.Errorf("Go was called with %q", built)
	}
}

// testDataTools runs fsspec's own tests, pandas, pyarrow, DuckDB, zarr, xarray and gunicorn on the installed wheel.
func (l *library) testDataTools(t *testing.T) {
	python := need.Program(t, need.PythonData)
	dir := t.TempDir()
	env := append(elsewhere(t), "PYTHONPATH="+filepath.Join(dir, "site"), "PYTHONDONTWRITEBYTECODE=1")
	wheel := only(t, pack(t, "python", l.installed("lib/libstardust.so.2")), "*.whl")
	runIn(t, dir, env, python, "-m", "pip", "install", "--target", "site", wheel)
	for _, name := range []string{
		"conftest.py", "test_fsspec.py", "test_fsspec_revisions.py", "test_fsspec_tools.py", "test_fsspec_transactions.py", "test_gunicorn.py",
		"test_models.py", "test_options.py",
	} {
		run(t, "cp", filepath.Join("..", "..", "bindings", "python", name), dir) // away from the source of the package
	}
	t.Log(runIn(t, dir, env, python, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--basetemp", filepath.Join(need.FastDir(t), "temp")))
}

func (l *library) testWheel(t *testing.T) {
	need.Ask(t, need.Python)
	python := need.Program(t, need.Pip)
	dir := t.TempDir()
	env := append(elsewhere(t), "PYTHONPATH="+filepath.Join(dir, "site"))
	library := l.installed("lib/libstardust.so.2")
	wheel := only(t, pack(t, "python", library), "*-manylinux_"+neededGlibc(t, library)+"_*.whl")
	runIn(t, dir, env, python, "-m", "pip", "install", "--target", "site", wheel)
	write(t, filepath.Join(dir, "first.py"), firstProgram(t, "python.md", "python"))
	if got := runIn(t, dir, env, python, "-S", "first.py"); got != firstOutput { // without the machine's packages
		t.Errorf("the first program prints %q", got)
	}
	runIn(t, dir, env, need.Program(t, need.Mypy), "--strict", "first.py")
}

// neededGlibc returns the newest version of glibc that a library has a symbol of, such as 2_34.
func neededGlibc(t *testing.T, library string) string {
	t.Helper()
	file, err := elf.Open(library)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	symbols, err := file.ImportedSymbols()
	if err != nil {
		t.Fatal(err)
	}
	newest := 17
	for _, symbol := range symbols {
		var minor int
		_, _ = fmt.Sscanf(symbol.Version, "GLIBC_2.%d", &minor) // others leave it 0
		newest = max(newest, minor)
	}
	return fmt.Sprint("2_", newest)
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
	run(t, "cp", "-RL", koffi, only(t, filepath.Join(koffi, "..", "@koromix"), "koffi-*"), dir) // in place of the registry's
	runIn(t, dir, env, npm, "install", "--ignore-scripts", "--no-audit", "--no-fund", "--omit=dev", "./koffi", only(t, dir, "koffi-*"),
		only(t, pack(t, "node", l.installed("lib/libstardust.so.2")), "stardustdb-"+release.Version+".tgz"),
		only(t, pack(t, "client"), "stardust-client-"+release.Version+".tgz"))
	write(t, filepath.Join(dir, "first.ts"), firstProgram(t, "node.md", "js"))
	write(t, filepath.Join(dir, "client.ts"), clientProgram)
	filters, err := os.ReadFile("testdata/filters.ts")
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "filters.ts"), string(filters))
	write(t, filepath.Join(dir, "client-filters.ts"), strings.Replace(string(filters), `Reader } from "stardustdb"`, `Stardust as Reader } from "stardust-client"`, 1))
	runIn(t, dir, env, node, filepath.Join(typescript, "bin", "tsc"), "--strict", "--module", "nodenext", "--target", "es2022",
		"--skipDefaultLibCheck", "--typeRoots", filepath.Join(typescript, "..", "@types"), "--types", "node", "first.ts", "client.ts", "filters.ts", "client-filters.ts")
	for program, want := range map[string]string{"first.js": firstOutput, "client.js": "function large\n"} {
		if got := runIn(t, dir, env, node, program); got != want {
			t.Errorf("%s prints %q", program, got)
		}
	}
	for _, name := range []string{"one", "two"} {
		write(t, filepath.Join(dir, name+".test.cjs"), jestFile)
	}
	runIn(t, dir, env, node, filepath.Join(need.Program(t, need.Jest), "bin", "jest.js"), "--runInBand", "--cacheDirectory", t.TempDir())
}

// jestFile is a test for Jest, which loads the package again for each file.
const jestFile = `const { Database } = require("stardustdb");
test("a file is read back", async () => {
  const db = await Database.open("jest.stardust");
  await db.transaction((tx) => tx.writeFile("/f", __filename));
  expect(await db.readFile("/f", "utf8")).toBe(__filename);
  expect(db.check({ progress: () => true }).damaged).toBe(0);
  await db.closeAsync();
}, 120000);
`
