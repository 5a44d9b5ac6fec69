package main

import (
	"go/ast"
	"slices"
	"strings"
)

// concurrent is a mark that a test need not call. A test has it by making concurrent calls.
const concurrent = "Concurrent"

// concurrentTests returns the tests of one package that start a goroutine, themselves or through the package's
// helpers. Helpers are known by name alone, so a name counts only if every helper that has it starts one.
func concurrentTests(functions []*ast.FuncDecl) (tests []string) {
	// Go is the method of sync.WaitGroup and errgroup.Group. The stores' suite starts goroutines for its callers.
	starters := map[string]bool{"Go": true, "storetest": true}
	byName := make(map[string][]*ast.FuncDecl)
	for _, function := range functions {
		byName[function.Name.Name] = append(byName[function.Name.Name], function)
	}
	isSequential := func(function *ast.FuncDecl) bool { return !startsGoroutine(function, starters) }
	for known := 0; known < len(starters); {
		known = len(starters)
		for name, namesakes := range byName {
			if !slices.ContainsFunc(namesakes, isSequential) {
				starters[name] = true
			}
		}
	}
	for name := range starters {
		if strings.HasPrefix(name, "Test") {
			tests = append(tests, name)
		}
	}
	return tests
}

// startsGoroutine reports whether a function has a go statement, or calls one of the starters.
func startsGoroutine(function *ast.FuncDecl, starters map[string]bool) bool {
	for node := range ast.Preorder(function) {
		switch node := node.(type) {
		case *ast.GoStmt:
			return true
		case *ast.CallExpr:
			if namesAny(node.Fun, starters) {
				return true
			}
		}
	}
	return false
}

// namesAny reports whether an expression such as a.b has one of the names.
func namesAny(expression ast.Expr, names map[string]bool) bool {
	switch expression := expression.(type) {
	case *ast.Ident:
		return names[expression.Name]
	case *ast.SelectorExpr:
		return names[expression.Sel.Name] || namesAny(expression.X, names)
	}
	return false
}
