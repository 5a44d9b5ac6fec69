package catalog

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ncruces/go-sqlite3"
)

// collect returns the first nodes of a listing.
func collect(t *testing.T, most int, list func(func(*Node) bool) error) (nodes []Node) {
	t.Helper()
	err := list(func(n *Node) bool {
		nodes = append(nodes, *n)
		return len(nodes) < most
	})
	if err != nil {
		t.Fatal(err)
	}
	return nodes
}

// checkAgainstScan compares a listing with a scan of the versions, in pages of several sizes. It also
// lists by the endings where Children would not, and reports whether they are known.
func checkAgainstScan(t *testing.T, v *View, parent int64, after string) bool {
	t.Helper()
	if v.at == LatestRevision {
		return false
	}
	ended, recent, err := v.supersededChildren(parent, after, 256)
	if err != nil {
		t.Fatal(err)
	}
	for _, most := range []int{1, 3, 1000} {
		want := collect(t, most, func(fn func(*Node) bool) error { return v.scanChildren(parent, after, fn) })
		got := collect(t, most, func(fn func(*Node) bool) error { return v.Children(parent, after, fn) })
		merged := collect(t, most, func(fn func(*Node) bool) error { return v.mergeChildren(parent, after, ended, fn) })
		if !slices.Equal(got, want) || recent && !slices.Equal(merged, want) {
			t.Fatalf("directory %d after %q as of %d:\nlisted %v\nmerged %v\nscanned %v", parent, after, v.at, got, merged, want)
		}
	}
	return recent
}

func TestEveryRevisionListsWhatAScanFinds(t *testing.T) {
	type slot struct {
		parent int64
		name   string
	}
	for seed := range uint64(3) {
		random := rand.New(rand.NewPCG(seed, 57))
		c := openTest(t)
		apply(t, c, 2, node(1, Root, "dir")...)
		content := []Fact{DigestFact(0, AttributeDigest, publish(t, c, 1)), DigestFact(0, AttributeDigest, publish(t, c, 2))}
		files := make(map[slot]int64)
		next := int64(3)
		for range 400 {
			from := slot{random.Int64N(2), fmt.Sprint(random.IntN(8))}
			to := slot{random.Int64N(2), fmt.Sprint(random.IntN(8))}
			entity := files[from]
			write := content[random.IntN(2)]
			write.Entity = entity
			facts := []Fact{write}
			switch kind := random.IntN(4); {
			case entity == 0:
				write.Entity = next
				facts = append(node(next, from.parent, from.name), write)
				files[from] = next
				next++
			case kind == 0:
				facts = NodeRemoval(&Node{Entity: entity, File: true})
				delete(files, from)
			case kind == 1:
				facts = []Fact{JSONFact(entity, "color", fmt.Append(nil, next))}
			case kind == 2 && from != to: // a move, which may replace a file
				facts = nil
				if files[to] != 0 {
					facts = NodeRemoval(&Node{Entity: files[to], File: true})
				}
				facts = append(facts, node(entity, to.parent, to.name)...)
				files[to] = entity
				delete(files, from)
			}
			apply(t, c, next, facts...)
			next++
		}
		ways := make(map[bool]bool)
		c.versionsEndedByWriter.trackedAfter = []int64{0, next - 50, LatestRevision}[seed] // as if it was opened then, or by a reader
		for at := next - 1; at > 0; at -= 1 + random.Int64N(8) {
			read(t, c, at, func(v *View) error {
				after := []string{"", "", "3"}[random.IntN(3)]
				ways[checkAgainstScan(t, v, random.Int64N(2), after)] = true
				return nil
			})
		}
		if !ways[true] || ways[false] != (seed > 0) {
			t.Errorf("seed %d: whether the endings were known: %v", seed, ways)
		}
	}
}

// steps counts the instructions that SQLite runs to list the root as of a revision.
func steps(t *testing.T, c *Catalog, at int64, want int) (n int) {
	t.Helper()
	read(t, c, at, func(v *View) error {
		count := func() (sum int) {
			for _, s := range v.conn.stmts {
				sum += s.Status(sqlite3.STMTSTATUS_VM_STEP, true)
			}
			return sum
		}
		count()
		got := collect(t, 1000, func(fn func(*Node) bool) error { return v.Children(Root, "", fn) })
		n = count()
		if len(got) != want {
			t.Errorf("as of %d: %d children, want %d", at, len(got), want)
		}
		return nil
	})
	return n
}

// withHistory returns tables whose root has ten children. Each round gives one of them a version, and makes
// and removes another name.
func withHistory(t *testing.T, rounds int) (c *Catalog, last int64) {
	t.Helper()
	c = openTest(t)
	var facts []Fact
	for entity := range int64(10) {
		facts = append(facts, node(entity+1, Root, fmt.Sprint(entity))...)
	}
	last = 11
	apply(t, c, last, facts...)
	write(t, c, func(tx *Tx) error {
		for range rounds {
			made := append(node(last+1, Root, fmt.Sprint("gone", last)), JSONFact(1, "count", fmt.Append(nil, last)))
			for i, facts := range [][]Fact{made, NodeRemoval(&Node{Entity: last + 1})} {
				err := tx.Apply(&Transaction{ID: last + 2 + int64(i), Facts: facts})
				if err != nil {
					return err
				}
			}
			last += 3
		}
		return nil
	})
	return c, last
}

func TestARecentListingCostsItsEntries(t *testing.T) {
	fresh, first := withHistory(t, 0)
	aged, last := withHistory(t, 1000)
	usual := steps(t, fresh, first, 10)
	for _, at := range []int64{last, last - 3} {
		got := steps(t, aged, at, 10)
		if got > 2*usual {
			t.Errorf("%d before the last revision: %d steps, and %d without history", last-at, got, usual)
		}
	}
}

func TestWritesElsewhereCostAListingNothing(t *testing.T) {
	fresh, first := withHistory(t, 0)
	usual := steps(t, fresh, first, 10)
	c, at := withHistory(t, 1100)
	apply(t, c, at+2, JSONFact(2, "count", []byte("1")))
	elsewhere := at + 3
	write(t, c, func(tx *Tx) error {
		err := tx.Apply(&Transaction{ID: elsewhere + 1, Facts: node(elsewhere, 1, "elsewhere")})
		for id := elsewhere + 2; id < elsewhere+2000 && err == nil; id++ {
			err = tx.Apply(&Transaction{ID: id, Facts: []Fact{JSONFact(elsewhere, "count", fmt.Append(nil, id))}})
		}
		return err
	})
	if got := steps(t, c, at, 10); got > 2*usual {
		t.Errorf("%d steps in the writer, and %d without history", got, usual)
	}
	c.versionsEndedByWriter.restart(LatestRevision) // as in another process, whose first two listings read those commits
	steps(t, c, at, 10)
	steps(t, c, at, 10)
	if got := steps(t, c, at, 10); got > 3*usual {
		t.Errorf("%d steps in a reader, and %d without history", got, usual)
	}
}

func TestEndingsAreBoundedAndSayWhatTheyHaveLost(t *testing.T) {
	var e endedVersions
	e.restart(0)
	for i := range int64(2 * maxEndedPerDirectory) {
		e.add(&Node{Entity: i, Parent: 1}, i+1)
	}
	_, busy := e.endedAfter(5, 1)
	_, quiet := e.endedAfter(5, 2)
	late, _ := e.endedAfter(2*maxEndedPerDirectory-3, 1)
	if busy || !quiet || len(late) != 3 {
		t.Errorf("known of the busy directory: %v, of another: %v; the last three are %v", busy, quiet, late)
	}
	for i := range int64(maxEndedVersions) {
		e.add(&Node{Entity: i, Parent: 10 + i}, 1000+i)
	}
	if _, known := e.endedAfter(999, 10); known || len(e.byDirectory) >= maxEndedVersions {
		t.Errorf("known: %v, with %d directories", known, len(e.byDirectory))
	}
}

func TestADamagedLogHidesNoDirectory(t *testing.T) {
	c, last := withHistory(t, 20)
	c.versionsEndedByWriter.restart(LatestRevision)
	write(t, c, func(tx *Tx) error { return tx.conn.exec(`UPDATE log SET crc = crc + 1 WHERE id = ?`, last) })
	steps(t, c, last-1, 11)
}
