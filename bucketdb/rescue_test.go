package bucketdb

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/rescue"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestARepairTellsOfAPurgeByAPattern(t *testing.T) {
	for pattern, want := range map[string]bool{"/*.pem": true, `a\[1].pem`: true, `/a\[1].pem`: false} {
		b := lostAndNewer(t, func(db *stardust.DB) { put(t, db, "b.pem", contentFor("lost")) })
		r := b.open(false)
		put(t, r.DB, "a[1].pem", contentFor("purged"))
		must(t, errOf(r.DB.Purge(t.Context(), []string{pattern}, nil)), r.Close())
		report, err := b.cache.Resend(t.Context(), b.store)
		if err != nil || report.PatternPurge != want {
			t.Errorf("%s: %+v, %v", pattern, report, err)
		}
	}
}

func TestARepairKnowsAllPathsOfALargePurge(t *testing.T) {
	need.SlowUnderWine(t)
	for _, purged := range []int{1, 1025} {
		b := lostAndNewer(t, func(db *stardust.DB) { put(t, db, "secret0", contentFor("lost")) })
		r := b.open(false)
		must(t, errOf(r.DB.Tree().Transact(func(b *stardust.Batch) error {
			for i := range purged {
				_ = b.Mkdir(fmt.Sprint("secret", i), nil) // the commit fails too
			}
			return nil
		})))
		must(t, errOf(r.DB.Purge(t.Context(), []string{"secret*"}, nil)), r.Close())
		report, err := b.cache.Resend(t.Context(), b.store)
		if err != nil || report.UnlistedPurge || latestOf(t, mustClone(t, b.store))["/secret0"] != "" {
			t.Errorf("%d paths: %+v, %v", purged, report, err)
		}
	}
}

func TestARepairLeavesOutOnlyTheNodesThatAPurgeTook(t *testing.T) {
	b := newCachedBucket(t, "expired", "secret")
	r := b.open(false)
	for _, name := range []string{"trash/inferred", "trash/moved", "doc/other"} {
		must(t, errOf(r.Tree().Put(name, strings.NewReader(name), &stardust.PutOptions{Parents: true})))
	}
	must(t, r.Close())
	restore := backUp(t, b.store)
	last := &stardust.ForgetOptions{KeepLast: 1, Unnamed: true}
	r = b.open(false)
	put(t, r.DB, "expired", []byte("work"))
	must(t, errOf(r.Tree().Rename("secret", "doc/leak", nil)), errOf(r.Tree().Rename("trash/moved", "leak", nil)))
	must(t, r.DB.Run(t.Context(), &stardust.RunOptions{Destinations: []string{"/doc"}}, func(ctx context.Context) error {
		return errOf(r.Tree().WithContext(ctx).Rename("trash/inferred", "doc/saved", nil))
	}))
	must(t, errOf(r.DB.Forget(t.Context(), last)), r.Close())
	restore()
	r = b.open(false)
	must(t, errOf(r.Tree().Transact(func(b *stardust.Batch) error { return b.Delete("expired", nil) })), errOf(r.DB.Forget(t.Context(), last)))
	for _, name := range []string{"key", "plain"} { // a former name that two files share is not recorded
		put(t, r.DB, "tmp", nil)
		must(t, errOf(r.Tree().Rename("tmp", name, nil)))
	}
	must(t, errOf(r.DB.Purge(t.Context(), []string{"/secret", "/trash", "/key"}, nil)), r.Close())
	report, err := b.cache.Resend(t.Context(), b.store)
	got := fmt.Sprint(latestOf(t, mustClone(t, b.store)))
	if err != nil || !report.UnlistedPurge || strings.Contains(got, "leak") || !strings.Contains(got, "/expired") || !strings.Contains(got, "/doc/saved") {
		t.Errorf("%s: %+v, %v", got, report, err)
	}
}

// lostAndNewer returns a bucket that has lost one commit after "first", and then had "newer".
func lostAndNewer(t *testing.T, lose func(*stardust.DB)) *cachedBucket {
	b := newCachedBucket(t, "first")
	restore := backUp(t, b.store)
	r := b.open(false)
	lose(r.DB)
	must(t, r.Close())
	restore()
	b.write("newer")
	return b
}

// A state that came back may lack newer files, and the commit after it may change nothing.
func TestARepairThatIsLostComesBackWhole(t *testing.T) {
	for _, destinations := range [][]string{nil, {"/"}} {
		b := lostAndNewer(t, func(db *stardust.DB) {
			must(t, db.Run(t.Context(), &stardust.RunOptions{Destinations: destinations}, func(ctx context.Context) error {
				return errOf(db.Tree().WithContext(ctx).Put("lost", bytes.NewReader(contentFor("lost")), nil))
			}))
		})
		wentBack := mustClone(t, b.store)
		common, err := wentBack.Snapshot()
		must(t, err, errOf(b.cache.Resend(t.Context(), b.store)))
		must(t, errOf(rescue.Commits(t.Context(), mustClone(t, b.store), wentBack, common.Revision(), true)))
		b.mustHave(wentBack, "first", "lost", "newer")
	}
}

func TestAWriteDuringALargeRepairRemovesNothing(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	b := lostAndNewer(t, func(db *stardust.DB) {
		must(t, db.Run(t.Context(), &stardust.RunOptions{Destinations: []string{"/"}}, func(ctx context.Context) error {
			const each = 32 << 10 // the names follow "newer", so the first commit of the repair removes that
			for i := range batchBytes/each + 8 {
				attributes, err := stardust.Parse(fmt.Appendf(nil, `{"a/b": "%x"}`, noise.Bytes(uint64(i), each/2)), stardust.JSON)
				must(t, err, errOf(db.Tree().WithContext(ctx).Put(fmt.Sprint("z", i), strings.NewReader(""), &stardust.PutOptions{Attributes: attributes})))
			}
			return nil
		}))
	})
	other := &cachedBucket{T: t, store: b.store, cache: &Cache{Dir: need.FastDir(t), URL: "memory:"}}
	store := &racing{Store: b.store}
	second := &racing{Store: store}
	store.first = func() { second.first = func() { other.write("between") } }
	must(t, errOf(b.cache.Resend(t.Context(), second)))
	db := mustClone(t, b.store)
	b.mustHave(db, "first", "newer")
	must(t, errOf(db.Tree().Resolve("z0")))
}

func TestARepairLeavesAloneWhatTheLostCommitsDidNotTouch(t *testing.T) {
	for _, forgets := range []bool{false, true} {
		b := lostAndNewer(t, func(db *stardust.DB) {
			put(t, db, "lost", contentFor("lost"))
			if forgets { // the revision that both had
				must(t, errOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1, Unnamed: true})))
			}
		})
		r := b.open(false)
		must(t, errOf(r.DB.Tree().Put("first", strings.NewReader("changed"), nil)), r.Close())
		before := mustClone(t, b.store)
		must(t, errOf(b.cache.Resend(t.Context(), b.store)))
		after := mustClone(t, b.store)
		b.mustHave(after, "lost")
		for _, name := range []string{"first", "newer"} {
			want, errWant := before.Tree().Resolve(name)
			got, errGot := after.Tree().Resolve(name)
			must(t, errWant, errGot)
			if got != want {
				t.Errorf("%s was %+v, and is %+v", name, want, got)
			}
		}
	}
}

func TestALostStateTooLargeForOneCommitComesBackAsOneRun(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	const directories = 17_000
	b := lostAndNewer(t, func(db *stardust.DB) {
		must(t, db.Run(t.Context(), &stardust.RunOptions{Destinations: []string{"/many"}}, func(ctx context.Context) error {
			return errOf(db.Tree().WithContext(ctx).Transact(func(b *stardust.Batch) error {
				for i := range directories {
					_ = b.Mkdir(fmt.Sprint("many/", i), &stardust.MkdirOptions{Parents: true}) // the commit fails too
				}
				return nil
			}))
		}))
	})
	must(t, errOf(b.cache.Resend(t.Context(), b.store)))
	db := mustClone(t, b.store)
	report, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 10, DryRun: true})
	if err != nil || report.Kept != 4 || report.Forgotten != 1 {
		t.Errorf("%+v, %v", report, err)
	}
	b.mustHave(db, "first", "newer")
	must(t, errOf(db.Tree().Resolve(fmt.Sprint("many/", directories-1))))
}

func TestALostImportThatWasCutShortStaysUnfinishedUnlessANewerOneFollowed(t *testing.T) {
	need.SlowUnderWine(t)
	into := func(db *stardust.DB, name string, end error) {
		_ = db.Run(t.Context(), &stardust.RunOptions{Destinations: []string{"/d"}}, func(ctx context.Context) error {
			must(t, errOf(db.Tree().WithContext(ctx).Put("d/"+name, strings.NewReader(name), &stardust.PutOptions{Parents: true})))
			return end
		})
	}
	for _, followed := range []bool{false, true} {
		b := lostAndNewer(t, func(db *stardust.DB) { into(db, "half", context.Canceled) })
		if followed {
			r := b.open(false)
			into(r.DB, "whole", nil)
			must(t, r.Close())
		}
		must(t, errOf(b.cache.Resend(t.Context(), b.store)))
		db := mustClone(t, b.store)
		now, err := db.Snapshot()
		must(t, err)
		runs, err := db.UnfinishedRuns(now.Revision())
		if err != nil || (len(runs) == 0) != followed || (errOf(db.Tree().Resolve("d/half")) != nil) != followed {
			t.Errorf("followed %v: %+v, %v", followed, runs, err)
		}
	}
}

func TestARepairReplaysWhatIsNoBackup(t *testing.T) {
	b := newCachedBucket(t, "alice", "bob", "draft")
	restore := backUp(t, b.store)
	r := b.open(false)
	transfer := r.Tree().NewBatch(nil)
	must(t, transfer.Put("alice", strings.NewReader("less"), nil), transfer.Put("bob", strings.NewReader("more"), nil), errOf(transfer.Commit()))
	must(t, errOf(r.Tree().Rename("draft", "final", nil)), r.Close())
	restore()
	r = b.open(false)
	put(t, r.DB, "alice", []byte("newer"))
	put(t, r.DB, "draft", []byte("edited"))
	must(t, r.Close())
	report, err := b.cache.Resend(t.Context(), b.store)
	if err != nil || len(report.Conflicts) != 2 {
		t.Fatalf("%+v, %v", report, err)
	}
	db := mustClone(t, b.store)
	b.mustHave(db, "bob")
	for name, want := range map[string]string{"alice": "newer", "final": "edited", report.Conflicts[0].KeptAs[1:]: "less"} {
		if got := string(content(t, db, name)); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestARepairKnowsPurgesWhoseRevisionsAreForgotten(t *testing.T) {
	names := []string{"one", "two", "three"}
	b := lostAndNewer(t, func(db *stardust.DB) {
		for _, name := range append(names, "lost") {
			put(t, db, name, contentFor(name))
		}
	})
	r := b.open(false)
	for _, name := range names {
		put(t, r.DB, name, nil)
		must(t, errOf(r.Erase(t.Context(), name, nil)))
		forget(t, r.DB, 1)
	}
	must(t, r.Close())
	report, err := b.cache.Resend(t.Context(), b.store)
	got := latestOf(t, mustClone(t, b.store))
	if err != nil || report.UnlistedPurge || len(got) != 3 || got["/lost"] == "" {
		t.Errorf("%v: %+v, %v", got, report, err)
	}
}
