package bucketdb

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

// forget keeps only the newest revisions. It also drops the states that the file shares with its
// replicas, as release 812e4774 does, whose bookmarks have no revision.
func forget(t testing.TB, db *stardust.DB, keep int) {
	t.Helper()
	bookmarks, err := db.Replica().Bookmarks()
	for i := range bookmarks {
		bookmarks[i].Revision = 0
	}
	if err := errors.Join(err, db.Replica().Pushes().SetBookmarks(bookmarks...)); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: keep}); err != nil {
		t.Fatal(err)
	}
}

func mustPull(t testing.TB, db *stardust.DB, store objectstore.Store) *Report {
	t.Helper()
	report, err := Pull(t.Context(), db, store, nil)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// collectAll runs a GC without a grace period, after a dry run that must report the same.
func collectAll(t testing.TB, store objectstore.Store) *GCReport {
	t.Helper()
	dry, err := GC(t.Context(), store, &GCOptions{Grace: -1, DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	report, err := GC(t.Context(), store, &GCOptions{Grace: -1})
	if err != nil || *report != *dry {
		t.Fatalf("gc: %+v, %v; the dry run said %+v", report, err, dry)
	}
	return report
}

func mustBeSound(t testing.TB, store objectstore.Store) {
	t.Helper()
	if report, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || report.Damaged > 0 {
		t.Fatalf("check: %+v, %v", report, err)
	}
}

// objectsOf returns the bytes of the objects under a prefix.
func objectsOf(t testing.TB, store objectstore.Store, prefix string) map[objectstore.Path][]byte {
	t.Helper()
	all := make(map[objectstore.Path][]byte)
	for meta, err := range store.List(t.Context(), &objectstore.ListOptions{Prefix: prefix}) {
		if err == nil {
			all[meta.Path], _, err = objectstore.ReadAll(t.Context(), store, meta.Path)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// shown returns all that the readable revisions of a database show.
func shown(t testing.TB, db *stardust.DB) (lines []string) {
	t.Helper()
	for tr, err := range db.Transactions(0) {
		if err != nil {
			t.Fatal(err)
		}
		past, err := db.AsOf(tr.ID)
		if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeForgotten {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		var walk func(dir int64)
		walk = func(dir int64) {
			for r, err := range past.Tree().Children(dir) {
				attributes, other := past.Tree().Attributes(r.Entity)
				history, also := past.Tree().History(r.Entity)
				if err := errors.Join(err, other, also); err != nil {
					t.Fatal(err)
				}
				text, _ := attributes.JSON()
				lines = append(lines, fmt.Sprintf("%d: %+v %s %+v", tr.ID, r, text, history))
				if r.Kind == stardust.KindDirectory {
					walk(r.Entity)
				}
			}
		}
		walk(0)
	}
	tags, err := db.Tags()
	if err != nil {
		t.Fatal(err)
	}
	return append(lines, fmt.Sprint(tags))
}

// mustBeReplica is mustEqual, and also compares the tables that follow from the log.
func mustBeReplica(t testing.TB, want, got *stardust.DB) {
	t.Helper()
	mustEqual(t, want, got)
	if a, b := shown(t, want), shown(t, got); !reflect.DeepEqual(a, b) {
		t.Fatalf("the replica shows\n%s\nwant\n%s", strings.Join(b, "\n"), strings.Join(a, "\n"))
	}
}

// churn makes one change of any kind, or forgets in any way. Refusals are part of it.
func churn(t testing.TB, db *stardust.DB, random *rand.Rand) {
	t.Helper()
	tree, name := db.Tree(), func() string { return fmt.Sprint("n", random.IntN(5)) }
	dir, _ := tree.Lookup(0, fmt.Sprint("d", random.IntN(2)))
	node, missing := tree.Lookup(dir.Entity, name())
	var err error
	switch kind := random.IntN(16); {
	case kind < 6:
		attributes, _ := stardust.Parse(fmt.Appendf(nil, `{"a/%d": %d}`, random.IntN(2), random.IntN(3)), stardust.JSON)
		path := fmt.Sprint([]string{"", "d0/", "d1/"}[random.IntN(3)], name())
		_, err = tree.Put(path, bytes.NewReader(noise.Bytes(random.Uint64N(12), 1000)), &stardust.PutOptions{Parents: true, Attributes: attributes})
	case kind < 8 && missing == nil:
		err = tree.Remove(node.Entity, 0)
	case kind < 10 && missing == nil:
		_, err = tree.Move(node.Entity, 0, name(), 0, true)
	case kind == 10:
		err = db.SetTag(t.Context(), "tag", cmp.Or(node.Revision, 2))
	case kind == 11 && missing == nil:
		history, _ := tree.History(node.Entity)
		_, err = db.ForgetVersions(t.Context(), []stardust.Record{history[0].Record})
	case kind == 12:
		_, err = db.Purge(t.Context(), []string{"/" + name()}, nil)
	default:
		_, err = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1 + random.IntN(6), Unnamed: kind == 13})
	}
	if err != nil && !errors.Is(err, stardust.StatusInvalidArgument) && !errors.Is(err, stardust.StatusNotFound) && !errors.Is(err, stardust.StatusConflict) {
		t.Fatal(err)
	}
}
