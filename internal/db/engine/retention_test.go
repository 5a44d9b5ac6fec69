package engine

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// writeDays makes commits during some days that end now: changes in two directories, tags, and runs.
// With wrongClocks, some are dated far ahead or back.
func writeDays(tx *catalog.Tx, random *rand.Rand, now time.Time, wrongClocks bool) error {
	const commits, days = 4000, 5 * 24 * time.Hour
	directory := func(entity int64, name string) []catalog.Fact {
		return catalog.AppendNodeChange(nil, new(catalog.Node), &catalog.Node{Entity: entity, Name: name})
	}
	err := tx.Apply(&catalog.Transaction{ID: 3, Time: now.Add(-days), Facts: append(directory(1, "a"), directory(2, "b")...)})
	for id := int64(4); id < commits && err == nil; id += 1 + random.Int64N(2) {
		t := &catalog.Transaction{ID: id, Time: now.Add(-days + days/commits*time.Duration(id))}
		t.Facts = []catalog.Fact{catalog.JSONFact(1+random.Int64N(2), "color", fmt.Append(nil, id))}
		switch kind := random.IntN(200); {
		case kind < 10:
			t.Facts = []catalog.Fact{catalog.JSONFact(catalog.Root, tree.AttributeMessage, fmt.Append(nil, id))}
		case kind < 12:
			info := tree.RunInfo{ID: fmt.Sprint(id), Finished: true, Host: fmt.Sprint(kind), Destinations: []string{"/a"}}
			value, _ := json.Marshal(info)
			t.Facts = append(t.Facts, catalog.JSONFact(catalog.Root, info.Attributes()[0], value))
		case kind < 16 && wrongClocks:
			t.Time = t.Time.Add(time.Duration(random.IntN(3000)-2000) * []time.Duration{time.Minute, 24 * time.Hour}[random.IntN(2)])
		}
		err = tx.Apply(t)
	}
	return err
}

// forgottenRevisions returns the revisions that a pass forgets under some rules, those that a decision from all
// revisions forgets, and how many the pass has read.
func forgottenRevisions(t *testing.T, e *Engine, rules retain.Rules) (skimmed, whole []int64, read int) {
	t.Helper()
	kit.Must(t, e.Catalog.Write(t.Context(), func(tx *catalog.Tx) error {
		last, err := tx.LastRevision()
		kit.Must(t, err)
		value, _ := json.Marshal(rules)
		kit.Must(t, tx.Apply(&catalog.Transaction{ID: last + 1, Time: e.options.Now(), Facts: []catalog.Fact{catalog.JSONFact(catalog.Root, tree.AttributePolicy, value)}}))
		choice, err := e.chooseRetainedRevisions(&tx.View, &ForgetOptions{UsesStoredRules: true, isBackground: true})
		kit.Must(t, err)
		history, _, err := readHistory(&tx.View, rules, catalog.RevisionSampling{})
		kit.Must(t, err)
		all, err := retain.Decide(history, retain.Request{Rules: rules, Now: e.options.Now(), Unattended: true})
		kept := choice.keptRevisions()
		for i, commit := range history.Commits {
			_, listed := slices.BinarySearch(kept, commit.ID)
			if !listed && commit.ID < kept[len(kept)-1] {
				skimmed = append(skimmed, commit.ID)
			}
			if all.Reasons[i] == nil {
				whole = append(whole, commit.ID)
			}
		}
		read = len(choice.Commits)
		return err
	}))
	return skimmed, whole, read
}

func TestAPassThatSkimsTakesNothingThatTheRulesKeep(t *testing.T) {
	const window = 100 * time.Hour
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	for seed := range uint64(3) {
		e := openEngine(t, filepath.Join(t.TempDir(), "db"), false, func() time.Time { return now })
		wrongClocks := seed > 0
		kit.Must(t, e.Catalog.Write(t.Context(), func(tx *catalog.Tx) error {
			return writeDays(tx, rand.New(rand.NewPCG(seed, 71)), now, wrongClocks)
		}))
		for _, rules := range []retain.Rules{
			{Within: window},
			{Within: window, Last: 300, Hourly: 105},
			{Within: window, Daily: 6, Yearly: 2},
			{Within: window, In: map[string]retain.Policy{"/b": {Within: window + 5*time.Hour, Last: 3}}},
		} {
			skimmed, whole, read := forgottenRevisions(t, e, rules)
			more := slices.DeleteFunc(slices.Clone(skimmed), func(id int64) bool { return slices.Contains(whole, id) })
			if len(more) > 0 || len(skimmed) < 200 || !wrongClocks && (len(skimmed) < len(whole)-2 || read > 1700) {
				t.Errorf("seed %d, %v: after reading %d revisions it takes %d, not %d; the rules keep %v", seed, rules, read, len(skimmed), len(whole), more)
			}
		}
	}
}
