package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// steadyLoad overwrites some files in rounds, under a policy that keeps one second.
type steadyLoad struct {
	*session
	t      *testing.T
	ahead  atomic.Int64 // of the clock
	writes uint64
}

func newSteadyLoad(t *testing.T) *steadyLoad {
	t.Helper()
	l := &steadyLoad{session: newSession(filepath.Join(need.FastDir(t), "db")), t: t}
	l.options.Now = func() time.Time { return time.Unix(1_700_000_000, l.ahead.Load()) }
	t.Cleanup(func() { _ = l.close() })
	return l
}

// overwrite makes versions with so many bytes of attributes that the tables need more extents, which
// each pass gives back.
func (l *steadyLoad) overwrite(db *stardust.DB) {
	for range 4 {
		batch := db.Tree().NewBatch(nil)
		for file := range 10 {
			l.writes++
			attributes, err := stardust.Parse(fmt.Appendf(nil, `{note "%x"}`, noise.Bytes(l.writes, 8000)), stardust.DUST)
			kit.Must(l.t, err)
			kit.Must(l.t, batch.WriteFile(fmt.Sprint(file), noise.Bytes(l.writes, 1000), &stardust.PutOptions{Attributes: attributes}))
		}
		_, err := batch.Commit()
		kit.Must(l.t, err)
	}
	batch := db.Tree().NewBatch(nil)
	none, err := stardust.Parse([]byte(`{note null}`), stardust.DUST)
	kit.Must(l.t, err)
	for file := range 10 {
		kit.Must(l.t, batch.WriteFile(fmt.Sprint(file), fmt.Append(nil, l.writes, file), &stardust.PutOptions{Attributes: none}))
	}
	_, err = batch.Commit()
	kit.Must(l.t, err)
}

// expectBounded calls round, and Expire after it, many times. Neither the file's length nor its use of
// the disk may grow after the first few.
func (l *steadyLoad) expectBounded(round func()) {
	const early, late, slack = 4, 12, 48 << 10
	ctx := context.Background()
	kit.Must(l.t, l.open())
	kit.Must(l.t, l.db.SetRetention(ctx, &stardust.ForgetOptions{KeepWithin: time.Second}))
	var longest, largest int64
	for i := range early + late {
		round()
		l.ahead.Add(int64(time.Hour))
		kit.Must(l.t, (*core.DB)(l.db).Expire(ctx, nil))
		length, stored, err := access.Engine(l.db).Container.Sizes()
		kit.Must(l.t, err)
		l.t.Logf("round %d: %d bytes, %d on the disk", i, length, stored)
		if i < early {
			longest, largest = max(longest, length), max(largest, stored)
		} else if length > longest+slack || stored > largest+slack {
			l.t.Fatalf("the first rounds needed only %d and %d", longest, largest)
		}
	}
	kit.Must(l.t, checkClean(l.db))
}

func TestSteadyOverwritesKeepTheFileBounded(t *testing.T) {
	need.NoRace(t)
	need.AlsoEncrypted(t)
	t.Run("a writer that never closes", func(t *testing.T) {
		l := newSteadyLoad(t)
		l.expectBounded(func() { l.overwrite(l.db) })
	})
	t.Run("a writer for each round", func(t *testing.T) {
		l := newSteadyLoad(t)
		l.expectBounded(func() {
			kit.Must(t, l.close())
			kit.Must(t, l.open())
			l.overwrite(l.db)
		})
	})
	t.Run("a guest", func(t *testing.T) {
		need.NotOnWindows(t, need.NoGuests)
		l := newSteadyLoad(t)
		l.options.Shared = true
		kit.Must(t, l.open())
		guest, err := stardust.Open(l.path, &l.options)
		kit.Must(t, err)
		defer guest.Close()
		l.expectBounded(func() { l.overwrite(guest) })
	})
}

func TestTheLogReturnsToItsUsualSize(t *testing.T) {
	need.AlsoEncrypted(t)
	const usual = 9 << 20
	l := newSteadyLoad(t)
	kit.Must(t, l.open())
	logSize := func() int64 {
		info, err := os.Stat(l.path + "-wal")
		kit.Must(t, err)
		return info.Size()
	}
	err := access.Engine(l.db).Catalog.Read(t.Context(), catalog.LatestRevision, func(v *catalog.View) error {
		_, err := v.LastRevision() // this read keeps the log from starting over
		for logSize() <= usual {
			l.overwrite(l.db)
		}
		return err
	})
	kit.Must(t, err)
	l.overwrite(l.db)
	if logSize() > usual {
		t.Errorf("the log has %d bytes", logSize())
	}
	killed := newSession(l.path + ".killed")
	kit.Must(t, errors.Join(copyFile(l.path, killed.path), copyFile(l.path+"-wal", killed.path+"-wal"), killed.open()))
	last, err := killed.db.Tree().ReadFile("9")
	kit.Must(t, errors.Join(err, checkClean(killed.db), killed.close()))
	if string(last) != fmt.Sprint(l.writes, 9) {
		t.Errorf("after a kill the last file has %q", last)
	}
}
