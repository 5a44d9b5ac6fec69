package main

import "testing"

func TestCleanPathStaysInTheRoot(t *testing.T) {
	for path, want := range map[string]string{
		"": "", "/": "", ".": "", "..": "", "//": "", "/..": "", "../../a": "a",
		"a": "a", "/a/": "a", "a//b": "a/b", "./a/./b": "a/b", "a/../b": "b", "a/../..": "",
		"/ a ": " a ", "..a": "..a", `..\a`: `..\a`,
	} {
		if got := cleanPath(path); got != want {
			t.Errorf("cleanPath(%q) = %q, want %q", path, got, want)
		}
	}
}

func TestSplitPathAndJoinAreInverse(t *testing.T) {
	for path, want := range map[string][2]string{
		"": {"", ""}, "a": {"", "a"}, "a/b": {"a", "b"}, "a/b/c": {"a/b", "c"},
	} {
		directory, name := splitPath(path)
		if directory != want[0] || name != want[1] {
			t.Errorf("splitPath(%q) = %q, %q", path, directory, name)
		}
		if got := join(directory, name); got != path {
			t.Errorf("join(%q, %q) = %q", directory, name, got)
		}
	}
}
