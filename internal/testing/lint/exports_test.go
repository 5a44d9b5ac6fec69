package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// deprecatedExports is how many functions deprecated.go exports. Releases have had them, so none can go.
const deprecatedExports = 41

// What only this module needs belongs behind package inside. Such an export says so in its comment, or takes or
// returns a type that programs cannot name. staticcheck refuses calls of the deprecated ones.
func TestTheRootExportsNothingNewForThisModuleAlone(t *testing.T) {
	paths, err := filepath.Glob("../../../*.go")
	if err != nil {
		t.Fatal(err)
	}
	positions, frozen := token.NewFileSet(), 0
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range exportedFunctions(file) {
			isForModule := strings.Contains(strings.Join(strings.Fields(f.Doc.Text()), " "), "this module") || namesInternalType(file, f.Type)
			if filepath.Base(path) == "deprecated.go" {
				frozen++
			} else if isForModule {
				t.Errorf("%s: %s is no use to programs; put it behind package inside", positions.Position(f.Pos()), f.Name)
			}
		}
	}
	if frozen != deprecatedExports {
		t.Errorf("deprecated.go exports %d functions, want %d", frozen, deprecatedExports)
	}
}

// exportedFunctions returns the exported functions of a file, and the exported methods of its exported types.
func exportedFunctions(file *ast.File) (functions []*ast.FuncDecl) {
	for _, declaration := range file.Decls {
		f, isFunction := declaration.(*ast.FuncDecl)
		if isFunction && f.Name.IsExported() && (f.Recv == nil || token.IsExported(strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*"))) {
			functions = append(functions, f)
		}
	}
	return functions
}

// namesInternalType reports whether a signature in a file has a type of an internal package.
func namesInternalType(file *ast.File, signature *ast.FuncType) (found bool) {
	ast.Inspect(signature, func(node ast.Node) bool {
		selector, isSelector := node.(*ast.SelectorExpr)
		found = found || isSelector && slices.ContainsFunc(file.Imports, func(i *ast.ImportSpec) bool {
			return strings.Contains(i.Path.Value, "/internal/") && strings.HasSuffix(i.Path.Value, "/"+types.ExprString(selector.X)+`"`)
		})
		return !found
	})
	return found
}
