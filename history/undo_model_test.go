package history_test

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// thing is a file or directory as its user knows it, whatever its entity. A directory has no content.
type thing struct{ parent, name, content, color, shape string }

func (n *thing) fields() []*string {
	return []*string{&n.parent, &n.name, &n.content, &n.color, &n.shape}
}

// model is a tree of things by their identities. The root's is empty.
type model map[string]thing

// path returns "" for a thing that is not beneath the root.
func (m model) path(id string) (at string) {
	for range len(m) {
		n, exists := m[id]
		if !exists {
			break
		}
		at, id = "/"+n.name+at, n.parent
		if id == "" {
			return at
		}
	}
	return ""
}

// byPath lets a directory without attributes yield to another directory at its path.
func (m model) byPath() map[string]thing {
	all := make(map[string]thing)
	for id, n := range m {
		at, state := m.path(id), thing{content: n.content, color: n.color, shape: n.shape}
		if all[at].content == "" {
			state = cmp.Or(state, all[at])
		}
		all[at] = state
	}
	return all
}

func (m model) isTree() bool {
	all := m.byPath()
	_, hasOrphan := all[""]
	return len(all) == len(m) && !hasOrphan
}

func thingsOf(t *testing.T, tree stardust.Tree) map[string]thing {
	all := make(map[string]thing)
	for match, err := range tree.Find("/", nil, nil) {
		kit.Must(t, err)
		var attributes struct{ Color, Shape string }
		kit.Must(t, match.Attributes.Decode(&attributes))
		content, _ := tree.ReadFile(match.Path) // a directory has none
		all[match.Path] = thing{content: string(content), color: attributes.Color, shape: attributes.Shape}
	}
	return all
}

// edit returns the model after a random edit, and the steps of that edit for commit. Late edits use only new names.
func (m model) edit(r *rand.Rand, isLate bool) (model, []string) {
	for {
		next := maps.Clone(m)
		steps := next.tryEdit(r, isLate)
		if steps != nil && next.isTree() {
			return next, steps
		}
	}
}

func (m model) tryEdit(r *rand.Rand, isLate bool) []string {
	ids := append(slices.Sorted(maps.Keys(m)), "")
	id, other, word := ids[r.IntN(len(ids))], ids[r.IntN(len(ids))], fmt.Sprintf("%08x", r.Uint32())
	n, at, otherAt, name := m[id], m.path(id), m.path(other), string(rune('a'+r.IntN(3)))
	if isLate {
		name = word
	}
	isFile, isInto := n.content != "", m[other].content == ""
	var steps []string
	switch verb := r.IntN(12); {
	case verb < 3 && isInto:
		id, n, steps = word, thing{parent: other, name: name, content: word}, []string{"put " + otherAt + "/" + name + " " + word}
	case verb == 3 && isInto:
		id, n, steps = word, thing{parent: other, name: name}, []string{"mkdir " + otherAt + "/" + name}
	case id == "":
	case verb == 4 && isFile:
		n.content, steps = word, []string{"put " + at + " " + word}
	case verb == 5 && isFile && isLate:
		attributes := strings.ReplaceAll(fmt.Sprintf(`{"color":%q,"shape":%q}`, n.color, n.shape), `""`, "null")
		n.content, steps = word, []string{"put " + at + "-new " + word + " " + attributes, "mv " + at + "-new " + at}
	case verb == 6:
		n.color, steps = word, []string{"patch " + at + ` {"color":"` + word + `"}`}
	case verb == 7:
		n.shape, steps = word, []string{"patch " + at + ` {"shape":"` + word + `"}`}
	case verb == 8 && name != n.name:
		n.name, steps = name, []string{"mv " + at + " " + path.Join(path.Dir(at), name)}
	case verb == 9 && isInto && other != n.parent:
		n.parent, n.name, steps = other, name, []string{"mv " + at + " " + otherAt + "/" + name}
	case verb == 10 && other != "" && other != id && !isLate:
		o := m[other]
		n.parent, n.name, o.parent, o.name = o.parent, o.name, n.parent, n.name
		m[other], steps = o, []string{"mv " + at + " /third", "mv " + otherAt + " " + at, "mv /third " + otherAt}
	case verb == 11 && r.IntN(2) == 0:
		delete(m, id)
		maps.DeleteFunc(m, func(id string, _ thing) bool { return m.path(id) == "" })
		return []string{"rm " + at}
	}
	m[id] = n
	return steps
}

// commitEdits commits some random edits at once.
func (m model) commitEdits(t *testing.T, r *rand.Rand, db *stardust.DB, count int) (model, int64) {
	var all, steps []string
	for range count {
		m, steps = m.edit(r, false)
		all = append(all, steps...)
	}
	t.Log(strings.Join(all, " & "))
	return m, commit(t, db.Tree().NewBatch(nil), strings.Join(all, " & "))
}

// identifyReplaced treats a file that was removed, and one that was made at its path, as one file.
func identifyReplaced(before, after model) (replaced []string) {
	for old, was := range before {
		for id, n := range after {
			if after.path(old) == "" && before.path(id) == "" && before.path(old) == after.path(id) && was.content != "" && n.content != "" {
				delete(after, id)
				after[old], replaced = n, append(replaced, old)
			}
		}
	}
	return replaced
}

// undone returns the tree after an undo, and the paths of the things of which later work has changed the same field.
func undone(before, after, now model, replaced []string) (result model, conflicts []string) {
	result = maps.Clone(now)
	for id, was := range before {
		became, survived := after[id]
		is, exists := now[id]
		if !survived || !exists && slices.Contains(replaced, id) {
			result[id] = was
		}
		if !survived || !exists {
			continue
		}
		for i, field := range is.fields() {
			switch from, to := *became.fields()[i], *was.fields()[i]; {
			case *field == from:
				*field = to
			case from != to && *field != to:
				conflicts = append(conflicts, now.path(id))
			}
		}
		result[id] = is
	}
	deepestFirst := slices.SortedFunc(maps.Keys(after), func(a, b string) int { return cmp.Compare(now.path(b), now.path(a)) })
	for _, id := range deepestFirst {
		hasChild := slices.ContainsFunc(slices.Collect(maps.Values(result)), func(n thing) bool { return n.parent == id })
		switch {
		case before.path(id) != "", now.path(id) == "":
		case now[id] == after[id] && !hasChild:
			delete(result, id)
		case now[id].content != "":
			conflicts = append(conflicts, now.path(id))
		}
	}
	slices.Sort(conflicts)
	return result, slices.Compact(conflicts)
}

// An undo must be refused exactly if later work has changed the same field of the same thing, or is in its way.
func TestUndoAgreesWithItsModel(t *testing.T) {
	need.Long(t)
	for seed := range need.Seeds(t, 12, 400) {
		r, db := rand.New(rand.NewPCG(seed, 0)), empty(t)
		for round := range 10 {
			t.Run(fmt.Sprint(seed, ".", round), func(t *testing.T) { undoAfterRandomWork(t, r, db) })
			for child, err := range db.Tree().List("/") {
				kit.Must(t, cmp.Or(err, db.Tree().RemoveAll(child.Entity)))
			}
		}
	}
}

func undoAfterRandomWork(t *testing.T, r *rand.Rand, db *stardust.DB) {
	before, _ := model{}.commitEdits(t, r, db, 30)
	after, revision := before.commitEdits(t, r, db, 1+r.IntN(4))
	replaced, now := identifyReplaced(before, after), after
	for range r.IntN(5) {
		var steps []string
		now, steps = now.edit(r, true)
		for _, step := range steps {
			t.Log("later:", step)
			commit(t, db.Tree().NewBatch(nil), step)
		}
	}
	result, conflicts := undone(before, after, now, replaced)
	outcome, err := history.TakeBack(t.Context(), db, revision, nil)
	got := thingsOf(t, db.Tree())
	wantDifferences(t, outcome.Changes, now.byPath(), got) // so a refusal has changed nothing
	refused, isRefused := errors.AsType[*history.ConflictError](err)
	switch {
	case len(conflicts) > 0:
		if !isRefused || slices.ContainsFunc(conflicts, func(at string) bool { return !slices.Contains(refused.Paths(), at) }) {
			t.Errorf("got %v, want conflicts at %q", err, conflicts)
		}
	case isRefused && result.isObstructed(), err != nil && maps.Equal(result.byPath(), got):
	case err != nil:
		t.Errorf("a needless refusal: %v", err)
	case result.isTree() && !hasLostItsPath(before, now, result):
		if !maps.Equal(got, result.byPath()) {
			t.Errorf("got  %v\nwant %v", got, result.byPath())
		}
		again, _ := history.TakeBack(t.Context(), db, revision, nil)
		wantDifferences(t, again.Changes, got, got)
	default:
		want(t, filesAmong(got), filesAmong(result)...)
	}
}

// isObstructed reports whether two things have one name, or a directory lies within itself.
func (m model) isObstructed() bool {
	whole := maps.Clone(m)
	for _, n := range m {
		_, hasParent := m[n.parent]
		if !hasParent && n.parent != "" {
			whole[n.parent] = thing{name: n.parent}
		}
	}
	return !whole.isTree()
}

// hasLostItsPath reports whether a thing returns to a directory that has moved since.
func hasLostItsPath(before, now, result model) bool {
	for id, n := range result {
		if now[id].parent != n.parent && result.path(n.parent) != before.path(n.parent) {
			return true
		}
	}
	return false
}

func filesAmong(things map[string]thing) (files []string) {
	for _, n := range things {
		if n.content != "" {
			files = append(files, n.content+" "+n.color+" "+n.shape)
		}
	}
	slices.Sort(files)
	return files
}

// wantDifferences applies differences to a tree. It takes from the other tree only what they name.
func wantDifferences(t *testing.T, differences []history.Difference, before, after map[string]thing) {
	t.Helper()
	left, got, moves := maps.Clone(before), make(map[string]thing), map[string]string{"/": "/"}
	for _, d := range differences {
		if d.Action == history.Removed {
			delete(left, d.Before.Path)
		}
		if d.Action == history.Moved {
			moves[d.Before.Path] = d.After.Path
		}
	}
	for at, n := range left {
		moved := at
		for moves[moved] == "" {
			moved = path.Dir(moved)
		}
		got[path.Join(moves[moved], at[len(moved):])] = n
	}
	for _, d := range differences {
		n, exists := got[d.Path()]
		if d.Action == history.Created && !exists {
			got[d.Path()] = after[d.Path()]
		}
		if d.Action == history.Changed {
			n.content = after[d.Path()].content
		}
		if slices.Contains(d.Attributes, "color") {
			n.color = after[d.Path()].color
		}
		if slices.Contains(d.Attributes, "shape") {
			n.shape = after[d.Path()].shape
		}
		if exists {
			got[d.Path()] = n
		}
	}
	if !maps.Equal(got, after) {
		t.Errorf("the differences lead from\n%v to\n%v, want\n%v", before, got, after)
	}
}

func TestADiffLeadsFromOneTreeToTheOther(t *testing.T) {
	need.Long(t)
	for seed := range need.Seeds(t, 4, 200) {
		r, db := rand.New(rand.NewPCG(seed, 1)), empty(t)
		now, states := model{}, map[int64]model{0: {}}
		for range 16 {
			next, revision := now.commitEdits(t, r, db, 1+r.IntN(12))
			if revision != 0 {
				now, states[revision] = next, next
			}
		}
		for from, before := range states {
			for to, after := range states {
				differences, err := history.Diff(treeAt(t, db, from), treeAt(t, db, to), "/")
				kit.Must(t, err)
				wantDifferences(t, differences, before.byPath(), after.byPath())
			}
		}
	}
}
