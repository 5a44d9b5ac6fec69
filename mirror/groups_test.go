package mirror_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/internal/testing/simfs"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// folderGroups is a policy that makes a group of each folder.
type folderGroups struct{ mirror.KeepAll }

func (*folderGroups) Group(path objectstore.Path) string { return path.Parent() }

// secondPerGet is a remote whose every GET takes a second.
type secondPerGet struct {
	objectstore.Store
	running, most atomic.Int64
}

func (s *secondPerGet) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	running := s.running.Add(1)
	defer s.running.Add(-1)
	if running > s.most.Load() {
		s.most.Store(running)
	}
	err := mirror.SystemClock{}.Sleep(ctx, time.Second)
	if err != nil {
		return nil, err
	}
	return s.Store.Get(ctx, path, options)
}

func TestAGroupsDownloadsDoNotWaitForThoseOfAnother(t *testing.T) {
	for slots, want := range map[int]time.Duration{4: time.Second, 1: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			remote := &secondPerGet{Store: memory.New(nil)}
			paths := []objectstore.Path{"small/0"}
			for i := range 100 {
				paths = append(paths, objectstore.Path(fmt.Sprint("large/", i)))
			}
			for _, path := range paths {
				_, err := remote.Put(t.Context(), path, objectstore.Bytes([]byte("bytes")), nil)
				if err != nil {
					t.Fatal(err)
				}
			}
			options := &mirror.Options{VFS: simfs.New(), WithoutRemoteScan: true, DownloadConcurrency: slots}
			m, err := mirror.Open(t.Context(), "/mirror", remote, &folderGroups{mirror.KeepAll{WithoutWarming: true}}, options)
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			large := m.Handle().Fetch(paths[1:]...)
			synctest.Wait()
			began := time.Now()
			err = m.Handle().Fetch(paths[0]).Wait(t.Context())
			if err != nil || time.Since(began) > want {
				t.Errorf("%d slots: the small group took %v, want %v: %v", slots, time.Since(began), want, err)
			}
			err = large.Wait(t.Context())
			if err != nil || remote.most.Load() > int64(slots) {
				t.Errorf("%d slots: %d GETs at once: %v", slots, remote.most.Load(), err)
			}
		})
	}
}
