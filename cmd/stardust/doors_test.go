package main

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/plant"
)

// The model test across the doors. A seed mixes commands, the API, S3, WebDAV, the mount and a
// stored policy on one database, under a clock that the test moves.
//
//   - doors_world_test.go has the database, its server and the ways to reach them.
//   - doors_steps_test.go has what a seed may do.
//   - doors_oracle_test.go knows what must stay, and checks it after each step.

const doorSteps = 40

func TestHistoryHoldsAcrossTheDoors(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.NotOnWindows(t, need.NoGuests)
	kit.EachSeed(t, need.Seeds(t, 12, 2000), func(t *testing.T, seed uint64) {
		m := newModel(newWorld(t, fmt.Sprint("seed ", seed)), rand.New(rand.NewPCG(seed, 33)))
		for range doorSteps {
			m.step()
		}
		m.end()
	})
}

// Each bug breaks one of the rules of docs/retention.md.
func TestTheDoorsCatchPlantedBugs(t *testing.T) {
	need.Long(t)
	const root = "../../"
	for name, bug := range map[string]plant.Bug{
		"deleting a version erases it": {
			File:  root + "gateway/dbstore/deleteversions.go",
			Right: "marks = append(marks, s.deletion(path, record))",
			Wrong: "_, _ = s.db.ForgetVersions(ctx, []stardust.Record{record})",
		},
		"a key sees what its directory held elsewhere": {
			File: root + "gateway/dbstore/history.go", Right: "if !grant.From(ctx).Bounded() {", Wrong: "if true {",
		},
		"a version is listed wherever it was": {
			File: root + "history/scope.go", Right: "	if !within {", Wrong: "	if !within && false {",
		},
		"settings travel with a copy": {
			File: root + "internal/db/tree/attributes.go", Right: "return attributes.IsBucketSetting(m.Name)", Wrong: "return false",
		},
		"hosts share a series": {
			File: root + "internal/db/engine/retention.go", Right: "Host: row.Host, ", Wrong: "",
		},
		"puts are no series": {
			File: root + "internal/db/engine/retention.go", Right: ", Files: row.Files", Wrong: "",
		},
		"each commit of a command is a run": {
			File: root + "internal/db/retain/decide.go", Right: "ended[run.ID] = true", Wrong: "",
		},
		"age counts from a state's beginning": {
			File: root + "internal/db/retain/window.go", Right: "order[i+1].time.Sub(start)", Wrong: "state.time.Sub(start)",
		},
		"runs are ordered by their commits": {
			File: root + "internal/db/retain/count.go", Right: "cmp.Or(a.time.Compare(b.time), cmp.Compare(a.index, b.index))", Wrong: "cmp.Compare(a.index, b.index)",
		},
		"a server leaves no day": {
			File: root + "internal/db/retain/policy.go", Right: "p.Within == 0 && unattended", Wrong: "false",
		},
		"readers in other processes are not seen": {
			File: root + "internal/storage/container/pins.go", Right: "_ = c.locks.Set(at, false)", Wrong: "",
		},
		"a link keeps nothing": {
			File: root + "gateway/server/link.go", Right: "link.At != 0 && !fate.gone", Wrong: "false && !fate.gone",
		},
		"the state shared with a replica goes": {
			File: root + "internal/db/engine/pins.go", Right: "if !detaching.takes(b) {", Wrong: "if false {",
		},
		"a purge leaves upload parts": {
			File: root + "internal/db/engine/forget.go", Right: "			rows = append(rows, p.ID)\n", Wrong: "			_ = p\n",
		},
		"a purge leaves names in runs": {
			File: root + "internal/db/engine/forget.go", Right: "f.also = r.Purge.Also()", Wrong: "f.also = r.Purge.Also(); clear(f.also.Notes)",
		},
		"expiry is silent": {
			File: root + "maintain.go", Right: "	m.report(&x)\n", Wrong: "",
		},
		"new content keeps the old metadata": {
			File: root + "internal/db/commit/content.go", Right: "if attributes.WrittenOverS3(etag) {", Wrong: "if len(etag) < 0 {",
		},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestHistoryHoldsAcrossTheDoors") })
	}
}
