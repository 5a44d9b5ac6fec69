package simtest_test

import (
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

func TestTheSimulationCatchesPlantedBugs(t *testing.T) {
	need.Long(t)
	for name, bug := range map[string]plant.Bug{
		"a stale copy is never dropped": {
			File: "../../evict.go", Right: "!= why.entry ||", Wrong: "!= why.entry || why.cause == causeOverwrittenByOthers ||",
		},
		"every answer drops the copy": {
			File: "../../stale.go", Right: " && source.Differs(e.Meta(path), result.Meta)", Wrong: "",
		},
		"the earlier object file stays until the rename": {
			File: "../local/stage.go", Right: "err := s.removeOldObjectFile();", Wrong: "err := error(nil);",
		},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestEverySeedKeepsTheGuarantees") })
	}
}
