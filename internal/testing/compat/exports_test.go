package compat

import (
	"bytes"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

const module = "github.com/stardustdb/stardust"

func TestExportsOfEveryReleaseRemain(t *testing.T) {
	need.Ask(t, need.Go)
	t.Parallel()
	now := loadExports(t, "../../..")
	eachRelease(t, func(t *testing.T, release string) { checkRecord(t, release, "exports.txt", now.has) })
}

func TestExamplesOfEveryReleasePass(t *testing.T) {
	need.Ask(t, need.Go)
	t.Parallel()
	sets, err := filepath.Glob("testdata/*/examples")
	must(t, err)
	if len(sets) == 0 {
		t.Fatal("no examples are recorded")
	}
	for _, set := range sets {
		out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-v", "./"+set).CombinedOutput()
		if err != nil || !bytes.Contains(out, []byte("--- PASS: Example ")) {
			t.Errorf("%s: %v\n%s", set, err, out)
		}
	}
}

// exports are the facts about a module's public packages that programs can depend on, in
// the manner of Go's own api/go1.txt. Adding to the module makes none of them untrue,
// except a method added to an interface that others may implement.
type exports struct {
	facts facts
	// A type is spelled in one way, however many aliases it has and wherever it is
	// defined. spelling has that way for each type, and respell for each public name.
	spelling map[*types.TypeName]string
	respell  map[string]string
}

// qualified matches names such as mirror/vfs.Entry.
var qualified = regexp.MustCompile(`[\w/.]*?\w\.[A-Z]\w*`)

// has reports whether a fact is true, whichever names of its types it uses.
func (e *exports) has(fact string) bool {
	kind, rest, _ := strings.Cut(fact, " ")
	subject, rest, _ := strings.Cut(rest, " ")
	return e.facts[strings.TrimSpace(kind+" "+subject+" "+e.canonical(rest))]
}

func (e *exports) canonical(text string) string {
	return qualified.ReplaceAllStringFunc(text, func(name string) string {
		if other, ok := e.respell[name]; ok {
			return other
		}
		return name
	})
}

func loadExports(t *testing.T, dir string) *exports {
	t.Helper()
	e := &exports{facts: facts{}, spelling: map[*types.TypeName]string{}, respell: map[string]string{}}
	var objects []types.Object
	for _, p := range loadPackages(t, dir) {
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				objects = append(objects, p.Scope().Lookup(name))
			}
		}
	}
	for _, aliases := range []bool{false, true} { // a type's own name first
		for _, o := range objects {
			name, isType := o.(*types.TypeName)
			named, isNamed := types.Unalias(o.Type()).(*types.Named)
			if !isType || !isNamed || name.IsAlias() != aliases {
				continue
			}
			if e.spelling[named.Obj()] == "" {
				e.spelling[named.Obj()] = nameOf(o)
			}
			e.respell[nameOf(o)] = e.spelling[named.Obj()]
		}
	}
	for _, o := range objects {
		e.addObject(o)
	}
	return e
}

// loadPackages returns the module's packages that others can import.
func loadPackages(t *testing.T, dir string) (public []*types.Package) {
	t.Helper()
	list := func(args ...string) []string {
		var problems bytes.Buffer
		cmd := exec.CommandContext(t.Context(), "go", append([]string{"list"}, args...)...)
		cmd.Dir, cmd.Stderr = dir, &problems
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("go list: %v\n%s", err, &problems)
		}
		return strings.Split(strings.TrimSpace(string(out)), "\n")
	}
	paths := slices.DeleteFunc(list("-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./..."),
		func(path string) bool { return strings.Contains(path+"/", "/internal/") })
	files := map[string]string{}
	for _, line := range list(append([]string{"-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...) {
		path, file, _ := strings.Cut(line, " ")
		files[path] = file
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(filepath.Clean(files[path]))
	})
	for _, path := range paths {
		p, err := from.Import(path)
		must(t, err)
		public = append(public, p)
	}
	return public
}

func nameOf(o types.Object) string {
	switch {
	case o.Pkg() == nil:
		return o.Name()
	case o.Pkg().Path() == module:
		return "stardust." + o.Name()
	case strings.HasPrefix(o.Pkg().Path(), module+"/internal/"):
		// No program can name the package, so its directory is not a part of the promise.
		return "internal/" + o.Pkg().Name() + "." + o.Name()
	}
	return strings.TrimPrefix(o.Pkg().Path(), module+"/") + "." + o.Name()
}

func (e *exports) addObject(o types.Object) {
	name := nameOf(o)
	switch o := o.(type) {
	case *types.Const:
		e.facts.add("const", name, e.spell(o.Type()), "=", o.Val().ExactString())
	case *types.Var:
		e.facts.add("var", name, e.spell(o.Type()))
	case *types.Func:
		e.facts.add("func", name, e.spell(o.Type()))
	case *types.TypeName:
		e.addType(name, o.Type())
	}
}

func (e *exports) addType(name string, t types.Type) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		e.facts.add("type", name, "struct")
		e.addFields(name, s, true)
	} else {
		e.facts.add("type", name, e.spell(t.Underlying()))
	}
	if types.Comparable(t) {
		e.facts.add("comparable", name)
	}
	for receiver, of := range map[string]types.Type{name: t, "*" + name: types.NewPointer(t)} {
		for m := range types.NewMethodSet(of).Methods() {
			if m.Obj().Exported() {
				e.facts.add("method", receiver+"."+m.Obj().Name(), e.spell(m.Type()))
			}
		}
	}
}

// addFields adds the fields that can be selected. Only direct ones can be set in a literal.
func (e *exports) addFields(name string, s *types.Struct, direct bool) {
	for i := range s.NumFields() {
		f := s.Field(i)
		if inner, ok := f.Type().Underlying().(*types.Struct); ok && f.Embedded() {
			e.addFields(name, inner, false)
		}
		if !f.Exported() {
			continue
		}
		field := name + "." + f.Name()
		e.facts.add("field", field, e.spell(f.Type()))
		if direct {
			e.facts.add("key", field)
		}
		if member, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ","); member != "" && member != "-" {
			e.facts.add("json", field, member)
		}
	}
}

// spell writes a type without aliases and without the names of parameters.
func (e *exports) spell(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		name, public := e.spelling[t.Obj()]
		if !public {
			name = nameOf(t.Obj())
		}
		if t.TypeArgs().Len() > 0 {
			name += "[" + e.spellAll(slices.Collect(t.TypeArgs().Types())) + "]"
		}
		return name
	case *types.Pointer:
		return "*" + e.spell(t.Elem())
	case *types.Slice:
		return "[]" + e.spell(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), e.spell(t.Elem()))
	case *types.Map:
		return "map[" + e.spell(t.Key()) + "]" + e.spell(t.Elem())
	case *types.Signature:
		parameters := e.spellTuple(t.Params())
		if t.Variadic() {
			parameters += "..."
		}
		return "func(" + parameters + ") (" + e.spellTuple(t.Results()) + ")"
	case *types.Interface:
		var methods []string
		for m := range t.Methods() {
			if !m.Exported() {
				return "interface{sealed}" // nobody else implements it, so it may grow
			}
			methods = append(methods, m.Name()+" "+e.spell(m.Type()))
		}
		return "interface{" + strings.Join(methods, "; ") + "}"
	default:
		return t.String()
	}
}

func (e *exports) spellTuple(tuple *types.Tuple) string {
	var all []types.Type
	for v := range tuple.Variables() {
		all = append(all, v.Type())
	}
	return e.spellAll(all)
}

func (e *exports) spellAll(all []types.Type) string {
	spelled := make([]string, len(all))
	for i, t := range all {
		spelled[i] = e.spell(t)
	}
	return strings.Join(spelled, ", ")
}
