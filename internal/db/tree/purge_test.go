package tree

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// world makes a random history of few names, so that paths are often used again.
type world struct {
	*testing.T
	tables    *catalog.Catalog
	random    *rand.Rand
	nodes     map[int64]catalog.Node
	next      int64
	revisions []int64
}

const contents = 6

func newWorld(t *testing.T, seed uint64) *world {
	pragmas := []string{"PRAGMA journal_mode=memory", "PRAGMA synchronous=off"}
	tables, err := catalog.Open("file:"+filepath.Join(t.TempDir(), "db"), catalog.Options{Readers: 1, Pragmas: pragmas, Terms: Terms})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tables.Close() })
	return &world{T: t, tables: tables, random: rand.New(rand.NewPCG(seed, 71)), nodes: map[int64]catalog.Node{}, next: 1}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) name() string { return string(rune('a' + w.random.IntN(4))) }

// some returns a random node that fits, or the root.
func (w *world) some(fits func(catalog.Node) bool) catalog.Node {
	all := slices.DeleteFunc(slices.Sorted(maps.Keys(w.nodes)), func(e int64) bool { return !fits(w.nodes[e]) })
	if len(all) == 0 {
		return catalog.Node{}
	}
	return w.nodes[all[w.random.IntN(len(all))]]
}

func (w *world) isIn(entity, directory int64) bool {
	for ; entity != catalog.Root; entity = w.nodes[entity].Parent {
		if entity == directory {
			return true
		}
	}
	return false
}

func (w *world) remove(top int64) (facts []catalog.Fact) {
	going := slices.DeleteFunc(slices.Sorted(maps.Keys(w.nodes)), func(e int64) bool { return !w.isIn(e, top) })
	for _, entity := range going {
		n := w.nodes[entity]
		facts = append(facts, catalog.NodeRemoval(&n)...)
		delete(w.nodes, entity)
	}
	return facts
}

// putAt gives a node a path, and removes what has it. A node without an entity is new.
func (w *world) putAt(n catalog.Node, parent int64, name string) (facts []catalog.Fact) {
	old := w.some(func(o catalog.Node) bool { return o.Parent == parent && o.Name == name })
	if n.Entity != 0 && (w.isIn(parent, n.Entity) || w.isIn(n.Entity, old.Entity)) {
		return nil
	}
	facts = w.remove(old.Entity)
	before := w.nodes[n.Entity]
	if n.Entity == 0 {
		n.Entity = w.next
		w.next++
	}
	n.Parent, n.Name = parent, name
	w.nodes[n.Entity] = n
	return catalog.AppendNodeChange(facts, &before, &n)
}

// rotate passes the paths of some files on, and makes the first of them anew. Releases up to 0.6 leave no note of that.
func (w *world) rotate() (facts []catalog.Fact) {
	var ring []catalog.Node
	for range 2 + w.random.IntN(2) {
		n := w.some(func(n catalog.Node) bool { return n.File && !slices.Contains(ring, n) })
		if n.Entity == 0 {
			return nil
		}
		ring = append(ring, n)
	}
	for i, n := range ring[1:] {
		facts = append(facts, w.putAt(n, ring[i].Parent, ring[i].Name)...)
	}
	last := ring[len(ring)-1]
	facts = append(facts, w.putAt(catalog.Node{File: true, Digest: ring[0].Digest}, last.Parent, last.Name)...)
	if w.random.IntN(3) == 0 {
		facts = append(facts, catalog.JSONFact(catalog.Root, RemadeAnnotation(w.next-1), fmt.Append(nil, ring[0].Entity)))
	}
	return facts
}

func (w *world) change() []catalog.Fact {
	in := w.some(func(n catalog.Node) bool { return !n.File && w.random.IntN(2) == 0 }).Entity
	n := w.some(func(catalog.Node) bool { return true })
	switch kind := w.random.IntN(12); {
	case kind < 4 || n.Entity == 0:
		return w.putAt(catalog.Node{File: true, Digest: digest.Digest{1 + byte(w.random.IntN(contents))}}, in, w.name())
	case kind < 6:
		return w.putAt(catalog.Node{}, in, w.name())
	case kind < 8:
		return w.putAt(n, in, w.name())
	case kind < 9:
		return w.remove(n.Entity)
	case kind < 10:
		return []catalog.Fact{catalog.JSONFact(n.Entity, "color", fmt.Append(nil, w.next))}
	}
	return w.rotate()
}

func (w *world) commit(times int) {
	w.must(w.tables.Write(w.Context(), func(tx *catalog.Tx) error {
		for i := range byte(contents) {
			c := catalog.Chunk{Digest: digest.Digest{1 + i}, Offset: 64, Size: 1, StoredSize: 1}
			_, found, err := tx.Payload(c.Digest)
			w.must(err)
			if !found {
				w.must(tx.PutSingleChunkPayload(&c))
			}
		}
		for range times {
			facts := w.change()
			if facts != nil {
				w.must(tx.Apply(&catalog.Transaction{ID: w.next, Time: time.Unix(w.next, 0), Facts: facts}))
				w.revisions = append(w.revisions, w.next)
				w.next++
			}
		}
		return nil
	}))
}

func (w *world) forget() {
	w.revisions = slices.DeleteFunc(w.revisions, func(id int64) bool { return id != w.next-1 && w.random.IntN(3) == 0 })
	w.must(w.tables.Write(w.Context(), func(tx *catalog.Tx) error {
		f, err := tx.PlanForget(w.revisions, catalog.ForgetContentOptions{}, catalog.ExtraRemovals{})
		w.must(err)
		return tx.Forget(f)
	}))
}

func (w *world) find(of *Selection, earlier *Purge) (p *Purge, refusal Reason) {
	w.must(w.tables.Read(w.Context(), catalog.LatestRevision, func(v *catalog.View) (err error) {
		p, err = FindPurge(v, of, earlier)
		refusal = ReasonOf(err)
		if refusal != 0 {
			return nil
		}
		return err
	}))
	return p, refusal
}

// compare returns the result of the whole walk, which must be that of a narrow search.
func (w *world) compare(whole, narrow *Selection, earlier *Purge, where string) *Purge {
	want, wantRefusal := w.find(whole, nil)
	got, refusal := w.find(narrow, earlier)
	if !reflect.DeepEqual(got, want) || refusal != wantRefusal {
		w.Fatalf("%s: the search finds %+v, refusal %d; the walk finds %+v, refusal %d", where, got, refusal, want, wantRefusal)
	}
	return want
}

func TestASearchFindsWhatTheWholeWalkDoes(t *testing.T) {
	var others, namesakes, grown int
	for seed := range uint64(25) {
		w := newWorld(t, seed)
		for round := range 3 {
			w.commit(15)
			if seed%3 > 0 {
				w.forget()
			}
			if round == 2 && seed%2 == 0 { // what is gone can be purged under any of its names
				w.must(w.tables.Write(t.Context(), func(tx *catalog.Tx) error {
					var facts []catalog.Fact
					for len(w.nodes) > 0 {
						facts = append(facts, w.remove(w.some(func(n catalog.Node) bool { return n.Parent == catalog.Root }).Entity)...)
					}
					w.next++
					return tx.Apply(&catalog.Transaction{ID: w.next - 1, Facts: facts})
				}))
			}
			for range 10 {
				at := path.Join("/", w.name(), []string{"", w.name()}[w.random.IntN(2)])
				whole := &Selection{Match: func(path string, _ bool) bool { return "/"+path == at }, All: true}
				p := w.compare(whole, &Selection{Path: at, All: true}, nil, fmt.Sprint("seed ", seed, ", ", at))
				if p != nil {
					others, namesakes = others+len(p.Others), namesakes+len(p.Namesakes)
				}
			}
			for range 3 {
				name, onlyFiles := w.name(), w.random.IntN(2) == 0
				of := &Selection{Match: func(at string, directory bool) bool { return path.Base(at) == name && !(directory && onlyFiles) }, All: true}
				of.Exempt = []int64{w.some(func(catalog.Node) bool { return w.random.IntN(8) == 0 }).Entity}
				earlier, _ := w.find(of, nil)
				w.commit(3)
				p := w.compare(of, of, earlier, fmt.Sprint("seed ", seed, ", the pattern ", name))
				if p != nil && earlier != nil && len(p.Entities) > len(earlier.Entities) {
					grown++
				}
			}
		}
	}
	if min(others, namesakes, grown) < 10 {
		t.Errorf("only %d other names, %d namesakes and %d plans that grew were compared", others, namesakes, grown)
	}
}
