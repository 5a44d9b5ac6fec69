package apitest

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// historiesBeneath adds the versions of every path that ever existed under the given one.
func historiesBeneath(t *testing.T, h stardust.PathHistory, base string, into map[string][]stardust.PathVersion) {
	t.Helper()
	last := ""
	for child, err := range h.Children("") {
		if err != nil || child.Name <= last {
			t.Fatalf("in %q, %q after %q: %v", base, child.Name, last, err)
		}
		last = child.Name
		into[path.Join(base, last)] = child.Versions()
		historiesBeneath(t, child, path.Join(base, last), into)
	}
}

// comparePathHistories checks the histories of all paths against the tree at each revision.
func comparePathHistories(t *testing.T, db *stardust.DB) {
	t.Helper()
	top, err := db.Tree().PathHistory(0, "")
	if err != nil {
		t.Fatal(err)
	}
	histories := make(map[string][]stardust.PathVersion)
	historiesBeneath(t, top, "", histories)
	shown := make(map[stardust.PathVersion]bool)
	for transaction, err := range db.Transactions(0) {
		if err != nil {
			t.Fatal(err)
		}
		if transaction.Forgotten {
			continue
		}
		at := transaction.ID
		then, err := db.AsOf(at)
		if err != nil {
			t.Fatal(err)
		}
		got, want := map[string]stardust.Record{"": {Kind: stardust.KindDirectory}}, map[string]stardust.Record{}
		for entry, err := range then.Tree().Walk(0) {
			if err != nil {
				t.Fatal(err)
			}
			want[entry.Path] = entry.Record
		}
		for path, versions := range histories {
			for _, v := range versions {
				if v.Since <= at && (v.Until == 0 || at < v.Until) {
					got[path], shown[v] = v.Record, true
				}
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("at revision %d histories have\n%v\nand the tree\n%v", at, got, want)
		}
	}
	for path, versions := range histories {
		if slices.ContainsFunc(versions, func(v stardust.PathVersion) bool { return !shown[v] }) {
			t.Errorf("%s has a version that no revision shows: %v", path, versions)
		}
		if one, err := top.Resolve(path); err != nil || !slices.Equal(one.Versions(), versions) {
			t.Errorf("%s by itself: %v, %v; listed: %v", path, one.Versions(), err, versions)
		}
	}
}

func TestPathHistoriesAreWhatEachRevisionShows(t *testing.T) {
	need.Also32Bit(t)
	for seed := range uint64(3) {
		db := openInRole(t, filepath.Join(need.FastDir(t), "db"), withObjects())
		tree, random := db.Tree(), rand.New(rand.NewPCG(seed, 0))
		name := func() string { return string(rune('a' + random.IntN(3))) }
		place := func() string { return path.Join([]string{name(), name(), name()}[random.IntN(3):]...) }
		for step := range 150 {
			node, err := tree.Resolve(place())
			into, _ := tree.Resolve(name()) // or else the root
			switch {
			case err != nil || step%4 == 0:
				node, err = tree.Put(place(), strings.NewReader(fmt.Sprint(step)), &stardust.PutOptions{Parents: true})
			case step%4 == 1:
				err = tree.RemoveAll(node.Entity)
			default:
				_, err = tree.Move(node.Entity, into.Entity, name(), 0, true)
			}
			if err == nil && step%8 == 0 {
				err = db.SetTag(t.Context(), fmt.Sprint("step", step), node.Revision)
			}
			if err != nil && !errors.Is(err, stardust.StatusInvalidArgument) && !errors.Is(err, stardust.StatusConflict) {
				t.Fatal(err)
			}
		}
		comparePathHistories(t, db)
		if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 5}); err != nil {
			t.Fatal(err)
		}
		comparePathHistories(t, db)
	}
}

func TestPagesOfHistoriesMergeEveryDirectoryThatHadThePath(t *testing.T) {
	db := open(t)
	empty := upload(t, db, nil)
	for _, step := range []int{3, 1, 2} {
		nodes := []stardust.NewNode{{Name: "d"}}
		for i := range 300 {
			nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("%04d", i*step), Under: 1, Digest: &empty})
		}
		made, err := db.Tree().Create(nodes...)
		if err == nil {
			err = db.Tree().RemoveAll(made[0].Entity)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	comparePathHistories(t, db)
}

func TestOnlyTransactionsHaveATime(t *testing.T) {
	options, now := withObjects(), time.Unix(1e9, 5)
	options.Now = func() time.Time { return now }
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), options)
	create(t, db, `[{name a}]`)
	now = now.Add(time.Hour)
	made := create(t, db, `[{name b}]`)[0]
	if at, err := db.RevisionTime(made.Revision); err != nil || !at.Equal(now) {
		t.Errorf("%v, %v; want %v", at, err, now)
	}
	for _, id := range []int64{-1, 0, made.Entity, made.Revision + 1} {
		if at, err := db.RevisionTime(id); !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("id %d: %v, %v", id, at, err)
		}
	}
}
