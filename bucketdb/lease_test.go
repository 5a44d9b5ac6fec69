package bucketdb

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lease"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// besideABusyWriter runs a write on one live database, whose every attempt takes three seconds,
// while another commits five times a second. It returns the write's error, and the longest that the
// other had to wait. With deaf, the other sees no claim, like an earlier release.
func besideABusyWriter(t *testing.T, deaf bool, write func(*stardust.DB) error) (worst time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		store := &distant{Store: memory.New(nil), put: 20 * time.Millisecond, get: 20 * time.Millisecond}
		busy := openLive(t, store, nil)
		put(t, busy.DB, "hot", nil)
		var slow atomic.Bool
		other := openLive(t, store, &LiveOptions{Database: &stardust.Options{
			Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}},
			Now: func() time.Time { // which each attempt asks for
				if slow.Load() {
					wait(3 * time.Second)
				}
				return time.Now()
			},
		}})
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute)
		var work sync.WaitGroup
		work.Go(func() {
			for i := 0; clock.Sleep(ctx, 200*time.Millisecond) == nil; i++ {
				began := time.Now()
				if deaf {
					pushEmpty(t, store)
				} else {
					put(t, busy.DB, "hot", fmt.Append(nil, i))
				}
				worst = max(worst, time.Since(began))
			}
		})
		wait(time.Second)
		slow.Store(true)
		err = write(other.DB)
		slow.Store(false)
		if ctx.Err() != nil {
			t.Error("the write ended only after the other had stopped")
		}
		wait(time.Minute)
		stop()
		work.Wait()
	})
	return worst, err
}

// pushEmpty appends a batch without rows, unless another is first.
func pushEmpty(t *testing.T, store objectstore.Store) {
	b, err := bucket.Open(t.Context(), store)
	if err != nil {
		t.Error(err)
		return
	}
	w := b.NewWriter(time.Now, rand.Reader)
	if w.Last, err = b.Head(t.Context()); err == nil {
		err = w.Append(t.Context(), w.Next())
	}
	if err != nil && !errors.Is(err, bucket.ErrTaken) {
		t.Error(err)
	}
}

func TestASlowWriteGetsItsTurnBesideABusyWriter(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	for name, write := range map[string]func(*stardust.DB) error{
		"a forget": func(db *stardust.DB) error {
			_, err := db.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 2})
			return err
		},
		"a forget that finds nothing": func(db *stardust.DB) error {
			_, err := db.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 1 << 20})
			return err
		},
	} {
		if worst, err := besideABusyWriter(t, false, write); err != nil || worst > 10*time.Second {
			t.Errorf("%s: %v; the other waited %v", name, err, worst)
		}
	}
}

func TestASlowWriteFailsIfNobodyWaitsForIt(t *testing.T) {
	need.NoRace(t)
	_, err := besideABusyWriter(t, true, func(db *stardust.DB) error {
		_, err := db.Tree().Create(stardust.NewNode{Name: "slow"})
		return err
	})
	if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != CodeNotWritten || !errors.Is(err, lease.ErrIgnored) {
		t.Errorf("got %v", err)
	}
}

// TestAnotherMachinesForgetFailsNoWrite forgets content between its upload and its naming elsewhere.
func TestAnotherMachinesForgetFailsNoWrite(t *testing.T) {
	need.SlowUnderWine(t)
	for _, data := range [][]byte{nil, noise.Bytes(1, 50_000), noise.Bytes(2, 3<<20)} {
		for _, syncs := range []bool{false, true} {
			store := newStore()
			one := openLive(t, store, &LiveOptions{Every: time.Hour})
			old := put(t, one.DB, "old", data)
			other := openLive(t, store, &LiveOptions{Every: time.Hour})
			uploadUnnamed(t, other.DB, string(data))
			if err := one.Tree().Remove(old.Entity, 0); err != nil {
				t.Fatal(err)
			}
			forget(t, one.DB, 1)
			collectAll(t, store)
			if syncs {
				_, compacted := other.Compact(t.Context(), nil)
				if err := errors.Join(other.Sync(t.Context()), compacted); err != nil {
					t.Fatal(err)
				}
				if _, err := other.Compact(t.Context(), nil); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := other.Tree().PutPublished("new", old.Digest, nil); err != nil {
				t.Fatalf("%d bytes: %v", len(data), err)
			}
			if got := content(t, mustClone(t, store), "new"); !bytes.Equal(got, data) {
				t.Errorf("the bucket has %d bytes, want %d", len(got), len(data))
			}
			mustBeWhole(t, other.DB)
		}
	}
}

func TestContentThatGotItsNameIsNotPublishedAgain(t *testing.T) {
	store, secret := memory.New(nil), noise.Bytes(1, 100)
	other := openLive(t, store, &LiveOptions{Every: time.Hour})
	put(t, other.DB, "stays", nil)
	uploadUnnamed(t, other.DB, string(secret))
	if _, err := other.Tree().PutPublished("secret", digest.Of(secret), nil); err != nil {
		t.Fatal(err)
	}
	one := openLive(t, store, &LiveOptions{Every: time.Hour})
	if _, err := one.Purge(t.Context(), []string{"/secret"}, nil); err != nil {
		t.Fatal(err)
	}
	put(t, other.DB, "later", []byte("later"))
	collectAll(t, store)
	if hasBytes(t, store, secret) {
		t.Error("the purged content is back")
	}
}
