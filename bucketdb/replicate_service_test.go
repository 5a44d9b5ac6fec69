package bucketdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

func TestEveryProcessOfAConsistentServiceSeesOtherMachinesWrites(t *testing.T) {
	store := newStore()
	other, m := newLiveMachine(t, store).hold().worker(), newLiveMachine(t, store)
	m.options.Follow.Every = time.Hour
	readers := []*stardust.DB{m.hold().worker(), m.open(stardust.Options{ReadOnly: true})}
	kit.Must(t, write(other, "first"))
	if errOf(readers[0].Tree().Stat("first")) == nil {
		t.Error("a plain read has asked the bucket")
	}
	kit.Must(t, m.end())
	m.options.Consistent = true
	m.hold()
	for i, db := range readers {
		name := fmt.Sprint(i)
		kit.Must(t, write(other, name), errOf(db.Tree().ReadFile(name)), errOf(db.Tree().Stat(name)))
		if errOf(db.Tree().WithContext(catalog.AtOnce(t.Context())).Stat(name)) == nil {
			t.Error("a read was answered from memory")
		}
	}
	kit.Must(t, m.end())
	for _, db := range append(readers, m.worker(), m.open(stardust.Options{ReadOnly: true})) {
		mustHaveCode(t, "a read without replicate", errOf(db.Tree().Stat("first")), stardust.CodeNoHolder)
	}
	m.hold()
	kit.Must(t, errOf(readers[0].Tree().Stat("first")))
}

func TestWorkersThatOpenedFirstGetTheRestoredDatabase(t *testing.T) {
	for _, live := range []bool{true, false} {
		store := newStore()
		kit.Must(t, write(newLiveMachine(t, store).hold().worker(), "photo"))
		m := newLiveMachine(t, store)
		m.options.Live = live
		kit.Must(t, os.MkdirAll(filepath.Dir(m.path), 0o755))
		holder, guest, reader := m.worker(), m.worker(), m.open(stardust.Options{ReadOnly: true})
		kit.Must(t, holder.SetRetention(t.Context(), &stardust.ForgetOptions{KeepLast: 9}))
		begun := holder.Tree().NewBatch(nil)
		kit.Must(t, begun.WriteFile("begun", noise.Bytes(1, 1<<20), nil))
		m.hold()
		for _, db := range []*stardust.DB{reader, guest, holder} {
			kit.Must(t, errOf(db.Tree().ReadFile("photo")))
		}
		mustHaveCode(t, "a write across the restore", errOf(begun.Commit()), CodeNotWritten)
		kit.Must(t, write(guest, "guest"), guest.Close(), write(holder, "holder"), holder.Close(), m.end())
		newDeployment(t, store).mustServe("photo", "guest", "holder")
	}
}

func TestALiveFileKeepsItsBoundAlsoInAnExclusiveTransaction(t *testing.T) {
	const keep = 4 << 20
	m := newLiveMachine(t, newStore())
	m.options.Keep = keep
	db, large := m.hold().worker(), noise.Bytes(1, 5*keep)
	b := db.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
	kit.Must(t, b.WriteFile("large", large, nil), errOf(b.Commit()))
	uploadUnnamed(t, db, string(noise.Bytes(2, 2*keep)))
	if !bytes.Equal(content(t, db, "large"), large) {
		t.Error("wrong content")
	}
	kit.Eventually(t, "content is evicted", func() bool {
		info, err := db.Info()
		return err == nil && info.ChunkBytes-info.MissingBytes <= keep
	})
}

func TestAStartAfterAGCReadsSmallContentAtMostOnce(t *testing.T) {
	const pushes = 60
	store := newBill(newStore())
	db := pushedOneByOne(t, store, pushes, PushOptions{})
	kit.Must(t, errOf(GC(t.Context(), store, nil)), write(db, "later"))
	mustPush(t, db, store)
	for live, most := range map[bool]int{true: 10, false: pushes + 10} {
		m := newLiveMachine(t, store)
		m.options.Live, m.options.Follow.Every = live, time.Hour
		store.settle()
		m.hold()
		if !live {
			kit.Must(t, m.end())
		}
		if items, _ := store.settle(); items["get log"] > most {
			t.Errorf("live %v: %v", live, items)
		}
		mustEqual(t, db, m.open(stardust.Options{ReadOnly: true}))
		kit.Must(t, m.end())
	}
}

func TestAReaderWhoseCacheWasDeletedFollowsAgain(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	store, dir := newStore(), filepath.Join(need.FastDir(t), "cache")
	writer := openLive(t, store, nil)
	kit.Must(t, write(writer.DB, "first"))
	from := func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	reader, err := OpenReplica(t.Context(), from, ReplicaOptions{
		Cache:    Cache{Dir: dir, URL: "memory://"},
		Database: stardust.Options{ReadOnly: true, Plugins: stardust.Plugins{Objects: new(stardust.ObjectsPlugin)}},
	})
	kit.Must(t, err)
	polls, done := 0, errors.New("done")
	step := func(context.Context, time.Duration) error {
		if polls > 0 && !bytes.Equal(content(t, reader.DB, "large"), noise.Bytes(uint64(polls), 100_000)) {
			t.Errorf("after deletion %d it has old content", polls)
		}
		polls++
		put(t, writer.DB, "large", noise.Bytes(uint64(polls), 100_000))
		return errors.Join(os.RemoveAll(dir), map[int]error{3: done}[polls])
	}
	err = reader.Track(t.Context(), func(ctx context.Context) (objectstore.Store, error) { return from(ctx, nil) }, &TrackOptions{Sleep: step})
	if !errors.Is(err, done) {
		t.Error(err)
	}
	kit.Must(t, reader.Close())
}
