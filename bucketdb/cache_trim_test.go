package bucketdb

import (
	"maps"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/rescue"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// awayFromService returns a service, and the cache of another machine that has changed "conf" and removed
// "doc". The service has undone both since.
func awayFromService(t *testing.T) (*service, *cachedBucket) {
	s := newService(t, newStore())
	restore := func() {
		mustPull(t, s.db, s.store)
		put(t, s.db, "conf", []byte("good"))
		put(t, s.db, "doc", []byte("precious"))
		mustPush(t, s.db, s.store)
	}
	restore()
	b := &cachedBucket{T: t, store: s.store, cache: &Cache{Dir: need.FastDir(t), URL: "memory:"}}
	r := b.open(false)
	must(t, errOf(readFile(r.DB, "picture")), errOf(readFile(r.DB, "doc"))) // so that the cache has their content
	put(t, r.DB, "conf", []byte("bad"))
	must(t, errOf(r.Tree().Transact(func(b *stardust.Batch) error { return b.Delete("doc", nil) })), r.Close())
	restore()
	return s, b
}

func latestOf(t *testing.T, db *stardust.DB) picture {
	now, err := db.Snapshot()
	must(t, err)
	return pictureAt(t, db, now.Revision())
}

func TestACacheThatSleptThroughATrimHasLostNothing(t *testing.T) {
	s, b := awayFromService(t)
	s.run(4)
	b.mustFind(0)
	must(t, errOf(b.cache.Resend(t.Context(), b.store)), b.open(true).Close())
	must(t, b.warnings...)
	s.mustBeRestorable()
}

func TestALossThatWasSeenBeforeATrimIsStillRepaired(t *testing.T) {
	s, b := awayFromService(t)
	s.run(4)
	must(t, b.cache.putAside(lostPrefix, strings.Repeat("0", 32))) // as if a loss had been seen before the trim
	b.mustFind(1)
	report, err := b.cache.Resend(t.Context(), b.store)
	if report.Commits == 0 || err != nil && !isCode(err, stardust.CodeForgotten) { // the content of the oldest is gone
		t.Fatalf("%+v, %v", report, err)
	}
	want, got := latestOf(t, s.db), latestOf(t, mustClone(t, b.store))
	for _, conflict := range report.Conflicts {
		delete(got, conflict.KeptAs)
	}
	if !maps.Equal(got, want) {
		t.Errorf("the latest revision had\n%v, and has\n%v", want, got)
	}
}

func TestARescueFromTooEarlyARevisionUndoesNothing(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "conf", []byte("good"))
	put(t, db, "doc", []byte("precious"))
	early, _ := rowsOf(t, db)
	mustPush(t, db, store)
	lost := mustClone(t, store)
	put(t, lost, "conf", []byte("bad"))
	must(t, errOf(lost.Tree().Transact(func(b *stardust.Batch) error { return b.Delete("doc", nil) })))
	// So does a bucket look that has had those commits, and has undone and forgotten them.
	want := latestOf(t, db)
	report, err := rescue.Commits(t.Context(), lost, db, early.Transaction, false)
	must(t, err)
	got := latestOf(t, db)
	if string(content(t, db, report.Conflicts[0].KeptAs[1:])) == "bad" {
		delete(got, report.Conflicts[0].KeptAs)
	}
	if !maps.Equal(got, want) {
		t.Errorf("the latest revision had\n%v, and has\n%v", want, got)
	}
}
