package bucketdb

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/need"
)

// bug is a wrong text in place of a right one, and the simulation that must notice it.
type bug struct {
	name, simulation   string
	file, right, wrong string
}

func bugs() []bug {
	const pushes, live = "TestSimulation", "TestSimulationOfLiveDatabases"
	const appending = "internal/batchlog/append.go"
	return []bug{
		{"a lost race counts as won", pushes, appending, "bytes.Equal(there, sent)", "bytes.Equal(there, there)"},
		{
			"batches replace what is there", pushes, appending,
			"Path(n), objectstore.Bytes(data), &objectstore.PutOptions{Mode: objectstore.Create}", "Path(n), objectstore.Bytes(data), nil",
		},
		{"a batch that may still arrive counts as failed", pushes, appending, "late = late || objectstore.MayTakeEffect(err) ||", "late = late ||"},
		{"rows name chunks that are not written yet", pushes, "push.go", "if end.Chunk == p.goal.Chunk {", "if true {"},
		{"a push forgets the horizon", pushes, "bucket.go", "next.Identity, next.Previous = b.identity, last.Sum", "next.Identity, next.Previous, next.Horizon = b.identity, last.Sum, 0"},
		{"a lost pack counts as written", pushes, "packer.go", "ErrNotFound):\n\t\treturn err", "ErrNotFound):\n\t\treturn nil"},
		{"names of packs ignore the horizon", pushes, "packer.go", "uint64(horizon)+1", "0"},
		{"GC writes no horizon", pushes, "gc.go", "for len(c.garbage) > 0 {", "for false {"},
		{"GC deletes what was named meanwhile", pushes, "gc.go", "delete(c.garbage, p.Name)", ""},
		{"GC deletes nothing", pushes, "gc.go", "err = c.remove(ctx);", ""},
		{"an unknown outcome is reported as not written", live, "upstream.go", "Code: CodeUnknownOutcome", "Code: CodeNotWritten"},
		{"a write that only the bucket has is reported as not written", live, "upstream.go", "Code: CodeNotHere", "Code: CodeNotWritten"},
		{"a write is refused on stale state", live, "upstream.go", "return outcome(l.latest(ctx))", "return nil"},
		{"a file that fell behind counts as current", live, "upstream.go", "if before != l.end() {", "if false {"},
		{"a sync ends after one batch", live, "upstream.go", "came && err == nil; {", "came && err == nil; came = false {"},
	}
}

// TestSimulationsCatchPlantedBugs compiles the package with one bug at a time and expects
// a simulation to name a seed. That takes STARDUST_LONG=1; without it, the test only checks
// that each bug can still be planted.
func TestSimulationsCatchPlantedBugs(t *testing.T) {
	need.Long(t)
	violation := regexp.MustCompile(`seed \d+: .{1,120}`)
	for _, b := range bugs() {
		t.Run(b.name, func(t *testing.T) {
			overlay := b.plant(t)
			if os.Getenv("STARDUST_LONG") == "" {
				return
			}
			out, err := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", "^"+b.simulation+"$", ".").CombinedOutput()
			if err == nil || !violation.Match(out) {
				t.Fatalf("not caught: %v\n%s", err, out)
			}
			t.Logf("%s", violation.Find(out))
		})
	}
}

// plant returns the path of an overlay for the go command, in which the file has the bug.
func (b *bug) plant(t *testing.T) string {
	t.Helper()
	source, err := os.ReadFile(b.file)
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(source), b.right); n != 1 {
		t.Fatalf("%s has %q %d times: adapt the bug to the code", b.file, b.right, n)
	}
	dir := t.TempDir()
	planted, overlay := filepath.Join(dir, filepath.Base(b.file)), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {b.file: planted}})
	if err = errors.Join(err,
		os.WriteFile(planted, []byte(strings.Replace(string(source), b.right, b.wrong, 1)), 0o600),
		os.WriteFile(overlay, replace, 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return overlay
}
