// Command marked finds the tests that call one of package need's directives, such as NoRace. It prints a pattern
// for "go test -run" or "-skip", and then their packages, a line each:
//
//	go test -run $(go run ./tools/marked AlsoEncrypted)
//
// The mark Concurrent finds the tests that start goroutines.
//
// It fails when no test calls the directive, or when something other than a test calls it.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: marked MARK")
		os.Exit(2)
	}
	tests, packages, err := find(os.DirFS("."), os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "marked:", err)
		os.Exit(1)
	}
	fmt.Printf("^(%s)$\n%s\n", strings.Join(tests, "|"), strings.Join(packages, "\n"))
}

// find returns the names and the packages of the tests that call a directive, sorted.
func find(tree fs.FS, directive string) (tests, packages []string, err error) {
	functions, err := parseTests(tree)
	if err != nil {
		return nil, nil, err
	}
	for folder, ofPackage := range functions {
		found, err := marked(ofPackage, directive)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", folder, err)
		}
		if len(found) > 0 {
			tests, packages = append(tests, found...), append(packages, "./"+folder)
		}
	}
	if len(tests) == 0 {
		return nil, nil, fmt.Errorf("no test calls need.%s", directive)
	}
	slices.Sort(tests)
	slices.Sort(packages)
	return slices.Compact(tests), packages, nil
}

// parseTests returns the functions in the files of tests, by their folder.
func parseTests(tree fs.FS) (map[string][]*ast.FuncDecl, error) {
	functions := make(map[string][]*ast.FuncDecl)
	return functions, fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "node_modules", "testdata"}, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		folder := path.Dir(name)
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if ok {
				functions[folder] = append(functions[folder], function)
			}
		}
		return nil
	})
}

// marked returns the tests among a package's functions that have a mark.
func marked(functions []*ast.FuncDecl, directive string) (tests []string, err error) {
	if directive == concurrent {
		return concurrentTests(functions), nil
	}
	for _, function := range functions {
		if !calls(function, directive) {
			continue
		}
		if !strings.HasPrefix(function.Name.Name, "Test") {
			return nil, fmt.Errorf("%s calls need.%s, which only a test itself can", function.Name.Name, directive)
		}
		tests = append(tests, function.Name.Name)
	}
	return tests, nil
}

func calls(function *ast.FuncDecl, directive string) bool {
	for node := range ast.Preorder(function) {
		if selector, ok := node.(*ast.SelectorExpr); ok && selector.Sel.Name == directive {
			if from, ok := selector.X.(*ast.Ident); ok && from.Name == "need" {
				return true
			}
		}
	}
	return false
}
