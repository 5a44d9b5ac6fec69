package faults

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// A holder may be stopped in the middle of a commit, for as long as it likes.
func TestOnlyReadersOfWhatGoesWaitForAStepOfAForget(t *testing.T) {
	var inCommit atomic.Pointer[func()]
	u := newUser(t, func(op container.Op, do func() error) error {
		if op.WAL && op.Kind == container.OpSync && inCommit.Load() != nil {
			(*inCommit.Swap(nil))()
		}
		return do()
	})
	var snapshots []*stardust.Snapshot
	for i := range 3 {
		u.put("file", fmt.Append(nil, i))
		s, err := u.Snapshot()
		u.must(nil, err)
		snapshots = append(snapshots, s)
	}
	pin := func(s *stardust.Snapshot, patience time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		unpin, err := s.Pin(ctx)
		if err == nil {
			unpin()
		}
		return err
	}
	kept, doomed := errors.New("no step was made"), error(nil)
	read := func() { kept, doomed = pin(snapshots[2], 20*time.Second), pin(snapshots[1], 50*time.Millisecond) }
	setPace(u.DB, 100, func() { inCommit.Store(&read) })
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	if kept != nil || doomed == nil {
		t.Errorf("pinning the latest revision: %v; pinning the one before: %v", kept, doomed)
	}
}

// busyContext calls a function whenever somebody asks whether it has ended.
type busyContext struct {
	context.Context //nolint:containedctx // it is one
	act             func()
}

func (c busyContext) Err() error {
	c.act()
	return c.Context.Err()
}

func TestABackupKeepsWhatWasWrittenAsItBegan(t *testing.T) {
	u := newUser(t, nil)
	for i := range uint64(40) {
		u.put(fmt.Sprint(i), noise.Bytes(i, 100))
	}
	var writes atomic.Uint64
	overwrite := func() {
		n := writes.Add(1)
		if n < 20 {
			_, _ = u.Tree().WriteFile("busy", noise.Bytes(100+n, 5000), nil) // a failure shows in expire
		}
	}
	var failed error
	expire := sync.OnceFunc(func() {
		writes.Store(20)
		_, wrote := u.Tree().WriteFile("busy", nil, nil)
		_, forgot := u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
		_, compacted := u.Compact(t.Context(), nil)
		failed = errors.Join(wrote, forgot, compacted)
	})
	err := access.Engine(u.DB).Backup(busyContext{t.Context(), overwrite}, u.path+".backup", func(engine.ChunkProgress) { expire() })
	u.must(nil, errors.Join(err, failed))
}

func TestAPassForgetsInTheGapBetweenTwoPushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUser(t, nil)
		u.must(nil, u.SetRetention(t.Context(), &stardust.ForgetOptions{KeepWithin: time.Second}))
		old, err := u.Tree().WriteFile("file", []byte("old"), nil)
		u.must(nil, err)
		u.put("file", []byte("new"))
		u.must(nil, clock.Sleep(t.Context(), time.Minute))
		ctx, stop := context.WithCancel(t.Context())
		var maintaining sync.WaitGroup
		for push := range 3 {
			unpin, err := access.Engine(u.DB).PinAll(ctx)
			u.must(nil, err)
			if push == 0 {
				maintaining.Go(func() { _ = u.Maintain(ctx, nil) })
			}
			u.must(nil, clock.Sleep(ctx, 4300*time.Millisecond))
			unpin()
			u.must(nil, clock.Sleep(ctx, 50*time.Millisecond))
		}
		stop()
		maintaining.Wait()
		_, err = u.AsOf(old.Revision)
		if !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("the old revision: %v", err)
		}
	})
}
