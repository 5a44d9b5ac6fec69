package bucketdb

import (
	"errors"
	"testing"

	"github.com/stardustdb/stardust"
)

// TestWhatForgotCannotBePushedOrPulled checks that buckets hold only complete histories.
// Neither the bucket nor the file changes.
func TestWhatForgotCannotBePushedOrPulled(t *testing.T) {
	db, store := newDB(t), newStore()
	put(t, db, "a", []byte("first"))
	mustPush(t, db, store)
	other := mustClone(t, store)
	put(t, db, "a", []byte("second"))
	put(t, db, "a", []byte("third"))
	put(t, other, "b", []byte("elsewhere"))
	for _, file := range []*stardust.DB{db, other} {
		if _, err := file.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Push(t.Context(), db, store, small()); !errors.Is(err, ErrForgotten) {
		t.Errorf("push: %v", err)
	}
	if _, err := Push(t.Context(), db, newStore(), small()); !errors.Is(err, ErrForgotten) {
		t.Errorf("push to an empty bucket: %v", err)
	}
	if _, err := Pull(t.Context(), other, store, nil); !errors.Is(err, ErrForgotten) {
		t.Errorf("pull: %v", err)
	}
	if got := string(content(t, mustClone(t, store), "a")); got != "first" {
		t.Errorf("the bucket has %q", got)
	}
	mustBeWhole(t, db)
	mustBeWhole(t, other)
}

// Row IDs are the same in all replicas, so a file that lacks a payload's row is not a
// replica, even if it has every revision.
func TestAFileWithoutItsUnnamedPayloadsIsNoReplica(t *testing.T) {
	db, live := newDB(t), openLive(t, newStore(), &LiveOptions{})
	for _, file := range []*stardust.DB{db, live.DB} {
		upload, err := file.Tree().Upload()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := upload.Finish(); err != nil {
			t.Fatal(err)
		}
		put(t, file, "a", []byte("named"))
		if _, err := file.Forget(t.Context(), &stardust.ForgetOptions{Unnamed: true}); (err == nil) != (file == db) {
			t.Errorf("live %v: %v", file != db, err)
		}
	}
	if _, err := Push(t.Context(), db, newStore(), nil); !errors.Is(err, ErrForgotten) {
		t.Errorf("push: %v", err)
	}
	put(t, live.DB, "b", []byte("the live one goes on"))
}
