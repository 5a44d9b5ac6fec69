package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// withManyChunks returns a closed database with more chunks than an open reads, and 1 MiB of free
// space before them. Only its history has files.
func withManyChunks(t *testing.T) *session {
	t.Helper()
	s := newSession(filepath.Join(need.FastDir(t), "db"))
	kit.Must(t, s.open())
	_, err := store(s.db, noise.Bytes(1, 1<<20))
	kit.Must(t, err)
	batch := s.db.Tree().NewBatch(nil)
	for i := range 2100 {
		kit.Must(t, batch.WriteFile(fmt.Sprint("many/", i), fmt.Append(nil, i), &stardust.PutOptions{Parents: true}))
	}
	_, err = batch.Commit()
	kit.Must(t, err)
	_, err = s.db.Forget(context.Background(), &stardust.ForgetOptions{Unnamed: true})
	kit.Must(t, err)
	_, err = s.db.Tree().DeleteAll([]string{"many"}, &stardust.DeleteOptions{Recursive: true})
	kit.Must(t, err)
	kit.Must(t, s.close())
	return s
}

// asIfKilled copies what a kill would leave of an open database.
func asIfKilled(t *testing.T, s *session) *session {
	t.Helper()
	left := newSession(filepath.Join(need.FastDir(t), "db"))
	kit.Must(t, copyFile(s.path, left.path))
	kit.Must(t, copyFile(s.path+"-wal", left.path+"-wal"))
	t.Cleanup(func() { _ = left.close() })
	return left
}

func lengthOf(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	kit.Must(t, err)
	return info.Size()
}

// TestKillsAmongManyChunksLoseNothingAcknowledged has each process go on from what the last one left,
// without the free space that a clean close or a scan would tell it.
func TestKillsAmongManyChunksLoseNothingAcknowledged(t *testing.T) {
	need.AlsoEncrypted(t)
	rounds := 5
	if longTests() {
		rounds = 100
	}
	path := withManyChunks(t).path
	random := rand.New(rand.NewPCG(5, 6))
	var acknowledged []string
	for range rounds {
		acknowledged = append(acknowledged, killOne(t, path, 1+random.IntN(30))...)
	}
	kit.Must(t, verifyKilled(path, acknowledged))
}

func TestAnOpenAfterAKillLeavesTheFreeSpaceForLater(t *testing.T) {
	need.AlsoEncrypted(t)
	s := withManyChunks(t)
	kit.Must(t, s.open())
	defer s.close()
	kept := noise.Bytes(2, 5000)
	_, err := s.db.Tree().WriteFile("kept", kept, nil)
	kit.Must(t, err)
	named := lengthOf(t, s.path)

	t.Run("a short tail stays", func(t *testing.T) {
		left := asIfKilled(t, s)
		const length = 100_000 // of an upload that was under way
		kit.Must(t, os.Truncate(left.path, named+length))
		kit.Must(t, left.open())
		_, err := left.db.Tree().WriteFile("next", noise.Bytes(3, 5000), nil)
		kit.Must(t, err)
		grown := lengthOf(t, left.path) - named
		if grown <= length {
			t.Errorf("%d bytes follow the last record: the open has looked for free space", grown)
		}
		free := access.Engine(left.db).Heap.FreeBytes()
		if free < 1<<20+length {
			t.Errorf("%d bytes are found free later", free)
		}
		_, err = left.db.Tree().WriteFile("large", noise.Bytes(4, 5<<20), nil)
		kit.Must(t, err)
		got, err := left.db.Tree().ReadFile("kept")
		if err != nil || !bytes.Equal(got, kept) {
			t.Errorf("the last file before the kill: %d bytes, %v", len(got), err)
		}
		kit.Must(t, checkClean(left.db))
	})
	t.Run("a long tail is cut off", func(t *testing.T) {
		left := asIfKilled(t, s)
		kit.Must(t, os.Truncate(left.path, named+5<<20))
		kit.Must(t, left.open())
		length := lengthOf(t, left.path)
		if length != named {
			t.Errorf("the file has %d bytes, its records end at %d", length, named)
		}
	})
	t.Run("a file that ends too early is refused", func(t *testing.T) {
		// The newest rows then name the free space at the beginning, and an older one the file's end.
		kit.Must(t, access.Engine(s.db).Heap.Learn())
		for i := range 100 {
			_, err := s.db.Tree().WriteFile("newer", noise.Bytes(uint64(10+i), 100), nil)
			kit.Must(t, err)
		}
		if lengthOf(t, s.path) != named {
			t.Fatal("the file has grown")
		}
		left := asIfKilled(t, s)
		kit.Must(t, os.Truncate(left.path, named-1))
		err := left.open()
		if !errors.Is(err, container.ErrTruncated) {
			t.Errorf("open: %v", err)
		}
	})
}
