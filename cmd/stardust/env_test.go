package main

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// testEnv returns an environment for commands run in the test's process. Their output
// goes to the builder; e.err is a separate builder.
func testEnv() (*env, *strings.Builder) {
	out := &strings.Builder{}
	return &env{Opener: open.Opener{Terminal: ui.Terminal{In: strings.NewReader(""), Out: bufio.NewWriter(out), Err: &strings.Builder{}, Now: time.Now}}}, out
}

// saved returns a new file with the data.
func saved(t *testing.T, data string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "saved")
	if err := os.WriteFile(file, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
