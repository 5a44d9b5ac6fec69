package tutorials

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

func TestTheTutorialsWorkAsTheyAreWritten(t *testing.T) {
	if need.Short(t) {
		t.Skip("builds the program")
	}
	t.Parallel()
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	program := peertest.Program(t)
	// The shell has no proxy, and a workspace reads the go.mod of modules that no build needs.
	out, err := exec.CommandContext(t.Context(), "go", "mod", "download").CombinedOutput()
	if err != nil {
		t.Fatalf("go mod download: %v\n%s", err, out)
	}
	for page, things := range map[string][]need.Thing{
		"docs/tutorials/embed.md":   nil,
		"docs/tutorials/branch.md":  {need.Curl},
		"docs/tutorials/backup.md":  {need.Curl},
		"docs/tutorials/slatedb.md": {need.Curl, need.Python, need.SlateDBPython},
		"docs/tutorials/service.md": {need.Curl, need.CC, need.MinIO, need.PythonData, need.Django},
	} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			need.Ask(t, things...)
			t.Parallel()
			text, err := os.ReadFile(filepath.Join(source, page))
			if err != nil {
				t.Fatal(err)
			}
			follow(t, steps(forThisMachine(t, string(text), source)), newHome(t, program))
		})
	}
}

// The first tutorials get their package as the guides do, in place of the line that installs it.
func TestTheFirstTutorialsWorkAsTheyAreWritten(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	for _, name := range []string{"python.md", "node.md"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			page, err := os.ReadFile(filepath.Join(r.source, "docs/tutorials", name))
			if err != nil {
				t.Fatal(err)
			}
			all := steps(string(page))
			for i, s := range all {
				if strings.Contains(s.command, "/path/to/stardust/bindings/") {
					all[i].command = r.prepare(t, string(page))
				}
			}
			follow(t, all, newHome(t, r.program))
		})
	}
}

// forThisMachine gives a page free ports, and takes its downloads from the source tree.
func forThisMachine(t *testing.T, page, source string) string {
	t.Helper()
	free := make(map[string]string)
	page = regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(page, func(address string) string {
		if free[address] == "" {
			free[address] = peertest.Address(t)
		}
		return free[address]
	})
	return strings.NewReplacer(
		"$ go work init . /path/to/stardust\n", fmt.Sprintf("$ go work init . '%s'\n", source),
		"$ python3 -m venv venv && . venv/bin/activate && pip install slatedb==0.17.0\n", fmt.Sprintf("$ export PYTHONPATH='%s/bin/_slatedb'\n", source),
		"$ python3 -m venv venv && . venv/bin/activate && pip install -q django gunicorn /path/to/stardust/bindings/python\n", fmt.Sprintf(installForService, source),
	).Replace(page)
}

// The page downloads a real model. It gets its packages as the guides do.
func TestTheTutorialWithAModelWorksAsItIsWritten(t *testing.T) {
	need.NoRace(t)
	need.BeforeRelease(t)
	need.Ask(t, need.Curl, need.CC, need.MinIO, need.PythonModels)
	source, errSource := filepath.Abs("../..")
	page, errPage := os.ReadFile(filepath.Join(source, "docs/tutorials/lake.md"))
	kit.Must(t, errSource, errPage)
	install := strings.ReplaceAll(fmt.Sprintf(strings.Replace(withPython, "_python-data", "_python-models", 1), source, peertest.Library(t)), "\n", " && ")
	install += fmt.Sprintf("ln -s '%s/bin/minio' ~/go/bin && export MINIO_CI_CD=on", source)
	for _, variable := range os.Environ() { // those that lead to the hub
		if regexp.MustCompile(`(?i)^(HF_HUB_|HF_ENDPOINT|SSL_CERT_|REQUESTS_CA_|https_proxy|no_proxy)[^']*$`).MatchString(variable) {
			install += " '" + variable + "'"
		}
	}
	all := steps(forThisMachine(t, string(page), source))
	for i, s := range all {
		if strings.Contains(s.command, "pip install") {
			all[i].command = install + "\n"
		}
	}
	follow(t, all, newHome(t, peertest.Program(t)))
}

// installForService builds and installs the wheel as the page does, and takes the rest from bin/. Another
// user may own the source, so Go must not ask git about it. MinIO is told to reserve little memory.
const installForService = `$ ln -s '%[1]s'/bin/minio '%[1]s'/bin/_python-data/bin/python3 '%[1]s'/bin/_python-data/bin/gunicorn ~/go/bin \
	&& export PYTHONPATH=~/site:'%[1]s/bin/_django' PYTHONDONTWRITEBYTECODE=1 MINIO_CI_CD=on \
	&& GOFLAGS="$GOFLAGS -buildvcs=false" python3 -m pip install -q --no-index --no-cache-dir --root-user-action=ignore --target ~/site '%[1]s/bindings/python'
`

// newHome returns the home of a user who has run "go install".
func newHome(t *testing.T, program string) string {
	t.Helper()
	home := t.TempDir()
	if err := os.MkdirAll(filepath.Join(home, "go/bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(program, filepath.Join(home, "go/bin/stardust")); err != nil {
		t.Fatal(err)
	}
	return home
}

// environment is that of a new user, but for Go's caches and flags.
func environment(t *testing.T, home string) []string {
	t.Helper()
	// In this zone it is noon, so the backups of a tutorial fall on one day.
	zone := fmt.Sprintf("Etc/GMT%+d", time.Now().UTC().Hour()-12)
	env := []string{
		"HOME=" + home, "PATH=" + home + "/go/bin:" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(), "TZ=" + zone,
		"GOPROXY=off", "AWS_EC2_METADATA_DISABLED=true",
	}
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOFLAGS", "GOTOOLCHAIN", "CGO_ENABLED"} {
		value, err := exec.CommandContext(t.Context(), "go", "env", name).Output()
		if err != nil {
			t.Fatal(err)
		}
		env = append(env, name+"="+strings.TrimSpace(string(value)))
	}
	return env
}

// follow types the steps into one shell. Each must succeed, and print what its page shows.
func follow(t *testing.T, steps []step, home string) {
	t.Helper()
	if len(steps) == 0 {
		t.Fatal("the page has no commands")
	}
	outputs := t.TempDir()
	var script strings.Builder
	for i, s := range steps {
		fmt.Fprintf(&script, "exec >'%s/%d' 2>&1\n%s[ $? = 0 ] || exit\n", outputs, i, s.command)
	}
	script.WriteString(": >'" + outputs + "/done'\n")

	// A step that waits for a server would wait for ever if that had failed.
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-c", script.String())
	shell.Dir = home
	shell.Env = environment(t, home)
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	_ = shell.Wait()                                      // the outputs tell how far it came
	_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // its servers, if it has left any

	_, unfinished := os.Stat(outputs + "/done")
	for i, s := range steps {
		printed, err := os.ReadFile(fmt.Sprint(outputs, "/", i))
		if err != nil {
			t.Fatal(err)
		}
		_, noNext := os.Stat(fmt.Sprint(outputs, "/", i+1))
		if noNext != nil && unfinished != nil {
			t.Fatalf("line %d failed: %s%s", s.line, s.command, printed)
		}
		if !shows(s.output, string(printed)) {
			t.Errorf("line %d: %sprinted:\n%sbut the page shows:\n%s", s.line, s.command, printed, s.output)
		}
	}
}
