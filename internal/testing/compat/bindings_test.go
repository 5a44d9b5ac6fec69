//go:build linux

package compat

import (
	"encoding/xml"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// firstWithBindings is release 0.5, the first whose bindings have tests as they are run today.
const firstWithBindings = "39de5140"

// kills is the one file of tests that takes as long as all others together.
const kills = "test_gunicorn.py"

// A release has most tests of the one before, so the last stands for all until the next is made.
func TestTheBindingsPassTheTestsOfTheLastRelease(t *testing.T) {
	t.Parallel()
	testBindings(t, func(last bool, file string) bool { return last && file != kills })
}

func TestTheBindingsPassTheOtherTestsOfEveryRelease(t *testing.T) {
	need.BeforeRelease(t)
	t.Parallel()
	testBindings(t, func(last bool, file string) bool { return !last || file == kills })
}

// testBindings runs some of the releases' files of tests, unchanged, on the bindings of this source.
func testBindings(t *testing.T, chosen func(last bool, file string) bool) {
	need.Ask(t, need.History, need.CC, need.Make, need.PythonData, need.Django, need.FastAPI, need.Node, need.Koffi)
	today, all := buildBindings(t), releases(t)
	for _, release := range all[slices.Index(all, firstWithBindings):] {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			dir := today.besideTestsOf(t, release)
			excepted := exceptionsOf(t, release, dir)
			for _, file := range append(namesIn(t, dir, "test_*.py"), namesIn(t, dir, "*.test.js")...) {
				if chosen(release == all[len(all)-1], file) && !today.hasUnchanged(t, dir, file) {
					t.Run(file, func(t *testing.T) { excepted[file].judge(t, today.run(t, dir, file, excepted[file].leftOut)) })
				}
			}
		})
	}
}

func namesIn(t *testing.T, dir, pattern string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	if len(names) == 0 {
		t.Fatalf("%s has no %s: %v", dir, pattern, err)
	}
	for i := range names {
		names[i] = filepath.Base(names[i])
	}
	return names
}

// bindings are those of this source: the C library, and the wheel as it is installed.
type bindings struct{ root, library, site string }

func buildBindings(t *testing.T) bindings {
	root, err := filepath.Abs("../../..")
	must(t, err)
	dir := t.TempDir()
	b := bindings{root, peertest.Library(t), filepath.Join(dir, "site")}
	kit.Run(t, exec.Command(filepath.Join(root, "tools", "package.sh"), "python", dir, b.library))
	wheel := filepath.Join(dir, namesIn(t, dir, "*.whl")[0])
	kit.Run(t, exec.Command(need.Program(t, need.PythonData), "-m", "pip", "install", "--no-index", "--target", b.site, wheel))
	return b
}

// besideTestsOf returns a directory with the tests of a release, where they find today's package for Node.
// It also has the tests that were written later for programs of that release.
func (b bindings) besideTestsOf(t *testing.T, release string) string {
	dir := kit.Release(t, release, "bindings/python/*test*.py", "bindings/node/*.test.js")
	tests, err := filepath.Glob(filepath.Join(dir, "bindings", "*", "*"))
	must(t, err)
	later, err := filepath.Glob(filepath.Join("testdata", release, "test_*.py"))
	must(t, err)
	node := filepath.Join(b.root, "bindings", "node")
	ours := []string{filepath.Join(node, "package.json"), filepath.Join(node, "stardust.js"), filepath.Join(node, "lib")}
	kit.Run(t, exec.Command("cp", slices.Concat([]string{"-R"}, tests, later, ours, []string{dir})...))
	must(t, os.Symlink(filepath.Join(node, "node_modules"), filepath.Join(dir, "node_modules")))
	return dir
}

// hasUnchanged reports whether this source has a release's file of tests as it was. cmd/libstardust then runs that file.
func (b bindings) hasUnchanged(t *testing.T, dir, file string) bool {
	released, err := os.ReadFile(filepath.Join(dir, file))
	must(t, err)
	return slices.ContainsFunc([]string{"python", "node"}, func(language string) bool {
		current, err := os.ReadFile(filepath.Join(b.root, "bindings", language, file))
		return err == nil && slices.Equal(current, released)
	})
}

// result is that of one test, as pytest and Node write it in JUnit's XML.
type result struct {
	Name    string   `xml:"name,attr"`
	Failure []string `xml:"failure"`
	Error   []string `xml:"error"`
}

// run runs a file of tests, except those that are left out.
func (b bindings) run(t *testing.T, dir, file string, leftOut []string) []result {
	report := filepath.Join(t.TempDir(), "report.xml")
	var cmd *exec.Cmd
	if filepath.Ext(file) == ".py" {
		args := []string{"-m", "pytest", "-q", "-p", "no:cacheprovider", "--basetemp", filepath.Join(need.FastDir(t), "temp"), "--junitxml", report, file}
		for _, name := range leftOut {
			args = append(args, "--deselect", file+"::"+name)
		}
		cmd = exec.CommandContext(t.Context(), need.Program(t, need.PythonData), args...)
		cmd.Env = append(os.Environ(), "STARDUST_LIBRARY=", "PYTHONPATH="+b.site+":"+need.Program(t, need.Django)+":"+need.Program(t, need.FastAPI),
			"PYTHONDONTWRITEBYTECODE=1", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1") // no test uses a plugin, and loading them takes a second
	} else {
		others := "^(?!<root>$)" // Node 20 also runs a test if the name of its parent matches
		for _, name := range leftOut {
			others += "(?!" + regexp.QuoteMeta(name) + "$)"
		}
		cmd = exec.CommandContext(t.Context(), need.Program(t, need.Node),
			"--test-reporter=junit", "--test-reporter-destination="+report, "--test-name-pattern="+others+".", file)
		cmd.Env = append(os.Environ(), "STARDUST_LIBRARY="+b.library)
	}
	cmd.Dir = dir
	out, failed := cmd.CombinedOutput()

	var parsed struct {
		Loose   []result `xml:"testcase"`
		InSuite []result `xml:"testsuite>testcase"`
	}
	text, err := os.ReadFile(report)
	if err == nil {
		err = xml.Unmarshal(text, &parsed)
	}
	results := append(parsed.Loose, parsed.InSuite...)
	if err != nil || len(results) == 0 || failed != nil && !slices.ContainsFunc(results, result.failed) {
		t.Fatalf("%v: %v, %v\n%s", cmd, failed, err, out)
	}
	return results
}

func (r result) failed() bool { return len(r.Failure)+len(r.Error) > 0 }

// exceptions are the tests of one file that testdata/exceptions.txt names.
type exceptions struct{ leftOut, broken []string }

// exceptionsOf returns those of a release, by file.
func exceptionsOf(t *testing.T, release, dir string) map[string]exceptions {
	all := map[string]exceptions{}
	for _, line := range readLines(t, "testdata/exceptions.txt") {
		if strings.HasPrefix(line, "#") {
			continue
		}
		columns := strings.Split(line, " | ")
		if len(columns) != 5 || !slices.Contains([]string{"internal", "corrected", "default", "broken"}, columns[0]) || !slices.Contains(releases(t), columns[1]) {
			t.Fatalf("testdata/exceptions.txt has no kind, release, file, test and reason in %q", line)
		}
		kind, of, file, test := columns[0], columns[1], columns[2], columns[3]
		if of != release {
			continue
		}
		source, err := os.ReadFile(filepath.Join(dir, file))
		function, _, _ := strings.Cut(withoutClass(test), "[") // before one of its cases
		if !strings.Contains(string(source), function) {
			t.Fatalf("testdata/exceptions.txt names no test in %q: %v", line, err)
		}
		e := all[file]
		if kind == "broken" {
			e.broken = append(e.broken, withoutClass(test))
		} else {
			e.leftOut = append(e.leftOut, test)
		}
		all[file] = e
	}
	return all
}

// withoutClass returns the last part of a name such as Files::test_directories.
func withoutClass(test string) string {
	parts := strings.Split(test, "::")
	return parts[len(parts)-1]
}

// judge expects exactly the broken tests to fail.
func (e exceptions) judge(t *testing.T, results []result) {
	for _, r := range results {
		switch broken := slices.Contains(e.broken, r.Name); {
		case r.failed() && !broken:
			t.Errorf("%s fails:\n%s", r.Name, strings.Join(append(r.Failure, r.Error...), "\n"))
		case !r.failed() && broken:
			t.Errorf("%s passes: take it out of testdata/exceptions.txt", r.Name)
		}
	}
}
