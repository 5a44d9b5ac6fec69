package compat

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

var must = kit.Must

// program runs the command in a directory.
type program struct {
	t         *testing.T
	path, dir string
}

// try runs a command and returns its standard output and exit code.
func (p program) try(input []byte, args ...string) (stdout []byte, code int, err error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(p.t.Context(), p.path, args...)
	cmd.Dir, cmd.Stdin, cmd.Stderr = p.dir, bytes.NewReader(input), &stderr
	cmd.Env = []string{"HOME=" + filepath.Join(p.dir, "home"), "TMPDIR=" + os.TempDir()}
	if stdout, err = cmd.Output(); err != nil {
		err = fmt.Errorf("stardust %s: %w\n%s%s", strings.Join(args, " "), err, stdout, &stderr)
	}
	return stdout, cmd.ProcessState.ExitCode(), err
}

// run is try for a command that must succeed.
func (p program) run(args ...string) []byte {
	p.t.Helper()
	stdout, _, err := p.try(nil, args...)
	must(p.t, err)
	return stdout
}

// serve runs a command that takes an address as its last argument, and returns its URL.
func (p program) serve(args ...string) string {
	return "http://" + peertest.Start(p.t, func(host, port string) []string {
		return append(append([]string{p.path}, args...), net.JoinHostPort(host, port))
	})
}

func (p program) write(name, text string) {
	p.t.Helper()
	name = filepath.Join(p.dir, name)
	must(p.t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o777), os.WriteFile(name, []byte(text), 0o666)))
}

func request(t *testing.T, method, url, body string) (status int, answer []byte) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	response, err := http.DefaultClient.Do(r)
	must(t, err)
	defer response.Body.Close()
	answer, err = io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, answer
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
}
