package bucketdb

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestTheWorkersOfAServiceMayAskForFastCommitsAndReadsByChecksum(t *testing.T) {
	options := stardust.Options{Shared: true, FastCommits: true, ChecksumReads: true}
	for _, live := range []bool{false, true} {
		store, files := newStore(), make(map[string][]byte)
		for machine := range 2 { // the second begins with what the bucket has
			m := newLiveMachine(t, store)
			m.options.Live = live
			if live {
				m.options.Keep = 1 << 20
			}
			db := m.hold().open(options)
			for i, size := range []int{10, 5000, 3 << 20, 1000} {
				name := fmt.Sprint(machine, "-", i)
				files[name] = noise.Bytes(uint64(len(files)), size)
				put(t, db, name, files[name])
			}
			for name, want := range files {
				file, err := db.Tree().OpenFile(name)
				got := make([]byte, len(want))
				kit.Must(t, err, errOf(file.ReadAt(got, 0)), file.Close())
				if !bytes.Equal(got, want) {
					t.Errorf("live %v: %s differs", live, name)
				}
			}
			own, err := db.Info()
			kit.Must(t, err, db.Close(), m.end())
			cloned, err := mustClone(t, store).Info()
			if err != nil || !own.FastCommits || cloned.FastCommits || cloned.Files != own.Files {
				t.Errorf("live %v: the file is %+v, and its clone %+v: %v", live, own, cloned, err)
			}
		}
	}
}
