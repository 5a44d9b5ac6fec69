package bucketdb

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
)

func TestASecondBucketTakesThePushOfASuccessor(t *testing.T) {
	night := func(t *testing.T, db *stardust.DB, store objectstore.Store) {
		at, _ := rowsOf(t, db)
		put(t, db, "diary", fmt.Append(nil, "after ", at.Transaction))
		must(t, errOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
		mustPush(t, db, store)
	}
	for name, succeed := range map[string]func(*testing.T, *stardust.DB, objectstore.Store) *stardust.DB{
		"a clone": func(t *testing.T, _ *stardust.DB, first objectstore.Store) *stardust.DB { return mustClone(t, first) },
		"a clone after a clone": func(t *testing.T, _ *stardust.DB, first objectstore.Store) *stardust.DB {
			db := mustClone(t, first)
			night(t, db, first)
			collectAll(t, first)
			return mustClone(t, first)
		},
		"a clone of the file": func(t *testing.T, db *stardust.DB, _ objectstore.Store) *stardust.DB {
			path := filepath.Join(need.FastDir(t), "db")
			must(t, errOf(CloneFile(t.Context(), db, path, nil)))
			return openDB(t, path)
		},
		"a replay": func(t *testing.T, db *stardust.DB, first objectstore.Store) *stardust.DB {
			night(t, mustClone(t, first), first)
			put(t, db, "own", []byte("unpushed"))
			path := db.Replica().Path()
			must(t, db.Close(), errOf(Replay(t.Context(), path, first, nil)))
			return openDB(t, path)
		},
	} {
		t.Run(name, func(t *testing.T) {
			db, first, second := newDB(t), newStore(), newStore()
			night(t, db, first)
			night(t, db, first)
			put(t, db, "diary", []byte("a revision with which no batch of the first bucket ends"))
			if name == "a clone after a clone" {
				mustPush(t, db, first)
			}
			mustPush(t, db, second)
			night(t, db, first)
			night(t, db, first)
			db = succeed(t, db, first)
			night(t, db, first)
			night(t, db, first)
			mustPush(t, db, second)
			mustBeReplica(t, db, mustClone(t, second))
			night(t, db, first)
			night(t, db, second)
			mustBeSound(t, second)
		})
	}
}

func TestTheAdviceOfASecondBucketWorks(t *testing.T) {
	db, first, second := newDB(t), newStore(), newStore()
	put(t, db, "diary", []byte("common"))
	mustPush(t, db, first)
	mustPush(t, db, second)
	put(t, db, "later", []byte("only in the second"))
	mustPush(t, db, second)

	behind := mustClone(t, first)
	if !errors.Is(errOf(Push(t.Context(), behind, second, nil)), ErrBehind) {
		t.Error("the clone is not told to pull")
	}
	mustPull(t, behind, second)
	mustPush(t, behind, second)

	diverged := mustClone(t, first)
	put(t, diverged, "diary", []byte("unpushed"))
	forget(t, diverged, 1)
	_, err := Push(t.Context(), diverged, second, nil)
	if !strings.Contains(fmt.Sprint(err), "--replay") {
		t.Fatalf("the push of a diverged clone: %v", err)
	}
	path := diverged.Replica().Path()
	must(t, diverged.Close(), errOf(Replay(t.Context(), path, second, nil)))
	mustPush(t, openDB(t, path), second)
	clone := mustClone(t, second)
	if string(content(t, clone, "diary")) != "unpushed" || string(content(t, clone, "later")) != "only in the second" {
		t.Error("the second bucket lacks a side")
	}

	stranger, unrelated := newDB(t), newStore()
	put(t, stranger, "other", []byte("another database"))
	mustPush(t, stranger, unrelated)
	_, err = Push(t.Context(), clone, unrelated, nil)
	if !errors.Is(err, ErrDiverged) || strings.Contains(err.Error(), "--replay") {
		t.Errorf("the push to another database: %v", err)
	}
}
