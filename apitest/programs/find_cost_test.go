package programs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// Each bound is a share of the rows that SQLite visits to load every file. A query that loses its index, or a list,
// gives the same results, and only this test notices.
func TestAQueryReadsAboutAsManyRowsAsItsAnswerNeeds(t *testing.T) {
	t.Parallel()
	need.NoRace(t)
	const files, rare = 6000, 600
	type f = stardust.Filter
	type o = stardust.FindOptions
	db, tree := openAt(t, newPath(t), nil)
	filled, err := tree.Transact(func(b *stardust.Batch) error {
		for i := range files {
			k := i % rare
			attributes := fmt.Sprintf(`{"owner": "u%d", "login": "CORP\\%[1]d", "labels": ["paid", "l%[1]d"], "stardust/tags": {"env": "prod", "id": "p%[1]d"},
				"scan": {"dpi": %[1]d}, "due": "%d-05-01", "n": %d, "status": %d, "region": %d, "archived": %t}`, k, 2000+k, i, i%10, (i+min(i/100, 1))%10, k > 0)
			content := strings.Repeat("x", 1+100*(k/(rare-1))) + fmt.Sprint(i)
			ok(t, b.WriteFile(fmt.Sprintf("/docs/%d/%d-c%dx.pdf", i/100, i, k), []byte(content), withAttributes(t, attributes)))
		}
		return nil
	})
	ok(t, err)
	past, err := db.Snapshot()
	ok(t, err)
	putAll(t, tree, "/docs/0/7-c7x.pdf", "labels [other]")
	find := func(in finder, path string, filter f, options o) func() (int64, error) {
		return func() (int64, error) {
			matches, err := findAll(in, path, filter, &options)
			return int64(len(matches)), err
		}
	}
	count := func(path string, filter f) func() (int64, error) {
		return func() (int64, error) { return tree.Count(path, filter, nil) }
	}
	steps := func(query func() (int64, error)) (int64, float64) {
		access.Engine(db).Catalog.DropCache()
		access.SQLiteSteps(db)
		matches, err := query()
		ok(t, err)
		return matches, float64(access.SQLiteSteps(db))
	}
	_, all := steps(find(tree, "/", nil, o{}))
	nearEnd := wantFound(t, tree, f{"n": 10}, &o{OrderBy: "-n"}, "/docs/0/10-c10x.pdf")[0].Cursor()
	b := tree.NewBatch(nil)
	defer b.Close()
	ok(t, b.WriteFile("/docs/new", nil, withAttributes(t, "labels [l5]")))
	for name, c := range map[string]struct {
		query   func() (int64, error)
		matches int64
		percent float64
	}{
		"a value":                  {find(tree, "/docs", f{"owner": "u5"}, o{}), 10, 1},
		"a value with an escape":   {find(tree, "/docs", f{"login": `CORP\5`}, o{}), 10, 1},
		"a label":                  {find(tree, "/docs", f{"labels": "l5"}, o{}), 10, 1},
		"a label in the past":      {find(past.Tree(), "/docs", f{"labels": "l7"}, o{}), 10, 1},
		"a label in a transaction": {find(b, "/docs", f{"labels": "l5"}, o{}), 11, 1},
		"two labels":               {find(tree, "/docs", f{"labels": f{"$all": []string{"paid", "l5"}}}, o{}), 10, 2},
		"two tags":                 {find(tree, "/docs", f{"stardust/tags": f{"env": "prod", "id": "p5"}}, o{}), 10, 2},
		"a range of a member":      {find(tree, "/docs", f{"scan": f{"dpi": f{"$lt": 1}}}, o{}), 10, 1},
		"a choice":                 {find(tree, "/docs", f{"$or": []f{{"owner": "u4"}, {"labels": "l5"}}}, o{}), 20, 2},
		"a typed date":             {find(tree, "/docs", nil, o{Where: []string{"due<31.12.2000"}}), 10, 1},
		"a value in a folder":      {find(tree, "/docs/3", f{"status": 3}, o{}), 10, 5},
		"two common values":        {find(tree, "/docs", f{"status": 3, "region": 3}, o{}), 10, 8},
		"not archived":             {find(tree, "/docs", f{"archived": f{"$ne": true}}, o{Kind: "file"}), 10, 40},
		"since":                    {find(tree, "/docs", nil, o{Since: filled.Revision}), 1, 1},
		"a name":                   {find(tree, "/docs", nil, o{IName: "*-C5x.pdf"}), 10, 8},
		"a size":                   {find(tree, "/docs", nil, o{MinSize: new(int64(100))}), 10, 6},
		"the largest":              {find(tree, "/docs", nil, o{OrderBy: "-$size", Limit: 5}), 5, 15},
		"the largest of an owner":  {find(tree, "/docs", f{"owner": "u5"}, o{OrderBy: "-$size", Limit: 5}), 5, 1},
		"the first sorted page":    {find(tree, "/docs", nil, o{OrderBy: "-n", Limit: 10}), 10, 1},
		"the last sorted page":     {find(tree, "/docs", f{"n": f{"$gte": 0}}, o{OrderBy: "-n", Limit: 50, After: nearEnd}), 10, 2},
		"a count of a tenth":       {count("/docs", f{"status": 3}), files / 10, 5},
		"a count by a member":      {count("/docs", f{"scan.dpi": f{"$lt": rare / 2}}), files / 2, 5},
		"a count in a folder":      {count("/docs/3", f{"labels": "paid"}), 100, 20},
		"facets of an owner": {func() (int64, error) {
			facets, err := tree.Facets("labels", "/docs", f{"owner": "u5"}, nil)
			return int64(len(facets)), err
		}, 2, 1},
	} {
		matches, used := steps(c.query)
		t.Logf("%s: %.2f %%", name, 100*used/all)
		if matches != c.matches || used == 0 || 100*used > c.percent*all {
			t.Errorf("%s: %d matches for %.1f %% of all rows; want %d for at most %v %%", name, matches, 100*used/all, c.matches, c.percent)
		}
	}
}
