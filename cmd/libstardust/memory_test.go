package main_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// faults lists the bugs in testdata/faulty.c. The tools must find them for a clean run
// of the other programs to mean anything.
func faults() []string { return []string{"leak", "freed", "overrun"} }

// sanitizers are the flags for AddressSanitizer and UndefinedBehaviorSanitizer; faults
// abort the program. Unoptimized code compiles in a third of the time.
func sanitizers() []string {
	return []string{"-fsanitize=address,undefined", "-fno-sanitize-recover=all", "-fno-omit-frame-pointer"}
}

// The sanitizers check the programs' memory and every malloc and free in the library,
// and report leaks in both at exit.
func (l *library) testSanitized(t *testing.T, compiler string, needed need.Thing) {
	need.Ask(t, needed)
	program := l.compile(t, compiler, "tests-"+compiler, append(sanitizers(), programs()...)...)
	t.Run("EveryExampleOfTheSpecPrintsWhatTheSpecSays", func(t *testing.T) {
		compareExamples(t, run(t, program, t.TempDir(), "examples"))
	})
	for _, name := range []string{"badinput", "features", "paths", "batches", "service", "find", "signals", "disk", "threads=300"} {
		t.Run(name, func(t *testing.T) { run(t, program, workDir(t), name) })
	}
	for _, fault := range faults() {
		t.Run("finds "+fault, func(t *testing.T) {
			out, err := exec.CommandContext(t.Context(), program, t.TempDir(), "faulty="+fault).CombinedOutput()
			if err == nil || !strings.Contains(string(out), "Sanitizer") && !strings.Contains(string(out), "runtime error") {
				t.Errorf("the fault was not found: %v\n%s", err, ends(out))
			}
		})
	}
}

// The static library has the same functions. Its programs run without sanitizers, so
// that threads contend more often and valgrind can inspect them.
func (l *library) testArchive(t *testing.T) {
	program := l.link(t, "cc", "tests-static", append(programs(), "-O1", l.installed("lib/libstardust.a"))...)
	beside := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
	beside("ValgrindFindsWhatIsFaultyAndNoMore", func(t *testing.T) { testValgrind(t, program) })
	beside("EveryExampleOfTheSpecPrintsWhatTheSpecSays", func(t *testing.T) {
		compareExamples(t, run(t, program, t.TempDir(), "examples"))
	})
	beside("SignalsReachTheProgram", func(t *testing.T) { run(t, program, workDir(t), "signals") })
	beside("SixtyFourThreadsAndAClose", func(t *testing.T) { run(t, program, workDir(t), "threads=1000") })
	beside("GoNeverMeetsWhatCHasInItsMemory", func(t *testing.T) {
		runIn(t, ".", []string{"GOGC=1"}, program, workDir(t), "garbage=100") // the collector is kept busy
	})
}

// Valgrind also sees Go's accesses to C memory. Starting under it takes longer than all
// the calls together, so one process makes them all, including the faulty ones.
func testValgrind(t *testing.T, program string) {
	if need.Short(t) {
		t.Skip("valgrind takes a quarter of a minute")
	}
	valgrind := need.Program(t, need.Valgrind)
	log := filepath.Join(t.TempDir(), "log")
	arguments := []string{
		"--leak-check=full", "--show-leak-kinds=all", "--error-limit=no", "--undef-value-errors=no", "--num-callers=6", "--log-file=" + log,
		program, workDir(t), "badinput", "features", "faulty=" + strings.Join(faults(), "+"),
	}
	run(t, valgrind, arguments...)
	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	found := make(map[string]bool)
	for _, message := range valgrindFaults(string(text)) {
		fault := regexp.MustCompile(`: (\w+) \(faulty\.c:`).FindStringSubmatch(message)
		if fault == nil {
			t.Errorf("a fault:\n%s", message)
			continue
		}
		found[fault[1]] = true
	}
	for _, fault := range faults() {
		if !found[fault] {
			t.Errorf("%s in faulty.c was not found: %v", fault, found)
		}
	}
}

// valgrindFaults returns the messages about malloc'd memory. Valgrind treats Go's
// stacks, which grow and move, as invalid memory and complains at length; and Go's
// threads never exit, so each keeps the block that pthread_create allocated for it.
func valgrindFaults(log string) (found []string) {
	log = regexp.MustCompile(`(?m)^==\d+== ?`).ReplaceAllString(log, "")
	about := regexp.MustCompile(`a block of size|Invalid free|Mismatched free|(definitely|indirectly) lost in|still reachable in|possibly lost in`)
	for message := range strings.SplitSeq(log, "\n\n") {
		if about.MatchString(message) && !strings.Contains(message, "pthread_create") {
			found = append(found, message)
		}
	}
	return found
}

// Building the library itself with AddressSanitizer checks its every access to C
// memory. The build takes a minute or two.
func TestTheLibraryUnderAddressSanitizer(t *testing.T) {
	need.BeforeRelease(t)
	need.Ask(t, need.GCCSanitizers)
	library := filepath.Join(t.TempDir(), "libstardust.so")
	// Go takes a compiler for GCC only if its version begins with "gcc", and some builds of GCC begin with their target.
	compiler := filepath.Join(t.TempDir(), "cc")
	const script = "#!/bin/sh\nif [ \"$1\" = --version ]; then printf 'gcc: '; fi\nexec gcc \"$@\"\n"
	if err := os.WriteFile(compiler, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	run(t, "env", "CC="+compiler, "go", "build", "-asan", "-buildmode=c-shared", "-o", library, ".")
	program := filepath.Join(t.TempDir(), "tests")
	run(t, "gcc", append(append(sanitizers(), programs()...), "-D_GNU_SOURCE", "-I", ".", library, "-lpthread", "-o", program)...)
	for _, name := range []string{"examples", "badinput", "features", "paths", "signals", "disk", "threads=300"} {
		t.Run(name, func(t *testing.T) { run(t, program, workDir(t), name) })
	}
}
