package catalog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// past writes random histories: nodes are created, changed, moved and removed, as are
// their attributes and the database's.
type past struct {
	random      *rand.Rand
	next        int64
	nodes       map[int64]map[string]bool // live, with their attributes
	annotations map[string]bool
	ids         []int64 // of transactions
}

func (p *past) step(t *testing.T, c *Catalog, digests []digest.Digest) {
	t.Helper()
	var facts []Fact
	any := func() (entity int64) {
		all := slices.Sorted(maps.Keys(p.nodes))
		return all[p.random.IntN(len(all))]
	}
	switch n := p.random.IntN(10); {
	case n < 3 || len(p.nodes) == 0:
		facts = append(node(p.next, 0, fmt.Sprint("n", p.next)), DigestFact(p.next, AttributeDigest, digests[p.random.IntN(len(digests))]))
		p.nodes[p.next] = map[string]bool{}
		p.next++
	case n < 5:
		facts = []Fact{DigestFact(any(), AttributeDigest, digests[p.random.IntN(len(digests))])}
	case n < 6:
		e := any()
		facts = []Fact{TextFact(e, AttributeName, fmt.Sprint("m", e, p.random.IntN(2)))}
	case n < 7:
		e := any()
		facts = []Fact{Retract(e, AttributeParent), Retract(e, AttributeName), Retract(e, AttributeDigest)}
		for _, name := range slices.Sorted(maps.Keys(p.nodes[e])) {
			facts = append(facts, Retract(e, name))
		}
		delete(p.nodes, e)
	case n < 9:
		e := any()
		name := []string{"color", "size"}[p.random.IntN(2)]
		if p.nodes[e][name] && p.random.IntN(2) == 0 {
			facts = []Fact{Retract(e, name)}
			delete(p.nodes[e], name)
		} else {
			facts = []Fact{JSONFact(e, name, fmt.Append(nil, p.random.IntN(9)))}
			p.nodes[e][name] = true
		}
	default:
		name := []string{"stardust/message", "stardust/tag/a"}[p.random.IntN(2)]
		if p.annotations[name] && p.random.IntN(2) == 0 {
			facts = []Fact{Retract(Root, name)}
			delete(p.annotations, name)
		} else {
			facts = []Fact{JSONFact(Root, name, fmt.Append(nil, p.random.IntN(9)))}
			p.annotations[name] = true
		}
	}
	apply(t, c, p.next, facts...)
	p.ids = append(p.ids, p.next)
	p.next++
}

// stateAt describes all that a view of a revision shows.
func stateAt(t *testing.T, c *Catalog, at int64) string {
	t.Helper()
	var b strings.Builder
	read(t, c, at, func(v *View) error {
		checkAgainstScan(t, v, Root, "")
		var nodes []Node
		if err := v.Children(Root, "", func(n *Node) bool { nodes = append(nodes, *n); return true }); err != nil {
			return err
		}
		slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.Entity, b.Entity) })
		nodes = append(nodes, Node{}) // the root's attributes
		for i := range nodes {
			fmt.Fprintf(&b, "%d %s %v r%d", nodes[i].Entity, nodes[i].Name, nodes[i].Digest[0], nodes[i].Revision)
			if err := v.Attributes(nodes[i].Entity, func(name string, value []byte) bool {
				fmt.Fprintf(&b, " %s=%s", name, value)
				return true
			}); err != nil {
				return err
			}
			b.WriteByte('\n')
		}
		return nil
	})
	return b.String()
}

// tables describes the rows of nodes, versions and attributes.
func tables(t *testing.T, c *Catalog) string {
	t.Helper()
	var b strings.Builder
	read(t, c, LatestRevision, func(v *View) error {
		for _, q := range []string{
			`SELECT entity, revision, until, removed, hex(name), payload FROM version ORDER BY entity, revision`,
			`SELECT entity, revision, parent, hex(name), payload, 0 FROM node ORDER BY entity`,
			`SELECT entity, hex(name), revision, until, hex(value), 0 FROM attribute ORDER BY entity, name, revision`,
		} {
			if err := v.conn.query(q, func(s *sqlite3.Stmt) (bool, error) {
				for i := range 6 {
					fmt.Fprint(&b, s.ColumnText(i), " ")
				}
				b.WriteByte('\n')
				return true, nil
			}); err != nil {
				return err
			}
		}
		return nil
	})
	return b.String()
}

// TestWhatIsKeptStaysAsItWas repeatedly forgets random revisions of random histories:
// kept revisions are unchanged, all others are reported as forgotten, the rows are
// clean, and replaying the remaining log produces the same rows.
func TestWhatIsKeptStaysAsItWas(t *testing.T) {
	need.SlowUnderWine(t)
	for seed := range uint64(15) {
		c := openTest(t)
		p := &past{rand.New(rand.NewPCG(seed, 7)), 1, map[int64]map[string]bool{}, map[string]bool{}, nil}
		var digests []digest.Digest
		for i := range byte(20) {
			digests = append(digests, publish(t, c, i+1))
		}
		unnamed := publish(t, c, 99)
		want := map[int64]string{}
		for round := range 3 {
			for range 15 {
				p.step(t, c, digests)
				want[p.next-1] = stateAt(t, c, p.next-1)
			}
			if seed%2 == 1 { // the forget then meets rows in their long forms
				write(t, c, older)
				kit.Must(t, migrateAgain(t, c))
			}
			var keep []int64
			for _, id := range slices.Sorted(maps.Keys(want)) {
				if id == p.next-1 || p.random.IntN(4) == 0 {
					keep = append(keep, id)
				} else {
					delete(want, id)
				}
			}
			var f *ForgetPlan
			write(t, c, func(tx *Tx) (err error) {
				if f, err = tx.PlanForget(keep, ForgetContentOptions{}, ExtraRemovals{}); err == nil {
					err = tx.Forget(f)
				}
				return err
			})
			// Republish removed payloads for later rounds.
			for i := range f.Payloads {
				publish(t, c, f.Payloads[i].Digest[0])
			}
			checkPast(t, c, p, want, fmt.Sprintf("seed %d, round %d", seed, round))
			read(t, c, LatestRevision, func(v *View) error { checkAnnotationRanges(t, v, fmt.Sprint("seed ", seed)); return nil })
		}
		read(t, c, LatestRevision, func(v *View) error {
			if _, found, err := v.Payload(unnamed); !found {
				t.Errorf("a payload that was never named is gone: %v", err)
			}
			return nil
		})
		replayed(t, c, seed%2 == 1, fmt.Sprintf("seed %d", seed))
	}
}

// checkAnnotationRanges reads all annotation values. Each must be in a kept revision, and must extend to the next
// value unless a kept revision lies between them.
func checkAnnotationRanges(t *testing.T, v *View, where string) {
	t.Helper()
	gaps, err := v.Gaps()
	if err != nil {
		t.Fatal(err)
	}
	var last AttributeRow
	err = v.AttributeRows(Root, "", func(a *AttributeRow) bool {
		if gaps.FirstKeptAtOrAfter(a.Revision) >= a.Until || last.Name == a.Name && last.Until != a.Revision && gaps.FirstKeptAtOrAfter(last.Until) >= a.Revision {
			t.Errorf("%s: the note %+v is left after %+v", where, a, last)
		}
		last = *a
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
}

func checkPast(t *testing.T, c *Catalog, p *past, want map[int64]string, where string) {
	t.Helper()
	kept := slices.Sorted(maps.Keys(want))
	for id := int64(1); id < p.next; id++ {
		i, exact := slices.BinarySearch(kept, id)
		var forgotten *ForgottenError
		err := c.Read(t.Context(), id, func(*View) error { return nil })
		switch {
		case exact:
			if got := stateAt(t, c, id); got != want[id] {
				t.Fatalf("%s: revision %d shows\n%s, and showed\n%s", where, id, got, want[id])
			}
		case errors.As(err, &forgotten):
			before := int64(0)
			if i > 0 {
				before = kept[i-1]
			}
			if forgotten.Before != before || forgotten.After != kept[i] {
				t.Errorf("%s: of %d it says: %v", where, id, forgotten)
			}
		case err != nil:
			t.Fatal(err)
		case slices.Contains(p.ids, id):
			t.Fatalf("%s: revision %d was forgotten, and can be read", where, id)
		}
	}
	read(t, c, LatestRevision, func(v *View) error {
		if _, err := v.Check(t.Context(), func(err error) { t.Errorf("%s: %v", where, err) }); err != nil {
			return err
		}
		for _, id := range p.ids {
			got, found, err := v.RevisionAt(time.Unix(id, 0), time.Now())
			_, kept := want[id]
			if forgotten := (*ForgottenError)(nil); errors.As(err, &forgotten) == kept || kept && (got != id || !found) {
				t.Errorf("%s: at the time of %d was %d, %v, %v", where, id, got, found, err)
			}
		}
		return nil
	})
}

// replayed applies the log to tables that have the payloads only.
func replayed(t *testing.T, c *Catalog, hasLongRows bool, where string) {
	t.Helper()
	to := openTest(t)
	var log []*Transaction
	read(t, c, LatestRevision, func(v *View) error {
		var payloads []Payload
		if err := v.Payloads(0, func(p *Payload) bool { payloads = append(payloads, *p); return true }); err != nil {
			return err
		}
		write(t, to, func(tx *Tx) error {
			for i := range payloads {
				if err := tx.InsertReplicatedContent(nil, []Manifest{{payloads[i].ID, payloads[i].Digest, 10, []ChunkRef{{1, 10}}}}); err != nil {
					return err
				}
			}
			return nil
		})
		return v.Transactions(1, func(tr *Transaction) bool { log = append(log, tr); return true })
	})
	for _, tr := range log {
		write(t, to, func(tx *Tx) error { return tx.Apply(tr) })
	}
	if hasLongRows {
		write(t, to, older)
		write(t, c, older)
	}
	if got, want := tables(t, to), tables(t, c); got != want {
		t.Errorf("%s: the log makes\n%s, the rows are\n%s", where, got, want)
	}
}

func TestAForgetFindsEveryNoteThatGoes(t *testing.T) {
	for seed := range uint64(10) {
		c, random := openTest(t), rand.New(rand.NewPCG(seed, 9))
		var ids []int64
		set := map[string]bool{}
		for round := range int64(6) {
			write(t, c, func(tx *Tx) (err error) {
				for id := 20*round + 1; id <= 20*round+20 && err == nil; id++ {
					name := []string{"a", "b", fileAttributeName}[random.IntN(3)]
					fact := JSONFact(Root, name, fmt.Append(nil, id))
					set[name] = !set[name] || random.IntN(2) == 0
					if !set[name] {
						fact = Retract(Root, name)
					}
					ids, err = append(ids, id), tx.Apply(&Transaction{ID: id, Facts: []Fact{fact}})
				}
				return err
			})
			ids = slices.DeleteFunc(ids, func(id int64) bool { return id != 20*round+20 && random.IntN(2) == 0 })
			write(t, c, func(tx *Tx) error {
				f, err := tx.PlanForget(ids, ForgetContentOptions{}, ExtraRemovals{})
				if err == nil {
					err = tx.Forget(f)
				}
				checkAnnotationRanges(t, &tx.View, fmt.Sprint("seed ", seed))
				return err
			})
		}
	}
}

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
			f, err := tx.PlanForget(keep, ForgetContentOptions{}, ExtraRemovals{})
			if err != nil {
				return err
			}
			return tx.Forget(f)
		})
		var steps *ForgetSteps
		read(t, stepwise.Catalog, LatestRevision, func(v *View) error {
			f, err := v.PlanForget(keep, ForgetContentOptions{}, ExtraRemovals{})
			if err == nil {
				steps, err = v.PlanSteps(f, 4+int(seed), func(int64) bool { return false })
			}
			return err
		})
		if steps.Remaining() < 3 {
			t.Fatalf("%s: only %d steps", where, steps.Remaining())
		}
		for steps.Remaining() > 0 {
			stepwise.step(t, steps)
			checkPast(t, stepwise.Catalog, stepwise.past, stepwise.states, where)
		}
		replayed(t, stepwise.Catalog, false, where)
		got, want := stepwise.everything(t), whole.everything(t)
		if got != want {
			t.Errorf("%s: the steps leave\n%s, and one forget\n%s", where, got, want)
		}
	}
}

func (w *twin) step(t *testing.T, steps *ForgetSteps) {
	var step *ForgetPlan
	var generation ForgetGeneration
	write(t, w.Catalog, func(tx *Tx) (err error) {
		step, err = steps.PrepareNextStep(tx, func(int64) bool { return false })
		if err == nil {
			err = tx.Forget(step)
		}
		if err == nil {
			generation, err = tx.ForgetGeneration()
		}
		return err
	})
	steps.MarkStepDone(step, generation)
	maps.DeleteFunc(w.states, func(id int64, _ string) bool { return step.droppedRevisions.Has(id) })
}

// everything describes the rows, the log, the gaps and the payloads.
func (w *twin) everything(t *testing.T) string {
	all := tables(t, w.Catalog)
	read(t, w.Catalog, LatestRevision, func(v *View) error {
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
		facts = append(append(facts, node(entity+1, 0, name)...), DigestFact(entity+1, AttributeDigest, first))
	}
	apply(t, c, files+1, facts...)
	for i := range int64(changes) {
		apply(t, c, files+2+i, DigestFact(i+1, AttributeDigest, second))
	}
	read(t, c, LatestRevision, func(v *View) error {
		f, err := v.PlanForget([]int64{files + 1 + changes}, ForgetContentOptions{}, ExtraRemovals{})
		if err != nil {
			return err
		}
		steps, err := v.PlanSteps(f, 2, func(int64) bool { return false })
		if err == nil && (steps.Remaining() < 2 || steps.Remaining() > 5) {
			t.Errorf("%d steps", steps.Remaining())
		}
		return err
	})
}

func FuzzRemoval(f *testing.F) {
	f.Add(AppendRemoval(nil, &Removal{
		Purge: true, Payloads: []int64{1, 5}, Chunks: []int64{2}, Gaps: Gaps{{2, 3, time.Unix(5, 0)}},
		Edits: []TransactionEdit{{Transaction: 2, IsDeleted: true, Entities: []int64{0, 1}}, {Transaction: 4, Entities: []int64{1}, Facts: []Fact{TextFact(1, AttributeName, "a")}}},
	}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := DecodeRemoval(data); err == nil && !bytes.Equal(AppendRemoval(nil, r), data) {
			t.Errorf("%x has another encoding", data)
		}
	})
}

func FuzzJournal(f *testing.F) {
	f.Add((&forgetChanges{records: []changedRecord{{2, 99, []int64{0, 1}}}, payloads: []int64{3}, purge: true}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if c, err := decodeChanges(data); err == nil {
			if again, err := decodeChanges(c.encode()); err != nil || !reflect.DeepEqual(again, c) {
				t.Errorf("%+v came back as %+v, %v", c, again, err)
			}
		}
	})
}

func TestTheJournalIsBoundedAndNoticesOtherSoftware(t *testing.T) {
	c, err := Open("file:"+t.TempDir()+"/tables", Options{Terms: wholeValueAsTerm})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	reaches := func(tx *Tx, forgets int64) bool {
		r, err := tx.RemovalSince(Position{Forgets: forgets})
		if err != nil {
			t.Fatal(err)
		}
		return r != nil
	}
	err = c.Write(t.Context(), func(tx *Tx) error {
		large := &forgetChanges{chunks: make([]int64, maxJournalBytes/3)}
		for i := range large.chunks {
			large.chunks[i] = int64(i)
		}
		for range 5 {
			e, err := tx.beginForget()
			if err == nil {
				err = tx.endForget(e, large)
			}
			if err != nil {
				return err
			}
		}
		if !reaches(tx, 3) || reaches(tx, 2) {
			t.Error("the journal does not hold just the last two forgets")
		}
		if err := tx.SetGaps(Gaps{{2, 3, time.Unix(5, 0)}}); err != nil { // as a release without a journal does
			return err
		}
		at, err := tx.Position()
		if at.Forgets != 6 || reaches(tx, 5) || !reaches(tx, 6) {
			t.Errorf("a forget that is not listed passes unnoticed: %+v", at)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
