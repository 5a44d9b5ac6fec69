package main_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestLibrary installs the library once and runs all its tests.
func TestLibrary(t *testing.T) {
	t.Parallel()
	l := install(t)
	beside := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
	beside("Archive", l.testArchive) // takes longest
	beside("GCC", func(t *testing.T) { l.testSanitized(t, "gcc", need.GCCSanitizers) })
	beside("Clang", func(t *testing.T) { l.testSanitized(t, "clang-22", need.ClangSanitizers) })
	beside("ProgramsSurviveTheirSignalHandlers", l.testSignalHandlers)
	beside("BindingsRunEveryExample", l.testBindings)
	beside("EveryLanguageGivesTheSameAnswers", l.testCases)
	beside("ACallByPathNeverMissesAFileThatIsAlwaysThere", l.testRaces)
	beside("AProgramWritesBesideOthers", l.testBesideOthers)
	beside("TheProgramOfTheGuideDoesWhatThePageSays", l.testGuide)
	beside("HeaderAndExportsAgree", l.testExports)
	beside("TheHeaderIsPlainC", l.testHeader)
	beside("TheProgramIsInstalledToo", l.testProgram)
	beside("WithoutCgoTheProgramIsInstalled", l.testWithoutCgo)
	beside("UninstallRemovesEveryFile", l.testUninstall)
	beside("DebAndRPM", l.testSystemPackages)
	beside("Wheel", l.testWheel)
	beside("DataTools", l.testDataTools)
	beside("Django", l.testDjango)
	beside("FastAPI", l.testFastAPI)
	beside("Express", l.testExpress)
	beside("Behind", l.testPythonBehindAnotherMachine)
	beside("ConsistentReads", l.testConsistentReads)
	beside("Tarballs", l.testTarballs)
}

// Exactly the functions in the header are exported. The compiler checks that their
// types agree, since it reads both when building the library.
func (l *library) testExports(t *testing.T) {
	header, err := os.ReadFile("stardust.h")
	if err != nil {
		t.Fatal(err)
	}
	var declared, exported []string
	for _, m := range regexp.MustCompile(`(?m)^[a-z][a-z0-9_ ]* \*?(stardust_\w+)\(`).FindAllStringSubmatch(string(header), -1) {
		declared = append(declared, m[1])
	}
	symbols := run(t, "nm", "-D", "--defined-only", l.installed("lib/libstardust.so"))
	for _, m := range regexp.MustCompile(`(?m) T (stardust_\w+)$`).FindAllStringSubmatch(symbols, -1) {
		exported = append(exported, m[1])
	}
	slices.Sort(declared)
	slices.Sort(exported)
	if !slices.Equal(declared, exported) {
		t.Errorf("declared\n%s\nexported\n%s", strings.Join(declared, "\n"), strings.Join(exported, "\n"))
	}
	for _, name := range []string{"db_plugin_call", "db_plugin_stream_open", "result_take_document", "result_error", "result_release"} {
		if !slices.Contains(exported, "stardust_"+name) {
			t.Errorf("stardust_%s, which the spec names, is not exported", name)
		}
	}
}

// The header compiles on its own as C99 and as C++, without warnings.
func (l *library) testHeader(t *testing.T) {
	for _, c := range []struct {
		compiler           need.Thing
		language, standard string
	}{
		{need.CC, "c", "c99"}, {need.CC, "c", "c17"}, {need.Clang, "c", "c99"}, {need.CXX, "c++", "c++11"}, {need.Clang, "c++", "c++20"},
	} {
		t.Run(string(c.compiler)+" "+c.standard, func(t *testing.T) {
			compiler := need.Program(t, c.compiler)
			run(t, compiler, append(strict(), "-std="+c.standard, "-x", c.language, "-fsyntax-only", l.installed("include/stardust.h"))...)
		})
	}
}

// compareExamples compares what a program printed with the examples' results.
func compareExamples(t *testing.T, got string) {
	t.Helper()
	want, err := os.ReadFile(filepath.Join("testdata", "spec.golden"))
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
