package replay_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// item is a file or directory as its user knows it, whatever its entity. A file's content begins with its identity and a
// dot, and a directory has its identity as an attribute.
type item struct{ parent, name, content, color, shape string }

func (n *item) fields() []*string {
	return []*string{&n.parent, &n.name, &n.content, &n.color, &n.shape}
}

// items is a tree by identity. That of its top is empty.
type items map[string]item

func (m items) path(id string) (at string) {
	for range len(m) + 1 {
		if id == "" {
			return at
		}
		at, id = "/"+m[id].name+at, m[id].parent
	}
	return "a cycle"
}

// itemsAt reads a directory. A node without an identity of its own gets its path as that.
func itemsAt(db *stardust.DB, top string) items {
	all, ids := make(items), map[string]string{top: ""}
	for match, err := range db.Tree().Find(top, nil, nil) {
		var own struct{ ID, Color, Shape string }
		must(0, must(match, err).Attributes.Decode(&own))
		content, _ := db.Tree().ReadFile(match.Path) // a directory has none
		id, _, _ := strings.Cut(own.ID+string(content), ".")
		_, isTaken := all[id]
		if isTaken || id == "" {
			id = match.Path
		}
		if match.Path != top {
			ids[match.Path], all[id] = id, item{ids[path.Dir(match.Path)], match.Record.Name, string(content), own.Color, own.Shape}
		}
	}
	return all
}

// merged returns the three-way merge of two trees, or nil if they conflict.
func merged(common, ours, theirs items) items {
	result := maps.Clone(theirs)
	for id, is := range ours {
		was, isCommon := common[id]
		other, exists := theirs[id]
		switch {
		case !isCommon:
			result[id] = is
		case !exists && is != was:
			return nil
		case exists:
			isMoved := func(n item) bool { return n.parent != was.parent || n.name != was.name }
			if isMoved(is) && isMoved(other) && (is.parent != other.parent || is.name != other.name) {
				return nil
			}
			for i, field := range other.fields() {
				from, to := *was.fields()[i], *is.fields()[i]
				if from != to && *field != from && *field != to {
					return nil
				}
				if from != to {
					*field = to
				}
			}
			result[id] = other
		}
	}
	for id, was := range common {
		_, stays := ours[id]
		other, exists := theirs[id]
		if !stays && exists && other != was {
			return nil
		}
		if !stays {
			delete(result, id)
		}
	}
	for id, n := range result {
		_, hasParent := result[n.parent]
		if !hasParent && n.parent != "" || result.path(id) == "a cycle" {
			return nil
		}
	}
	return result
}

// laptop is one side of a day.
type laptop struct {
	*testing.T

	random *rand.Rand
	name   string
	db     *stardust.DB
	// afterMerges has the tree after each merge. renewed has the identities that have got new entities, and moved those that
	// have got another path.
	afterMerges    []items
	renewed, moved map[string]bool
	hasForgotten   bool
	// remade has the directories that the shared branch has moved. Each laptop's merge has made a new one.
	remade map[string]bool
	// hasMergedMove says that a branch has moved a directory, which a merge repeats by making a new one.
	hasMergedMove bool
}

func (l *laptop) word() string { return fmt.Sprintf("%06x", l.random.IntN(1<<24)) }

func (l *laptop) do(steps string) {
	l.Log(l.name+":", steps)
	play(l.T, l.db, steps)
}

// work makes one change beneath a directory.
func (l *laptop) work(top string) {
	tree := itemsAt(l.db, top)
	ids := append(slices.Sorted(maps.Keys(tree)), "")
	id, other := ids[l.random.IntN(len(ids))], ids[l.random.IntN(len(ids))]
	n, at, into, word := tree[id], top+tree.path(id), top+tree.path(other), l.word()
	if tree[other].content != "" {
		into = path.Dir(into)
	}
	identity, _, isFile := strings.Cut(n.content, ".")
	content, labels := identity+"."+word, strings.ReplaceAll(fmt.Sprintf("{color %q shape %q}", n.color, n.shape), `""`, "null")
	switch verb := l.random.IntN(16); {
	case verb == 0:
		l.do(fmt.Sprintf("put %s/%s %[2]s.0", into, word))
	case verb == 1:
		l.do(fmt.Sprintf("batch mkdir %s/%s; patch %[1]s/%[2]s {id %[2]q}", into, word))
	case id == "":
	case verb < 5:
		label := []string{"color", "shape"}[l.random.IntN(2)] + " " + []string{"red", "round", "null", `"` + word + `"`}[l.random.IntN(4)]
		l.do("patch " + at + " {" + label + "}")
	case verb < 7 && isFile:
		l.do("put " + at + " " + content)
	case verb < 10 && isFile:
		l.renewed[id] = true
		l.do(fmt.Sprintf([]string{
			"put %[1]s-new %[2]s; patch %[1]s-new %[3]s; mv %[1]s-new %[1]s",
			"mv %[1]s %[1]s~; put %[1]s %[2]s; patch %[1]s %[3]s; rm %[1]s~",
			"rm %[1]s; put %[1]s %[2]s; patch %[1]s %[3]s",
		}[verb-7], at, content, labels))
	case verb == 10:
		l.noteMove(id, top != "/d" && !isFile)
		l.do("mv " + at + " " + path.Dir(at) + "/" + word)
	case verb == 11 && !strings.HasPrefix(into+"/", at+"/"):
		l.noteMove(id, top != "/d" && !isFile)
		l.do("mv " + at + " " + into + "/" + word)
	case verb == 12 && l.random.IntN(2) == 0:
		l.do("rm " + at)
	case verb == 13:
		l.do("rm " + at)
		l.undo(tree)
	case verb == 14:
		before := latest(l.db)
		l.do([]string{"patch " + at + " {color red}", "mv " + at + " " + at + word, "put " + at + " " + content}[l.random.IntN(2+len(identity)/6)])
		if latest(l.db) != before {
			l.undo(nil)
		}
	}
}

// noteMove records that an item gets another path.
func (l *laptop) noteMove(id string, isDirectoryInBranch bool) {
	l.moved[id], l.renewed[id] = true, l.renewed[id] || l.remade[id]
	l.hasMergedMove = l.hasMergedMove || isDirectoryInBranch
}

// undo takes back the last commit, which may have removed some items.
func (l *laptop) undo(removed items) {
	l.do("undo")
	for id := range removed {
		l.renewed[id] = true
	}
}

// publish merges a branch that both laptops have, and may delete it. It returns the tree after that merge.
func (l *laptop) publish(branch string, before items) items {
	unmerged := must(l.db.Snapshot()).Tree()
	l.do("publish " + branch)
	if l.random.IntN(2) == 0 {
		l.do("discard " + branch)
	}
	after := itemsAt(l.db, "/d")
	l.remade = make(map[string]bool)
	for id, n := range after {
		_, isOld := before[id]
		if isOld && n.content == "" {
			l.remade[id] = must(nodes.Resolve(unmerged, "/d"+before.path(id))).Entity != must(nodes.Resolve(l.db.Tree(), "/d"+after.path(id))).Entity
		}
		l.moved[id] = before.path(id) != after.path(id)
		l.renewed[id] = before[id] == item{} // each laptop's merge has made a node of its own
	}
	return after
}

func (l *laptop) day() {
	for range 1 + l.random.IntN(5) {
		switch l.random.IntN(10) {
		case 0:
			branch := "/try" + l.word()
			l.do("fork " + branch)
			for range 3 {
				l.work(branch)
			}
			l.do("publish " + branch + "; discard " + branch)
			l.afterMerges = append(l.afterMerges, itemsAt(l.db, "/d"))
		case 1:
			l.do("forget")
			l.hasForgotten = true
		default:
			l.work("/d")
		}
	}
}

// isUntraceable reports whether nothing may be left that links a node's new entity and path to its old ones.
func (l *laptop) isUntraceable() bool {
	return l.hasMergedMove || l.hasForgotten && slices.ContainsFunc(slices.Collect(maps.Keys(l.moved)), func(id string) bool { return l.renewed[id] })
}

// checkNothingIsLost fails unless each value that a side has given is in the database, or in a conflict that names it.
func checkNothingIsLost(t *testing.T, db *stardust.DB, conflicts []replay.Conflict, common items, sides ...items) {
	has := make(map[string]bool)
	for match, err := range db.Tree().Find("/", nil, nil) {
		var own struct{ ID, Color, Shape string }
		must(0, must(match, err).Attributes.Decode(&own))
		content, _ := db.Tree().ReadFile(match.Path) // a directory has none
		id, _, _ := strings.Cut(own.ID+string(content), ".")
		has[string(content)], has[id+" color "+own.Color], has[id+" shape "+own.Shape] = true, true, true
	}
	for _, side := range sides {
		for id, n := range side {
			if n.content != common[id].content && !has[n.content] {
				t.Errorf("the content %s is lost", n.content)
			}
			for attribute, values := range map[string][2]string{"color": {common[id].color, n.color}, "shape": {common[id].shape, n.shape}} {
				isNamed := func(c replay.Conflict) bool { return c.Attribute == attribute && c.Value == `"`+values[1]+`"` }
				if values[1] != values[0] && values[1] != "" && !has[id+" "+attribute+" "+values[1]] && !slices.ContainsFunc(conflicts, isNamed) {
					t.Errorf("the %s %s of %s is lost", attribute, values[1], side.path(id))
				}
			}
		}
	}
}

// tidyUp does what a user does after conflicts, so that each identity is one node's again.
func tidyUp(t *testing.T, db *stardust.DB) {
	for _, branch := range must(history.Branches(t.Context(), db)) {
		must(history.DeleteBranch(t.Context(), db, branch.Path, &history.DeleteBranchOptions{Force: true}))
	}
	for at := range must(nodes.Glob(db.Tree().NewBatch(nil), "/**/*.conflict-*")) {
		must(0, db.Tree().Delete(at, &stardust.DeleteOptions{Recursive: true, IfExists: true}))
	}
	tree := itemsAt(db, "/d")
	for id := range tree {
		if strings.HasPrefix(id, "/") {
			must(0, db.Tree().Delete(id, &stardust.DeleteOptions{Recursive: true, IfExists: true}))
		}
	}
}

func TestTwoLaptopsLoseNoValueAndMeetNoNeedlessConflict(t *testing.T) {
	need.Long(t)
	need.SlowUnderWine(t)
	kit.EachSeed(t, need.Seeds(t, 8, 1500), func(t *testing.T, seed uint64) {
		random, shared := rand.New(rand.NewPCG(seed, 1)), open(t)
		play(t, shared, `put d/a 00000a.0; put d/b 00000b.0; put d/e/c 00000c.0; put d/e/f 00000f.0; patch d/e {id "00000e"}`)
		for day := 0; day < 7 && !t.Failed(); day++ {
			newLaptop := func(name string, db *stardust.DB) *laptop {
				return &laptop{T: t, random: random, name: name, db: db, renewed: make(map[string]bool), moved: make(map[string]bool)}
			}
			author, sharesBranch := newLaptop("both", shared), random.IntN(3) == 0
			if sharesBranch {
				author.do("fork /shared")
				for range 4 {
					author.work("/shared")
				}
			}
			ours, common, revision := copyOf(t, shared), itemsAt(shared, "/d"), latest(shared)
			must(must(ours.Snapshot()).Pin(t.Context())) // as the bookmark of a remote does
			sides, unmerged := []*laptop{newLaptop("ours", ours), newLaptop("theirs", shared)}, common
			for _, l := range sides {
				if sharesBranch {
					common = l.publish("/shared", unmerged) // as in git, what both have merged is common
				}
				l.day()
			}
			mine, theirs := itemsAt(ours, "/d"), itemsAt(shared, "/d")
			report := must(replay.Commits(t.Context(), ours, shared, revision))
			t.Logf("day %d ends with %+v", day, report.Conflicts)
			checkNothingIsLost(t, shared, report.Conflicts, common, mine, theirs)
			want := merged(common, mine, theirs)
			hasConflictingMerge := slices.ContainsFunc(sides[0].afterMerges, func(then items) bool { return merged(common, then, theirs) == nil })
			if want != nil && !hasConflictingMerge && !sides[0].isUntraceable() && !sides[1].isUntraceable() {
				_ = do(shared, "discard /shared") // a branch that stays fails the count below
				got := itemsAt(shared, "/d")
				if len(report.Conflicts) > 0 || !maps.Equal(got, want) || len(itemsAt(shared, "/")) != len(want)+1 {
					t.Errorf("got  %v\nwant %v", got, want)
				}
			}
			tidyUp(t, shared)
			must(0, ours.Close())
		}
	})
}
