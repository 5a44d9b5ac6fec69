package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// refuseIndexWrites makes every later write fault through the present mappings of a database's WAL index, as a full
// btrfs does after a snapshot. Mappings that are made later can be written, as if the volume had room again.
func refuseIndexWrites(t *testing.T, path string) {
	mappings, err := os.ReadFile("/proc/self/maps")
	kit.Must(t, err)
	for line := range strings.Lines(string(mappings)) {
		var begin, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &begin, &end); err != nil || !strings.HasSuffix(line, path+"-shm\n") {
			continue
		}
		if _, _, errno := syscall.Syscall(syscall.SYS_MPROTECT, begin, end-begin, syscall.PROT_READ); errno != 0 {
			t.Error(errno)
		}
	}
}

// The fault comes after each of a job's operations on the disk in turn, so it meets reads, commits before and after
// they have become visible, checkpoints, a rewrite of the tables and the close.
func TestAFaultOfTheIndexIsAFullDiskAndTheDatabaseGoesOn(t *testing.T) {
	need.NoRace(t)
	large := step{"a commit that starts a checkpoint", func(s *session) error {
		attributes, err := stardust.Parse(fmt.Appendf(nil, `note "%x"`, noise.Bytes(1, 30_000)), stardust.DUST)
		if err != nil {
			return err
		}
		s.payloads[digestOf(nil)] = nil
		return errorOf(s.db.Tree().Transact(func(b *stardust.Batch) error {
			for i := range 60 {
				_ = b.WriteFile(fmt.Sprint("large", i), nil, &stardust.PutOptions{Attributes: attributes})
			}
			return b.Err()
		}))
	}}
	job := []step{stepPut(1, 500), stepPut(2, 100_000), large, stepPut(1, 600), stepForget(1), stepCompact(), stepClose()}
	refusals := 0
	for at, isReached := int64(0), true; isReached; at++ {
		var syncs atomic.Int64
		s := newSession(filepath.Join(need.FastDir(t), "db"))
		s.do(t, stepOpen(), stepPut(0, 500), stepClose())
		access.SetHook(&s.options, func(op container.Op, do func() error) error {
			if op.Kind == container.OpSync && syncs.Add(1) == at {
				refuseIndexWrites(t, s.path)
			}
			return do()
		})
		s.do(t, stepOpen())
		reader, _, err := stardust.OpenTree(s.path, &stardust.Options{ReadOnly: true, Encryption: encryptionOfTests()})
		kit.Must(t, err)
		if at == 0 {
			refuseIndexWrites(t, s.path)
		}
		for _, next := range job {
			before := latestRevision(t, reader)
			err := next.run(s)
			for tries := 0; isNoSpace(err) && tries < 3; tries++ { // each connection meets the fault once
				refusals++
				if strings.Contains(next.name, "put") || next.name == large.name {
					if now := latestRevision(t, reader); now != before {
						t.Fatalf("flush %d: %s has failed, but the revision went from %d to %d", at, next.name, before, now)
					}
				}
				err = next.run(s)
			}
			if err != nil {
				t.Fatalf("flush %d: %s: %v", at, next.name, err)
			}
		}
		isReached = syncs.Load() >= at
		syncs.Store(at) // no further fault
		last := latestRevision(t, reader)
		kit.Must(t, reader.Close(), s.open(), checkClean(s.db))
		got, err := s.db.Tree().ReadFile("f1")
		if err != nil || !bytes.Equal(got, halves(1, 600)) || latestRevision(t, s.db) != last {
			t.Fatalf("flush %d: the reopened database has %d bytes at revision %d, not %d: %v", at, len(got), latestRevision(t, s.db), last, err)
		}
		kit.Must(t, s.close())
	}
	if refusals < 10 {
		t.Errorf("only %d calls met the fault", refusals)
	}
}

// latestRevision tries again after a fault, which a reader meets too.
func latestRevision(t *testing.T, db *stardust.DB) int64 {
	t.Helper()
	info, err := db.Info()
	for tries := 0; isNoSpace(err) && tries < 3; tries++ {
		info, err = db.Info()
	}
	kit.Must(t, err)
	return info.LastRevision
}

func TestAFullBtrfsCrashesNobodyAfterASnapshot(t *testing.T) {
	need.Ask(t, need.Btrfs)
	need.NoRace(t)
	v := newVolume(t, 0, "btrfs")
	v.open()
	reader := openUntilTheEnd(t, filepath.Join(v.dir, "db"), &stardust.Options{ReadOnly: true})
	v.storeVideos()
	index, err := os.Open(filepath.Join(v.dir, "db-shm"))
	kit.Must(t, err)
	flags, err := unix.IoctlGetUint32(int(index.Fd()), unix.FS_IOC_GETFLAGS)
	kit.Must(t, err, index.Close())
	const noCopyOnWrite = 0x800000
	if flags&noCopyOnWrite == 0 {
		t.Error("the index is copied on write")
	}
	v.run("btrfs", "subvolume", "snapshot", "-r", v.dir, filepath.Join(v.dir, "snapshot"))
	v.leaveFree(0)
	v.writeUntilRefused()
	_, errRead := reader.Tree().ReadFile("/videos/2")
	if !isNoSpace(errRead) || v.write(1, 100, 0) {
		t.Fatalf("the volume is not full: a read gives %v", errRead)
	}
	v.leaveFree(8 << 20)
	if !v.write(1, 100, 0) {
		t.Error("there is still no room")
	}
	kit.Must(t, errorOf(reader.Tree().ReadFile("/videos/2")), checkClean(reader), v.db.Close())
}

// writeUntilRefused takes the last blocks of the volume, which it gives to writes but not to reservations.
func (v *volume) writeUntilRefused() {
	file, err := os.CreateTemp(v.dir, "ballast")
	kit.Must(v.T, err)
	defer file.Close()
	v.ballast = append(v.ballast, file.Name())
	for range 3 {
		for err = nil; err == nil; {
			_, err = file.Write(noise.Bytes(1, 4096))
		}
		if !errors.Is(err, syscall.ENOSPC) {
			v.Fatal(err)
		}
		v.space()
	}
}
