package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// The commands and flags used in deploy/ exist.
func TestWhatIsDeployedCanBeStarted(t *testing.T) {
	read := func(name, line string) string {
		text, err := os.ReadFile(filepath.Join("..", "..", "deploy", name))
		if err != nil {
			t.Fatal(err)
		}
		match := regexp.MustCompile(`(?m)^` + line + `(.*)$`).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s has no line %s", name, line)
		}
		return string(match[1])
	}
	if user, volume := read("Containerfile", "USER "), read("Containerfile", "VOLUME "); read("Containerfile", "COPY --chown=") != user+" data "+volume {
		t.Errorf("the image does not create %s for the user %s", volume, user)
	}
	if run := read("Containerfile", "#   podman run "); !strings.Contains(run, ":/secrets:U ") {
		t.Errorf("the server cannot keep share links in its accounts file: podman run %s", run)
	}
	var image []string
	if err := json.Unmarshal([]byte(read("Containerfile", "CMD ")), &image); err != nil {
		t.Fatal(err)
	}
	for name, args := range map[string][]string{"the image": image, "the unit": strings.Fields(read("stardust.service", "ExecStart=/usr/local/bin/stardust "))} {
		serve := findCommand(t, "serve")
		if err := serve.ParseFlags(args[1:]); err != nil || args[0] != "serve" || len(serve.Flags().Args()) != 1 {
			t.Errorf("%s: %q: %v", name, args, err)
		}
	}
	const unit = "stardust-mirror.service"
	flags := strings.Replace(read(unit, "ExecStart=/usr/local/bin/stardust mirror serve "), "$MIRROR_FLAGS", read(unit, "#   MIRROR_FLAGS="), 1)
	sidecar := findCommand(t, "mirror", "serve")
	if err := sidecar.ParseFlags(strings.Fields(flags)); err != nil || !sidecar.Flags().Changed("upstream") {
		t.Errorf("%s: %q: %v", unit, flags, err)
	}
}

// systemd gives a unit's directory, with all that is in it, to the unit's user.
func TestNoUnitHasADirectoryInsideAnothers(t *testing.T) {
	units, _ := filepath.Glob(filepath.Join("..", "..", "deploy", "*.service"))
	owners := map[string]string{}
	for _, unit := range units {
		text, err := os.ReadFile(unit)
		if err != nil {
			t.Fatal(err)
		}
		for _, top := range regexp.MustCompile(`(?m)^\w+Directory=[^/\s]+`).FindAllString(string(text), -1) {
			if owners[top] != "" {
				t.Errorf("%s and %s both have %s", owners[top], unit, top)
			}
			owners[top] = unit
		}
	}
	if len(owners) < 2 {
		t.Errorf("found only %v", owners)
	}
}

func TestSystemdAcceptsTheUnit(t *testing.T) {
	wantSystemdToAccept(t, "stardust.service")
	wantSystemdToAccept(t, "stardust-mirror.service")
}

func wantSystemdToAccept(t *testing.T, name string) {
	t.Helper()
	analyze := need.Program(t, need.Systemd)
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	// The unit must name a program that exists; it is not started.
	unit := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(unit, []byte(strings.ReplaceAll(string(text), "/usr/local/bin/stardust", analyze)), 0o644); err != nil {
		t.Fatal(err)
	}
	// A misspelled setting is only a warning.
	out, err := exec.CommandContext(t.Context(), analyze, "verify", unit).CombinedOutput()
	if err != nil || strings.Contains(string(out), name) {
		t.Errorf("%v\n%s", err, out)
	}
}

func findCommand(t *testing.T, names ...string) *cobra.Command {
	t.Helper()
	cmd, _, err := newRootCommand(cli.NewEnv()).Find(names)
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}
