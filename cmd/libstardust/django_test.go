package main_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// testDjango runs Django, Pillow and gevent on the installed wheel, and the generated tests, which need them too.
func (l *library) testDjango(t *testing.T) {
	python, django := need.Program(t, need.PythonData), need.Program(t, need.Django)
	dir := t.TempDir()
	wheel := only(t, pack(t, "python", l.installed("lib/libstardust.so.2")), "*.whl")
	runIn(t, dir, elsewhere(t), python, "-m", "pip", "install", "--target", "site", wheel)
	for _, name := range []string{"test_django.py", "test_generated.py"} {
		run(t, "cp", filepath.Join("..", "..", "bindings", "python", name), dir) // away from the source of the package
	}
	for _, c := range []struct{ version, before, tests string }{
		{"6.1", "", "test_generated.py"},
		{"6.1", "", "test_django.py"},
		{"5.2", django + "-5.2:", "test_django.py"},
	} {
		env := append(elsewhere(t), "PYTHONPATH="+filepath.Join(dir, "site")+":"+c.before+django, "PYTHONDONTWRITEBYTECODE=1")
		if got := runIn(t, dir, env, python, "-m", "django", "--version"); !strings.HasPrefix(got, c.version) {
			t.Fatalf("Django is %q, not %s; run make deps", got, c.version)
		}
		t.Log(runIn(t, dir, env, python, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--basetemp", filepath.Join(need.FastDir(t), "temp"), c.tests))
	}
}
