package tutorials

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// All pods begin at once on an empty bucket, and are then replaced as in a rolling update.
func TestTheCommandLineOfTheDeploymentServesAsOneMachine(t *testing.T) {
	need.NoRace(t)
	if need.Short(t) {
		t.Skip("builds the program")
	}
	f := newFleet(t)
	f.run("stardust create " + f.url())
	command, defaults := readContainerfile(t)
	replicas, settings := readDeployment(t, f.endpoint)
	startPod := func() *machine {
		m := &machine{dir: t.TempDir(), address: peertest.Address(t)}
		m.cmd = exec.Command(command[0], command[1:]...)
		own := []string{"ADDRESS=" + m.address, "MEDIA_DATABASE=" + m.dir + "/data/media.stardust", "GUNICORN_CMD_ARGS=--pid pid"}
		f.launch(m, slices.Concat(defaults, settings, own)...)
		return m
	}
	var pods []*machine
	for range replicas {
		pods = append(pods, startPod())
	}
	if len(pods) < 2 {
		t.Fatalf("the Deployment has %d replicas", replicas)
	}

	invoices := 0
	for range replicas {
		pods = append(pods, startPod())
		for _, pod := range pods {
			kit.Eventually(t, "a ready pod", func() bool { return kit.Listens(t.Context(), pod.address) })
		}
		f.end(pods[0], bySIGTERM)
		pods = pods[1:]
		for i, pod := range pods {
			invoices++
			number, err := pod.ask("POST", "invoice", "text/plain", strings.NewReader(pod.address))
			kit.Must(t, err)
			text, err := pods[(i+1)%len(pods)].ask("GET", fmt.Sprint("media/invoices/", invoices), "", nil)
			kit.Must(t, err)
			if number != fmt.Sprintln(invoices) || text != pod.address {
				t.Fatalf("invoice %d from %s has the number %q, and the next pod reads %q", invoices, pod.address, number, text)
			}
		}
	}
}

func readContainerfile(t *testing.T) (command, env []string) {
	text, err := os.ReadFile("../../deploy/service/Containerfile")
	kit.Must(t, err)
	for line := range strings.Lines(string(text)) {
		instruction, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch instruction {
		case "ENV":
			env = append(env, value)
		case "CMD":
			kit.Must(t, json.Unmarshal([]byte(value), &command))
		}
	}
	return command, env
}

// readDeployment returns the container's variables, with its bucket at the test's endpoint.
func readDeployment(t *testing.T, endpoint string) (replicas int, env []string) {
	type container struct {
		Env []struct{ Name, Value string }
	}
	var deployment struct {
		Spec struct {
			Replicas int
			Template struct {
				Spec struct{ Containers [1]container }
			}
		}
	}
	text, err := os.ReadFile("../../deploy/service/deployment.yaml")
	kit.Must(t, err)
	kit.Must(t, yaml.Unmarshal(text, &deployment))
	for _, variable := range deployment.Spec.Template.Spec.Containers[0].Env {
		if strings.HasPrefix(variable.Value, "s3://") {
			variable.Value += "?path-style=true&endpoint=" + endpoint
		}
		env = append(env, variable.Name+"="+variable.Value)
	}
	return deployment.Spec.Replicas, env
}
