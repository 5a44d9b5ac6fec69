package main_test

import (
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// Each wrapper in bindings/ runs each operation's example and its own additional tests.
func (l *library) testBindings(t *testing.T) {
	bindings, err := filepath.Abs(filepath.Join("..", "..", "bindings"))
	if err != nil {
		t.Fatal(err)
	}
	found := []string{"STARDUST_LIBRARY=" + l.installed("lib/libstardust.so"), "PYTHONDONTWRITEBYTECODE=1"}
	t.Run("Python", func(t *testing.T) {
		compareExamples(t, runIn(t, ".", found, need.Program(t, need.Python), filepath.Join(bindings, "python", "example.py"), workDir(t)))
		runIn(t, filepath.Join(bindings, "python"), found, need.Program(t, need.Python), "-m", "unittest", "test_stardust", "test_files", "test_cleanup", "test_transactions", "test_turns", "test_aio", "test_workers", "test_service", "test_options", "test_find", "test_history")
	})
	t.Run("Node", func(t *testing.T) {
		need.Ask(t, need.Koffi)
		node := need.Program(t, need.Node)
		compareExamples(t, runIn(t, ".", found, node, filepath.Join(bindings, "node", "example.js"), workDir(t)))
		for _, file := range []string{"stardust.test.js", "workers.test.js", "service.test.js", "generated.test.js", "find.test.js"} {
			runIn(t, filepath.Join(bindings, "node"), found, node, file)
		}
	})
	example := filepath.Join(bindings, "cpp", "example.cpp")
	t.Run("g++", func(t *testing.T) { l.testCPlusPlus(t, "g++", example, need.CXX, need.GCCSanitizers) })
	t.Run("clang++", func(t *testing.T) { l.testCPlusPlus(t, "clang++-22", example, need.Clang, need.ClangSanitizers) })
}

func (l *library) testCPlusPlus(t *testing.T, compiler, example string, needed ...need.Thing) {
	need.Ask(t, needed...)
	program := l.compile(t, compiler, "example-"+compiler, "-std=c++23", "-fsanitize=address", example)
	compareExamples(t, run(t, program, workDir(t)))
}
