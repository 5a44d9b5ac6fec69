package faults

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestSimulationOfSalvage reuses a few names over and over, forgets now and then, and loses
// pages or their last writes. Salvage must always make a sound file, and the same tree
// whenever it says that nothing was lost.
func TestSimulationOfSalvage(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.SlowUnderWine(t)
	for seed := range need.Seeds(t, 6, 300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			u, random := newUser(t, nil), rand.New(rand.NewPCG(seed, 3))
			forgets := seed%3 > 0
			past := versions{}
			u.shuffle(random, 60, forgets, past)
			wasBefore, earlier := treeOf(t, u.DB), u.atRest()
			u.open(nil)
			u.shuffle(random, 40, forgets, past)
			want, extent, file := treeOf(t, u.DB), access.Engine(u.DB).Container.Reserved()[1], u.atRest()
			pages := min(extent.Size, pagesEnd(file)-firstPage) / container.PageSize
			for trial := range 20 {
				damaged, stale := bytes.Clone(file), trial%2 == 1
				for range (trial + 1) / 2 {
					at := extent.Offset + container.PageSize*random.Int64N(pages)
					if damaged[at] = ^file[at]; stale {
						copy(damaged[at:], earlier[at:][:container.PageSize])
					}
				}
				several := stale && trial > 1 // docs/repair.md and docs/limits.md have the two limits of this case
				got, report := u.salvageReport(damaged, !forgets && !several)
				// If the log and the nodes both went back, they agree on the earlier tree.
				same := maps.Equal(got, want) || several && maps.Equal(got, wasBefore)
				if report.Lossless() && !same || trial == 0 && !report.Lossless() {
					t.Errorf("trial %d: same tree %v, %d pages damaged, doubt %v", trial, same, report.DamagedPages, report.Doubt)
				}
				for path, d := range got {
					if !stale && !strings.HasPrefix(path, "lost+found") && past.promised(report, path, want[path]) != d {
						t.Errorf("trial %d: %s is wrong", trial, strings.ReplaceAll(path, " ", ""))
					}
				}
			}
		})
	}
}

// versions are the digests that nodes have had, by entity and revision.
type versions map[[2]int64]stardust.Digest

// promised returns what a salvaged file must have: its latest content, or the earlier version that the report names.
func (v versions) promised(report *stardust.SalvageReport, path string, latest stardust.Digest) stardust.Digest {
	for _, lost := range report.LostFiles {
		if lost.Path == "/"+path && lost.Earlier != 0 {
			return v[[2]int64{lost.Entity, lost.Earlier}]
		}
	}
	return latest
}

// shuffle makes random calls, some of which the tree refuses. Long names fill many pages.
func (u *user) shuffle(random *rand.Rand, calls int, forgets bool, past versions) {
	for range calls {
		var all []stardust.Entry
		for entry, err := range u.Tree().Walk(0) {
			u.must(nil, err)
			all = append(all, entry)
			past[[2]int64{entry.Record.Entity, entry.Record.Revision}] = entry.Record.Digest
		}
		node, in := all[random.IntN(len(all))].Record, all[random.IntN(len(all))]
		if in.Record.Kind == stardust.KindFile {
			in = all[0]
		}
		name := fmt.Sprintf("%300d", random.IntN(4))
		switch n := random.IntN(40); {
		case n < 12:
			_, _ = u.Tree().Put(path.Join(in.Path, name), strings.NewReader(fmt.Sprint(random.Uint64())), nil)
		case n < 18:
			_, _, _ = u.Tree().MakeDirectories(path.Join(in.Path, name))
		case n < 30:
			_, _ = u.Tree().Move(node.Entity, in.Record.Entity, name, 0, true)
		case n < 33:
			_ = u.Tree().Remove(node.Entity, 0)
		case n < 36:
			patch, err := stardust.Parse(fmt.Appendf(nil, "{size %d}", n), stardust.DUST)
			u.must(nil, err)
			_, _ = u.Patch(node.Entity, patch, 0)
		case n < 38:
			_ = u.SetTag(u.Context(), fmt.Sprint("tag", n), node.Revision)
		case n < 39:
			_, _, _ = u.Tree().MakeDirectories("lost+found")
		case forgets:
			u.must(u.Forget(u.Context(), &stardust.ForgetOptions{KeepLast: 1 + random.IntN(3)}))
		}
	}
}

// replayLog applies the log to empty tables, as a clone does.
func (u *user) replayLog() error {
	to, err := catalog.Open("file::memory:", catalog.Options{})
	if err != nil {
		return err
	}
	defer to.Close()
	return access.Engine(u.DB).Catalog.Read(u.Context(), catalog.Live, func(v *catalog.View) error {
		return to.Write(u.Context(), func(tx *catalog.Tx) error {
			var all []error
			ok := func(err error) bool { all = append(all, err); return err == nil }
			ok(v.Payloads(0, func(p *catalog.Payload) bool {
				return ok(tx.Replay(nil, []catalog.Manifest{{Row: p.ID, Digest: p.Digest}}))
			}))
			ok(v.Transactions(0, func(tr *catalog.Transaction) bool { return ok(tx.Apply(tr)) }))
			return errors.Join(all...)
		})
	})
}
