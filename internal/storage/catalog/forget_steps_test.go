package catalog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// twin is one of two catalogs with the same random history.
type twin struct {
	*Catalog
	past    *past
	digests []digest.Digest
	states  map[int64]string // of the revisions that are left
}

func newTwin(t *testing.T, seed uint64) *twin {
	w := &twin{Catalog: openTest(t), states: map[int64]string{}}
	w.past = &past{rand.New(rand.NewPCG(seed, 8)), 1, map[int64]map[string]bool{}, map[string]bool{}, nil}
	for i := range byte(20) {
		w.digests = append(w.digests, publish(t, w.Catalog, i+1))
	}
	for range 40 {
		w.past.step(t, w.Catalog, w.digests)
		w.states[w.past.next-1] = stateAt(t, w.Catalog, w.past.next-1)
	}
	return w
}

// Each step leaves a valid history, and all of them leave the rows that one forget does.
func TestStepsEndWhereOneForgetDoes(t *testing.T) {
	need.SlowUnderWine(t)
	for seed := range uint64(6) {
		whole, stepwise, where := newTwin(t, seed), newTwin(t, seed), fmt.Sprint("seed ", seed)
		keep := slices.DeleteFunc(slices.Clone(whole.past.ids), func(id int64) bool {
			return id != whole.past.next-1 && whole.past.random.IntN(5) > 0
		})
		write(t, whole.Catalog, func(tx *Tx) error {
			f, err := tx.Forgetting(keep, Exceptions{}, Also{})
			if err != nil {
				return err
			}
			return tx.Forget(f)
		})
		var steps *Steps
		read(t, stepwise.Catalog, Live, func(v *View) error {
			f, err := v.Forgetting(keep, Exceptions{}, Also{})
			if err == nil {
				steps, err = v.Plan(f, 4+int(seed), func(int64) bool { return false })
			}
			return err
		})
		if steps.Left() < 3 {
			t.Fatalf("%s: only %d steps", where, steps.Left())
		}
		for steps.Left() > 0 {
			stepwise.step(t, steps)
			checkPast(t, stepwise.Catalog, stepwise.past, stepwise.states, where)
		}
		replayed(t, stepwise.Catalog, where)
		got, want := stepwise.everything(t), whole.everything(t)
		if got != want {
			t.Errorf("%s: the steps leave\n%s, and one forget\n%s", where, got, want)
		}
	}
}

func (w *twin) step(t *testing.T, steps *Steps) {
	var step *Forgetting
	var mark ForgetMark
	write(t, w.Catalog, func(tx *Tx) (err error) {
		step, err = steps.Confirm(tx, func(int64) bool { return false })
		if err == nil {
			err = tx.Forget(step)
		}
		if err == nil {
			mark, err = tx.ForgetMark()
		}
		return err
	})
	steps.Done(step, mark)
	maps.DeleteFunc(w.states, func(id int64, _ string) bool { return step.dropped.Has(id) })
}

// everything describes the rows, the log, the gaps and the payloads.
func (w *twin) everything(t *testing.T) string {
	all := tables(t, w.Catalog)
	read(t, w.Catalog, Live, func(v *View) error {
		gaps, err := v.Gaps()
		all += fmt.Sprintln(gaps, err)
		err = v.Transactions(1, func(tr *Transaction) bool {
			all += fmt.Sprintln(*tr)
			return true
		})
		if err != nil {
			return err
		}
		return v.Payloads(0, func(p *Payload) bool {
			all += fmt.Sprintln(p.ID)
			return true
		})
	})
	return all
}

func TestStepsThatRewriteALongRecordAreFew(t *testing.T) {
	const files, changes = 4000, 40
	c := openTest(t)
	first, second := publish(t, c, 1), publish(t, c, 2)
	var facts []Fact
	for entity := range int64(files) {
		name := fmt.Sprintf("%x", noise.Bytes(uint64(entity), 32))
		facts = append(append(facts, node(entity+1, 0, name)...), Digest(entity+1, AttributeDigest, first))
	}
	apply(t, c, files+1, facts...)
	for i := range int64(changes) {
		apply(t, c, files+2+i, Digest(i+1, AttributeDigest, second))
	}
	read(t, c, Live, func(v *View) error {
		f, err := v.Forgetting([]int64{files + 1 + changes}, Exceptions{}, Also{})
		if err != nil {
			return err
		}
		steps, err := v.Plan(f, 2, func(int64) bool { return false })
		if err == nil && (steps.Left() < 2 || steps.Left() > 5) {
			t.Errorf("%d steps", steps.Left())
		}
		return err
	})
}
