package dbstore_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// requests returns a new endpoint for the key's database, which has cached nothing. Unless root is empty, requests are
// confined to that directory.
func (k *oneKey) requests(t *testing.T, root string) requests {
	options := s3.Options{Anonymous: true}
	if root != "" {
		options.Context = func(ctx context.Context, _ string) context.Context {
			return grant.With(ctx, &grant.Grant{Root: root, Write: true})
		}
	}
	handler, err := dbstore.NewHandler(k.db, options)
	k.must(nil, err)
	t.Cleanup(func() { _ = handler.Close(context.Background()) })
	return requests{t, k.db, handler}
}

// page returns the XML of the entries that follow a version of d/k, and the id after which the next page begins.
func (q requests) page(after string, size int) (entries []string, next string) {
	query := fmt.Sprint("?versions&prefix=d/k&max-keys=", size)
	if after != "" {
		query += "&key-marker=d/k&version-id-marker=" + after
	}
	page := q.want(200, "GET", query, "")
	return regexp.MustCompile("<(Version|DeleteMarker)>.*?</(Version|DeleteMarker)>").FindAllString(page.body, -1), page.all("NextVersionIdMarker")
}

// pages returns the entries of all pages of d/k. It gives up on pages that go round in circles.
func (q requests) pages(size int) []string {
	all, next := q.page("", size)
	for next != "" && len(all) < 10_000 {
		var entries []string
		entries, next = q.page(next, size)
		all = append(all, entries...)
	}
	return all
}

// swapDirectories exchanges the key's directory with another one, either of which may be missing. A version that
// returns this way is listed before those that were written meanwhile.
func (k *oneKey) swapDirectories() {
	for _, move := range [][2]string{{"d", "moving"}, {"other", "d"}, {"moving", "other"}} {
		if directory, err := nodes.Resolve(k.db.Tree(), "data/"+move[0]); err == nil {
			k.must(k.db.Tree().Move(directory.Entity, directory.Parent, move[1], 0, false))
		}
	}
}

// change does one thing to the key. The store refuses some of them, such as tags for a deleted object.
func (k *oneKey) change(random *rand.Rand) {
	ids := k.ids()
	switch n := random.IntN(40); {
	case n < 14 || ids == nil:
		k.put()
	case n < 19:
		_ = k.store.Delete(k.Context(), "d/k")
	case n < 25:
		_, _ = k.store.SetTags(k.Context(), "d/k", map[string]string{"tag": fmt.Sprint(random.Int())})
	case n < 30:
		k.swapDirectories()
	case n < 35:
		_ = k.delete(k.store, ids[0])
	case n < 39:
		_ = k.delete(k.store, ids[random.IntN(len(ids))])
	default:
		k.must(k.db.Forget(k.Context(), &stardust.ForgetOptions{KeepLast: 30}))
	}
}

func TestAPageIsItsPartOfTheWholeListWhateverHappenedToTheKey(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for seed := range uint64(4) {
		k, random := newOneKey(t, 20), rand.New(rand.NewPCG(seed, 2))
		root := []string{"", "data/d"}[seed%2]
		warm := k.requests(t, root)
		for step := range 80 {
			k.change(random)
			if _, err := nodes.Resolve(k.db.Tree(), root); err != nil {
				continue
			}
			whole, _ := warm.page("", 1000)
			size, q := 1+random.IntN(4), warm
			if step%4 == 0 {
				q = k.requests(t, root)
			}
			after, want := "999999.1", whole // after an id that is gone, the list begins anew
			if at := random.IntN(len(whole) + 1); at > 0 {
				after, want = reply{body: whole[at-1]}.all("VersionId"), whole[at:]
			}
			got, next := q.page(after, size)
			if !slices.Equal(got, want[:min(size, len(want))]) || (next != "") != (len(want) > size) {
				t.Fatalf("seed %d, step %d: %d after %s are %q, and then comes %q, in %q", seed, step, size, after, got, next, whole)
			}
			if step%16 < 2 {
				same(t, fmt.Sprintf("seed %d, step %d", seed, step), strings.Join(q.pages(size), "\n"), strings.Join(whole, "\n"))
			}
		}
	}
}

func TestClientsPageThroughOneKeyAtOnce(t *testing.T) {
	q := newOneKey(t, 30).requests(t, "")
	whole, _ := q.page("", 1000)
	var clients sync.WaitGroup
	for size := range 4 {
		clients.Go(func() { same(t, "the pages", fmt.Sprint(q.pages(size+1)), fmt.Sprint(whole)) })
	}
	clients.Wait()
}

// Allocations stand for the work, since each row that is read costs some.
func TestAPageOfVersionsCostsTheSameAmongMany(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	cost := func(versions int) (second, all float64) {
		k := newOneKey(t, versions)
		newest := k.ids()[0]
		second = testing.AllocsPerRun(1, func() { k.requests(t, "").page(newest, 10) })
		all = testing.AllocsPerRun(1, func() {
			if listed := len(k.requests(t, "").pages(10)); listed != versions {
				t.Errorf("%d of %d versions are listed", listed, versions)
			}
		})
		return second, all
	}
	secondOfFew, few := cost(60)
	secondOfMany, many := cost(600)
	if secondOfMany > 1.2*secondOfFew {
		t.Errorf("a second page takes %.0f allocations among 60 versions, and %.0f among 600", secondOfFew, secondOfMany)
	}
	if many > 12*few {
		t.Errorf("the pages of 60 versions take %.0f allocations, and those of 600 take %.0f", few, many)
	}
}
