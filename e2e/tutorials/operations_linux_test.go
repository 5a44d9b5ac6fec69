package tutorials

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// operation is a row of the table of front ends in docs/reference/queries.md.
type operation struct {
	line   int
	option string // the option that the row is about, such as "message"; usually empty
	// The names in each front end. The command or the route is empty where the table says "none".
	inGo, inC, inPython, inNode, command, route string
}

// The table may name only what the compilers, the loaded packages, the program and a running server know.
func TestEachFrontEndHasTheOperationsThatTheManualLists(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	operations := readOperations(t, filepath.Join(r.source, "docs/reference/queries.md"))
	const serve = "```sh\nstardust serve files.stardust --listen 127.0.0.1:1\ncurl -sfO -u :$(cat files.stardust.token) http://127.0.0.1:1/v1/openapi.json\n```\n"
	all := []step{{command: r.prepare(t, "```python ```js curl ")}}
	all = append(all, steps(forThisMachine(t, serve, r.source))...)
	for _, o := range operations {
		for _, check := range o.checks(r.source) {
			all = append(all, step{line: o.line, command: check + "\n", output: "…\n"})
		}
	}
	follow(t, all, newHome(t, r.program))
}

func readOperations(t *testing.T, page string) (operations []operation) {
	text, err := os.ReadFile(page)
	kit.Must(t, err)
	before, table, _ := strings.Cut(string(text), "| to | Go | C | Python, Node | command | HTTP |\n| --- | --- | --- | --- | --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	firstLine := strings.Count(before, "\n") + 3
	code := regexp.MustCompile("`([^`]+)`")
	for i, row := range strings.Split(table, "\n") {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		if len(cells) != 6 {
			t.Fatalf("line %d is no row of the table: %q", firstLine+i, row)
		}
		first, last := make([]string, len(cells)), make([]string, len(cells))
		for column, cell := range cells {
			names := code.FindAllStringSubmatch(cell, -1)
			if len(names) > 0 {
				first[column], last[column] = names[0][1], names[len(names)-1][1]
			}
		}
		operations = append(operations, operation{
			line: firstLine + i, option: first[0], inGo: first[1], inC: first[2], inPython: first[3], inNode: last[3], command: first[4], route: first[5],
		})
	}
	return operations
}

// The commands that look for one name. Each fails if its front end lacks the name.
const (
	checkGo     = `go doc -C '%s' -c %s '%s'`
	checkC      = `echo 'int main(void) { (void)stardust_%[2]s; }' | cc -fsyntax-only -include '%[1]s/cmd/libstardust/stardust.h' -xc -`
	checkPython = `python3 - '%s' '%s' <<'END'
import inspect, sys, stardust, stardust.aio
name, option = sys.argv[1:]
for database in stardust.Database, stardust.aio.Database:
    parameters = inspect.signature(getattr(database, name)).parameters
    assert not option or option in parameters, f"{database} takes no {option}"
END`
	checkNode    = `node -e 'require("node:assert").equal(typeof require("stardustdb").Database.prototype["%s"], "function")'`
	checkCommand = `stardust '%[1]s' --help >help.txt && grep -q '^  stardust %[1]s FILE' help.txt && grep -q -e '%[2]s ' help.txt`
	checkRoute   = `python3 - '%s' '/v1%s' <<'END'
import json, sys
method, route = sys.argv[1:]
routes = json.load(open("openapi.json"))["paths"]
assert method.lower() in (routes.get(route) or routes[route + "/{path}"])
END`
)

// checks returns a shell command for each front end that has the operation.
func (o *operation) checks(source string) []string {
	goPackage := "."
	goName, isInHistory := strings.CutPrefix(o.inGo, "history.")
	if isInHistory {
		goPackage = "./history"
	}
	command, flag, _ := strings.Cut(o.command, " ")
	checks := []string{
		fmt.Sprintf(checkGo, source, goPackage, goName),
		fmt.Sprintf(checkC, source, o.inC),
		fmt.Sprintf(checkPython, o.inPython, o.option),
		fmt.Sprintf(checkNode, o.inNode),
	}
	if command != "" {
		checks = append(checks, fmt.Sprintf(checkCommand, command, flag))
	}
	method, route, hasRoute := strings.Cut(o.route, " ")
	if hasRoute {
		checks = append(checks, fmt.Sprintf(checkRoute, method, route))
	}
	return checks
}
