package stardust

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/noise"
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
	var snapshots []*Snapshot
	for i := range 3 {
		u.put("file", fmt.Append(nil, i))
		s, err := u.Snapshot()
		u.must(nil, err)
		snapshots = append(snapshots, s)
	}
	pin := func(s *Snapshot, patience time.Duration) error {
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
	SetPace(u.DB, 100, func() { inCommit.Store(&read) })
	u.must(u.Forget(t.Context(), &ForgetOptions{KeepLast: 1}))
	if kept != nil || doomed == nil {
		t.Errorf("pinning the latest revision: %v; pinning the one before: %v", kept, doomed)
	}
}

func TestABackupKeepsWhatWasWrittenAsItBegan(t *testing.T) {
	u := newUser(t, nil)
	for i := range uint64(40) {
		u.put(fmt.Sprint(i), noise.Bytes(i, 100))
	}
	var stop atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := uint64(100); !stop.Load() && i < 10_000; i++ {
			_, _ = u.Tree().WriteFile("busy", noise.Bytes(i, 5000), nil) // a failure only makes the test easier
		}
	})
	defer writer.Wait()
	defer stop.Store(true)
	expire := sync.OnceFunc(func() {
		stop.Store(true)
		writer.Wait()
		_, wrote := u.Tree().WriteFile("busy", nil, nil)
		_, forgot := u.Forget(t.Context(), &ForgetOptions{KeepLast: 1})
		_, compacted := u.Compact(t.Context(), nil)
		err := errors.Join(wrote, forgot, compacted)
		if err != nil {
			t.Error(err)
		}
	})
	u.must(nil, u.Backup(t.Context(), u.path+".backup", &BackupOptions{Progress: func(BackupProgress) { expire() }}))
}
