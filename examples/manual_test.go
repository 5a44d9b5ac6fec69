package examples_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// example is a block of Go in the manual: the body of a function that returns an error, and
// may use the parameters in [signature]. A block that begins with a type is a declaration, which the examples may use.
type example struct {
	position string // the page and the line on which the code begins
	code     string
}

const signature = "func(ctx context.Context, db *stardust.DB, store objectstore.Store, address string) error"

// frame runs the example that its argument numbers, in the working directory.
const frame = `
func main() {
	must := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	number, err := strconv.Atoi(os.Args[1])
	must(err)
	db, err := stardust.Open("files.stardust", &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	must(err)
	defer db.Close()
	_, err = db.Tree().Put("/notes/todo.txt", strings.NewReader("Buy milk"), &stardust.PutOptions{Parents: true})
	must(err)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	store := memory.New(nil)
	if len(os.Args) > 2 { // a server, which runs until its context ends
		cancel()
	}
	must(examples[number](ctx, db, store, "127.0.0.1:0"))
}
`

// TestGoExamplesOfTheREADMEAndTheManualRun builds all examples into one program, and runs each
// in a new directory. It must succeed, and print what its "// prints" comments say.
func TestGoExamplesOfTheREADMEAndTheManualRun(t *testing.T) {
	need.Ask(t, need.Go)
	examples := readExamples(t)
	if len(examples) < 10 {
		t.Fatalf("only %d examples were found", len(examples))
	}
	dir := t.TempDir()
	source, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "manual.exe")
	if err := os.WriteFile(source, []byte(program(examples)), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	prints := regexp.MustCompile(`// prints (.*\n)`)
	for number, e := range examples {
		var want, stderr strings.Builder
		for _, found := range prints.FindAllStringSubmatch(e.code, -1) {
			want.WriteString(found[1])
		}
		cmd := exec.CommandContext(t.Context(), binary, fmt.Sprint(number))
		if strings.Contains(e.code, "ListenAndServe") {
			cmd.Args = append(cmd.Args, "server")
		}
		cmd.Dir, cmd.Stderr = t.TempDir(), &stderr
		if got, err := cmd.Output(); err != nil || string(got) != want.String() {
			t.Errorf("%s printed %q, want %q: %v\n%s", e.position, got, want.String(), err, &stderr)
		}
	}
}

func readExamples(t *testing.T) (examples []example) {
	t.Helper()
	pages, _ := filepath.Glob("../docs/*.md") // the patterns are valid
	reference, _ := filepath.Glob("../docs/reference/*.md")
	block := regexp.MustCompile("(?ms)^```go\n(.*?)^```")
	for _, page := range slices.Concat(pages, reference, []string{"../README.md"}) {
		data, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		text := string(data)
		for _, at := range block.FindAllStringSubmatchIndex(text, -1) {
			line := 1 + strings.Count(text[:at[2]], "\n")
			examples = append(examples, example{fmt.Sprintf("%s:%d", filepath.Base(page), line), text[at[2]:at[3]]})
		}
	}
	return examples
}

// program returns the source of the examples and their frame, with the imports that they use.
// The compiler's errors name the pages' lines.
func program(examples []example) string {
	var body, declarations, imports strings.Builder
	fmt.Fprintf(&body, "%s\nvar examples = []%s{\n", frame, signature)
	for _, e := range examples {
		if strings.HasPrefix(e.code, "type ") {
			fmt.Fprintf(&declarations, "//line %s\n%s", e.position, e.code)
			e.code = ""
		}
		fmt.Fprintf(&body, "%s { {\n//line %s\n%s}\nreturn nil },\n", signature, e.position, e.code)
	}
	body.WriteString("}\n" + declarations.String())
	code := regexp.MustCompile(`// .*`).ReplaceAllString(body.String(), "")
	const module = "github.com/stardustdb/stardust"
	for _, path := range []string{
		"context", "errors", "fmt", "io", "io/fs", "log", "log/slog", "os", "path/filepath", "strconv", "strings", "time",
		module, module + "/bucketdb", module + "/gateway/s3", module + "/history", module + "/mirror",
		module + "/objectstore", module + "/objectstore/memory",
	} {
		if regexp.MustCompile(`[^\w.]` + filepath.Base(path) + `\.[A-Z]`).MatchString(code) {
			fmt.Fprintf(&imports, "import %q\n", path)
		}
	}
	return "package main\n" + imports.String() + body.String()
}
