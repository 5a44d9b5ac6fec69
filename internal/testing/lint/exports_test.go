package lint

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite testdata/exports.txt")

// Whatever a program can import, a release has to keep working. So each new name must be a decision, which a reviewer sees
// in the list.
func TestTheExportedNamesAreThoseOfTheList(t *testing.T) {
	const list = "testdata/exports.txt"
	members := make(map[string][]string) // by package and declared name
	for name, file := range importableFiles(t) {
		prefix := strings.TrimPrefix(path.Join("stardust", path.Dir(name)), "stardust/") + "."
		eachExport(file, func(name string, of ...string) { members[prefix+name] = append(members[prefix+name], of...) })
	}
	var got []string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		slices.Sort(members[name])
		got = append(got, strings.Join(append([]string{name}, slices.Compact(members[name])...), " ")+"\n")
	}
	if *update {
		if err := os.WriteFile(list, []byte(strings.Join(got, "")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want := slices.Collect(strings.Lines(read(t, os.DirFS("."), list)))
	var differences strings.Builder
	for sign, sides := range map[string][2][]string{"+": {got, want}, "-": {want, got}} {
		for _, line := range sides[0] {
			if !slices.Contains(sides[1], line) {
				fmt.Fprint(&differences, sign, line)
			}
		}
	}
	if differences.Len() > 0 {
		t.Errorf("the exported names differ from %s; if programs should see this, run the test with -update:\n%s", list, &differences)
	}
}

// A function that only this module can use says so in its comment, or takes or returns a type that programs cannot name.
func TestTheRootExportsNoFunctionForThisModuleAlone(t *testing.T) {
	for name, file := range importableFiles(t) {
		for _, f := range exportedFunctions(file) {
			isForModule := strings.Contains(strings.Join(strings.Fields(f.Doc.Text()), " "), "this module") || namesInternalType(file, f.Type)
			if isForModule && path.Dir(name) == "." {
				t.Errorf("%s: %s is no use to programs; move it to internal/db/core or internal/nodes", name, f.Name)
			}
		}
	}
}

// importableFiles parses the files of the packages that programs can import, for all systems. The keys are their paths.
func importableFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	root, files := os.DirFS("../../.."), make(map[string]*ast.File)
	skipped := []string{".git", "bin", "build", "dist", "internal", "node_modules", "target", "testdata"}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skipped, entry.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, read(t, root, name), parser.ParseComments)
		if err == nil && file.Name.Name != "main" {
			files[name] = file
		}
		return err
	})
	if err != nil || len(files) < 100 {
		t.Fatalf("parsed %d files: %v", len(files), err)
	}
	return files
}

// eachExport calls add with each exported name that a file declares, and with the exported methods and fields of each
// type. An alias has the member "=" and the type that it stands for.
func eachExport(file *ast.File, add func(name string, members ...string)) {
	for _, f := range exportedFunctions(file) {
		if f.Recv == nil {
			add(f.Name.Name)
		} else {
			add(typeName(f.Recv.List[0].Type), f.Name.Name)
		}
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.ValueSpec:
			for _, name := range n.Names {
				if name.IsExported() {
					add(name.Name)
				}
			}
		case *ast.TypeSpec:
			if n.Name.IsExported() {
				add(n.Name.Name, membersOf(n)...)
			}
		case *ast.File, *ast.GenDecl:
			return true
		}
		return false
	})
}

func membersOf(declared *ast.TypeSpec) (names []string) {
	if declared.Assign.IsValid() {
		return []string{"=" + types.ExprString(declared.Type)}
	}
	var fields []*ast.Field
	switch t := declared.Type.(type) {
	case *ast.StructType:
		fields = t.Fields.List
	case *ast.InterfaceType:
		fields = t.Methods.List
	}
	for _, field := range fields {
		if field.Names == nil {
			names = append(names, typeName(field.Type))
		}
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !token.IsExported(name) })
}

// typeName returns the name of a receiver or an embedded type, without its pointer, package and type arguments.
func typeName(t ast.Expr) string {
	name, _, _ := strings.Cut(types.ExprString(t), "[")
	return name[strings.LastIndexAny(name, "*.")+1:]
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
