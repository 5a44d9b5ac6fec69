package main

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"
)

func TestMarksAreFoundInTestsAlone(t *testing.T) {
	tree := fstest.MapFS{
		"a_test.go":          {Data: []byte("package a\nfunc TestB(t *T) { need.NoRace(t) }\nfunc TestC(t *T) {\n// need.NoRace(t)\n}")},
		"b/b_test.go":        {Data: []byte("package b\nfunc TestA(t *T) { t.Parallel(); need.NoRace(t) }\nfunc help(t *T) { need.Long(t) }")},
		"testdata/c_test.go": {Data: []byte("not Go")},
	}
	tests, packages, err := find(tree, "NoRace")
	if err != nil || !slices.Equal(tests, []string{"TestA", "TestB"}) || !slices.Equal(packages, []string{"./.", "./b"}) {
		t.Errorf("%v in %v, %v", tests, packages, err)
	}
	for _, directive := range []string{"Long", "Misspelled"} {
		if _, _, err := find(tree, directive); err == nil {
			t.Errorf("%s: no error", directive)
		}
	}
}

func TestTheProjectsOwnMarksCanBeListed(t *testing.T) {
	for _, directive := range []string{"NoRace", "BeforeRelease", "AlsoEncrypted", "Also32Bit", "Long", "Seeds"} {
		if _, _, err := find(os.DirFS("../.."), directive); err != nil {
			t.Error(err)
		}
	}
}

func TestConcurrentTestsAreFoundThroughTheirHelpers(t *testing.T) {
	tree := fstest.MapFS{
		"a_test.go": {Data: []byte("package a; func TestA() { go f() }; func TestB() { s.outer() }; func TestC() { need.Ask(need.Go) }")},
		"b_test.go": {Data: []byte("package a; func (s) outer() { inner() }; func inner() { group.Go(f) }")},
	}
	tests, _, err := find(tree, concurrent)
	if err != nil || !slices.Equal(tests, []string{"TestA", "TestB"}) {
		t.Errorf("%v, %v", tests, err)
	}
}
