package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// updateVariable asks to regenerate the OpenAPI document, the TypeScript types and the
// page's copy of the client.
const updateVariable = "STARDUST_UPDATE_TYPESCRIPT"

// longVariable enables slow tests.
const longVariable = "STARDUST_LONG"

func openDB(t *testing.T) *stardust.DB {
	t.Helper()
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// run runs a command in the client's directory and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = "typescript"
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// tool returns a program that npm installed for the client.
func tool(name string) string { return filepath.Join("node_modules", ".bin", name) }

// checkCurrent checks that a generated file holds want, or rewrites it on request.
func checkCurrent(t *testing.T, path string, want []byte) {
	t.Helper()
	if os.Getenv(updateVariable) != "" {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(readFile(t, path), want) {
		t.Errorf("%s is stale: %s=1 go test ./client rewrites it", path, updateVariable)
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// The OpenAPI document next to the TypeScript client matches the server's. The types
// are generated from it when long tests are enabled.
func TestTheTypeScriptClientIsOfThisInterface(t *testing.T) {
	answer := httptest.NewRecorder()
	server.NewSite(openDB(t), &server.Options{Uploads: t.TempDir()}).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/v1/openapi.json", nil))
	var document bytes.Buffer
	if err := json.Indent(&document, answer.Body.Bytes(), "", " "); err != nil {
		t.Fatal(err)
	}
	document.WriteByte('\n')
	checkCurrent(t, filepath.Join("typescript", "openapi.json"), document.Bytes())
	if os.Getenv(updateVariable) == "" && os.Getenv(longVariable) == "" {
		return
	}
	need.Ask(t, need.Node, need.TypeScript)
	schema := filepath.Join(t.TempDir(), "schema.d.ts")
	run(t, tool("openapi-typescript"), "openapi.json", "--output", schema)
	checkCurrent(t, filepath.Join("typescript", "src", "schema.d.ts"), readFile(t, schema))
}

// The client compiles, with every check, to the copy that the page runs, and drives
// every operation of a real server. So does a client made from the document alone.
func TestTheTypeScriptClientWorks(t *testing.T) {
	if need.Short(t) {
		t.Skip("compiles TypeScript")
	}
	need.Ask(t, need.TypeScript)
	node := need.Program(t, need.Node)
	out := t.TempDir()
	readFile(t, filepath.Join("typescript", "src", "index.ts"))                        // so that an edit invalidates go test's cached result
	run(t, node, "--no-opt", tool("tsc"), "-p", "tsconfig.test.json", "--outDir", out) // too short a run for optimizing to pay
	const header = "// Code generated from client/typescript/src/index.ts. DO NOT EDIT.\n"
	compiled := append([]byte(header), readFile(t, filepath.Join(out, "src", "index.js"))...)
	checkCurrent(t, filepath.Join("..", "internal", "gateway", "web", "static", "vendor", "stardust.js"), compiled)
	if err := os.WriteFile(filepath.Join(out, "package.json"), []byte(`{"type":"module"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	modules, err := filepath.Abs(filepath.Join("typescript", "node_modules"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(modules, filepath.Join(out, "node_modules")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"client", "generated"} {
		t.Run(name, func(t *testing.T) {
			readFile(t, filepath.Join("typescript", "test", name+".ts")) // for go test's cache, as above
			drive(t, node, filepath.Join(out, "test", name+".js"))
		})
	}
}

// drive runs a script with the address and a token of a fresh server.
func drive(t *testing.T, node, script string) {
	t.Helper()
	people, err := accounts.Open(filepath.Join(t.TempDir(), "accounts"), true)
	if err != nil {
		t.Fatal(err)
	}
	token, err := people.AddToken(accounts.Token{Name: "program", Write: true}, false)
	if err == nil {
		err = people.SetUser(accounts.User{Name: "ann"}, "correct horse")
	}
	if err != nil {
		t.Fatal(err)
	}
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	site := server.NewSite(openDB(t), &server.Options{Accounts: people, Uploads: filepath.Join(t.TempDir(), "uploads"), Closing: ctx.Done()})
	served := make(chan error, 1)
	go func() { served <- server.NewServer([]*server.Site{site}, nil).Serve(ctx, listener) }()
	t.Logf("%s", run(t, node, script, "http://"+listener.Addr().String(), token))
	cancel()
	if err := <-served; err != nil {
		t.Error(err)
	}
}
