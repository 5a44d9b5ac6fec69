package kit

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// childVariable has the name of the test that a child process runs, and its arguments, a line each.
const childVariable = "STARDUST_TEST_CHILD"

// Child returns the command that runs one test of this package in another process. That test gets
// the arguments from [ChildArgs]; none may have a line break. The process is killed when t ends.
func Child(t testing.TB, test string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+test+"$", "-test.timeout=15m")
	cmd.Env = append(os.Environ(), childVariable+"="+strings.Join(append([]string{test}, args...), "\n"))
	return cmd
}

// IsChild reports whether [Child] has started this process for this test.
func IsChild(t testing.TB) bool {
	test, _, _ := strings.Cut(os.Getenv(childVariable), "\n")
	return test == t.Name()
}

// ChildArgs returns the arguments that [Child] was given. In any other process it skips the test.
func ChildArgs(t testing.TB) []string {
	t.Helper()
	if !IsChild(t) {
		t.Skip("runs as the child process of another test")
	}
	return strings.Split(os.Getenv(childVariable), "\n")[1:]
}

// Run runs a command that must succeed, and returns its standard output.
func Run(t testing.TB, cmd *exec.Cmd) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return out
}
