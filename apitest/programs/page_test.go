package programs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stardustdb/stardust"
)

func pageOf(t *testing.T, b *stardust.Batch, after string, limit int) (page []string) {
	for child, err := range b.ListPage("jobs", after, limit) {
		ok(t, err)
		page = append(page, fmt.Sprint(child.Name, "@", child.Revision))
	}
	return page
}

func TestAPageConflictsExactlyIfItWouldDiffer(t *testing.T) {
	eachKind(t, func(t *testing.T, db *stardust.DB) {
		tree, random := db.Tree(), rand.New(rand.NewPCG(1, 2))
		name := func() string { return string(rune('a' + random.IntN(10))) }
		edit := func() func(*stardust.Batch) error {
			path, content := "jobs/"+name(), fmt.Append(nil, random.Int())
			if random.IntN(3) == 0 {
				return func(b *stardust.Batch) error { return b.Delete(path, &stardust.DeleteOptions{IfExists: true}) }
			}
			return func(b *stardust.Batch) error { return b.WriteFile(path, content, nil) }
		}
		write(t, tree, "jobs/a", "job")
		for range 100 {
			first, second, after, limit := edit(), edit(), name()[:random.IntN(2)], random.IntN(4)
			b := tree.NewBatch(nil)
			ok(t, first(b), second(b))
			partOfAll := func() []string {
				model := tree.NewBatch(nil)
				defer model.Close()
				ok(t, first(model), second(model))
				all := slices.DeleteFunc(pageOf(t, model, "", 0), func(child string) bool { return child[:1] <= after })
				if limit > 0 {
					return all[:min(limit, len(all))]
				}
				return all
			}
			page := pageOf(t, b, after, limit)
			if !slices.Equal(page, partOfAll()) {
				t.Fatalf("%d after %q are %v, want %v", limit, after, page, partOfAll())
			}
			ok(t, errorOf(tree.Transact(edit())))
			want := stardust.CodeStaleRevision
			if slices.Equal(page, partOfAll()) {
				want = codeOf(nil)
			}
			wantCode(t, errorOf(b.Commit()), want)
		}
	})
}

func TestTheFirstJobCostsTheSameAmongMany(t *testing.T) {
	cost := func(jobs int) float64 {
		tree := openPlain(t).Tree()
		b := tree.NewBatch(nil)
		for i := range jobs {
			ok(t, b.Mkdir(fmt.Sprint("jobs/", i), &stardust.MkdirOptions{Parents: true}))
		}
		ok(t, errorOf(b.Commit()))
		return testing.AllocsPerRun(10, func() {
			b := tree.NewBatch(exclusive)
			for job, err := range b.ListPage("jobs", "", 1) {
				ok(t, err, b.Delete("jobs/"+job.Name, nil))
			}
			ok(t, errorOf(b.Commit()))
		})
	}
	few, many := cost(100), cost(3000)
	if many > 1.5*few {
		t.Errorf("it takes %v allocations among 100, and %v among 3,000", few, many)
	}
}
