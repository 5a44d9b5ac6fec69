package packages

import (
	"bytes"
	"debug/elf"
	"os/exec"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func pipInstall(args ...string) []string {
	return append([]string{"-m", "pip", "install", "--no-index", "--no-cache-dir", "--target", "."}, args...)
}

// The package reads its callers' bytecode, which changes with each Python. So its own tests run here too.
func TestTheWheelWorksOnTheOldestAndTheNewestPython(t *testing.T) {
	for _, version := range []need.Thing{need.OldestPython, need.NewestPython} {
		t.Run(string(version), func(t *testing.T) {
			u := newUser(t)
			python := need.Program(t, version)
			u.run(python, pipInstall("--find-links", u.dist, "stardustdb")...)
			u.copy("testdata/store.py", ".")
			u.run(python, "store.py", "in", "out")
			u.wantCopy("out")

			url := u.newBucket()
			u.run(python, "store.py", "in", "out", url)
			u.wantInBucket(url)

			kit.Run(t, exec.Command("sh", "-c", `cp ../../bindings/python/test_*.py "$0"`, u.dir))
			u.run(python, "-m", "unittest", "test_stardust", "test_files", "test_cleanup", "test_transactions", "test_turns", "test_aio", "test_workers", "test_find")
		})
	}
}

func TestTheLibrarySearchesNoDirectoryOfItsBuilder(t *testing.T) {
	u := newUser(t)
	u.run(need.Program(t, need.NewestPython), pipInstall("--find-links", u.dist, "stardustdb")...)
	library, err := elf.NewFile(bytes.NewReader(u.read("stardust/libstardust.so.2")))
	kit.Must(t, err)
	for _, tag := range []elf.DynTag{elf.DT_RPATH, elf.DT_RUNPATH} {
		paths, err := library.DynString(tag)
		if err != nil || len(paths) > 0 {
			t.Errorf("%v is %q: %v", tag, paths, err)
		}
	}
}

// asOnAlpine makes Python name its C library as it does with musl.
const asOnAlpine = "import platform; platform.libc_ver = lambda: ('', ''); "

func TestPythonSaysWhyNoWheelFits(t *testing.T) {
	u := newUser(t)
	python := need.Program(t, need.NewestPython)
	source := u.built("stardustdb-*.tar.gz")
	u.fails("need glibc 2.28", python, pipInstall(source)...)

	kit.Run(t, exec.Command("tar", "-C", u.dir, "--strip-components=1", "-xf", source))
	u.fails("as on Alpine", python, "-c", asOnAlpine+"import backend; backend.build_wheel('.')")
	u.env = append(u.env, "STARDUST_LIBRARY=./LICENSE") // a library that does not load
	u.fails("as on Alpine", python, "-c", asOnAlpine+"import stardust; stardust.Database('db')")
}
