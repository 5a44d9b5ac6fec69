package slatedb_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
)

func TestPolarsAndDeltaLoseNoRowThroughTwoConsistentSidecars(t *testing.T) {
	python, tables := need.Program(t, need.PythonData), need.Program(t, need.Tables)
	runCases(t, map[string]func(*rig){"in turns": func(r *rig) {
		a, b := r.sidecar("--policy", "all", "--consistent"), r.sidecar("--policy", "all", "--consistent")
		run := func(life string) {
			script := exec.CommandContext(r.Context(), python, "tables.py", life, a.endpoint(), b.endpoint())
			script.Env = append(os.Environ(), "PYTHONPATH="+tables, "ACCESS_KEY="+sidecarAccess, "SECRET_KEY="+sidecarSecret, "AWS_EC2_METADATA_DISABLED=true")
			output, err := script.CombinedOutput()
			if err != nil {
				r.Fatalf("the %s table: %v\n%s", life, err, output)
			}
		}
		run("first")
		for object, err := range r.store.List(r.Context(), &objectstore.ListOptions{Prefix: "table/"}) {
			r.must(err)
			r.must(r.store.Delete(r.Context(), object.Path))
		}
		run("second")
		if a.counters().Counters.Hits == 0 || b.counters().Counters.Hits == 0 {
			r.Error("a sidecar has read no copy")
		}
	}})
}
