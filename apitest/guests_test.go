package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func asGuest() *stardust.Options {
	options := withObjects()
	options.Guest = true
	return options
}

// host accepts guests, and returns one.
func (x *expiring) host() (guest *stardust.DB, stop func(context.Context)) {
	x.Helper()
	need.NotOnWindows(x.T, need.NoGuests)
	stop, err := (*core.DB)(x.db).AcceptGuests()
	x.must(err)
	return openAt(x.T, x.path, asGuest()), stop
}

func TestGuestsAndTheirHolderTakeTurns(t *testing.T) {
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: 2})
	guest, _ := x.host()
	x.maintain()
	var work sync.WaitGroup
	for w, db := range []*stardust.DB{x.db, guest, openAt(t, x.path, asGuest())} {
		work.Go(func() {
			for i := range 10 {
				_, err := db.Tree().Put(fmt.Sprint(i), bytes.NewReader(seeded(byte(i+w), i*60_000)), nil)
				if err == nil && i == 5 {
					_, err = db.Compact(t.Context(), nil)
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	work.Wait()
	for i := range 10 {
		r, err := nodes.Resolve(x.db.Tree(), fmt.Sprint(i))
		x.must(err)
		if got, err := download(guest, r.Digest); err != nil || len(got) != i*60_000 {
			t.Errorf("file %d has %d bytes, %v", i, len(got), err)
		}
	}
	if _, err := guest.Tree().Put("1", bytes.NewReader([]byte("again")), &stardust.PutOptions{New: true}); codeOf(err) != stardust.CodeNameTaken {
		t.Errorf("a taken name: %v", err)
	}
	if _, err := guest.HoldWrites(t.Context()); statusOf(err) != stardust.StatusInvalidArgument {
		t.Errorf("HoldWrites: %v", err)
	}
}

func TestAGuestsImportIsTheSameRun(t *testing.T) {
	files := fstest.MapFS{"a": {Data: seeded(1, 9<<20)}, "d/b": {Data: seeded(2, 99)}, "d/c": {Data: seeded(2, 99)}, "empty": {}}
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: 1})
	guest, _ := x.host()
	var runs []*stardust.Run
	for _, db := range []*stardust.DB{guest, open(t)} {
		report, err := db.Tree().Import(t.Context(), files, "/", nil)
		x.must(err)
		for tx, err := range db.Tree().Commits(report.Revision - 1) {
			x.must(err)
			runs = append(runs, tx.Run())
		}
	}
	if a, b := runs[0], runs[1]; !a.Finished || a.Bytes != b.Bytes || a.Nodes != b.Nodes || !x.has(files["a"].Data) {
		t.Errorf("as a guest %+v, alone %+v", a, b)
	}
}

func TestOnlyAHolderThatAcceptsGuestsHasThem(t *testing.T) {
	x := newExpiring(t, stardust.ForgetOptions{KeepLast: 1})
	refused := func(options *stardust.Options) {
		t.Helper()
		if _, err := stardust.Open(x.path, options); codeOf(err) != stardust.CodeInUse {
			t.Errorf("Open: %v", err)
		}
	}
	refused(asGuest())
	guest, stop := x.host()
	refused(withObjects())
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	stop(ended)
	refused(asGuest())
	if _, err := guest.Tree().Create(stardust.NewNode{Name: "late"}); !errors.Is(err, stardust.StatusUnavailable) {
		t.Errorf("a write without the holder: %v", err)
	}
}
