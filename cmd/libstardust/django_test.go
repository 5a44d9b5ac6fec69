package main_test

import (
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// testDjango runs Django and Pillow on the installed wheel.
func (l *library) testDjango(t *testing.T) {
	python, django := need.Program(t, need.PythonData), need.Program(t, need.Django)
	dir := t.TempDir()
	env := append(elsewhere(t), "PYTHONPATH="+filepath.Join(dir, "site")+":"+django, "PYTHONDONTWRITEBYTECODE=1")
	wheel := only(t, pack(t, "python", l.installed("lib/libstardust.so.1")), "*.whl")
	runIn(t, dir, env, python, "-m", "pip", "install", "--target", "site", wheel)
	run(t, "cp", filepath.Join("..", "..", "bindings", "python", "test_django.py"), dir) // away from the source of the package
	t.Log(runIn(t, dir, env, python, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--basetemp", filepath.Join(need.FastDir(t), "temp")))
}
